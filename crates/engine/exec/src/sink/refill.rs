//! Decides how a sink's target gets from the rows of an earlier topic to those of the new one. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use datafusion::arrow::error::ArrowError;
use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::{EarlierVersion, TableRefill};

use super::earlier::{Difference, EarlierRows};
use super::plan::{Plan, System};
use super::records::Records;
use super::{SinkJob, Target};

/// More than any offset. See [`SinkJob::records`].
const OFFSET_RANGE: i64 = 1_000_000_000_000;

/// What a sink's definition asks of its next start.
#[derive(Clone, Debug, Default)]
pub struct SinkRequest {
    /// The id of the only topic for which it may remove the rows of another.
    pub refills_from: Option<String>,
    /// True if it may do so even without the option `refill`.
    pub is_rebuilt: bool,
    pub earlier: Vec<EarlierRows>,
    /// For each partition of that topic, the offset after the rows that the switch has written.
    pub switched_at: Vec<i64>,
    /// True after `REBUILD`, and after its input has gained a column.
    pub is_repair_due: bool,
    /// How often its input has got a new topic.
    pub replacements: u32,
}

impl SinkJob {
    #[must_use]
    pub fn requesting(self, request: SinkRequest) -> Self {
        Self {
            refills: self.refills || request.is_rebuilt,
            request,
            is_settled: Arc::new(AtomicBool::new(false)),
            ..self
        }
    }

    /// Ends the request for all clones, so that a retry doesn't repeat it.
    pub fn settle(&self) {
        self.is_settled.store(true, Relaxed);
    }

    pub(super) fn earlier(&self) -> &[EarlierRows] {
        if self.is_settled.load(Relaxed) {
            &[]
        } else {
            &self.request.earlier
        }
    }

    pub(super) fn is_repair_due(&self) -> bool {
        self.request.is_repair_due && !self.is_settled.load(Relaxed)
    }

    /// True if it has earlier rows to remove while it copies the topic with this id.
    pub(super) fn has_earlier(&self, topic_id: &str) -> bool {
        !self.earlier().is_empty() && self.request.refills_from.as_deref() == Some(topic_id)
    }

    /// This sink for an earlier input.
    pub(super) fn before(&self, earlier: &EarlierRows) -> Self {
        let mut old = self.clone();
        old.from = keyed(earlier.rows.clone(), self.is_history);
        if let Target::Other(plan) = &mut old.target {
            plan.fit_mode(&old.from);
        }
        old
    }

    pub(super) fn system(&self) -> Option<System> {
        match &self.target {
            Target::Other(plan) => Some(plan.system),
            Target::Sqlite { .. } | Target::Server { .. } | Target::Iceberg(_) => None,
        }
    }

    /// True for a target with columns. Those are also the ones that can be read back.
    pub fn has_table(&self) -> bool {
        matches!(
            self.system(),
            None | Some(System::Rest | System::ClickHouse)
        )
    }

    /// True if writing a record again changes nothing.
    pub fn is_idempotent(&self) -> bool {
        matches!(self.system(), Some(System::Redis | System::Search))
    }

    /// For the present rows.
    ///
    /// Readers of a stream of changes drop repeats by `_offset`, but a new topic starts at 0. So each version of the input has its own range of
    /// offsets, and its deletions have the range after that.
    pub(super) fn records(&self, plan: &Plan) -> Records {
        // A hash in Redis keeps the fields that a write doesn't name.
        let earlier = self.earlier().iter().flat_map(|it| &it.rows.columns);
        let lingers = |name: &&str| {
            plan.system == System::Redis && self.from.columns.iter().all(|it| it.name != *name)
        };
        let lingering = BTreeSet::from_iter(earlier.map(|it| &*it.name).filter(lingers));
        self.records_in(plan, 2 * i64::from(self.request.replacements))
            .with_nulls(lingering)
    }

