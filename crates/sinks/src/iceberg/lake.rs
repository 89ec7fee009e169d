//! Appends to any number of Iceberg tables for a connector.
//!
//! The catalogue is a SQL database. So one transaction points all tables to their new metadata, stores the positions and checks their epochs. A
//! commit is never repeated: after an error, the next claim reads from the positions whether it succeeded.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::{Schema, SchemaRef};
use iceberg::arrow::{arrow_schema_to_schema_auto_assign_ids, schema_to_arrow_schema};
use iceberg::spec::DataFile;
use iceberg::table::Table;
use iceberg::{Catalog, TableCreation, TableIdent};

use super::catalog::SqliteCatalog;
use super::partition::{self, PartitionField};
use super::{LakeOptions, SNAPSHOTS_KEPT, write};
use crate::database::claims::Claims;
use crate::database::{Driver, end};
use crate::{Dialect, Input, InputPositions, SinkError};

/// Only tables with this property lose old snapshots. The history of other tables belongs to their owners.
const KEPT: &str = "mainstem.snapshots-kept";

/// One task's connection to a catalogue. After an error, open a new one.
pub struct Lake {
    catalog: SqliteCatalog,
    claims: Claims,
}

/// The definition of a table.
pub struct NewTable<'a> {
    pub schema: &'a Schema,
    pub partition_by: &'a [PartitionField],
    pub properties: &'a BTreeMap<String, String>,
}

/// A table to append to, as it was when it was loaded.
#[derive(Clone)]
pub struct Target(Table);

/// Files that are written, but aren't part of their table yet.
pub struct Append {
    table: Table,
    files: Vec<DataFile>,
}

impl Lake {
    pub async fn open(options: &LakeOptions, connector: &str) -> Result<Self, SinkError> {
        let mut catalog = SqliteCatalog::open(options)?.enclosed();
        let claims = Claims::open(catalog.driver(), connector).await?;
        Ok(Self { catalog, claims })
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub async fn claim(&mut self, inputs: Vec<Input>) -> Result<InputPositions, SinkError> {
        self.claims.claim(self.catalog.driver(), inputs).await
    }

    /// Loads the table `namespace.name`, if it exists.
    pub async fn load(&self, name: &str) -> Result<Option<Target>, SinkError> {
        let name = TableIdent::from_strs(name.split('.'))?;
        Ok(match self.catalog.table_exists(&name).await? {
            true => Some(Target(self.catalog.load_table(&name).await?)),
            false => None,
        })
    }

    /// If another task creates the table first, this returns that one.
    pub async fn create(&self, name: &str, table: NewTable<'_>) -> Result<Target, SinkError> {
        let TableIdent { namespace, name } = TableIdent::from_strs(name.split('.'))?;
        let invalid = |cause| SinkError::Definition(Box::new(cause));
        let schema = arrow_schema_to_schema_auto_assign_ids(table.schema).map_err(invalid)?;
        let defaults = [
            (KEPT.to_owned(), SNAPSHOTS_KEPT.to_string()),
            (write::CODEC.to_owned(), "zstd".to_owned()),
        ];
        let creation = TableCreation::builder()
            .name(name)
            .partition_spec(partition::spec(&schema, table.partition_by).map_err(invalid)?)
            .schema(schema)
            .properties(defaults.into_iter().chain(table.properties.clone()))
            .build();
        Ok(Target(
            self.catalog.create_table(&namespace, creation).await?,
        ))
    }

    /// Adds the columns of `wanted` that the table lacks.
    pub async fn widen(&mut self, target: Target, wanted: &Schema) -> Result<Target, SinkError> {
        // With the lock, no other task can add the same columns meanwhile.
        self.lock().await?;
        let widen = async {
            let table = self.catalog.load_table(target.0.identifier()).await?;
            Ok(Target(
                write::widen(&table, wanted)?.commit(&self.catalog).await?,
            ))
        };
        let widened = widen.await;
        end(self.catalog.driver(), widened).await
    }

    /// Adds all files to their tables and stores the positions, in one atomic step.
    pub async fn commit(
        &mut self,
        appends: Vec<Append>,
        positions: &InputPositions,
    ) -> Result<(), SinkError> {
        self.lock().await?;
        let written = self.append(appends, positions).await;
        end(self.catalog.driver(), written).await?;
        self.catalog.delete_unused().await;
        Ok(())
    }

    async fn lock(&mut self) -> Result<(), SinkError> {
        self.catalog.driver().script(Dialect::Sqlite.begin()).await
    }

    async fn append(
        &mut self,
        appends: Vec<Append>,
        positions: &InputPositions,
    ) -> Result<(), SinkError> {
        self.claims
            .seal(positions)?
            .write(self.catalog.driver())
            .await?;
        for Append { table, files } in appends {
            let new = write::append(&table, files)?.commit(&self.catalog).await?;
            // The files have the column ids of the table that they were written for.
            if new.metadata().uuid() != table.metadata().uuid() {
                let table = table.identifier().to_string();
                return Err(SinkError::Dropped { table });
            }
            if let Some(Ok(kept)) = new
                .metadata()
                .properties()
                .get(KEPT)
                .map(|kept| kept.parse())
            {
                write::expire(&new, kept)?.commit(&self.catalog).await?;
            }
        }
        Ok(())
    }
}

impl Target {
    pub fn schema(&self) -> Result<SchemaRef, SinkError> {
        Ok(Arc::new(schema_to_arrow_schema(
            self.0.metadata().current_schema(),
        )?))
    }

    /// The URIs of the folders that get new files.
    pub fn locations(&self) -> impl Iterator<Item = &str> {
        let metadata = self.0.metadata();
        let properties = metadata.properties().iter();
        let paths =
            properties.filter(|(name, _)| name.starts_with("write.") && name.ends_with(".path"));
        paths
            .map(|(_, path)| path.as_str())
            .chain([metadata.location()])
    }

    /// Refuses the rows that belong to no partition.
    pub fn check(&self, rows: &RecordBatch) -> Result<(), SinkError> {
        partition::check(self.0.metadata(), rows)
    }

    /// Writes rows that have the columns of [`Self::schema`].
    pub async fn write(self, rows: RecordBatch) -> Result<Append, SinkError> {
        let files = write::files(&self.0, vec![rows]).await?;
        Ok(Append {
            table: self.0,
            files,
        })
    }
}
