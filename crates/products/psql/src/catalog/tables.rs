//! The catalog's tables. `tables.sql` has those that describe this node. The others are PostgreSQL's own, with or without rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::common::{Result, TableReference};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::ObjectName;
use mainstem_sql::Session;

use super::Facts;
use super::builtin::{Builtin, KEYWORDS};
use super::relations::texts;
use crate::syntax::part;

/// True if a name is that of a table or a table function of the catalog.
pub(super) fn is_named(written: &ObjectName) -> bool {
    let (schema, name) = (part(written, 1), part(written, 0));
    match schema.as_str() {
        "pg_catalog" | "information_schema" => true,
        "" => name.starts_with("pg_") && (builtin(&name).is_some() || definition(&name).is_some()),
        _ => false,
    }
}

/// True for the tables about what Mainstem doesn't have, such as triggers.
pub(super) fn is_empty(name: &str) -> bool {
    builtin(name).is_some_and(|table| !table.has_rows()) && definition(name).is_none()
}

pub(super) fn has_columns(name: &str) -> bool {
    definition(name).is_some_and(|query| query.contains("own_columns"))
}

fn builtin(name: &str) -> Option<&'static Builtin> {
    Builtin::named(name).filter(|_| name != KEYWORDS)
}

fn definition(name: &str) -> Option<&'static str> {
    let (_, rest) = include_str!("tables.sql").split_once(&format!("CREATE VIEW {name} AS"))?;
    rest.split(';').next()
}

pub(super) async fn install(
    planner: &SessionContext,
    facts: &Facts,
    named: &BTreeSet<String>,
) -> Result<()> {
    if named.is_empty() {
        return Ok(());
    }
    let settings = &facts.settings.values;
    let settings = [
        ("name", texts(settings.keys())),
        ("setting", texts(settings.values())),
    ];
    planner.register_batch("own_settings", RecordBatch::try_from_iter(settings)?)?;
    planner.register_batch("own_tables", facts.relations.tables()?)?;
    planner.register_batch("own_columns", facts.relations.columns()?)?;
    let exported = |name| Builtin::named(name).expect("it was exported");
    planner.register_table("exported_types", exported("pg_type").table()?)?;
    planner.register_udtf(KEYWORDS, Arc::new(exported(KEYWORDS)));
    for name in named {
        let table = match (definition(name), builtin(name)) {
            (Some(query), _) => Session::table_in(planner, query).await?,
            (None, Some(table)) => table.table()?,
            (None, None) => continue,
        };
        planner.register_table(TableReference::bare(name.as_str()), table)?;
    }
    Ok(())
}
