//! The writer of all Iceberg tables. The kind of catalogue decides how a commit becomes exactly once.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow_array::RecordBatch;
use arrow_schema::{Schema, SchemaRef};
use futures::TryStreamExt;
use iceberg::arrow::{arrow_schema_to_schema_auto_assign_ids, schema_to_arrow_schema};
use iceberg::spec::DataFile;
use iceberg::table::Table;
use iceberg::{TableCreation, TableIdent};
use mainstem_plugin::{Files, Partition, Position};

use super::local::Local;
use super::mark::{self, JobMark};
use super::partition::{self, PartitionField};
use super::remote::{Remote, RemoteCatalog};
use super::{Defaults, IcebergOptions, LakeOptions, write};
use crate::{Job, SinkError};

/// One task's connection to a catalogue. After an error, open a new one.
pub struct Lake(Home);

enum Home {
    Local(Box<Local>),
    Remote(Remote),
}

/// The definition of a table.
pub struct NewTable<'a> {
    pub schema: &'a Schema,
    pub partition_by: &'a [PartitionField],
    pub properties: &'a BTreeMap<String, String>,
}

/// A table to append to, as it was when it was loaded.
#[derive(Clone)]
pub struct Target(pub(super) Table);

/// Files that are written, but aren't part of their table yet.
pub struct Append {
    pub(super) table: Table,
    pub(super) files: Vec<DataFile>,
}

impl Lake {
    pub async fn open(options: &LakeOptions, connector: &str) -> Result<Self, SinkError> {
        Ok(Self(Home::Local(Box::new(
            Local::open(options, connector).await?,
        ))))
    }

    /// The lake of a SQL sink. Each commit must have an append to this table, because the table holds the positions.
    pub(crate) fn for_job(
        table: &IcebergOptions,
        files: &Files,
        job: Job,
    ) -> Result<Self, SinkError> {
        let options = LakeOptions::within(&table.warehouse, files);
        let local = Local::for_job(&options, JobMark::new(job, table.name()))?;
        Ok(Self(Home::Local(Box::new(local))))
    }

    /// A lake of one table, which also holds the positions. The other methods must get the same name.
    pub fn remote(
        catalog: Box<dyn RemoteCatalog>,
        name: &str,
        connector: &str,
    ) -> Result<Self, SinkError> {
        let name = parse(name)?;
        Ok(Self(Home::Remote(Remote::new(catalog, name, connector))))
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub async fn claim(
        &mut self,
        partitions: &[Arc<Partition>],
    ) -> Result<Vec<Position>, SinkError> {
        match &mut self.0 {
            Home::Local(local) => local.claim(partitions).await,
            Home::Remote(remote) => remote.claim(partitions).await,
        }
    }

    /// Loads the table `namespace.name`, if it exists.
    pub async fn load(&self, name: &str) -> Result<Option<Target>, SinkError> {
        self.load_at(&parse(name)?).await
    }

    pub(crate) async fn load_at(&self, name: &TableIdent) -> Result<Option<Target>, SinkError> {
        match &self.0 {
            Home::Local(local) => local.load(name).await,
            Home::Remote(remote) => Ok(remote.load().await?.map(Target)),
        }
    }

    /// If another task creates the table first, this returns that one.
    pub async fn create(&self, name: &str, table: NewTable<'_>) -> Result<Target, SinkError> {
        self.create_at(parse(name)?, table).await
    }

    pub(crate) async fn create_at(
        &self,
        TableIdent { namespace, name }: TableIdent,
        table: NewTable<'_>,
    ) -> Result<Target, SinkError> {
        let invalid = |cause| SinkError::Definition(Box::new(cause));
        let schema = arrow_schema_to_schema_auto_assign_ids(table.schema).map_err(invalid)?;
        let defaults = [(write::CODEC.to_owned(), "zstd".to_owned())];
        let creation = TableCreation::builder()
            .name(name)
            .partition_spec(partition::spec(&schema, table.partition_by).map_err(invalid)?)
            .schema(schema)
            .properties(defaults.into_iter().chain(table.properties.clone()))
            .build();
        Ok(Target(match &self.0 {
            Home::Local(local) => local.create(&namespace, creation).await?,
            Home::Remote(remote) => remote.catalog.create(&namespace, creation).await?,
        }))
    }

    /// Adds the columns of `wanted` that the table lacks.
    pub async fn widen(&mut self, target: Target, wanted: &Schema) -> Result<Target, SinkError> {
        match &mut self.0 {
            Home::Local(local) => local.widen(target, wanted).await,
            Home::Remote(remote) => remote.widen(&target.0, wanted).await.map(Target),
        }
    }

    /// Adds all files to their tables and stores the positions, in one atomic step.
    pub async fn commit(
        &mut self,
        appends: Vec<Append>,
        positions: &[Position],
    ) -> Result<(), SinkError> {
        match &mut self.0 {
            Home::Local(local) => local.commit(appends, positions).await,
            Home::Remote(remote) => {
                let table = appends.first().map(|append| append.table.clone());
                let files = appends.into_iter().flat_map(|append| append.files);
                remote.commit(table, files.collect(), positions).await
            }
        }
    }
}

impl Target {
    pub fn schema(&self) -> Result<SchemaRef, SinkError> {
        Ok(Arc::new(schema_to_arrow_schema(
            self.0.metadata().current_schema(),
        )?))
    }

    /// The values for the fields of [`Self::schema`] that a row lacks.
    pub fn defaults(&self) -> Result<Defaults, SinkError> {
        Defaults::of(self.0.metadata().current_schema())
    }

    pub async fn has_rows(&self) -> Result<bool, SinkError> {
        let mut files = self.0.scan().select_empty().build()?.plan_files().await?;
        Ok(files.try_next().await?.is_some())
    }

    /// True if a job with another name has copied the same topic to it.
    pub(crate) fn has_other_copy(&self, job: &Job) -> bool {
        mark::has_other_copy(&self.0, job)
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
        write::check(&self.0, rows)
    }

    /// Writes rows that have the columns of [`Self::schema`].
    pub async fn write(self, rows: RecordBatch) -> Result<Append, SinkError> {
        let files = write::files(&self.0, rows).await?;
        Ok(Append {
            table: self.0,
            files,
        })
    }
}

fn parse(name: &str) -> iceberg::Result<TableIdent> {
    TableIdent::from_strs(name.split('.'))
}
