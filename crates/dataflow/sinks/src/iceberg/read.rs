//! Reads a table of a lake, batch by batch.

use std::sync::Arc;

use ::iceberg::arrow::schema_to_arrow_schema;
use ::iceberg::table::Table;
use arrow_array::RecordBatch;
use arrow_schema::{Field, Schema, SchemaRef};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use mainstem_security::Files;

use super::catalog::SqliteCatalog;
use super::{IcebergOptions, LakeOptions};
use crate::SinkError;

/// A table as it was when it was opened.
#[derive(Clone, Debug)]
pub struct LakeTable {
    table: Table,
    schema: SchemaRef,
}

impl LakeTable {
    pub async fn open(options: &IcebergOptions, files: &Files) -> Result<Self, SinkError> {
        let lake = LakeOptions::within(&options.warehouse, files);
        lake.permit()?;
        let file = &lake.catalog;
        // The catalogue would create a missing file.
        file.metadata().map_err(|cause| SinkError::File {
            path: file.display().to_string(),
            cause,
        })?;
        let catalog = SqliteCatalog::open(&lake)?;
        let table = catalog.load_table(&options.name()).await?;
        let schema = schema_to_arrow_schema(table.metadata().current_schema())?;
        // Without the ids of the columns, which only Iceberg needs.
        let plain = |field: &Arc<Field>| Field::new(field.name(), field.data_type().clone(), true);
        let fields: Vec<Field> = schema.fields().iter().map(plain).collect();
        Ok(Self {
            table,
            schema: Arc::new(Schema::new(fields)),
        })
    }

    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    pub fn batches(
        &self,
    ) -> BoxFuture<'_, Result<BoxStream<'static, Result<RecordBatch, SinkError>>, SinkError>> {
        Box::pin(async move {
            let schema = self.schema.clone();
            let batches = self.table.scan().select_all().build()?.to_arrow().await?;
            let plain = move |batch: ::iceberg::Result<RecordBatch>| {
                let columns = batch?.columns().to_vec();
                Ok(RecordBatch::try_new(schema.clone(), columns)?)
            };
            Ok(batches.map(plain).boxed())
        })
    }
}

/// Reads everything that a table has.
pub async fn read_lake(options: &IcebergOptions) -> Result<Vec<RecordBatch>, SinkError> {
    let table = LakeTable::open(options, &Files::Anywhere).await?;
    table.batches().await?.try_collect().await
}

impl super::Target {
    /// All rows, in the columns of [`Self::schema`].
    pub fn batches(
        &self,
    ) -> BoxFuture<'_, Result<BoxStream<'static, Result<RecordBatch, SinkError>>, SinkError>> {
        Box::pin(async move {
            let batches = self.0.scan().select_all().build()?.to_arrow().await?;
            Ok(batches.map_err(SinkError::from).boxed())
        })
    }
}
