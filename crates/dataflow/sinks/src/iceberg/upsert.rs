//! Keeps one row for each key. A commit appends the new rows, and deletes the old ones by their positions, which every reader supports.
//!
//! Invariant: positions are committed only on top of the snapshot that they were found in. If another writer comes first, they are found again.

mod follower;
mod index;
mod key;
mod repair;
mod unchanged;

use std::collections::{BTreeMap, HashMap};

use arrow_array::RecordBatch;
use iceberg::TableIdent;
use iceberg::spec::{DataFile, FormatVersion, NestedFieldRef};
use iceberg::table::Table;
use mainstem_plugin::Position;

use super::{Append, AppendTarget, Lake, deletes, maintenance};
use crate::SinkError;
use crate::limits::COMMIT_ATTEMPTS;
use follower::Follower;
use futures::future::BoxFuture;
pub use key::RowKey;
pub(super) use key::identified;
pub use repair::{LakeRepair, PrintedRows};
pub use unchanged::Unchanged;

/// The key indexes of one task's tables.
pub struct Upserts {
    tables: BTreeMap<TableIdent, Follower>,
    /// For all tables together.
    keys_max: u64,
}

/// A table that can take upserts, and its id columns.
#[derive(Clone)]
pub struct UpsertTable {
    target: AppendTarget,
    ids: Vec<NestedFieldRef>,
}

/// The stored rows that a commit deletes.
pub enum Stale {
    Keys(Vec<RowKey>),
    All,
}

impl Upserts {
    pub fn new(keys_max: u64) -> Self {
        Self {
            tables: BTreeMap::new(),
            keys_max,
        }
    }

    /// Like [`Lake::commit`], and deletes stale rows in the same step.
    pub fn commit<'a>(
        &'a mut self,
        lake: &'a mut Lake,
        appends: Vec<Append>,
        mut stale: Vec<(UpsertTable, Stale)>,
        positions: &'a [Position],
    ) -> BoxFuture<'a, Result<(), SinkError>> {
        Box::pin(async move {
            let mut attempts = 1..COMMIT_ATTEMPTS;
            loop {
                let mut all = appends.clone();
                for (keyed, rows) in &stale {
                    let table = keyed.table().clone();
                    let own = all
                        .extract_if(.., |append| append.table.identifier() == table.identifier());
                    let files = own.flat_map(|append| append.files).collect();
                    let deletes = self.write_deletes(keyed, rows).await?;
                    all.push(Append {
                        table,
                        files,
                        deletes,
                        exact: true,
                    });
                }
                match lake.commit(all.clone(), positions).await {
                    Err(SinkError::Conflict { .. }) if attempts.next().is_some() => {}
                    done => return done,
                }
                for Append { table, deletes, .. } in all {
                    let unused =
                        Vec::from_iter(deletes.iter().map(|(_, file)| file.file_path().to_owned()));
                    maintenance::discard(table.file_io(), unused).await;
                }
                for (keyed, _) in &mut stale {
                    keyed.reload(lake).await?;
                }
            }
        })
    }

    /// A test for whether the table has exactly one row with a key.
    pub async fn singles(
        &mut self,
        keyed: &UpsertTable,
    ) -> Result<impl Fn(RowKey) -> bool, SinkError> {
        let index = &self.follow(keyed).await?.index;
        Ok(move |key| index.places(key).take(2).count() == 1)
    }

    fn follow<'a: 'k, 'k>(
        &'a mut self,
        keyed: &'k UpsertTable,
    ) -> BoxFuture<'k, Result<&'a Follower, SinkError>> {
        Box::pin(async move {
            let (name, keys_max) = (keyed.table().identifier(), self.keys_max);
            let mut follower = self.tables.remove(name).unwrap_or_default();
            let others: u64 = self
                .tables
                .values()
                .map(|other| other.index.live_rows())
                .sum();
            let admit = |rows| match others + rows {
                keys if keys > keys_max => Err(SinkError::ManyKeys {
                    table: name.to_string(),
                    keys,
                    keys_max,
                }),
                _ => Ok(()),
            };
            follower.follow(keyed, admit).await?;
            Ok(&*self.tables.entry(name.clone()).or_insert(follower))
        })
    }

    /// One file for each partition, with the id of its spec.
    async fn write_deletes(
        &mut self,
        keyed: &UpsertTable,
        stale: &Stale,
    ) -> Result<Vec<(i32, DataFile)>, SinkError> {
        let (follower, table) = (self.follow(keyed).await?, keyed.table());
        let mut places = match stale {
            Stale::Keys(keys) => {
                Vec::from_iter(keys.iter().flat_map(|key| follower.index.places(*key)))
            }
            Stale::All => Vec::from_iter(follower.index.all_places()),
        };
        places.sort_unstable();
        let mut partitions: HashMap<_, BTreeMap<_, _>> = HashMap::new();
        for places in places.chunk_by(|one, next| one.file == next.file) {
            let live = follower.file(places[0].file);
            let rows = places.iter().map(|place| u64::from(place.row)).collect();
            let partition = super::split::with_signs(live.partition(table.metadata())?);
            let positions = partitions.entry((live.spec_id, partition)).or_default();
            positions.insert(live.file.file_path().to_owned(), rows);
        }
        let mut files = Vec::new();
        for ((spec_id, (partition, _)), positions) in partitions {
            files.push((
                spec_id,
                deletes::write(table, spec_id, &partition, &positions).await?,
            ));
        }
        Ok(files)
    }
}

