//! Gives the views of a captured table the equality and the order that its columns have now.
//!
//! Example: release 0.5 has stored a `char(5)` as TEXT, so its view finds no row for `code = 'AT'`. Or an enum has a new label. The values stay, so
//! that is a [widening](crate::session::widen), and it must lose nothing. Otherwise the view's readers name the statement that is needed.

use std::collections::BTreeSet;
use std::convert::Infallible;

use futures::future::select_all;
use mainstem_client::{LogTable, TableError};
use mainstem_rows::schema::{ColumnType, Domain};
use mainstem_syntax::error::SqlError;
use mainstem_views::decode::described;

use super::tables::{is_refined, outdated};
use crate::catalog::definitions::connectors::tables_topic;
use crate::session::Session;
use crate::session::column_warnings::Cause;

impl Session {
    /// Looks at the tables of these sources whenever one is described again. Several workers may run it at once.
    pub(in crate::session) async fn follow_types(
        &mut self,
        sources: &BTreeSet<String>,
    ) -> Result<Infallible, SqlError> {
        let failure = |error: TableError| SqlError::new(error.to_string());
        let (cluster, mut descriptions) = (self.connected().await?.cluster.clone(), Vec::new());
        for source in sources {
            let table = LogTable::open(&cluster, &tables_topic(source)).await;
            descriptions.push(table.map_err(failure)?);
        }
        loop {
            let mut changes = Vec::new();
            for (source, table) in sources.iter().zip(&descriptions) {
                changes.push(Box::pin(table.changed(table.position().map_err(failure)?)));
                self.refine_tables(source).await?;
            }
            select_all(changes).await.0.map_err(failure)?;
        }
    }

    async fn refine_tables(&mut self, source: &str) -> Result<(), SqlError> {
        let catalog = self.connected().await?.definitions.catalog().await?;
        for (table, description) in self.tables_of(source).await? {
            let Some(narrow) = catalog.get(&table).and_then(|it| it.schema.clone()) else {
                continue;
            };
            let (now, mut wide) = (described(&description), narrow.clone());
            for (name, cause) in outdated(catalog.get(&table), &now) {
                if let Cause::Retyped(new) = cause
                    && let Some(column) = wide.columns.iter_mut().find(|it| it.name == name)
                    && is_refined(&column.column_type, &new)
                    && keeps_text(&new)
                {
                    column.column_type = new;
                }
            }
            if wide == narrow {
                continue;
            }
            match Box::pin(self.widen(&(narrow, wide))).await {
                Err(error) if error.cluster.is_some() => return Err(error),
                Err(error) => tracing::info!(
                    table,
                    cause = error.message,
                    "its views keep the old types of its columns"
                ),
                Ok(()) => tracing::info!(table, "its views have the new types of its columns"),
            }
        }
        Ok(())
    }
}

/// False for a type that respells its values, such as BYTEA, because a sink may have them in its keys. A CHAR only loses its padding.
fn keeps_text(new: &ColumnType) -> bool {
    match new {
        ColumnType::Domain(domain) => {
            domain.is_verbatim() || matches!(domain, Domain::Char { .. } | Domain::Jsonb)
        }
        other => *other == ColumnType::Text,
    }
}
