//! Finds out whether somebody else has written a row between a statement's read and its commit. See `docs/adr/0086-transactions-of-sql.md`.
//!
//! The order of the log decides, so this works across processes and nodes, and against plain producers. A transaction sends its records, and
//! then reads what is between its read and those. If a record there has one of its rows, and isn't aborted, the transaction aborts.
//!
//! Example: two sessions read `n = 1` when the partition ends at 5. Their records with `n = 2` get the offsets 5 and 6. The first finds nothing
//! before its record, and commits. The second finds offset 5, waits for its outcome, and aborts.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::{
    Cluster, Consumer, ConsumerOptions, Isolation, OffsetSpec, Record, StartOffset,
};
use mainstem_dialect::limits::BATCH_ROWS;
use mainstem_jobs::PartitionOffsets;
use mainstem_protocol::Str;
use mainstem_registry::Registry;
use mainstem_rows::encode::Cells;
use mainstem_syntax::error::{ErrorClass, SqlError};
use mainstem_views::decode::RowDecoder;
use mainstem_views::registry::sql_error;

use super::commit::{OwnOffsets, becomes_stable};
use super::failed;
use super::transaction::Write;
use crate::limits::{FETCH_WAIT, RIVAL_WAIT_MAX};

/// The partition of a row, and its primary key as JSON. Producers can spell a record key in several ways, or leave it out.
type RowId = (i32, String);

/// The check for one table.
pub(super) struct ConflictCheck<'a> {
    user: &'a Cluster,
    registry: &'a Registry,
    /// Those that depend on what they have read. There is at least one.
    writes: Vec<&'a Write>,
    /// For the partitions that they write: the records before these offsets are no conflict.
    next: PartitionOffsets,
    /// Their rows, each with the end of its partition when it was first read. Empty until somebody else has written.
    rows: BTreeMap<RowId, i64>,
}

