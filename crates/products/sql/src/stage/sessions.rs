//! Session windows. Events of a key belong together if they are at most a gap apart, so one event can merge two sessions.
//!
//! An open session is one entry: `key, !first -> last, totals`. The time is inverted, so a scan goes back in time. A session that grows
//! keeps its entry and its timer, and costs one record per step. A timer that turns out to be early is set again.
//!
//! An event before its watermark is late, even if its session is open. Whether that is so would depend on how partitions interleave.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{RecordBatch, TimestampMicrosecondArray as Times};
use datafusion::arrow::datatypes::SchemaRef;
use mainstem_jobs::{SmallBytes, State};

use super::aggregate::Adder;
use super::store::{PREFIX, prefix};
use super::timers::Quota;
use super::{Aggregate, Changes, Closing, Flow, StepError, Store, Timers};
use crate::codec::{self, Corrupt, RowWriter, with_time};

pub(crate) struct Sessions {
    /// Its window is the time of the events.
    pub(crate) closing: Closing,
    pub(crate) keys: Vec<usize>,
    /// In microseconds.
    pub(crate) gap: i64,
    /// The store of the open sessions. The next one has their timers.
    pub(crate) store: u16,
    pub(crate) content: SessionContent,
}

/// Either result starts with the times of a session's last and first event.
pub(crate) enum SessionContent {
    /// One row for each session.
    Totals(Aggregate),
    /// These columns of each event. The store's key starts with the keys and the time.
    Rows {
        columns: Vec<usize>,
        store: Store,
        result: SchemaRef,
    },
}

/// Events sort by their key, then by their time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    /// With the prefix of the store.
    key: SmallBytes,
    time: i64,
    row: usize,
}

/// Sessions sort by their end.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Session {
    last: i64,
    first: i64,
    key: SmallBytes,
    totals: SmallBytes,
}

impl Session {
    fn read(key: &[u8], first: i64, value: &[u8]) -> Result<Self, Corrupt> {
        let (last, totals) = codec::read_time(value)?;
        Ok(Self {
            last,
            first,
            key: SmallBytes::new(key),
            totals: SmallBytes::new(totals),
        })
    }

    fn remove(&self, state: &mut State) {
        state.discard(with_time(&self.key, !self.first, &[]).into());
    }
}

impl Sessions {
    pub(super) fn step(&mut self, flow: &mut Flow<'_>) -> Result<Changes, StepError> {
        if let Some(rows) = self.closing.arrivals(flow)? {
            self.admit(&rows, flow.state)?;
        }
        let closed = self.closed(flow)?;
        match &self.content {
            SessionContent::Totals(totals) => totals.results(self.take_totals(closed, flow), flow),
            SessionContent::Rows { store, result, .. } => {
                self.take_rows(closed, store, result, flow)
            }
        }
    }

    fn admit(&self, rows: &RecordBatch, state: &mut State) -> Result<(), StepError> {
        let adder = match &self.content {
            SessionContent::Totals(totals) => Some(totals.adder(rows)?),
            SessionContent::Rows { columns, store, .. } => {
                store.apply(state, &Changes::adding(rows.project(columns)?))?;
                None
            }
        };
        let keys = RowWriter::new(self.keys.iter().map(|at| rows.column(*at)))?;
        let mut key = prefix(self.store).to_vec();
        let events = self
            .closing
            .times(rows)
            .iter()
            .enumerate()
            .map(|(row, &time)| {
                key.truncate(PREFIX);
                keys.write(row, &mut key);
                Event {
                    key: SmallBytes::new(&key),
                    time,
                    row,
                }
            });
        let mut events: Vec<Event> = events.collect();
        events.sort_unstable();
        let mut runs =
            events.chunk_by(|one, next| one.key == next.key && next.time - one.time <= self.gap);
        runs.try_for_each(|run| self.merge(run, adder.as_ref(), state))
    }

