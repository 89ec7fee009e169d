//! The events of an inner join whose key the table doesn't have yet.
//!
//! An event is stored under its key and a serial number. When the table gets that key, the join releases its events in their order, and
//! joins each once. The record of an event is stored with it, so a released event can still keep its partition, be late, or go to the DLQ.
//!
//! An event waits as long as the sources keep it. For each hour, a mark has the last serial number and the log end offsets. Once every log starts at
//! or after those offsets, the events up to that number are dropped.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::datatypes::SchemaRef;
use mainstem_jobs::{JobState, TopicPartition};
use mainstem_protocol::Str;
use mainstem_rows::codec::{self, ColumnReader, Corrupt, RowWriter};

use super::released::{ReleasedEvent, read_present};
use crate::limits::{CLOSED_MAX, RELEASED_MAX, WAITING_MARK_MS};
use crate::stage::store::{PREFIX, prefix};
use crate::stage::timers::Quota;
use crate::stage::total::write_bytes;
use crate::stage::{Flow, KeyedInput, StepError, Tickets};

/// The log start offset and the log end offset of each partition of the sources.
pub type SourceLogs = BTreeMap<TopicPartition, Range<i64>>;

/// The stores, counted from the first.
#[derive(Clone, Copy)]
enum Store {
    /// A key and a serial number, with the record and the row.
    Events,
    /// The key of each serial number. The entry without a number has the last number.
    Numbers,
    Marks,
    /// The keys that have arrived, and still have events.
    Arrived,
}

/// Events whose wait is over, in their order.
pub(super) struct ReleasedRows {
    pub(super) rows: RecordBatch,
    /// The index of each in [`Flow::released`], if it has a record.
    pub(super) places: Vec<Option<usize>>,
}

pub struct WaitingEvents {
    /// The first of four stores.
    pub store: u16,
    /// The table that the events wait for, among those of the join.
    pub table: usize,
    /// The columns that the join reads of an event.
    pub schema: SchemaRef,
    pub ticket: Option<usize>,
    /// False if a key with a null can never match.
    pub joins_nulls: bool,
}

impl WaitingEvents {
    fn entry(&self, store: Store, key: &[u8], number: Option<i64>) -> Vec<u8> {
        let mut entry = [&prefix(self.store + store as u16)[..], key].concat();
        if let Some(number) = number {
            codec::write_integer(number.into(), &mut entry);
        }
        entry
    }

    fn has(&self, store: Store, key: &[u8], state: &JobState) -> bool {
        state.scan(&self.entry(store, key, None)).next().is_some()
    }

    pub(super) fn is_empty(&self, state: &JobState) -> bool {
        !self.has(Store::Events, &[], state)
    }

    /// True if a step has left events to release.
    pub(super) fn is_unfinished(&self, state: &JobState) -> bool {
        self.has(Store::Arrived, &[], state)
    }

    /// Notes that the table has got a row with this key.
    pub(super) fn arrive(&self, key: &[u8], state: &mut JobState) {
        if self.has(Store::Events, key, state) {
            state.put(self.entry(Store::Arrived, key, None).into(), Bytes::new());
        }
    }

    /// Stores the `unmatched` ones among the new rows of a relation. `key` are the columns of `rows` that the join compares.
    pub(super) fn add(
        &self,
        (relation, rows, key): (usize, &RecordBatch, &[usize]),
        unmatched: &BTreeSet<usize>,
        flow: &mut Flow<'_>,
    ) -> Result<(), StepError> {
        let can_match = |row: &&usize| {
            self.joins_nulls || key.iter().all(|at| rows.column(*at).is_valid(**row))
        };
        let mut unmatched = unmatched.iter().filter(can_match).copied().peekable();
        if unmatched.peek().is_none() {
            return Ok(());
        }
        let keys = RowWriter::new(key.iter().map(|at| rows.column(*at)))?;
        let (values, tickets) = (
            RowWriter::new(rows.columns())?,
            Tickets::new(rows, self.ticket),
        );
        let counter = self.entry(Store::Numbers, &[], None);
        let mut number = flow
            .state
            .get(&counter)
            .map_or(Ok((0, &[][..])), codec::read_time)?
            .0;
        for row in unmatched {
            number += 1;
            let (mut key, mut value) = (Vec::new(), Vec::new());
            keys.write(row, &mut key);
            let (source, at) = tickets.origin(row).unwrap_or((relation, row));
            ReleasedEvent::write(
                flow.record(source, at),
                tickets.event_time(row, flow),
                &mut value,
            );
            values.write(row, &mut value);
            flow.state.put(
                self.entry(Store::Events, &key, Some(number)).into(),
                value.into(),
            );
            flow.state.put(
                self.entry(Store::Numbers, &[], Some(number)).into(),
                key.into(),
            );
        }
        let mut mark = codec::with_time(&[], number, &[]);
        flow.state.set(&counter, Some(&mark));
        // Without offsets, the next mark covers these events.
        if !flow.input.logs.is_empty() {
            for ((topic, partition), offsets) in flow.input.logs {
                write_bytes(Some(topic.as_bytes()), &mut mark);
                codec::write_integer((*partition).into(), &mut mark);
                codec::write_integer(offsets.end.into(), &mut mark);
            }
            let hour = Some(flow.time.now / WAITING_MARK_MS);
            flow.state
                .set(&self.entry(Store::Marks, &[], hour), Some(&mark));
        }
        Ok(())
    }

