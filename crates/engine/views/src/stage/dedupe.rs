//! The first row of each key of a SOURCE: `DISTINCT ON (event_id)`.
//!
//! Later copies have no effect, also after a restart. Keys are kept forever, unless the view has `dedupe.within`. Without
//! event time, the timestamps of the records measure it.

mod by_event_time;

use bytes::Bytes;
use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::take_record_batch;
use datafusion::arrow::datatypes::SchemaRef;
use mainstem_rows::codec::{self, Corrupt, RowWriter};
use mainstem_rows::limits::DAY;

use super::store::PREFIX;
use super::{Changes, Flow, StepError};
pub use by_event_time::DedupeTime;

/// Keys are forgotten minute by minute.
const MINUTE: i64 = 60 * 1000;
/// Keys that a step may forget, however few rows it has.
const FORGOTTEN_MIN: usize = 1000;

/// The time by which keys are forgotten, in minutes.
///
/// A producer with a wrong clock must not make it jump, or copies would count twice. So it never falls, never passes the clock of the job, and
/// advances only as far as two steps in a row agree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Clock {
    reached: i64,
    /// The time of the last step.
    latest: i64,
}

pub struct Dedupe {
    pub relation: usize,
    /// The columns of the key, then the others of the result.
    pub columns: Vec<usize>,
    /// How many columns the key has.
    pub key: usize,
    /// `None` if the rows have no event time.
    pub time: Option<DedupeTime>,
    pub schema: SchemaRef,
    /// The number of its first store, which has the minute of each key. The second has the keys of each minute.
    pub store: u16,
}

impl Dedupe {
    fn entry(&self, store: u16) -> Vec<u8> {
        let [high, low] = (self.store + store).to_be_bytes();
        vec![codec::VERSION, high, low]
    }

    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        let mut found = Changes::none(&self.schema);
        let rows = match &flow.relations[self.relation].changes {
            Some(changes) => changes.added.project(&self.columns)?,
            None => found.added.clone(),
        };
        let first = match (flow.time.dedupe_within, self.time) {
            (Some(within), Some(time)) => self.by_event_time(time, within, &rows, flow)?,
            _ if rows.num_rows() == 0 => return Ok(found),
            (Some(within), None) => self.by_record_time(within, &rows, flow)?,
            (None, _) => self.without_expiry(&rows, flow)?,
        };
        let rows = take_record_batch(&rows, &UInt32Array::from(first))?;
        found.added = RecordBatch::try_new(self.schema.clone(), rows.columns().to_vec())?;
        Ok(found)
    }

    /// Returns the rows that pass. The keys of a state from release 0.5 count too, and their timers are ignored.
    fn without_expiry(
        &self,
        rows: &RecordBatch,
        flow: &mut Flow<'_>,
    ) -> Result<Vec<u32>, StepError> {
        // A worker of release 0.5 can take the view over, and reads when a key with event time closes.
        let mut closes = Vec::new();
        if self.time.is_some() {
            codec::write_integer(i64::MAX.into(), &mut closes);
        }
        let closes = Bytes::from(closes);
        let keys = RowWriter::new(rows.columns().iter().take(self.key))?;
        let mut first = Vec::new();
        for (at, row) in (0_u32..).zip(0..rows.num_rows()) {
            let mut entry = self.entry(0);
            keys.write(row, &mut entry);
            if flow.state.get(&entry).is_none() {
                flow.state.put(entry.into(), closes.clone());
                first.push(at);
            }
        }
        Ok(first)
    }

    /// Returns the rows that pass. `within` is in microseconds.
    fn by_record_time(
        &self,
        within: i64,
        rows: &RecordBatch,
        flow: &mut Flow<'_>,
    ) -> Result<Vec<u32>, StepError> {
        let kept = within / 1000;
        let clock = self.clock(flow)?;
        self.forget(
            clock.reached - (kept + MINUTE - 1) / MINUTE,
            rows.num_rows(),
            flow,
        )?;
        // Of a large step, the newest record decides, or its key would go too early. A wrong clock can't keep keys forever.
        let newest = flow
            .time
            .newest
            .min(flow.time.records.saturating_add(kept.max(DAY / 1000)));
        let newest = newest.min(flow.time.now).div_euclid(MINUTE);
        let minute = clock.reached.max(newest);
        let keys = RowWriter::new(rows.columns().iter().take(self.key))?;
        let mut first = Vec::new();
        for (at, row) in (0_u32..).zip(0..rows.num_rows()) {
            let mut entry = self.entry(0);
            keys.write(row, &mut entry);
            if flow.state.get(&entry).is_some() {
                continue;
            }
            let mut due = self.entry(1);
            codec::write_integer(minute.into(), &mut due);
            due.extend_from_slice(&entry[PREFIX..]);
            flow.state.put(entry.into(), Bytes::new());
            flow.state.put(due.into(), Bytes::new());
            first.push(at);
        }
        Ok(first)
    }

    /// Advances the clock by the time of this step. Its entry has no key, so it differs from all others.
    fn clock(&self, flow: &mut Flow<'_>) -> Result<Clock, StepError> {
        let entry = self.entry(0);
        let time = flow.time.records.min(flow.time.now).div_euclid(MINUTE);
        let before = match flow.state.get(&entry) {
            Some(stored) => Some(Clock::read(stored)?),
            None => None,
        };
        let clock = match before {
            Some(before) => Clock {
                reached: before.reached.max(before.latest.min(time)),
                latest: time,
            },
            None => Clock {
                reached: time,
                latest: time,
            },
        };
        if before != Some(clock) {
            flow.state.put(entry.into(), clock.written().into());
        }
        Ok(clock)
    }

    /// Forgets the keys of the minutes before `horizon`, the oldest first. More go than `rows` can add, so they don't pile up.
    fn forget(&self, horizon: i64, rows: usize, flow: &mut Flow<'_>) -> Result<(), StepError> {
        let all = self.entry(1);
        let mut old = Vec::new();
        for (due, _) in flow.state.scan(&all).take(FORGOTTEN_MIN + 2 * rows) {
            let (minute, key) = codec::read_integer(due.get(PREFIX..).ok_or(Corrupt)?)?;
            if minute >= horizon.into() {
                break;
            }
            let mut entry = self.entry(0);
            entry.extend_from_slice(key);
            old.extend([entry.into(), Bytes::copy_from_slice(due)]);
        }
        old.into_iter().for_each(|entry| flow.state.remove(entry));
        Ok(())
    }
}

impl Clock {
    fn read(stored: &[u8]) -> Result<Self, Corrupt> {
        let (reached, rest) = codec::read_integer(stored)?;
        let (latest, _) = codec::read_integer(rest)?;
        let minute = |value: i128| i64::try_from(value).map_err(|_| Corrupt);
        Ok(Self {
            reached: minute(reached)?,
            latest: minute(latest)?,
        })
    }

    fn written(self) -> Vec<u8> {
        let mut written = Vec::new();
        codec::write_integer(self.reached.into(), &mut written);
        codec::write_integer(self.latest.into(), &mut written);
        written
    }
}