impl<'a> ConflictCheck<'a> {
    pub(super) fn all(user: &'a Cluster, registry: &'a Registry, all: &[&'a Write]) -> Vec<Self> {
        let mut checks = BTreeMap::new();
        for write in all.iter().filter(|it| it.read_at.is_some()) {
            let check = checks.entry(write.topic()).or_insert_with(|| Self {
                user,
                registry,
                writes: Vec::new(),
                next: PartitionOffsets::new(),
                rows: BTreeMap::new(),
            });
            check.writes.push(write);
            for run in write.records.chunk_by(|a, b| a.partition == b.partition) {
                let (place, read_at) = (place_of(&run[0]), write.read_at(&run[0]));
                let next = check.next.entry(place).or_insert(read_at);
                *next = read_at.min(*next);
            }
        }
        checks.into_values().collect()
    }

    /// Checks the committed records.
    pub(super) async fn before_sending(&mut self) -> Result<(), SqlError> {
        let places = Vec::from_iter(self.next.keys().cloned());
        let stable = self.user.offsets(&places, OffsetSpec::LastStable).await?;
        self.check_committed(&stable).await?;
        self.next.extend(stable);
        Ok(())
    }

    /// Checks the rest, up to the transaction's own records.
    pub(super) async fn after_sending(&mut self, own: &OwnOffsets) -> Result<(), SqlError> {
        let mut ends = PartitionOffsets::new();
        for (place, next) in &self.next {
            let (offsets, end) = (&own[place], own[place].last().map_or(0, |it| it + 1));
            if usize::try_from(end - next) != Ok(offsets.len()) {
                ends.insert(place.clone(), end);
            }
        }
        let rivals = self.rivals(&ends, Isolation::ReadUncommitted, own).await?;
        // The own transaction hides the outcome of a record after its first one. And two transactions can wait for each other.
        let is_hidden = |(place, end): (&_, &i64)| own[place].first() < Some(end);
        if rivals.iter().any(is_hidden)
            || !becomes_stable(self.user, &rivals, RIVAL_WAIT_MAX).await?
        {
            return Err(self.conflict());
        }
        self.check_committed(&rivals).await
    }

    async fn check_committed(&mut self, ends: &PartitionOffsets) -> Result<(), SqlError> {
        let own = OwnOffsets::new();
        let rivals = self.rivals(ends, Isolation::ReadCommitted, &own).await?;
        match rivals.is_empty() {
            true => Ok(()),
            false => Err(self.conflict()),
        }
    }

    /// For each partition, the offset after the last record with which somebody else has changed one of the rows since it was read.
    async fn rivals(
        &mut self,
        ends: &PartitionOffsets,
        isolation: Isolation,
        own: &OwnOffsets,
    ) -> Result<PartitionOffsets, SqlError> {
        let mut reader = RangeReader::new(self.user, isolation, &self.next, ends);
        let (mut rivals, none) = (PartitionOffsets::new(), BTreeSet::new());
        while let Some(mut records) = reader.next().await? {
            records.retain(|it| !own.get(&place_of(it)).unwrap_or(&none).contains(&it.offset));
            if !records.is_empty() && self.rows.is_empty() {
                self.find_rows().await?;
            }
            for (row, record) in self.rows_of(&records).await? {
                if self.rows.get(&row).is_some_and(|it| *it <= record.offset) {
                    rivals.insert(place_of(record), record.offset + 1);
                }
            }
        }
        Ok(rivals)
    }

    async fn find_rows(&mut self) -> Result<(), SqlError> {
        for write in self.writes.clone() {
            for records in write.records.chunks(BATCH_ROWS) {
                for (row, record) in self.rows_of(records).await? {
                    let read_at = write.read_at(record);
                    let first = self.rows.entry(row).or_insert(read_at);
                    *first = read_at.min(*first);
                }
            }
        }
        Ok(())
    }

    /// A broken record changes no row.
    async fn rows_of<'r>(
        &self,
        records: &'r [Record],
    ) -> Result<Vec<(RowId, &'r Record)>, SqlError> {
        let schema = &*self.writes[0].rows;
        let (mut decoder, mut origins) = (RowDecoder::declared(schema.clone()), Vec::new());
        decoder = decoder.reading(&schema.primary_key);
        let prepared = decoder.prepare(self.registry, records).await;
        prepared.map_err(sql_error)?;
        for record in records {
            if decoder.push(record).is_ok() {
                origins.resize(decoder.rows(), record);
            }
        }
        let rows = decoder.finish().map_err(failed)?.rows;
        let keys = rows.project(&schema.primary_key).map_err(failed)?;
        let keys = Cells::new(&keys).map_err(failed)?;
        let all = origins.into_iter().enumerate();
        all.map(|(at, it)| Ok(((it.partition, keys.json(at).map_err(failed)?), it)))
            .collect()
    }

    fn conflict(&self) -> SqlError {
        conflict(format!(
            "could not serialize access due to concurrent update of {}",
            self.writes[0].name
        ))
    }
}

/// The error of a transaction that may succeed if it runs again.
pub(super) fn conflict(message: String) -> SqlError {
    SqlError::new(message)
        .of(ErrorClass::Conflict)
        .hint("no row is changed; run the transaction again")
}

pub(super) fn place_of(record: &Record) -> (Str, i32) {
    (record.topic.clone(), record.partition)
}

/// Reads a range of offsets in each of some partitions.
pub(super) struct RangeReader<'a> {
    consumer: Consumer,
    ends: &'a PartitionOffsets,
}

impl<'a> RangeReader<'a> {
    pub(super) fn new(
        user: &Cluster,
        isolation: Isolation,
        starts: &PartitionOffsets,
        ends: &'a PartitionOffsets,
    ) -> Self {
        let options = ConsumerOptions {
            isolation,
            reset: Some(StartOffset::Earliest),
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(user, options);
        for (place, start) in starts.iter().filter(|it| Some(it.1) < ends.get(it.0)) {
            consumer.seek(&place.0, place.1, *start);
        }
        Self { consumer, ends }
    }

    /// `None` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<Record>>, SqlError> {
        let mut positions = self.consumer.positions().iter();
        if positions.all(|(place, next)| Some(next) >= self.ends.get(place)) {
            return Ok(None);
        }
        let mut records = self.consumer.poll(FETCH_WAIT).await.map_err(failed)?;
        records.retain(|it| Some(&it.offset) < self.ends.get(&place_of(it)));
        Ok(Some(records))
    }
}
