//! The writer of all Iceberg tables. The kind of catalog decides how a commit becomes exactly once.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arrow_array::RecordBatch;
use arrow_schema::{Schema, SchemaRef};
use futures::TryStreamExt;
use futures::future::BoxFuture;
use iceberg::arrow::{arrow_schema_to_schema_auto_assign_ids, schema_to_arrow_schema};
use iceberg::spec::DataFile;
use iceberg::table::Table;
use iceberg::{TableCreation, TableIdent};
use mainstem_plugin::{Files, Partition, Position};
use mainstem_stdx::lock;

use super::edit::{Edit, Kind};
use super::home::Home;
use super::inventory::Inventory;
use super::local::Local;
use super::maintenance::{Maintainer, retention};
use super::mark::{self, JobMark};
use super::partition::{self, PartitionField};
use super::remote::{Remote, RemoteCatalog};
use super::replace::Replacement;
use super::{Defaults, IcebergOptions, LakeOptions, names, upsert, widen, write};
use crate::limits::TENDED_TABLES_MAX;
use crate::{SinkError, TableCopyJob};

/// One task's connection to a catalog. After an error other than [`SinkError::Conflict`], open a new one.
pub struct Lake {
    home: Home,
    maintainers: Mutex<BTreeMap<TableIdent, Maintainer>>,
    /// See [`Self::replace`].
    pub(super) replacement: Option<Box<Replacement>>,
}

/// The definition of a table.
pub struct NewTable<'a> {
    pub schema: &'a Schema,
    pub partition_by: &'a [PartitionField],
    /// They become required, and the table's identifier fields.
    pub id_columns: &'a [String],
    pub properties: &'a BTreeMap<String, String>,
}

/// A table to append to, as it was when it was loaded.
#[derive(Clone)]
pub struct AppendTarget(pub(super) Table, pub(super) Inventory);

/// Files that are written, but aren't part of their table yet.
#[derive(Clone)]
pub struct Append {
    pub(super) table: Table,
    pub(super) files: Vec<DataFile>,
    /// Position deletes, each with the id of its partition spec.
    pub(super) deletes: Vec<(i32, DataFile)>,
    /// If the current snapshot of `table` is no longer the newest, the commit fails with [`SinkError::Conflict`].
    pub(super) exact: bool,
}

impl Lake {
    fn new(home: Home) -> Self {
        Self {
            home,
            maintainers: Mutex::default(),
            replacement: None,
        }
    }

