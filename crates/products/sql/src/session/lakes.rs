//! Sinks in a query: the history that a sink keeps in a lake can be read like a table.

use datafusion::sql::sqlparser::ast;
use mainstem_access::{Operation, Permissions};
use mainstem_security::Files;
use mainstem_sinks::{LakeOptions, LakeTable, LakeWriter, TableName};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::statement::{ObjectKind, normal};

use super::Session;
use crate::catalog::definitions::Catalog;
use crate::catalog::permission::{PermissionError, allows_topic, require_admin};
use crate::jobs::stored_sink::stored_sink;

impl Session {
    /// The sinks that write to a lake, from a topic that `reader` may read.
    pub async fn lake_writers(
        &mut self,
        reader: &Permissions,
    ) -> Result<Vec<LakeWriter>, SqlError> {
        let (catalog, mut writers) = (self.catalog().await?, Vec::new());
        for (name, definition) in catalog.jobs() {
            if definition.kind() == ObjectKind::Sink
                && let Ok(sink) = stored_sink(definition, &catalog)
                && let Some(options) = sink.lake()
                && allows_topic(reader, Operation::Read, &sink.from.topic)
            {
                let (namespace, table) = (options.namespace.clone(), options.table.clone());
                writers.push(LakeWriter {
                    job: format!("sink:{name}"),
                    lake: LakeOptions::within(&options.warehouse, &self.readable),
                    tables: Some(vec![TableName { namespace, table }]),
                    elsewhere: definition
                        .home()
                        .cloned()
                        .filter(|home| home.is_elsewhere()),
                });
            }
        }
        Ok(writers)
    }
}

/// Opens the lakes that a query reads. They must be on this machine.
pub(super) async fn open(
    (catalog, names): (&Catalog, &[&str]),
    query: &ast::Query,
    rights: &Permissions,
    files: &Files,
) -> Result<Vec<(String, LakeTable)>, SqlError> {
    let mut lakes = Vec::new();
    for (name, definition) in names.iter().filter_map(|it| catalog.entry(it)) {
        if definition.kind() != ObjectKind::Sink || defines(query, name) {
            continue;
        }
        require_admin(rights, PermissionError::Sink)?;
        let sink = stored_sink(definition, catalog)?;
        let Some(options) = sink.lake() else {
            let from = definition.reads.join(", ");
            let message = format!("{name} is a SINK to another system, so read it there");
            return Err(
                SqlError::new(message).hint(format!("it copies {from}: SELECT * FROM {from}"))
            );
        };
        let home = definition.home();
        if let Some(home) = home.filter(|home| home.is_elsewhere()) {
            let message = format!("the lake of {name} isn't on this machine, but in {home}");
            return Err(SqlError::new(message).hint("run the query on that machine"));
        }
        let table = LakeTable::open(options, files).await;
        let table = table.map_err(|error| match home {
            Some(home) => SqlError::new(error.to_string()).hint(format!("the lake is in {home}")),
            None => SqlError::new(error.to_string()),
        })?;
        lakes.push((name.to_owned(), table));
    }
    Ok(lakes)
}

/// True if the query's own `WITH` has this name.
fn defines(query: &ast::Query, name: &str) -> bool {
    let tables = query.with.iter().flat_map(|with| &with.cte_tables);
    tables
        .into_iter()
        .any(|table| normal(table.alias.name.clone()) == name)
}
