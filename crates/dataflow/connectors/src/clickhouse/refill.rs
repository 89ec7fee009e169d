//! Replaces all rows of a table: the sink fills a new one, and `EXCHANGE TABLES` swaps them.
//!
//! Invariant: the comment of the new table names its topic. So after a crash, the comment of the user's table shows whether the swap is done. The old
//! table stays until the next refill.

use mainstem_plugin::{Error, Position, RowReplacement};
use mainstem_sinks::SinkError;

use super::client::{Client, literal, quote};
use super::row::Row;
use super::server::Server;
use super::table::{Table, text};
use crate::columns::Typed;

pub(super) struct Refill {
    table: String,
    /// The new table. After the swap, it has the old rows.
    pub(super) staging: String,
    ends: Vec<Position>,
}

impl Refill {
    /// `None` if there is nothing to replace.
    pub(super) async fn begin(
        server: &Server,
        wish: RowReplacement,
    ) -> Result<Option<Self>, Error> {
        let Server {
            client, settings, ..
        } = server;
        let name = settings.table_of(&wish.shape.topic);
        let (staging, mark) = (
            format!("mainstem_saved_{name}"),
            format!("mainstem topic {}", wish.topic_id),
        );
        let Some(old) = Table::load(client, name).await? else {
            return Ok(None);
        };
        if comment(client, name).await? == mark {
            return Ok(None);
        }
        if !wish.has_begun {
            check(client, &old, wish.own_rows.unwrap_or(0)).await?;
            let own = quote(&staging);
            run(client, format!("DROP TABLE IF EXISTS {own}")).await?;
            let row = Row {
                fields: Typed::of(&wish.shape.value).fields().collect(),
                key: Typed::of(&wish.shape.key).fields().map(|it| it.0).collect(),
                is_deleted: false,
            };
            Table::prepare(client, &staging, &[&row], settings).await?;
            let indexes = format!(
                "SELECT name, expr, type_full, toString(granularity) AS step FROM system.data_skipping_indices WHERE database = currentDatabase() AND table = {}",
                literal(name)
            );
            for index in client.rows(&indexes).await? {
                let [name, expression, kind, step] =
                    ["name", "expr", "type_full", "step"].map(|it| text(&index, it));
                let name = quote(&name);
                run(client, format!("ALTER TABLE {own} ADD INDEX {name} ({expression}) TYPE {kind} GRANULARITY {step}")).await?;
            }
            run(
                client,
                format!("ALTER TABLE {own} MODIFY COMMENT {}", literal(&mark)),
            )
            .await?;
        } else if comment(client, &staging).await? != mark {
            // The sink has created the table for this topic.
            return Ok(None);
        }
        Ok(Some(Self {
            table: name.to_owned(),
            staging,
            ends: wish.ends,
        }))
    }

    pub(super) fn is_complete(&self, positions: &[Position]) -> bool {
        self.ends.iter().all(|end| {
            let mut positions = positions.iter();
            positions.any(|it| it.partition == end.partition && it.next >= end.next)
        })
    }

    pub(super) async fn exchange(self, client: &Client) -> Result<(), Error> {
        let [table, staging] = [&self.table, &self.staging].map(|it| quote(it));
        run(client, format!("EXCHANGE TABLES {table} AND {staging}")).await
    }
}

/// Fails if a new table would lose something of the old one.
async fn check(client: &Client, old: &Table, own_rows: u64) -> Result<(), Error> {
    let name = &old.name;
    if !old.is_plain() {
        return Err(Error::fatal(format!(
            "table {name} keeps its old rows, because the new ones need a new table, and the sink can't repeat its engine, partitions, TTL, defaults or materialized views; rename it, and restart the sink"
        )));
    }
    let is_merged = old.engine_columns()[0].is_some();
    let count = format!(
        "SELECT toString(count()) AS count FROM {}{}",
        quote(name),
        if is_merged { " FINAL" } else { "" }
    );
    let rows = client.rows(&count).await?.pop();
    let rows = rows.and_then(|it| text(&it, "count").parse().ok());
    SinkError::check_own_rows(name, rows.unwrap_or(u64::MAX), own_rows).map_err(Error::fatal)
}

/// Empty if the table doesn't exist.
async fn comment(client: &Client, table: &str) -> Result<String, Error> {
    let query = format!(
        "SELECT comment FROM system.tables WHERE database = currentDatabase() AND name = {}",
        literal(table)
    );
    let found = client.rows(&query).await?.pop();
    Ok(found.map(|it| text(&it, "comment")).unwrap_or_default())
}

async fn run(client: &Client, statement: String) -> Result<(), Error> {
    client.run(statement.into(), &[]).await
}