    pub fn open<'a>(
        options: &'a LakeOptions,
        connector: &'a str,
    ) -> BoxFuture<'a, Result<Self, SinkError>> {
        Box::pin(async move {
            Ok(Self::new(Home::Local(Box::new(
                Local::open(options, connector, None).await?,
            ))))
        })
    }

    /// The lake of a SQL sink. Each commit must have an append to this table, because the table holds the positions.
    pub(crate) async fn for_job(
        table: &IcebergOptions,
        files: &Files,
        job: TableCopyJob,
    ) -> Result<Self, SinkError> {
        let options = LakeOptions::within(&table.warehouse, files);
        let mark = JobMark::new(job, table.name());
        let local = Local::open(&options, &mark.connector(), Some(mark)).await?;
        Ok(Self::new(Home::Local(Box::new(local))))
    }

    /// A lake of one table, which also holds the positions. The other methods mean that table, whatever name they get.
    pub fn remote(
        catalog: Box<dyn RemoteCatalog>,
        name: &str,
        connector: &str,
    ) -> Result<Self, SinkError> {
        let name = parse(name)?;
        Ok(Self::new(Home::Remote(Remote::new(
            catalog, name, connector,
        ))))
    }

    /// Names a connector's tables, before the claim. The stored positions hold only for the tables that they were stored with.
    pub fn name_tables(&mut self, names: &[&str]) -> Result<(), SinkError> {
        if let Home::Local(local) = &mut self.home {
            let names = names.iter().map(|name| parse(name));
            local.name_tables(names.collect::<Result<_, _>>()?);
        }
        Ok(())
    }

    /// Takes partitions over from any other task, and returns the positions that are stored for them.
    pub fn claim<'a>(
        &'a mut self,
        partitions: &'a [Arc<Partition>],
    ) -> BoxFuture<'a, Result<Vec<Position>, SinkError>> {
        Box::pin(async move {
            match &mut self.home {
                Home::Local(local) => local.claim(partitions).await,
                Home::Remote(remote) => remote.claim(partitions).await,
            }
        })
    }

    /// False until a lake in a remote catalog has claimed its table or committed to it.
    pub fn can_store_positions(&self) -> bool {
        match &self.home {
            Home::Local(_) => true,
            Home::Remote(remote) => remote.has_table(),
        }
    }

    /// Loads the table `namespace.name`, if it exists.
    pub fn load<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<AppendTarget>, SinkError>> {
        Box::pin(async move { self.load_at(&parse(name)?).await })
    }

    pub(crate) async fn load_at(
        &self,
        name: &TableIdent,
    ) -> Result<Option<AppendTarget>, SinkError> {
        if let Some(all) = &self.replacement {
            return Ok(Some(self.target(all.empty.clone())));
        }
        Ok(self
            .home
            .load(name)
            .await?
            .map(|now| self.target(now.table)))
    }

    fn target(&self, table: Table) -> AppendTarget {
        let (mut maintainers, name) = (lock(&self.maintainers), table.identifier());
        if maintainers.len() >= TENDED_TABLES_MAX && !maintainers.contains_key(name) {
            maintainers.pop_last();
        }
        let inventory = maintainers
            .entry(name.clone())
            .or_default()
            .inventory
            .clone();
        AppendTarget(table, inventory)
    }

    /// If another task creates the table first, this returns that one.
    pub fn create<'a>(
        &'a self,
        name: &'a str,
        table: NewTable<'a>,
    ) -> BoxFuture<'a, Result<AppendTarget, SinkError>> {
        Box::pin(async move {
            let name = match &self.home {
                Home::Local(_) => parse(name)?,
                Home::Remote(remote) => remote.name.clone(),
            };
            self.create_at(name, table).await
        })
    }

    pub(crate) async fn create_at(
        &self,
        TableIdent { namespace, name }: TableIdent,
        table: NewTable<'_>,
    ) -> Result<AppendTarget, SinkError> {
        let invalid = |cause| SinkError::Definition(Box::new(cause));
        let schema = arrow_schema_to_schema_auto_assign_ids(table.schema).map_err(invalid)?;
        let schema = upsert::identified(&name, &schema, table.id_columns)?;
        let mut defaults = retention::properties();
        defaults.insert(write::CODEC.to_owned(), "zstd".to_owned());
        let creation = TableCreation::builder()
            .name(name)
            .partition_spec(partition::spec(&schema, table.partition_by).map_err(invalid)?)
            .schema(schema)
            .properties(defaults.into_iter().chain(table.properties.clone()))
            .build();
        Ok(self.target(match &self.home {
            Home::Local(local) => local.catalog.create_table(&namespace, creation).await?,
            Home::Remote(remote) => remote.catalog.create(&namespace, creation).await?,
        }))
    }

    /// Adds the columns of `wanted` that the table lacks, and widens those that are too narrow.
    pub fn widen<'a>(
        &'a mut self,
        target: AppendTarget,
        wanted: &'a Schema,
    ) -> BoxFuture<'a, Result<AppendTarget, SinkError>> {
        Box::pin(async move {
            if widen::widened(&target.0, wanted)?.is_none() {
                return Ok(target);
            }
            let now = self.home.apply(target.edit(Kind::Widen(wanted))).await?;
            Ok(AppendTarget(now.table, target.1))
        })
    }

    /// Adds all files to their tables and stores the positions, in one atomic step. Then it tidies the tables: see [`Self::warning`].
    pub fn commit<'a>(
        &'a mut self,
        mut appends: Vec<Append>,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            if let Some(all) = &self.replacement {
                let target = self.target(all.empty.clone());
                let edit = target.edit(Kind::Replace(all, &appends));
                self.home.commit(&[edit], Some(positions)).await?;
                self.replacement = None;
                return Ok(());
            }
            // A remote catalog needs a snapshot even for positions alone. Without a table there are no rows that could be repeated.
            if let (Home::Remote(remote), []) = (&self.home, &appends[..]) {
                appends.extend(remote.load().await?.map(|now| Append::empty(&now.table)));
            }
            appends.sort_by(|a, b| a.table.identifier().cmp(b.table.identifier()));
            let mut tables = Vec::new();
            for group in appends.chunk_by(|a, b| a.table.identifier() == b.table.identifier()) {
                let is_idle = matches!(self.home, Home::Local(_))
                    && group.iter().all(|it| it.is_empty() && !it.exact);
                tables.push((
                    self.target(group[0].table.clone()),
                    if is_idle { &[] } else { group },
                ));
            }
            let edits = Vec::from_iter(
                tables
                    .iter()
                    .map(|(target, group)| target.edit(Kind::Rows(group))),
            );
            self.home.commit(&edits, Some(positions)).await?;
            for edit in edits {
                let name = edit.base.identifier();
                let mut maintainer = lock(&self.maintainers).remove(name).unwrap_or_default();
                maintainer.tidy(&mut self.home, edit.base).await;
                let mut maintainers = lock(&self.maintainers);
                if maintainers.len() < TENDED_TABLES_MAX {
                    maintainers.insert(name.clone(), maintainer);
                }
            }
            Ok(())
        })
    }

    /// Changes the rows of a table beside its sink. It needs no claim.
    pub(super) async fn correct(&mut self, append: Append) -> Result<(), SinkError> {
        let (target, appends) = (self.target(append.table.clone()), [append]);
        self.home
            .commit(&[target.edit(Kind::Rows(&appends))], None)
            .await
    }

    /// The tables that the connector has filled, and that are gone. A REST catalog has no record of them.
    pub fn dropped_tables(&self) -> Result<Vec<String>, SinkError> {
        match &self.home {
            Home::Local(local) => local.dropped_tables(),
            Home::Remote(_) => Ok(Vec::new()),
        }
    }

    /// Why a table may differ from its topics, and why the maintenance of one fails. Rows still arrive.
    pub fn warning(&self) -> Option<String> {
        let doubt = match &self.home {
            Home::Local(local) => local.catalog.warning(),
            Home::Remote(_) => None,
        };
        let maintenance = lock(&self.maintainers)
            .iter()
            .find_map(|(table, maintainer)| maintainer.warning(table));
        let all = doubt.into_iter().chain(maintenance);
        all.reduce(|first, next| format!("{first}. Also, {next}"))
    }
}

