//! Reads the table that a sink has written to a lake.

use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::datasource::MemTable;
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{StreamExt, TryStreamExt};
use mainstem_sinks::{IcebergOptions, LakeTable, SinkError, read_lake};

use crate::error::SqlError;
use crate::memory::Budget;
use crate::planner_error::explain;
use crate::query::{execute, planner, quoted};
use crate::schema::SYSTEM_COLUMNS;

/// A table of a lake in a query.
#[derive(Debug)]
pub(crate) struct LakeRows {
    table: LakeTable,
    /// The columns that the query can use.
    columns: Vec<usize>,
    schema: SchemaRef,
}

impl LakeRows {
    /// As for a topic, the system columns are there only if the query names one.
    pub(crate) fn new(
        table: LakeTable,
        with_system_columns: bool,
    ) -> datafusion::common::Result<Self> {
        let all = table.schema();
        let is_system = |name: &str| SYSTEM_COLUMNS.iter().any(|(system, _)| *system == name);
        let columns = (0..all.fields().len())
            .filter(|at| with_system_columns || !is_system(all.field(*at).name()));
        let columns: Vec<usize> = columns.collect();
        let schema = Arc::new(all.project(&columns)?);
        Ok(Self {
            table,
            columns,
            schema,
        })
    }
}

impl PartitionStream for LakeRows {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let failed = |error: SinkError| DataFusionError::External(Box::new(error));
        let (table, columns) = (self.table.clone(), self.columns.clone());
        let batches = async move { table.batches().await };
        let batches = futures::stream::once(batches)
            .try_flatten()
            .map(move |batch| {
                let batch = batch.map_err(failed)?;
                Ok(batch.project(&columns)?)
            });
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), batches))
    }
}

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
