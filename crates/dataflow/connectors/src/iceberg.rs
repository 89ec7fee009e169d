//! Apache Iceberg's sink. It routes and converts records; `mainstem-sinks` stores them.

mod by_table;
mod catalog;
mod change;
mod config;
mod copied;
mod early;
mod limits;
mod net;
mod record_columns;
mod rest;
mod routes;
mod staging;
mod surveyed;
mod unfit;
mod wanted;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use arrow_schema::Schema;
use mainstem_plugin::{
    BadRecord, Commit, Connector, Context, Direction, Error, Extras, FarEnd, Files, Guarantee,
    Origin, Partition, Pending, Position, Record, RowReplacement, Sink, Trial, Tried,
};
use mainstem_sinks::{AppendTarget, ColumnNames, Lake, NewTable, SinkError, Upserts};

use crate::cdc::warnings::list;
use crate::columns;
use crate::failure::{WithRemedy, failure};
use by_table::SinkByTable;
use catalog::Catalog;
pub use catalog::lake_writer;
use change::{Action, Change};
use config::Settings;
use early::Early;
use limits::{EARLY_ROWS, FIRST_ROWS_MAX, ROWS_MAX, TABLES_MAX};
use record_columns::RecordColumns;
use staging::{Routed, Staging};

pub static CONNECTOR: Connector = Connector {
    class: "org.apache.iceberg.connect.IcebergSinkConnector",
    alias: "iceberg-sink",
    readme: include_str!("iceberg/README.md"),
    options: config::OPTIONS,
    check: |config| Settings::read(config).map(drop),
    // Each task would need the keys of the whole table.
    tasks_max: |config| {
        if config.boolean(config::UPSERT) {
            1
        } else {
            usize::MAX
        }
    },
    local_path: |config| Catalog::read(config).ok()?.warehouse(),
    guarantee: |_| Guarantee::ExactlyOnce,
    trial: Some(Trial {
        scope: "The trial checks that the records are rows, and have the id columns that the options name. It doesn't open the catalog.",
        run: |context, sample| {
            Box::pin(async move {
                let (settings, mut added) =
                    (Settings::read(&context.config)?, RecordColumns::default());
                Ok(Tried::putting(sample, |_, record| {
                    let change = Change::of(record, &settings, &mut added)?;
                    let named = settings
                        .routes
                        .of_all()
                        .iter()
                        .map(|table| settings.id_columns(table));
                    named
                        .filter(|ids| settings.is_upsert && !ids.is_empty())
                        .try_for_each(|ids| change.check_ids(ids))
                }))
            })
        },
    }),
    direction: Direction::Sink(|context| Box::pin(start(context))),
};

pub(crate) const EXTRAS: Extras = Extras {
    far_end: Some(FarEnd::Copied(|context| Box::pin(copied::open(context)))),
    row_key: |config, _| {
        let settings = Settings::read(config).ok().filter(|it| it.is_upsert)?;
        settings.shared_id_columns().map(<[String]>::to_vec)
    },
    ..Extras::NONE
};

struct IcebergSink {
    lake: Lake,
    settings: Arc<Settings>,
    files: Files,
    upserts: Upserts,
    record_columns: RecordColumns,
    inputs: Vec<Arc<Partition>>,
    /// The rows before `rows`.
    early: Option<Early>,
    rows: Vec<Change>,
    /// One for each row.
    origins: Vec<Origin>,
    /// The tables that this task has used, with their id columns. If one is dropped, it isn't silently created again.
    seen: BTreeMap<String, Vec<String>>,
    /// The latest table that has lost a value for lack of a column, and the field.
    left_out: Option<(String, String)>,
    doubts: columns::TimeWarnings,
    /// The latest table whose id columns lack a field of the records' keys, and the field.
    unused_key: Option<(String, String)>,
    /// The topics that have had a delete event. Their tombstones only repeat such events.
    captured: BTreeSet<Arc<str>>,
    has_unrouted_tombstone: bool,
    /// The tables of its topics that were gone at the claim.
    dropped: Vec<String>,
}

async fn start(context: Context) -> Result<Box<dyn Sink>, Error> {
    let settings = Arc::new(Settings::read(&context.config)?);
    Ok(match settings.shared_lake() {
        Some(table) => Box::new(IcebergSink::open(&context, settings.clone(), table).await?),
        None => Box::new(SinkByTable::new(context, settings)),
    })
}