    /// Removes and returns the events whose keys have arrived, as far as they fit into a step.
    pub(super) fn release(
        &self,
        table: &KeyedInput,
        flow: &mut Flow<'_>,
    ) -> Result<Option<ReleasedRows>, StepError> {
        let (mut quota, mut events, mut done) = (Quota::of(flow), Vec::new(), Vec::new());
        'keys: for (arrived, _) in flow.state.scan(&self.entry(Store::Arrived, &[], None)) {
            let key = arrived.get(PREFIX..).ok_or(Corrupt)?;
            // An earlier stage that works over several steps may have removed the key again.
            let has_row = table.has(key, flow.state);
            let all = self.entry(Store::Events, key, None);
            for (entry, value) in flow.state.scan(&all).take_while(|_| has_row) {
                if quota.is_spent() || events.len() == RELEASED_MAX {
                    break 'keys;
                }
                quota.spend(value.len());
                let (number, _) = codec::read_time(entry.get(arrived.len()..).ok_or(Corrupt)?)?;
                done.extend([
                    entry.to_vec(),
                    self.entry(Store::Numbers, &[], Some(number)),
                ]);
                events.push((number, value.to_vec()));
            }
            done.push(arrived.to_vec());
        }
        for entry in done {
            flow.state.remove(entry.into());
        }
        events.sort_unstable();
        match events.is_empty() {
            true => Ok(None),
            false => self.read(&events, flow).map(Some),
        }
    }

    fn read(
        &self,
        events: &[(i64, Vec<u8>)],
        flow: &mut Flow<'_>,
    ) -> Result<ReleasedRows, StepError> {
        let readers = self
            .schema
            .fields()
            .iter()
            .map(|it| ColumnReader::new(it.data_type()));
        let (mut readers, mut places) = (readers.collect::<Result<Vec<_>, _>>()?, Vec::new());
        for (_, event) in events {
            let (released, mut rest) = ReleasedEvent::read(event)?;
            places.push(released.is_some().then_some(flow.released.len()));
            flow.released.extend(released);
            for reader in &mut readers {
                rest = reader.read(rest)?;
            }
        }
        let columns = readers.iter_mut().map(ColumnReader::finish);
        let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
        if let Some(ticket) = self.ticket {
            columns[ticket] = Tickets::of_released(&places);
        }
        let rows = RecordBatch::try_new(self.schema.clone(), columns)?;
        Ok(ReleasedRows { rows, places })
    }

    /// Drops the events that no source keeps any more, the oldest first. More go than the step's `rows` can add.
    pub(super) fn expire(&self, rows: usize, flow: &mut Flow<'_>) -> Result<(), Corrupt> {
        let (mut last, mut marks) = (0, Vec::new());
        for (entry, mark) in flow.state.scan(&self.entry(Store::Marks, &[], None)) {
            let (number, ends) = codec::read_time(mark)?;
            if !are_deleted(ends, flow.input.logs)? {
                break;
            }
            last = number.max(last);
            marks.push(entry.to_vec());
        }
        let (numbers, mut old) = (self.entry(Store::Numbers, &[], None), Vec::new());
        let first = self.entry(Store::Numbers, &[], Some(1));
        for (count, (entry, key)) in flow.state.scan_from(&numbers, &first).enumerate() {
            let (number, _) = codec::read_time(entry.get(PREFIX..).ok_or(Corrupt)?)?;
            if number > last {
                break;
            }
            if count == CLOSED_MAX + rows {
                marks.clear();
                break;
            }
            old.extend([entry.to_vec(), self.entry(Store::Events, key, Some(number))]);
        }
        for entry in old.into_iter().chain(marks) {
            flow.state.remove(entry.into());
        }
        Ok(())
    }
}

/// True if each log starts at or after its offset in a mark.
fn are_deleted(mut ends: &[u8], logs: &SourceLogs) -> Result<bool, Corrupt> {
    while !ends.is_empty() {
        let (topic, rest) = read_present(ends)?;
        let (partition, rest) = codec::read_time(rest)?;
        let (end, rest) = codec::read_time(rest)?;
        let topic = Str::from(str::from_utf8(topic).map_err(|_| Corrupt)?);
        let log = logs.get(&(topic, partition.try_into().map_err(|_| Corrupt)?));
        if log.is_none_or(|offsets| offsets.start < end) {
            return Ok(false);
        }
        ends = rest;
    }
    Ok(true)
}