impl Append {
    pub(super) fn empty(table: &Table) -> Self {
        Self {
            table: table.clone(),
            files: Vec::new(),
            deletes: Vec::new(),
            exact: false,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty() && self.deletes.is_empty()
    }
}

impl AppendTarget {
    fn edit<'a>(&'a self, kind: Kind<'a>) -> Edit<'a> {
        Edit {
            base: &self.0,
            inventory: &self.1,
            kind,
        }
    }

    pub fn schema(&self) -> Result<SchemaRef, SinkError> {
        Ok(Arc::new(schema_to_arrow_schema(
            self.0.metadata().current_schema(),
        )?))
    }

    /// The values for the fields of [`Self::schema`] that a row lacks.
    pub fn defaults(&self) -> Result<Defaults, SinkError> {
        Defaults::of(self.0.metadata().current_schema())
    }

    pub fn has_rows(&self) -> BoxFuture<'_, Result<bool, SinkError>> {
        Box::pin(async move {
            let mut files = self.0.scan().select_empty().build()?.plan_files().await?;
            Ok(files.try_next().await?.is_some())
        })
    }

    /// True if a job with another name has copied the same topic to it.
    pub(crate) fn has_other_copy(&self, job: &TableCopyJob) -> bool {
        mark::has_other_copy(&self.0, job)
    }

    /// The URIs of the folders that get new files.
    pub fn locations(&self) -> impl Iterator<Item = &str> {
        names::folders(self.0.metadata())
    }

    /// Refuses the rows that belong to no partition.
    pub fn check(&self, rows: &RecordBatch) -> Result<(), SinkError> {
        write::check(&self.0, rows)
    }

    /// Writes rows that have the columns of [`Self::schema`].
    pub fn write(self, rows: RecordBatch) -> BoxFuture<'static, Result<Append, SinkError>> {
        Box::pin(async move {
            let files = write::files(&self.0, rows).await?;
            Ok(Append {
                files,
                ..Append::empty(&self.0)
            })
        })
    }
}

fn parse(name: &str) -> iceberg::Result<TableIdent> {
    TableIdent::from_strs(name.split('.'))
}