    /// For the stale rows of the earlier version with this index.
    pub(super) fn deletions(&self, plan: &Plan, at: usize) -> Records {
        let all = &self.request.earlier;
        let version = i64::from(self.request.replacements) - (all.len() - at) as i64;
        self.before(&all[at]).records_in(plan, 2 * version + 1)
    }

    fn records_in(&self, plan: &Plan, range: i64) -> Records {
        let first = if self.has_table() {
            0
        } else {
            range * OFFSET_RANGE
        };
        Records::new(&plan.table, &self.from, plan.form, self.is_history).with_offsets_from(first)
    }

    /// True if it can send the deletion of a row. A stream of changes can do that even without a key.
    pub(super) fn can_remove_rows(&self) -> bool {
        match self.is_history {
            true => !self.has_table(),
            false => self.from.is_table(),
        }
    }

    /// True if the target can keep its key and its columns' types for the new rows, after it has had these.
    pub fn has_room_after(&self, old: &TopicSchema) -> bool {
        let mut changed = old.changed_types(&self.from);
        old.has_room_for(&self.from)
            && changed.all(|(old, new)| self.can_widen(&old.column_type, new))
    }

    /// True if a table needs all its rows replaced after these. Otherwise it gets the rows that differ.
    pub fn replaces_all_after(&self, old: &TopicSchema) -> bool {
        self.has_table() && !(self.can_remove_rows() && self.has_room_after(old))
    }

    pub(super) fn replaces_all(&self) -> bool {
        self.earlier()
            .iter()
            .any(|it| self.replaces_all_after(&it.rows))
    }

    /// Why the target can't get the rows of a new topic after these.
    pub fn refill_obstacle(&self, old: &TopicSchema) -> Option<&'static str> {
        let has_keys = self.from.is_table() && keyed(old.clone(), self.is_history).is_table();
        match self.system()? {
            System::S3 => Some("its files are named after offsets, and those start again"),
            System::Search if !has_keys => {
                Some("its documents are named after offsets, and those start again")
            }
            System::Search if old.changed_types(&self.from).next().is_some() => {
                Some("an index can't change the type of a field")
            }
            System::Mqtt
                if !self.from.is_table() && keyed(old.clone(), self.is_history).is_table() =>
            {
                Some("its retained messages would stay, because the new rows have no key")
            }
            _ => None,
        }
    }

    /// See [`TableRefill::rows`].
    pub(super) fn own_rows(&self, difference: &Difference) -> Option<u64> {
        (!self.is_lake_history()).then_some(difference.rows)
    }

    fn is_lake_history(&self) -> bool {
        self.is_history && self.system() != Some(System::ClickHouse)
    }

    /// True if only a comparison shows that all rows of the target are the sink's. A database deletes rows by their keys, and a history names its files.
    pub(super) fn must_compare_rows(&self) -> bool {
        let is_database = matches!(self.target, Target::Sqlite { .. } | Target::Server { .. });
        let has_keys = self
            .earlier()
            .iter()
            .all(|it| self.before(it).from.is_table());
        self.replaces_all() && !(self.is_lake_history() || is_database && has_keys)
    }

    /// For a database, or a lake on disk.
    pub(super) fn refill(&self, difference: &mut Difference) -> Result<TableRefill, ArrowError> {
        let mut earlier = Vec::new();
        for (old, stale) in self
            .earlier()
            .iter()
            .zip(std::mem::take(&mut difference.stale))
        {
            let old = self.before(old);
            let stale = stale.into_iter().map(|it| old.visible(it));
            earlier.push(EarlierVersion {
                stale: stale.collect::<Result<_, _>>()?,
                layout: old.layout(),
            });
        }
        Ok(TableRefill {
            earlier,
            replaces_all: self.replaces_all(),
            rows: self.own_rows(difference),
        })
    }
}

/// In a database, a window replaces the row that an earlier version of its view wrote.
pub(super) fn keyed(mut rows: TopicSchema, is_history: bool) -> TopicSchema {
    if let Some(closed) = rows.closed.as_ref().filter(|_| !is_history) {
        rows.primary_key.clone_from(&closed.key);
    }
    rows
}