    /// Makes one session of events that belong together, and of all sessions that they touch.
    fn merge(
        &self,
        run: &[Event],
        adder: Option<&Adder<'_>>,
        state: &mut State,
    ) -> Result<(), StepError> {
        let (key, mut first, mut last) = (&run[0].key, run[0].time, run[run.len() - 1].time);
        let mut touched = Vec::new();
        for (entry, value) in state.scan_from(key, &with_time(key, !(last + self.gap), &[])) {
            let session = Session::read(key, !codec::read_time(&entry[key.len()..])?.0, value)?;
            if session.last + self.gap < first {
                break;
            }
            let is_oldest = session.first <= first;
            (first, last) = (first.min(session.first), last.max(session.last));
            touched.push(session);
            if is_oldest {
                break;
            }
        }
        let (parts, rows) = (
            touched.iter().map(|it| &it.totals[..]),
            run.iter().map(|it| it.row),
        );
        let totals = adder
            .map(|adder| adder.add(parts, rows, state))
            .transpose()?;
        state.set(
            &with_time(key, !first, &[]),
            Some(&with_time(&[], last, &totals.unwrap_or_default())),
        );
        if touched.pop_if(|oldest| oldest.first == first).is_none() {
            self.set_timer(key, [first, last], state);
        }
        for absorbed in touched {
            absorbed.remove(state);
        }
        Ok(())
    }

    /// The watermark from which no event can extend a session.
    fn due(&self, last: i64) -> i64 {
        last + self.gap + self.closing.delay
    }

    fn set_timer(&self, key: &[u8], [first, last]: [i64; 2], state: &mut State) {
        Timers::new(self.store + 1).set(state, self.due(last), &with_time(&[], first, key));
    }

    /// The sessions that have ended, in that order. They are still stored, but have no timers.
    fn closed(&self, flow: &mut Flow<'_>) -> Result<Vec<Session>, Corrupt> {
        let timers = Timers::new(self.store + 1).take_due(flow)?;
        // If timers are left for the next step, the watermark can be just before those that were taken.
        let reached = timers
            .last()
            .map_or(i64::MIN, |(due, _)| *due)
            .max(flow.time.watermark);
        let mut closed = Vec::with_capacity(timers.len());
        for (_, timer) in timers {
            let (first, key) = codec::read_time(&timer)?;
            let Some(value) = flow.state.get(&with_time(key, !first, &[])) else {
                continue; // absorbed by an earlier session
            };
            let session = Session::read(key, first, value)?;
            match self.due(session.last) <= reached {
                true => closed.push(session),
                false => self.set_timer(key, [first, session.last], flow.state),
            }
        }
        closed.sort_unstable();
        Ok(closed)
    }

    fn postpone(&self, session: &Session, flow: &mut Flow<'_>) {
        self.set_timer(&session.key, [session.first, session.last], flow.state);
        flow.hold_back(self.due(session.last));
    }

    /// Removes sessions, and returns them as entries of the aggregate.
    fn take_totals(&self, closed: Vec<Session>, flow: &mut Flow<'_>) -> Vec<(Bytes, Bytes)> {
        let (mut quota, mut entries) = (Quota::of(flow), Vec::with_capacity(closed.len()));
        for session in closed {
            if quota.is_spent() {
                self.postpone(&session, flow);
                continue;
            }
            quota.spend(session.key.len() + session.totals.len());
            session.remove(flow.state);
            let (prefix, key) = session.key.split_at(PREFIX);
            let group = with_time(&with_time(prefix, session.last, &[]), session.first, key);
            entries.push((group.into(), Bytes::copy_from_slice(&session.totals)));
        }
        entries
    }

    /// Removes sessions, and returns their events. A long session takes several steps.
    fn take_rows(
        &self,
        closed: Vec<Session>,
        store: &Store,
        result: &SchemaRef,
        flow: &mut Flow<'_>,
    ) -> Result<Changes, StepError> {
        let mut reader = store.reader(&Vec::from_iter(0..store.schema().fields().len()))?;
        let (mut quota, mut lasts, mut firsts) = (Quota::of(flow), Vec::new(), Vec::new());
        for session in closed {
            let key = [&store.prefix, &session.key[PREFIX..]].concat();
            let [start, end] =
                [session.first, session.last + 1].map(|time| with_time(&key, time, &[]));
            let mut taken = Vec::new();
            for (entry, copies) in flow.state.scan_from(&key, &start) {
                if quota.is_spent() || entry >= &end[..] {
                    break;
                }
                quota.spend(entry.len() + copies.len());
                reader.push(entry, Some(copies))?;
                taken.push(Bytes::copy_from_slice(entry));
            }
            for entry in taken {
                flow.state.discard(entry);
            }
            lasts.resize(reader.rows(), session.last);
            firsts.resize(reader.rows(), session.first);
            match quota.is_spent() {
                true => self.postpone(&session, flow),
                false => session.remove(flow.state),
            }
        }
        let mut columns = Vec::from([lasts, firsts].map(|times| Arc::new(Times::from(times)) as _));
        columns.extend_from_slice(reader.finish()?.columns());
        Ok(Changes::adding(RecordBatch::try_new(
            result.clone(),
            columns,
        )?))
    }
}