impl IcebergSink {
    /// See [`Catalog::open`] for `table`.
    async fn open(context: &Context, settings: Arc<Settings>, table: &str) -> Result<Self, Error> {
        let mut lake = settings.catalog.open(context, table).await?;
        lake.name_tables(&settings.routes.named())
            .map_err(failure)?;
        Ok(Self {
            lake,
            upserts: Upserts::new(settings.keys_max),
            record_columns: RecordColumns::default(),
            inputs: Vec::new(),
            settings,
            files: context.files.clone(),
            early: None,
            rows: Vec::new(),
            origins: Vec::new(),
            seen: BTreeMap::new(),
            left_out: None,
            doubts: columns::TimeWarnings::default(),
            unused_key: None,
            captured: BTreeSet::new(),
            has_unrouted_tombstone: false,
            dropped: Vec::new(),
        })
    }

    /// Stores all rows, or returns the indexes of those that are refused.
    async fn store(
        &mut self,
        all: &[Change],
        positions: &[Position],
    ) -> Result<Vec<(usize, BadRecord)>, Error> {
        let mut staging = self.staging().await.map_err(failure)?;
        for (name, indexes) in self.settings.routes.split(all, &mut staging.refused) {
            let routed = Routed {
                name: &name,
                changes: indexes.iter().map(|at| &all[*at]).collect(),
                indexes: &indexes,
            };
            self.stage(&routed, &mut staging).await?;
        }
        if staging.refused.is_empty() {
            staging.write().await.map_err(failure)?;
            self.upserts
                .commit(&mut self.lake, staging.appends, staging.stale, positions)
                .await
                .map_err(failure)?;
            self.left_out = staging.left_out.or(self.left_out.take());
            self.doubts.extend(staging.doubts);
            let target = staging
                .appended
                .or(self.early.take().map(|early| early.target));
            self.early = self.settings.only_appended().and(target).map(Early::new);
        }
        Ok(staging.refused)
    }

    async fn staging(&self) -> Result<Staging, SinkError> {
        let early = self
            .early
            .as_ref()
            .filter(|early| !early.batches.is_empty());
        let Some((early, name)) = early.zip(self.settings.only_appended()) else {
            return Ok(Staging::default());
        };
        let table = name.to_owned();
        match self.lake.load(name).await? {
            Some(now) if now.has_same_form(&early.target) => Ok(Staging::after(early, &now)),
            // The retry reads the records again.
            Some(_) => Err(SinkError::Altered { table }),
            None => Err(SinkError::Dropped { table }),
        }
    }

    async fn stage(&mut self, routed: &Routed<'_>, staging: &mut Staging) -> Result<(), Error> {
        let found = self.lake.load(routed.name).await.map_err(failure)?;
        let ids = self.id_columns(routed, found.as_ref());
        if self.settings.is_upsert {
            let changes = routed.changes.iter().enumerate();
            let lacking = Vec::from_iter(
                changes.filter_map(|(at, change)| Some((at, change.check_ids(&ids).err()?))),
            );
            let is_new =
                found.is_none() && self.settings.may_create && !self.seen.contains_key(routed.name);
            // Deletes don't show the columns of a new table, and it has no rows.
            let is_idle = is_new
                && routed
                    .changes
                    .iter()
                    .all(|change| change.action != Action::Put);
            if is_idle || !lacking.is_empty() {
                staging.refuse(routed, lacking);
                return Ok(());
            }
        }
        let wanted = match &found {
            Some(found) if self.settings.may_evolve => {
                wanted::admitted(&*found.schema().map_err(failure)?, &routed.changes, &ids)
            }
            None if self.settings.may_create => {
                wanted::admitted(&Schema::empty(), &routed.changes, &ids)
            }
            _ => Ok(Schema::empty()),
        };
        let Ok(wanted) = wanted.map_err(|refused| staging.refuse(routed, refused)) else {
            return Ok(());
        };
        let staged = match self.target(routed, found, &wanted, &ids).await? {
            Ok(target) if self.settings.is_upsert => {
                let placeholder = self.settings.placeholder.as_ref();
                staging
                    .upsert(routed, (&target, &ids), placeholder, &mut self.upserts)
                    .await
            }
            Ok(target) => staging.append(routed, &target).await,
            Err(cause) => {
                staging
                    .refused
                    .extend(routed.indexes.iter().map(|at| (*at, cause.clone())));
                Ok(())
            }
        };
        staged.map_err(with_options)
    }

