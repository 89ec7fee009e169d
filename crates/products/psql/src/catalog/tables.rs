//! The catalog's tables. `tables.sql` has the rows that describe this node. The others are PostgreSQL's own, or there are none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::error::ArrowError;
use datafusion::common::{Result, TableReference};
use datafusion::prelude::SessionContext;
use datafusion::sql::sqlparser::ast::ObjectName;
use mainstem_sql::Session;

use super::Facts;
use super::builtin::{Builtin, KEYWORDS};
use super::mentions::Mentions;
use super::relations::{flags, texts};
use crate::syntax::part;

type Input = fn(&Facts, &Mentions) -> Result<RecordBatch, ArrowError>;

/// The tables that `tables.sql` reads.
const INPUTS: [(&str, Input); 7] = [
    ("own_tables", |facts, it| facts.relations.tables(it)),
    ("own_columns", |facts, it| facts.relations.columns(it)),
    ("own_inputs", |facts, _| facts.relations.inputs()),
    ("own_settings", |facts, _| {
        let all = &facts.settings.values;
        RecordBatch::try_from_iter([("key", texts(all.keys())), ("given", texts(all.values()))])
    }),
    ("own_cursors", |facts, _| {
        let all = || facts.cursors.iter();
        RecordBatch::try_from_iter([
            ("name", texts(all().map(|it| &it.name))),
            ("is_holdable", flags(all().map(|it| it.is_holdable))),
            ("is_binary", flags(all().map(|it| it.is_binary))),
        ])
    }),
    ("exported_settings", |_, _| {
        Ok(Builtin::exported("pg_settings").rows().clone())
    }),
    ("exported_zones", |_, _| {
        Ok(Builtin::exported("pg_timezone_names").rows().clone())
    }),
];

/// The queries of `tables.sql`.
static DEFINITIONS: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let statements = include_str!("tables.sql").split("\nCREATE VIEW ").skip(1);
    let views = statements.filter_map(|it| it.split(';').next()?.split_once(" AS\n"));
    views
        .flat_map(|(names, query)| names.split(", ").map(move |name| (name, query)))
        .collect()
});

/// True if a name is that of a table or a table function of the catalog.
pub(super) fn is_named(written: &ObjectName) -> bool {
    let (schema, name) = (part(written, 1), part(written, 0));
    match schema.as_str() {
        "pg_catalog" | "information_schema" => true,
        "" => name.starts_with("pg_") && Builtin::named(&name).is_some(),
        _ => false,
    }
}

/// True for the tables about what Mainstem doesn't have, such as triggers.
pub(super) fn is_empty(name: &str) -> bool {
    Builtin::named(name).is_some_and(|table| !table.has_rows()) && !DEFINITIONS.contains_key(name)
}

pub(super) fn has_columns(name: &str) -> bool {
    let query = DEFINITIONS.get(name);
    query.is_some_and(|query| query.contains("own_columns"))
}

pub(super) async fn install(
    planner: &SessionContext,
    facts: &Facts,
    mentions: &Mentions,
) -> Result<()> {
    planner.register_udtf(KEYWORDS, Arc::new(Builtin::exported(KEYWORDS)));
    let mut inputs = BTreeSet::new();
    for builtin in mentions.tables.iter().filter_map(|it| Builtin::named(it)) {
        let rows = match DEFINITIONS.get(builtin.name) {
            Some(query) => {
                for (name, rows) in INPUTS {
                    if query.contains(name) && inputs.insert(name) {
                        planner.register_batch(name, rows(facts, mentions)?)?;
                    }
                }
                Session::rows_in(planner, query).await?
            }
            None => vec![builtin.rows().clone()],
        };
        let table = builtin.table(&rows, &mentions.columns)?;
        planner.register_table(TableReference::bare(builtin.name), table)?;
    }
    Ok(())
}
