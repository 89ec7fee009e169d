//! The table that a sink has written to a lake, as an input of a query.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{StreamExt, TryStreamExt};
use mainstem_rows::schema::SYSTEM_COLUMNS;
use mainstem_sinks::{LakeTable, SinkError};

/// A table of a lake in a query.
#[derive(Debug)]
pub struct LakeRows {
    table: LakeTable,
    /// The columns that the query can use.
    columns: Vec<usize>,
    schema: SchemaRef,
}

impl LakeRows {
    /// As for a topic, the system columns are there only if the query names one.
    pub fn new(table: LakeTable, with_system_columns: bool) -> datafusion::common::Result<Self> {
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