    /// From the options, the table or the records' keys, in this order.
    fn id_columns(&mut self, routed: &Routed<'_>, table: Option<&AppendTarget>) -> Vec<String> {
        let named = self.settings.id_columns(routed.name);
        if !named.is_empty() || !self.settings.is_upsert {
            return named.to_vec();
        }
        let changes = || routed.changes.iter();
        // A later key with fewer fields would match, and delete, the rows of many keys.
        let known = [
            table.map(AppendTarget::id_columns),
            self.seen.get(routed.name).cloned(),
        ];
        let ids = known.into_iter().flatten().find(|ids| !ids.is_empty());
        let ids = ids
            .or_else(|| changes().find_map(|change| change.key_columns()))
            .unwrap_or_default();
        if let Some(field) = changes().find_map(|change| change.unused_key_field(&ids)) {
            self.unused_key = Some((routed.name.to_owned(), format!("{field:.80}")));
        }
        ids
    }

    /// The changes of several partitions have no order, so a truncate could delete later rows.
    fn check_truncate(&self, origin: &Origin) -> Result<(), BadRecord> {
        let is_shared = !self.settings.routes.of_all().is_empty();
        let writers = self
            .inputs
            .iter()
            .filter(|input| is_shared || input.topic == origin.partition.topic);
        match writers.count() {
            0 | 1 => Ok(()),
            _ => Err(BadRecord::truncate(columns::UNORDERED_TRUNCATE)),
        }
    }

    /// Creates or widens the table for some changes. The inner error applies to each of them.
    async fn target(
        &mut self,
        routed: &Routed<'_>,
        found: Option<AppendTarget>,
        wanted: &Schema,
        id_columns: &[String],
    ) -> Result<Result<AppendTarget, BadRecord>, Error> {
        let (settings, name, table) = (&self.settings, routed.name, routed.name.to_owned());
        let wanted = &settings.surveyed.typed(wanted);
        let mut target = match found {
            Some(target) => target,
            None if self.seen.contains_key(name) => {
                return Err(failure(SinkError::Dropped { table }));
            }
            None if settings.may_create => {
                let partition_by = settings.partition_by(name);
                let schema = &wanted::with_times(wanted, partition_by);
                if schema.fields().is_empty() {
                    return Ok(Err(BadRecord::new(columns::NO_TYPES)));
                }
                let table = NewTable {
                    schema,
                    partition_by,
                    id_columns: if settings.has_null_ids {
                        &[]
                    } else {
                        id_columns
                    },
                    properties: &settings.properties,
                };
                let created = self.lake.create(name, table).await.map_err(with_options)?;
                // Another task may have created it first, with similar names.
                let names = ColumnNames::of(&*created.schema().map_err(failure)?);
                if names.check(wanted).is_err() {
                    let table = name.to_owned();
                    return Err(failure(SinkError::Altered { table }));
                }
                created
            }
            None => {
                let remedy = "create it, or set iceberg.tables.auto-create-enabled=true";
                let missing = WithRemedy(SinkError::NoTable { table }, remedy);
                return match settings.routes.is_dynamic() {
                    true => Ok(Err(BadRecord::new(missing))),
                    false => Err(Error::fatal(missing)),
                };
            }
        };
        if let Catalog::Sqlite(_) = settings.catalog {
            for location in target.locations() {
                catalog::permit(&self.files, location)?;
            }
        }
        if settings.may_evolve {
            target = self.lake.widen(target, wanted).await.map_err(failure)?;
        }
        if self.seen.len() < TABLES_MAX {
            self.seen.insert(table, id_columns.to_vec());
        }
        Ok(Ok(target))
    }
}

impl Sink for IcebergSink {
    fn claim<'a>(&'a mut self, partitions: &'a [Arc<Partition>]) -> Pending<'a, Vec<Position>> {
        self.inputs = partitions.to_vec();
        Box::pin(async {
            let positions = self.lake.claim(partitions).await.map_err(failure)?;
            if self.settings.routes.is_by_topic() {
                let is_passed = |table: &String| {
                    let mut begun = positions.iter().filter(|it| it.next > 0);
                    begun.any(|it| it.partition.topic.eq_ignore_ascii_case(table))
                };
                self.dropped = self.lake.dropped_tables().map_err(failure)?;
                self.dropped.retain(is_passed);
            }
            Ok(positions)
        })
    }

    fn keeps_positions(&self) -> bool {
        true
    }

    fn has_stored_positions(&self) -> bool {
        self.lake.can_store_positions()
    }

