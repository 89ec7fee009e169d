//! The rows that a sink has written before its input got a new topic, and how they differ from the new ones.
//!
//! A view that changes its key or its columns starts a new topic. The switch first copies the old one to the trash. That copy proves which rows of
//! the target are the sink's, so a refill removes only those, and sends no row again that is unchanged.
//!
//! Example: the old topic had the keys 1, 2 and 3, and the new one has 2 with the same values, 3 with others, and 4. The target then gets a deletion
//! of 1, and the rows 3 and 4.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch, new_null_array};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use mainstem_access::own_names::TRASH_PREFIX;
use mainstem_client::load::TopicScan;
use mainstem_client::load::trash::{self, SavedCopy};
use mainstem_client::{Cluster, Record, SharedConnections};
use mainstem_plugin::{Effect, Error, Files};
use mainstem_registry::Registry;
use mainstem_rows::schema::TopicSchema;
use mainstem_sinks::Changes;
use mainstem_views::decode::RowDecoder;
use serde::{Deserialize, Serialize};

use super::SinkJob;
use crate::limits::EARLIER_KEYS_MAX;
use crate::view_ends::Decoding;

/// One earlier version of a sink's input. It is stored in the sink's definition until the target has the new rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierRows {
    pub rows: TopicSchema,
    /// `None` if the topic was empty.
    pub copy: Option<SavedCopy>,
    /// For each partition, how many of its last records the target may lack.
    pub unsure: Vec<u64>,
}

/// What the target must get, besides the changed records of the new topic.
#[derive(Default)]
pub(super) struct Difference {
    /// For each earlier version, the deletions of its stale rows. They have the columns of its decoder.
    pub(super) stale: Vec<Vec<Changes>>,
    /// The partitions and offsets of the new records whose rows the target has.
    pub(super) unchanged: HashSet<(i32, i64)>,
    /// The most rows of the target that the sink can have written.
    pub(super) rows: u64,
    /// The offset after the last record, for each partition of the new topic that has one.
    pub(super) ends: BTreeMap<i32, i64>,
}

/// The earlier rows with one key. Without a key, the whole row is one, and may be there several times.
#[derive(Default)]
struct Held {
    value: u64,
    /// How often the target may have it, and how often it certainly has.
    possible: u32,
    certain: u32,
}

struct Reading<'a> {
    cluster: &'a Cluster,
    registry: &'a Registry,
    /// Two, for a key of 128 bits.
    hashers: [RandomState; 2],
}

/// A decoded row, with the hashes of its key and its values.
struct Row<'a> {
    record: &'a Record,
    key: (u64, u64),
    value: u64,
    is_deleted: bool,
}

type Visit<'a> = dyn FnMut(&[Row<'_>], &RecordBatch) -> Result<(), Error> + 'a;

impl Difference {
    /// If the job replaces all rows, every earlier one is stale, and none is unchanged.
    pub(super) async fn read(
        (connections, registry, files): (&SharedConnections, &Registry, &Files),
        job: &SinkJob,
    ) -> Result<Self, Error> {
        let replaces_all = job.replaces_all();
        let reading = Reading {
            cluster: &connections.connect().await.map_err(Error::retry)?,
            registry,
            hashers: [RandomState::new(), RandomState::new()],
        };
        let (mut all, mut held) = (Self::default(), HashMap::new());
        let versions = Vec::from_iter(job.earlier().iter().map(|it| (job.before(it), it)));
        for (old, earlier) in &versions {
            if !reading.hold(old, earlier, &mut held).await? {
                return Err(Error::fatal(format!(
                    "the trash no longer has the old rows of {}, so the sink can't tell which rows of its target are stale; drop the sink, empty its target, and create it again",
                    old.from.topic
                )));
            }
        }
        all.rows = held.values().map(|it| u64::from(it.possible)).sum();
        // After two changes, nothing shows which version the target has.
        let may_skip = versions.len() == 1;
        let mut compare = |rows: &[Row<'_>], _: &RecordBatch| {
            for row in rows {
                let (partition, offset) = (row.record.partition, row.record.offset);
                all.ends.insert(partition, offset + 1);
                let Some(held) = held.get_mut(&row.key).filter(|_| !replaces_all) else {
                    continue;
                };
                // The switch wrote each key once. A later record may have followed one that is compacted by now.
                let is_first = job.request.switched_at.get(partition as usize) > Some(&offset);
                if may_skip
                    && is_first
                    && held.certain > 0
                    && held.value == row.value
                    && !row.is_deleted
                {
                    all.unchanged.insert((partition, offset));
                }
                (held.possible, held.certain) = (
                    held.possible.saturating_sub(1),
                    held.certain.saturating_sub(1),
                );
            }
            Ok(())
        };
        reading.visit(job, None, &mut compare).await?;
        for (old, earlier) in &versions {
            all.stale
                .push(reading.stale(old, earlier, &mut held).await?);
        }
        if job.must_compare_rows() {
            let mut own = 0;
            for (old, earlier) in &versions {
                match Box::pin(reading.own_rows(old, earlier, files)).await {
                    Ok(found) => own = own.max(found),
                    Err(error @ Error::Retry(_)) => return Err(error),
                    // The table is missing, or has the columns of another version. So no row is proven to be from this one.
                    Err(_) => {}
                }
            }
            all.rows = all.rows.min(own);
        }
        Ok(all)
    }
}

