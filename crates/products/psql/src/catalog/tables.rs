//! The catalog's tables. `tables.sql` has those that describe this node. The others come from `datafusion-pg-catalog`, with or without rows.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{CatalogProviderList, MemoryCatalogProviderList, SchemaProvider};
use datafusion::common::{Result, TableReference};
use datafusion::datasource::empty::EmptyTable;
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::ObjectName;
use datafusion_pg_catalog::pg_catalog::context::EmptyContextProvider;
use datafusion_pg_catalog::pg_catalog::{
    PG_CATALOG_TABLES, PgCatalogSchemaProvider, PgCatalogStaticTables,
};

use super::Facts;
use super::relations::texts;
use crate::syntax::part;

/// These have the same rows in every database.
const BUILT_IN: [&str; 7] = [
    "pg_am",
    "pg_cast",
    "pg_language",
    "pg_opclass",
    "pg_proc",
    "pg_range",
    "pg_tablespace",
];

static EXPORTED: LazyLock<Arc<PgCatalogStaticTables>> = LazyLock::new(|| {
    Arc::new(PgCatalogStaticTables::try_new().expect("the embedded tables are valid"))
});

/// True if a name is that of a table or a table function of the catalog.
pub(super) fn is_named(written: &ObjectName) -> bool {
    let (schema, name) = (part(written, 1), part(written, 0));
    match schema.as_str() {
        "pg_catalog" | "information_schema" => true,
        "" => {
            name.starts_with("pg_")
                && (PG_CATALOG_TABLES.contains(&name.as_str()) || definition(&name).is_some())
        }
        _ => false,
    }
}

/// True for the tables about what Mainstem doesn't have, such as triggers.
pub(super) fn is_empty(name: &str) -> bool {
    PG_CATALOG_TABLES.contains(&name) && !BUILT_IN.contains(&name) && definition(name).is_none()
}

pub(super) fn has_columns(name: &str) -> bool {
    definition(name).is_some_and(|query| query.contains("own_columns"))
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
    planner.register_table("exported_types", EXPORTED.pg_type.try_into_memtable()?)?;
    planner.register_udtf("pg_get_keywords", EXPORTED.pg_get_keywords.clone());
    let nothing: Arc<dyn CatalogProviderList> = Arc::new(MemoryCatalogProviderList::new());
    let exported =
        PgCatalogSchemaProvider::try_new(nothing, EXPORTED.clone(), EmptyContextProvider)?;
    for name in named {
        let table = match (definition(name), exported.table(name).await?) {
            (Some(query), _) => planner.sql(query).await?.cache().await?.into_view(),
            (None, Some(table)) if BUILT_IN.contains(&name.as_str()) => table,
            (None, Some(table)) => Arc::new(EmptyTable::new(table.schema())),
            (None, None) => continue,
        };
        planner.register_table(TableReference::bare(name.as_str()), table)?;
    }
    Ok(())
}
