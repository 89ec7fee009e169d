//! Queries the table that a sink has written to a lake, without a cluster.

use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::datasource::MemTable;
use mainstem_dialect::memory::Budget;
use mainstem_dialect::planner::planner;
use mainstem_rows::schema::quoted;
use mainstem_sinks::{IcebergOptions, read_lake};
use mainstem_syntax::error::SqlError;
use mainstem_syntax::planner_error::explain;

use crate::query::execute;

/// The latest row of each key in a table that a sink appends to.
pub async fn latest_in_lake(
    warehouse: &Path,
    table: (&str, &str),
    key: &str,
    columns: &[&str],
) -> Result<Vec<RecordBatch>, SqlError> {
    let columns: Vec<String> = columns.iter().map(|column| quoted(column)).collect();
    let (columns, key) = (columns.join(", "), quoted(key));
    let query = format!(
        "SELECT {columns} FROM (
            SELECT *, row_number() OVER (PARTITION BY {key} ORDER BY _offset DESC) AS newest FROM lake
        ) WHERE newest = 1 AND NOT _deleted"
    );
    query_lake(warehouse, table, &query).await
}

/// Runs a query over one table. In the query, it is called `lake`.
pub async fn query_lake(
    warehouse: &Path,
    (namespace, table): (&str, &str),
    query: &str,
) -> Result<Vec<RecordBatch>, SqlError> {
    let options = IcebergOptions {
        warehouse: warehouse.to_owned(),
        namespace: namespace.to_owned(),
        table: table.to_owned(),
    };
    let batches = read_lake(&options)
        .await
        .map_err(|error| SqlError::new(error.to_string()))?;
    let Some(first) = batches.first() else {
        return Ok(Vec::new());
    };
    let schema = first.schema();
    let run = async {
        let context = planner();
        let table = MemTable::try_new(schema, vec![batches])?;
        context.register_table("lake", Arc::new(table))?;
        let batches = execute(context.sql(query).await?, &Budget::of_queries()).await?;
        datafusion::physical_plan::common::collect(batches).await
    };
    run.await.map_err(|error| explain(&error, &[]))
}