impl UpsertTable {
    pub fn new(target: AppendTarget, id_columns: &[String]) -> Result<Self, SinkError> {
        let (table, metadata) = (target.0.identifier().to_string(), target.0.metadata());
        // Version 1 has no deletes, and version 3 forbids new files of positions.
        if metadata.format_version() != FormatVersion::V2 {
            let why = format!(
                "upserts need format version 2, and it has {}",
                metadata.format_version()
            );
            return Err(SinkError::Unwritable { table, why });
        }
        let ids = key::id_fields(&table, metadata.current_schema(), id_columns)?;
        Ok(Self { target, ids })
    }

    /// The indexes of the id columns in [`AppendTarget::schema`], in the order that [`RowKey::of`] needs.
    pub fn columns(&self) -> Vec<usize> {
        let fields = self
            .table()
            .metadata()
            .current_schema()
            .as_struct()
            .fields();
        let index = |id: &NestedFieldRef| fields.iter().position(|field| field.id == id.id);
        self.ids.iter().filter_map(index).collect()
    }

    /// The keys of rows that have at least the id columns.
    pub(crate) fn keys_of(&self, rows: &RecordBatch) -> Result<Vec<RowKey>, SinkError> {
        let (schema, mut ids) = (self.target.schema()?, Vec::new());
        for field in self.columns().into_iter().map(|at| schema.field(at)) {
            let values = rows.column(rows.schema_ref().index_of(field.name())?);
            ids.push((
                field.name(),
                mainstem_rows::scalar::calendar::cast_in_utc(values, field.data_type())?,
            ));
        }
        Ok(RowKey::of(&RecordBatch::try_from_iter(ids)?))
    }

    fn table(&self) -> &Table {
        &self.target.0
    }

    /// Moves to the newest snapshot, if the files and keys that were made for this one are valid there.
    async fn reload(&mut self, lake: &Lake) -> Result<(), SinkError> {
        let (name, old) = (self.table().identifier(), self.table().metadata());
        let table = name.to_string();
        let found = lake.load_at(name).await?;
        let Some(target) = found.filter(|target| target.0.metadata().uuid() == old.uuid()) else {
            return Err(SinkError::Dropped { table });
        };
        if !target.has_same_form(&self.target) {
            return Err(SinkError::Altered { table });
        }
        self.target = target;
        Ok(())
    }
}

impl AppendTarget {
    /// The names of the table's identifier fields, sorted.
    pub fn id_columns(&self) -> Vec<String> {
        let schema = self.0.metadata().current_schema();
        let names = schema
            .identifier_field_ids()
            .filter_map(|id| schema.name_by_field_id(id));
        let mut names = Vec::from_iter(names.map(str::to_owned));
        names.sort();
        names
    }
}