impl Reading<'_> {
    /// Adds the rows of one version. False if its copy is gone.
    async fn hold(
        &self,
        old: &SinkJob,
        earlier: &EarlierRows,
        held: &mut HashMap<(u64, u64), Held>,
    ) -> Result<bool, Error> {
        let Some(copy) = &earlier.copy else {
            return Ok(true);
        };
        let (has_key, mut last) = (old.from.is_table(), BTreeMap::<i32, VecDeque<_>>::new());
        let mut add = |rows: &[Row<'_>], _: &RecordBatch| {
            for row in rows {
                let entry = held.entry(row.key).or_default();
                let count = if has_key {
                    u32::from(!row.is_deleted)
                } else {
                    entry.possible + 1
                };
                (entry.value, entry.possible, entry.certain) = (row.value, count, count);
                let (partition, unsure) = (row.record.partition, &earlier.unsure);
                let last = last.entry(partition).or_default();
                last.push_back(row.key);
                if last.len() as u64 > unsure.get(partition as usize).copied().unwrap_or(u64::MAX) {
                    last.pop_front();
                }
            }
            match held.len() > EARLIER_KEYS_MAX {
                true => Err(Error::fatal(format!(
                    "its earlier topic has more than {EARLIER_KEYS_MAX} rows, which is too many for a refill; copy the view to a new target"
                ))),
                false => Ok(()),
            }
        };
        let records = self.visit(old, Some(copy), &mut add).await?;
        for key in last.values().flatten() {
            let entry = held.entry(*key).or_default();
            (entry.possible, entry.certain) =
                (entry.possible.max(1), entry.certain.saturating_sub(1));
        }
        Ok(records == copy.records)
    }

    /// Takes the rows of one version that are still held.
    async fn stale(
        &self,
        old: &SinkJob,
        earlier: &EarlierRows,
        held: &mut HashMap<(u64, u64), Held>,
    ) -> Result<Vec<Changes>, Error> {
        let (mut stale, key) = (Vec::new(), &old.from.primary_key);
        let Some(copy) = earlier.copy.as_ref().filter(|_| old.can_remove_rows()) else {
            return Ok(stale);
        };
        let mut take = |rows: &[Row<'_>], batch: &RecordBatch| {
            let is_stale = rows.iter().map(|row| {
                let held = held.get_mut(&row.key).filter(|it| it.possible > 0);
                held.map(|it| it.possible -= 1).is_some()
            });
            let batch = filter_record_batch(batch, &BooleanArray::from(Vec::from_iter(is_stale)));
            let (batch, mut columns) = (batch.map_err(Error::fatal)?, Vec::new());
            for (at, (values, field)) in batch
                .columns()
                .iter()
                .zip(batch.schema_ref().fields())
                .enumerate()
            {
                let is_kept = key.is_empty() || key.contains(&at) || at >= old.from.columns.len();
                let nulls = || new_null_array(values.data_type(), values.len());
                columns.push((
                    field.name(),
                    if is_kept { values.clone() } else { nulls() },
                    true,
                ));
            }
            let rows = RecordBatch::try_from_iter_with_nullable(columns).map_err(Error::fatal)?;
            let deleted = BooleanArray::from(vec![true; rows.num_rows()]);
            stale.extend((rows.num_rows() > 0).then_some(Changes { rows, deleted }));
            Ok(())
        };
        self.visit(old, Some(copy), &mut take).await?;
        Ok(stale)
    }

    /// Counts the rows of the target that one version has too. Its own count isn't enough: another writer's row may stand in for a missing one.
    async fn own_rows(
        &self,
        old: &SinkJob,
        earlier: &EarlierRows,
        files: &Files,
    ) -> Result<u64, Error> {
        let Some(copy) = &earlier.copy else {
            return Ok(0);
        };
        let mut ends = old.ends(self.registry.clone(), files).await?;
        let hash = |key: &str| self.hashers.each_ref().map(|it| it.hash_one(key));
        let (mut unseen, mut own) = (HashMap::<_, u32>::new(), 0);
        let topic = format!("{TRASH_PREFIX}{}", old.from.topic);
        let mut scan = TopicScan::begin(self.cluster, &topic)
            .await
            .map_err(Error::retry)?;
        while let Some(records) = scan.next().await.map_err(Error::retry)? {
            let prints = ends.read(&trash::originals(records, copy)).await?;
            for print in prints.into_iter().filter_map(|it| it.1.ok()) {
                let count = unseen.entry(hash(&print.key)).or_default();
                *count = if print.effect == Effect::Add {
                    *count + 1
                } else {
                    1
                };
            }
        }
        while let Some(rows) = ends.scan().await? {
            for row in rows {
                if let Some(count) = unseen.get_mut(&hash(&row.key)).filter(|it| **it > 0) {
                    *count -= 1;
                    own += 1;
                }
            }
        }
        Ok(own)
    }

    /// Reads the input of a sink, or a copy of it in the trash. Returns the number of records.
    async fn visit(
        &self,
        job: &SinkJob,
        copy: Option<&SavedCopy>,
        visit: &mut Visit<'_>,
    ) -> Result<u64, Error> {
        let topic = format!("{}{}", copy.map_or("", |_| TRASH_PREFIX), job.from.topic);
        if self
            .cluster
            .find_topic(&topic)
            .await
            .map_err(Error::retry)?
            .is_none()
        {
            return Ok(0);
        }
        let mut decoding = Decoding {
            decoder: RowDecoder::new(job.rows()),
            registry: self.registry.clone(),
        };
        let (mut scan, mut count) = (
            TopicScan::begin(self.cluster, &topic)
                .await
                .map_err(Error::retry)?,
            0,
        );
        while let Some(mut records) = scan.next().await.map_err(Error::retry)? {
            if let Some(copy) = copy {
                records = trash::originals(records, copy);
            }
            count += records.len() as u64;
            let (changes, decoded) = decoding.decode(&records).await?;
            let records = decoded.records.iter().map(|at| &records[*at]);
            let rows = self
                .hashed(&job.from, &changes, records)
                .map_err(Error::fatal)?;
            visit(&rows, &changes.rows)?;
        }
        Ok(count)
    }

    /// Values are compared by name and as text, so that neither the order of columns nor a wider type changes a row. A NULL equals a missing column,
    /// except in a key.
    fn hashed<'r>(
        &self,
        schema: &TopicSchema,
        changes: &Changes,
        records: impl Iterator<Item = &'r Record>,
    ) -> Result<Vec<Row<'r>>, ArrowError> {
        let (options, mut columns) = (FormatOptions::default(), BTreeMap::new());
        for (at, column) in schema.columns.iter().enumerate() {
            let values = mainstem_rows::encode::flattened(changes.rows.column(at))?;
            let is_key = !schema.is_table() || schema.primary_key.contains(&at);
            columns.insert(&column.name, (is_key, values));
        }
        let mut formatters = Vec::new();
        for (name, (is_key, values)) in &columns {
            formatters.push((
                name,
                *is_key,
                values,
                ArrayFormatter::try_new(values, &options)?,
            ));
        }
        let hash = |(at, record)| {
            let (mut key, mut others) = (Vec::new(), Vec::new());
            for (name, is_key, values, formatter) in &formatters {
                let text = values.is_valid(at).then(|| formatter.value(at).to_string());
                if text.is_some() || (*is_key && schema.is_table()) {
                    let cells = if *is_key { &mut key } else { &mut others };
                    cells.push((name, text));
                }
            }
            let [first, second] = &self.hashers;
            Row {
                record,
                key: (first.hash_one(&key), second.hash_one(&key)),
                value: first.hash_one(&others),
                is_deleted: changes.deleted.value(at),
            }
        };
        Ok(records.enumerate().map(hash).collect())
    }
}