    fn put(&mut self, origin: Origin, record: Record) -> Result<(), BadRecord> {
        let change = Change::of(record, &self.settings, &mut self.record_columns)?;
        let topic = &origin.partition.topic;
        match change.action {
            Action::Tombstone if !self.settings.is_upsert => return Ok(()),
            Action::Tombstone
                if change.route.is_none() && self.settings.routes.of_all().is_empty() =>
            {
                self.has_unrouted_tombstone |= !self.captured.contains(topic);
            }
            Action::Delete => drop(self.captured.insert(topic.clone())),
            Action::Truncate => self.check_truncate(&origin)?,
            Action::Put | Action::Tombstone => {}
        }
        self.rows.push(change);
        self.origins.push(origin);
        if self.rows.len() == EARLY_ROWS
            && let Some(early) = &mut self.early
            && let Some(doubts) = early.add(&self.rows, self.settings.may_evolve)
        {
            self.doubts.extend(doubts);
            self.rows.clear();
            self.origins.clear();
        }
        Ok(())
    }

    fn warning(&self) -> Option<String> {
        const UNROUTED: &str = "a tombstone deleted nothing, because its key lacks the route field; add the field to the key, or use a connector for each table";
        // With evolution, only empty lists and objects wait for a column.
        let left_out = self.left_out.as_ref().filter(|_| !self.settings.may_evolve);
        let left_out = left_out.map(|(table, field)| {
            format!(
                "values of the field \"{field}\" were left out, because table {table} has no column for it; set iceberg.tables.evolve-schema-enabled=true, or drop the field with the transform ReplaceField"
            )
        });
        let unused_key = self.unused_key.as_ref().map(|(table, field)| {
            format!(
                "the key field \"{field}\" isn't an id column of table {table}, so records that differ only there replace each other; name the id columns in iceberg.tables.default-id-columns"
            )
        });
        let unrouted = self.has_unrouted_tombstone.then(|| UNROUTED.to_owned());
        let dropped = (!self.dropped.is_empty()).then(|| {
            format!(
                "{}: dropped from the lake, so the rows that were copied are missing; to copy all records again, drop the sink and create it again, or reset the connector's offsets",
                list(&self.dropped)
            )
        });
        let all = [left_out, unused_key, unrouted, dropped, self.lake.warning()];
        self.doubts.warning(all.into_iter().flatten())
    }

    fn existing_rows<'a>(&'a mut self, _: &'a str) -> Pending<'a, Option<String>> {
        Box::pin(async {
            for name in self.settings.routes.of_all() {
                if let Some(target) = self.lake.load(name).await.map_err(failure)?
                    && target.has_rows().await.map_err(failure)?
                {
                    return Ok(Some(format!("the table {name}")));
                }
            }
            Ok(None)
        })
    }

    fn replace_rows(&mut self, replacement: RowReplacement) -> Pending<'_, ()> {
        Box::pin(async move {
            let Some(name) = self
                .settings
                .routes
                .of_all()
                .first()
                .filter(|_| !replacement.has_begun)
            else {
                return Ok(());
            };
            let Some(target) = self.lake.load(name).await.map_err(failure)? else {
                return Ok(());
            };
            let Record { key, value, .. } = &replacement.shape;
            let ids = columns::Typed::of(key)
                .fields()
                .filter(|_| !self.settings.has_null_ids);
            let ids = Vec::from_iter(ids.map(|it| it.0.to_owned()));
            let wanted = columns::schema(&[value]);
            let replaced = self
                .lake
                .replace(target, (&wanted, &ids), replacement.own_rows);
            replaced.await.map_err(failure)
        })
    }

    fn is_due(&self, since: Duration) -> bool {
        let is_first = self.early.is_none() && self.settings.only_appended().is_some();
        let rows_max = if is_first { FIRST_ROWS_MAX } else { ROWS_MAX };
        since >= self.settings.interval || self.rows.len() >= rows_max
    }

    fn commit<'a>(&'a mut self, positions: &'a [Position]) -> Pending<'a, Commit> {
        Box::pin(async {
            let rows = std::mem::take(&mut self.rows);
            let refused = self.store(&rows, positions).await?;
            if refused.is_empty() {
                self.origins.clear();
                return Ok(Commit::Stored);
            }
            self.rows = rows;
            Ok(Commit::Refused(crate::refused::remove(
                &mut self.origins,
                &mut self.rows,
                refused,
            )))
        })
    }
}

/// Names the options that can fix an error.
fn with_options(error: SinkError) -> Error {
    const REMEDY: &str = "check the names of the records' fields, and that they fit the option default-partition-by or partition-by";
    match error {
        SinkError::Definition(_) => Error::fatal(WithRemedy(error, REMEDY)),
        SinkError::IdColumn { .. } => {
            Error::fatal(WithRemedy(error, "set default-id-columns or id-columns"))
        }
        other => failure(other),
    }
}

#[cfg(test)]
mod tests;
