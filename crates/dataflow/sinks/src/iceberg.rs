//! A history in an Iceberg table on local disk: every change is appended.
//!
//! A commit adds the rows, and sets a property of the table to the job's positions. The catalogue rejects it if another worker has claimed the job.

mod catalog;
mod defaults;
mod disk;
mod document;
mod durable;
mod lake;
mod local;
mod mark;
mod metadata;
mod partition;
mod read;
mod remote;
mod split;
mod upkeep;
mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ::iceberg::arrow::{arrow_schema_to_schema_auto_assign_ids, schema_to_arrow_schema};
use ::iceberg::spec::DataFile;
use ::iceberg::table::Table;
use ::iceberg::transaction::{ApplyTransactionAction, Transaction};
use ::iceberg::{Catalog, ErrorKind, NamespaceIdent, TableCreation, TableIdent};
use arrow_array::RecordBatch;
use arrow_schema::{DataType, Field, Schema, SchemaRef};
use futures::future::BoxFuture;
use mainstem_security::Files;

use crate::{Changes, Job, Layout, Positions, Sink, SinkError};
use catalog::SqliteCatalog;
pub use defaults::Defaults;
pub use lake::{Append, Lake, NewTable, Target};
pub use metadata::read_metadata;
pub use partition::PartitionField;
pub use read::{LakeTable, read_lake};
pub use remote::RemoteCatalog;

/// The column that marks deleted rows.
pub const DELETED: &str = "_deleted";
/// The file of the catalogue, in the warehouse.
pub const CATALOG_FILE: &str = "catalog.db";
/// The name that readers must use for the catalogue.
pub const CATALOG_NAME: &str = "iceberg";

/// Where the table is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IcebergOptions {
    /// The folder of the catalogue and all tables.
    pub warehouse: PathBuf,
    pub namespace: String,
    /// Created if it doesn't exist.
    pub table: String,
}

/// Where a catalogue and its tables are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LakeOptions {
    /// The name that readers must use for the catalogue.
    pub name: String,
    /// The SQLite file.
    pub catalog: PathBuf,
    /// The folder of new tables.
    pub warehouse: PathBuf,
    /// Limits every path that is read or written.
    pub files: Files,
}

impl LakeOptions {
    /// A warehouse that contains its catalogue.
    pub fn at(warehouse: &Path) -> Self {
        Self {
            name: CATALOG_NAME.to_owned(),
            catalog: warehouse.join(CATALOG_FILE),
            warehouse: warehouse.to_owned(),
            files: Files::Anywhere,
        }
    }

    /// Like [`Self::at`], but only with these files.
    pub fn within(warehouse: &Path, files: &Files) -> Self {
        Self {
            files: files.clone(),
            ..Self::at(warehouse)
        }
    }

    /// Checks the two paths that are opened directly.
    fn permit(&self) -> Result<(), SinkError> {
        for path in [&self.warehouse, &self.catalog] {
            self.files.permit_path(path).map_err(SinkError::Forbidden)?;
        }
        Ok(())
    }
}

/// Appends to one table.
pub struct IcebergSink {
    catalog: SqliteCatalog,
    table: TableIdent,
    job: Job,
    /// The columns of the layout, then [`DELETED`].
    schema: SchemaRef,
}

impl IcebergSink {
    /// Opens the warehouse. The table is created by the first claim.
    pub fn open(
        options: &IcebergOptions,
        job: Job,
        layout: &Layout,
        files: &Files,
    ) -> Result<Self, SinkError> {
        // A deleted row has only its key, so every column may be null.
        let fields = layout
            .schema
            .fields()
            .iter()
            .map(|field| field.as_ref().clone().with_nullable(true));
        let deleted = Field::new(DELETED, DataType::Boolean, false);
        Ok(Self {
            catalog: SqliteCatalog::open(&LakeOptions::within(&options.warehouse, files))?,
            table: TableIdent::new(
                NamespaceIdent::new(options.namespace.clone()),
                options.table.clone(),
            ),
            job,
            schema: Arc::new(Schema::new(fields.chain([deleted]).collect::<Vec<_>>())),
        })
    }

