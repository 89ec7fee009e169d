//! Follows a table's materialized views. Each gets a repeated insert again, even if the table drops it, so their own tables must drop it too.

use std::collections::BTreeMap;

use serde_json::Value;

use super::client::{Client, literal, quote};
use super::kind::unquote;
use super::limits::VIEWS_MAX;
use super::table::{QualifiedName, Table, text};
use mainstem_plugin::Error;

pub(super) enum Views {
    /// The tables of all views drop a repeated insert.
    DropRepeats,
    /// This table of a view doesn't. Its name is quoted.
    Repeat(String),
    /// The sink can't see this view or its table.
    Unknown(String),
}

/// `windows` has the server's defaults for tables.
pub(super) async fn check(
    client: &Client,
    table: &Table,
    windows: &BTreeMap<String, String>,
) -> Result<Views, Error> {
    let (mut views, mut found, mut count) = (table.views.clone(), Views::DropRepeats, 0);
    while let Some(view) = views.pop() {
        count += 1;
        if count > VIEWS_MAX {
            return Ok(Views::Unknown(quoted(&view)));
        }
        let name = describe(client, &view)
            .await?
            .map(|row| target(&view, &row));
        let row = match &name {
            Some(name) => describe(client, name).await?,
            None => None,
        };
        let (Some(name), Some(row)) = (name, row) else {
            found = Views::Unknown(quoted(&view));
            continue;
        };
        let target = Table::new(&name.1, Vec::new(), &row);
        // Such a table only passes its rows on.
        if row["engine"] != "Null" && !target.drops_repeats(windows) {
            return Ok(Views::Repeat(quoted(&name)));
        }
        views.extend(target.views);
    }
    Ok(found)
}

/// Its row in `system.tables`. Older servers lack the columns `target_*`.
async fn describe(
    client: &Client,
    (database, name): &QualifiedName,
) -> Result<Option<Value>, Error> {
    let query = format!(
        "SELECT COLUMNS('^(uuid|engine|engine_full|create_table_query|(dependencies|target)_(database|table))$') FROM system.tables WHERE database = {} AND name = {}",
        literal(database),
        literal(name)
    );
    Ok(client.rows(&query).await?.pop())
}

/// The table that has the rows of a view.
fn target((database, view): &QualifiedName, row: &Value) -> QualifiedName {
    let (definition, uuid) = (text(row, "create_table_query"), text(row, "uuid"));
    let named = || {
        let (_, rest) = definition.split(" (").next()?.split_once(" TO ")?;
        let (database, rest) = identifier(rest);
        Some((database, identifier(rest.strip_prefix('.')?).0))
    };
    match text(row, "target_table") {
        name if !name.is_empty() => (text(row, "target_database"), name),
        _ => named().unwrap_or_else(|| match uuid.trim_matches(['0', '-']) {
            "" => (database.clone(), format!(".inner.{view}")),
            _ => (database.clone(), format!(".inner_id.{uuid}")),
        }),
    }
}

/// The name at the start of a text, and the rest.
fn identifier(text: &str) -> (String, &str) {
    unquote(text).unwrap_or_else(|| {
        let (name, rest) = text.split_at(text.find(['.', ' ']).unwrap_or(text.len()));
        (name.to_owned(), rest)
    })
}

fn quoted((database, name): &QualifiedName) -> String {
    format!("{}.{}", quote(database), quote(name))
}
