//! Finds the names and types of a query's result.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::datasource::empty::EmptyTable;
use datafusion::error::DataFusionError;
use datafusion::sql::sqlparser::ast::Query;
use mainstem_dialect::now::run_now;
use mainstem_dialect::planner::{frame_in, planner};
use mainstem_rows::schema::{TopicSchema, quoted};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;
use mainstem_syntax::statement::{
    FunctionService, hide_system_columns, names_system_column, relations,
};
use mainstem_views::calls::SharedCallResults;

/// The columns of a query that names no plain view. It reads no record.
pub(crate) fn columns_over(
    query: &Query,
    topics: &BTreeMap<String, TopicSchema>,
    services: &[FunctionService],
) -> Result<SchemaRef, SqlError> {
    let (context, mut query) = (planner(), query.clone());
    SharedCallResults::install(&context, services);
    let names: Vec<&str> = topics.keys().map(String::as_str).collect();
    let failed = |error: DataFusionError| explain(&error, &names);
    mainstem_dialect::window::Declared::new(&query, topics).install(&context);
    let with_system_columns = names_system_column(&query);
    for name in relations(&query) {
        if let Some(rows) = topics.get(&name.text) {
            let table = EmptyTable::new(crate::plan::visible(rows, with_system_columns));
            context
                .register_table(quoted(&name.text), Arc::new(table))
                .map_err(failed)?;
        }
    }
    if with_system_columns {
        hide_system_columns(&mut query);
    }
    super::declare_domains(&context, &query, topics);
    let planned = run_now(frame_in(&context, &query, None));
    Ok(planned.map_err(failed)?.result)
}