    async fn take_over(&mut self) -> Result<Positions, SinkError> {
        // A refusal must change nothing, not even the claim.
        if self.catalog.table_exists(&self.table).await? {
            mark::read(&self.catalog.load_table(&self.table).await?, &self.job)?;
        }
        self.catalog
            .claim(&format!("{}/{}", self.table, self.job.name))?;
        let namespace = self.table.namespace();
        let table = match self.catalog.table_exists(&self.table).await? {
            true => self.catalog.load_table(&self.table).await?,
            false => {
                let creation = TableCreation::builder()
                    .name(self.table.name().to_owned())
                    .schema(arrow_schema_to_schema_auto_assign_ids(&self.schema)?)
                    .build();
                self.catalog.create_table(namespace, creation).await?
            }
        };
        metadata::check_writable(&table)?;
        self.check_columns(&table)?;
        let positions = mark::read(&table, &self.job)?;
        self.commit_transaction(write::widen(&table, &self.schema)?)
            .await?;
        Ok(positions)
    }

    /// The table may lack some of our columns, and may have others if they can be null or have a default.
    fn check_columns(&self, table: &Table) -> Result<(), SinkError> {
        let found = schema_to_arrow_schema(table.metadata().current_schema())?;
        let defaults = Defaults::of(table.metadata().current_schema())?;
        let is_other = |ours: &Field| {
            let theirs = found.field_with_name(ours.name());
            theirs.is_ok_and(|theirs| theirs.data_type() != ours.data_type())
        };
        let is_needed = |theirs: &Field| {
            !theirs.is_nullable()
                && defaults.get(theirs).is_none()
                && self.schema.field_with_name(theirs.name()).is_err()
        };
        let is_foreign = found.field_with_name(DELETED).is_err();
        if is_foreign
            || self.schema.fields().iter().any(|ours| is_other(ours))
            || found.fields().iter().any(|theirs| is_needed(theirs))
        {
            return Err(SinkError::OtherColumns {
                table: self.table.to_string(),
                found: columns(&found),
                wanted: columns(&self.schema),
            });
        }
        Ok(())
    }

    async fn append(
        &mut self,
        changes: &[Changes],
        positions: &Positions,
    ) -> Result<(), SinkError> {
        let table = self.catalog.load_table(&self.table).await?;
        let files = self.write(&table, changes).await?;
        let transaction = write::append(&table, files)?;
        let (property, mark) = mark::format(&self.job, positions);
        let store = transaction.update_table_properties().set(property, mark);
        let table = match self.commit_transaction(store.apply(transaction)?).await {
            Ok(table) => table,
            Err(error) => return Err(write::explain(&self.catalog, &table, error).await),
        };
        let expired = self.catalog.expire(&table).await;
        expired.map_err(|error| self.failure(error))
    }

    async fn commit_transaction(&self, transaction: Transaction) -> Result<Table, SinkError> {
        let committed = transaction.commit(&self.catalog).await;
        committed.map_err(|error| self.failure(error))
    }

    fn failure(&self, error: ::iceberg::Error) -> SinkError {
        match error.kind() {
            ErrorKind::PreconditionFailed => SinkError::fenced(&self.job.name),
            _ => error.into(),
        }
    }

    async fn write(&self, table: &Table, changes: &[Changes]) -> Result<Vec<DataFile>, SinkError> {
        let schema = table.metadata().current_schema().clone();
        let arrow = Arc::new(schema_to_arrow_schema(&schema)?);
        let defaults = Defaults::of(&schema)?;
        let mut batches = Vec::new();
        for changes in changes {
            let mut columns = changes.rows.columns().to_vec();
            columns.push(Arc::new(changes.deleted.clone()));
            // The table may have its columns in another order, and more of them.
            let columns = arrow.fields().iter().map(|field| {
                let ours = self.schema.index_of(field.name()).ok();
                let ours = ours.and_then(|at| columns.get(at).cloned());
                ours.map_or_else(|| defaults.column(field, changes.deleted.len()), Ok)
            });
            let columns = columns.collect::<Result<_, _>>()?;
            batches.push(RecordBatch::try_new(arrow.clone(), columns)?);
        }
        write::files(table, batches).await
    }
}

/// Names and types, for an error.
fn columns(schema: &Schema) -> String {
    let fields = schema.fields().iter();
    let columns = fields.map(|field| format!("{} {}", field.name(), field.data_type()));
    columns.collect::<Vec<_>>().join(", ")
}

impl Sink for IcebergSink {
    fn claim(&mut self) -> BoxFuture<'_, Result<Positions, SinkError>> {
        Box::pin(self.take_over())
    }

    fn commit<'a>(
        &'a mut self,
        changes: &'a [Changes],
        positions: &'a Positions,
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(self.append(changes, positions))
    }
}

#[cfg(test)]
mod tests;
