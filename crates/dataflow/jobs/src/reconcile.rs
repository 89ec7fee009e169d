//! Compares topics with their far end: the target of a sink, the tables of a source, or the query of a view. See `docs/adr/0053-reconcile.md`.
//!
//! Data flows meanwhile. So a comparison first notes the *settled* offsets: the far end has every record before them. It reads those records,
//! then the far end, and then the later records, until the topics have everything that the far end can have shown. A key with a later record is
//! in flight, and every other key must be equal.
//!
//! [`tally`] and [`judge`] are pure, apart from a temporary file. This file drives them over some [`ReconcileEnds`].

mod journal;
mod judge;
mod outcome;
mod reading;
mod repair;
mod tally;
#[cfg(test)]
mod tests;
mod undo;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use mainstem_access::Permissions;
use mainstem_client::when::now_ms;
use mainstem_client::{Cluster, Isolation, OffsetSpec, Record};
use mainstem_plugin::{
    Error, Keys, Pending, RowFingerprint, RowFingerprints, SavedRows, TargetWriter, Unchecked,
    UndoCounts,
};
use mainstem_protocol::Str;
use mainstem_stdx::lock;
use serde::{Deserialize, Serialize};

use crate::limits::{
    ARRIVAL_MAX_WAIT, DIFFERENCES_LISTED, IDLE_WAIT, PRINT_CHUNK, RECONCILE_RATE, SINK_MAX_WAIT,
};
use crate::log::TopicPartition;
pub use journal::{is_journal, journal_topic};
use judge::Rules;
pub use outcome::{Difference, Kind, ReconcileOutcome, ReconcileVerdict};
pub(crate) use reading::{Reading, cleanup_policy};
pub use reading::{has_reached, offsets, shortened};
pub use repair::REPAIR_HEADER;
use tally::{Side, Tally};

const NO_UNDO: &str = "the saved rows are those of another kind of copy";

/// A next offset for each partition.
pub type NextOffsets = BTreeMap<TopicPartition, i64>;

/// Which end is the copy.
pub enum Flow {
    /// The far end, which a sink with this consumer group writes.
    Out(Str),
    /// The topics.
    In,
}

/// The two ends of a copy.
pub trait ReconcileEnds {
    fn topics(&self) -> Vec<Str>;

    fn flow(&self) -> Flow;

    /// What these records do to the copy.
    fn read<'a>(&'a mut self, records: &'a [Record]) -> Pending<'a, RowFingerprints>;

    /// The next rows of the far end. `None` after the last one. With [`Flow::In`], it then starts again.
    fn scan(&mut self) -> Pending<'_, Option<Vec<RowFingerprint>>>;

    /// True once the topics have every change that the last scan has seen.
    fn has_arrived(&mut self) -> Pending<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    fn unchecked(&self) -> Unchecked;

    /// True if the topics aren't meant to have the oldest rows of the far end.
    fn starts_late(&self) -> bool {
        false
    }

    /// See [`mainstem_plugin::Copied::writers`].
    fn writers(&mut self) -> Pending<'_, Option<Vec<TargetWriter>>> {
        Box::pin(async { Ok(None) })
    }

    /// Begins a transaction that corrects these keys of the copy. `history` has the records that decide their rows. Only [`Flow::Out`] returns rows.
    fn rewrite<'a>(&'a mut self, history: Vec<Record>, keys: &'a Keys) -> Pending<'a, SavedRows>;

    /// See [`mainstem_plugin::Copied::note_repaired`].
    fn note_repaired(&mut self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Undoes a repair of [`Flow::Out`]. See [`mainstem_plugin::Copied::restore`].
    fn restore(&mut self, _: SavedRows) -> Pending<'_, UndoCounts> {
        Box::pin(async { Err(Error::fatal(NO_UNDO)) })
    }

    /// Undoes a repair of [`Flow::In`]. Begins a transaction that appends the earlier records, and deletes the rows of the added ones.
    fn revert(&mut self, _earlier: Vec<Record>, _added: Vec<Record>) -> Pending<'_, ()> {
        Box::pin(async { Err(Error::fatal(NO_UNDO)) })
    }

    /// Ends the transaction of [`Self::rewrite`] or [`Self::revert`].
    fn conclude(&mut self, _commits: bool) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }
}

/// What to do.
#[derive(Clone)]
pub struct ReconcileRequest {
    /// Rows of the far end per second.
    pub rate: u64,
    /// True for a repair, and for an undo.
    pub repairs: bool,
    /// With this, nothing is compared.
    pub undo: Option<UndoRequest>,
    /// What the user has agreed to repair. Without it, every difference counts.
    pub preview: Option<ReconcileOutcome>,
    /// True if a sink's row that has no record is left alone, because nobody has seen a preview.
    pub keeps_unrecorded: bool,
    pub progress: Arc<Mutex<ReconcileProgress>>,
}

impl Default for ReconcileRequest {
    fn default() -> Self {
        Self {
            rate: RECONCILE_RATE,
            repairs: false,
            undo: None,
            preview: None,
            keeps_unrecorded: false,
            progress: Arc::default(),
        }
    }
}

/// Which repair to undo.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UndoRequest {
    /// `None` for the last one.
    pub repair_id: Option<String>,
}

/// How far a comparison is.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct ReconcileProgress {
    /// The offsets of the topics, and those that are read.
    pub offsets: u64,
    pub offsets_read: u64,
    /// Rows of the far end.
    pub rows_read: u64,
}

/// Records whose dead letters were redriven or dismissed. The copy may lack them.
pub type ResolvedDeadLetters = BTreeSet<(TopicPartition, i64)>;

/// What the ends themselves don't show.
#[derive(Default)]
pub struct ReconcileContext {
    /// Such as `connector orders` or `sink orders`.
    pub name: String,
    /// The caller's, if the node lends it the right to the [`journal_topic`].
    pub rights: Option<Permissions>,
    pub excused: ResolvedDeadLetters,
    /// Another sink that may write to the same table, or another source that has written to the same topic.
    pub sharer: Option<String>,
}

/// Compares the ends, and repairs the copy if that is requested. A failure is part of the outcome.
pub fn run<'a>(
    cluster: &'a Cluster,
    ends: &'a mut dyn ReconcileEnds,
    context: &'a ReconcileContext,
    request: &'a ReconcileRequest,
) -> std::pin::Pin<Box<dyn Future<Output = ReconcileOutcome> + 'a>> {
    Box::pin(async move {
        let mut run = Run {
            cluster,
            topics: ends.topics(),
            ends,
            context,
            request,
        };
        let mut outcome = run.all().await.unwrap_or_else(ReconcileOutcome::unknown);
        outcome.shorten(DIFFERENCES_LISTED);
        outcome
    })
}

/// Repairs a copy until a comparison finds nothing that it can prove to be wrong. Returns that one, with the number of repaired keys.
pub async fn rebuild(
    compare: impl AsyncFn(&ReconcileRequest) -> ReconcileOutcome,
) -> ReconcileOutcome {
    let request = ReconcileRequest {
        repairs: true,
        keeps_unrecorded: true,
        ..ReconcileRequest::default()
    };
    let (mut repaired, mut repair_id, mut before) = (0, None, u64::MAX);
    loop {
        let outcome = compare(&request).await;
        repair_id = outcome.repair_id.clone().or(repair_id);
        // A row that the target refuses or changes would be repaired forever.
        if outcome.repaired == 0 || outcome.differences >= before {
            return ReconcileOutcome {
                repaired,
                repair_id,
                ..outcome
            };
        }
        (repaired, before) = (repaired + outcome.repaired, outcome.differences);
    }
}

struct Run<'a> {
    cluster: &'a Cluster,
    topics: Vec<Str>,
    ends: &'a mut dyn ReconcileEnds,
    context: &'a ReconcileContext,
    request: &'a ReconcileRequest,
}

/// What one round has read of the topics.
#[derive(Default)]
struct Round {
    tally: Tally,
    settled: NextOffsets,
    /// The first record that can't be read as a row, and their number.
    unreadable: Option<(String, u64)>,
    /// The lowest timestamp after the settled offsets.
    oldest_in_flight: Option<i64>,
    /// The topics that have a record.
    seen: BTreeSet<Str>,
}

impl Run<'_> {
    async fn all(&mut self) -> Result<ReconcileOutcome, Error> {
        let request = self.request;
        if let Some(undo) = request.undo.as_ref().filter(|_| request.repairs) {
            return self.undo(undo.repair_id.as_deref()).await;
        }
        let (mut outcome, mut settled) = self.compare().await?;
        // A database shows a commit a moment after it has sent it, and a view skips results that last for less than a step.
        if outcome.differences > 0 && matches!(self.ends.flow(), Flow::In) {
            let first = outcome;
            (outcome, settled) = self.compare().await?;
            outcome.confirm(&first);
        }
        if request.repairs
            && outcome.differences > 0
            && let Err(error) = self.repair(&mut outcome, &settled).await
        {
            outcome.unchecked.push(match outcome.repair_id {
                Some(_) => format!("the repair may not have been committed: {error}"),
                None => format!("nothing was repaired: {error}"),
            });
        }
        if request.repairs
            && outcome.repaired == outcome.differences
            && outcome.unchecked.is_empty()
            && let Err(error) = self.ends.note_repaired().await
        {
            outcome
                .unchecked
                .push(format!("its warning stays: {error}"));
        }
        Ok(outcome)
    }

    /// One round. Also returns its settled offsets.
    async fn compare(&mut self) -> Result<(ReconcileOutcome, NextOffsets), Error> {
        let (cluster, began) = (self.cluster, now_ms());
        let mut round = Round {
            settled: offsets(cluster, &self.topics, OffsetSpec::LastStable).await?,
            ..Round::default()
        };
        let (flow, mut is_current) = (self.ends.flow(), true);
        if let Flow::Out(group) = &flow {
            is_current = patiently(SINK_MAX_WAIT, async || {
                has_reached(cluster, group, &round.settled).await
            })
            .await?;
            round.settled = cluster.committed(group).await.map_err(Error::retry)?;
        }
        let starts = offsets(cluster, &self.topics, OffsetSpec::Earliest).await?;
        let mut reading = Reading::new(cluster, &starts, Isolation::ReadCommitted);
        *lock(&self.request.progress) = ReconcileProgress::default();
        self.read(&mut reading, OffsetSpec::LastStable, &mut round)
            .await?;
        self.scan(&mut round.tally).await?;
        let has_arrived =
            patiently(ARRIVAL_MAX_WAIT, async || self.ends.has_arrived().await).await?;
        let end = match flow {
            Flow::Out(_) => OffsetSpec::LastStable,
            // The markers of the last transaction may still be missing.
            Flow::In => OffsetSpec::Latest,
        };
        self.read(&mut reading, end, &mut round).await?;
        let (doubts, is_log_copy) = (self.doubts().await?, matches!(flow, Flow::In));
        let rules = Rules {
            is_log_copy,
            strangers: doubts.strangers,
            other_source: doubts.rival.filter(|_| is_log_copy),
            unchecked: self.unchecked(&round.seen).await?,
        };
        let mut outcome = judge::all(round.tally, rules).await?;
        if !has_arrived && outcome.differences > 0 {
            let (count, seconds) = (outcome.differences, ARRIVAL_MAX_WAIT.as_secs());
            return Err(Error::retry(format!(
                "the job hasn't caught up within {seconds} s; look at its status. Keys that differ so far: {count}"
            )));
        }
        outcome.unchecked.extend(round.unreadable.map(|(first, count)| {
            format!("records that can't be read as rows, and wait for a redrive or have no dead letter: {count}; the first is {first}")
        }));
        let behind = round.oldest_in_flight.filter(|_| !is_current);
        outcome.as_of_ms = behind.map_or(began, |oldest| oldest.min(began));
        outcome.decide();
        Ok((outcome, round.settled))
    }

    /// Only records name the tables of a sink, so those of an expired topic aren't scanned.
    async fn unchecked(&self, seen: &BTreeSet<Str>) -> Result<Unchecked, Error> {
        let mut unchecked = self.ends.unchecked();
        if matches!(self.ends.flow(), Flow::Out(_)) && self.topics.len() > 1 {
            let why = "all its records have expired, so its rows weren't compared";
            for topic in shortened(self.cluster, &self.topics)
                .await?
                .difference(seen)
            {
                unchecked.insert(format!("topic {topic}"), why.to_owned());
            }
        }
        Ok(unchecked)
    }

    /// Reads the topics up to their present ends.
    async fn read(
        &mut self,
        reading: &mut Reading,
        end: OffsetSpec,
        round: &mut Round,
    ) -> Result<(), Error> {
        reading.aim(offsets(self.cluster, &self.topics, end).await?);
        while let Some(records) = reading.next().await? {
            for records in records.chunks(PRINT_CHUNK) {
                let prints = self.ends.read(records).await?;
                round.add(records, prints, &self.context.excused)?;
                // The job may have to stop, or a progress bar to move.
                tokio::task::yield_now().await;
            }
            let mut progress = lock(&self.request.progress);
            (progress.offsets_read, progress.offsets) = reading.progress();
        }
        Ok(())
    }

    async fn scan(&mut self, tally: &mut Tally) -> Result<(), Error> {
        let (began, mut rows) = (tokio::time::Instant::now(), 0);
        while let Some(prints) = self.ends.scan().await? {
            rows += prints.len() as u64;
            prints
                .iter()
                .try_for_each(|print| tally.add(print, Side::Far, 0))?;
            lock(&self.request.progress).rows_read = rows;
            let due = Duration::from_millis(rows * 1000 / self.request.rate.max(1));
            tokio::task::yield_now().await;
            tokio::time::sleep_until(began + due).await;
        }
        Ok(())
    }
}

impl Round {
    fn add(
        &mut self,
        records: &[Record],
        prints: RowFingerprints,
        excused: &ResolvedDeadLetters,
    ) -> Result<(), Error> {
        let mut last: Option<(TopicPartition, u32, i64)> = None;
        let runs = records.chunk_by(|a, b| a.topic == b.topic);
        self.seen.extend(runs.map(|run| run[0].topic.clone()));
        for (at, print) in prints {
            let record = &records[at];
            last.take_if(|(place, ..)| place.1 != record.partition || place.0 != record.topic);
            let (place, number, settled) = last.get_or_insert_with(|| {
                let place = (record.topic.clone(), record.partition);
                let settled = self.settled.get(&place).copied().unwrap_or(0);
                (place.clone(), self.tally.number(place), settled)
            });
            let side = if record.offset >= *settled {
                self.oldest_in_flight = self
                    .oldest_in_flight
                    .into_iter()
                    .chain([record.timestamp])
                    .min();
                Side::InFlight
            } else if !excused.is_empty() && excused.contains(&(place.clone(), record.offset)) {
                Side::Excused
            } else {
                Side::Settled
            };
            match print {
                Ok(print) => self.tally.add(&print, side, *number)?,
                Err(cause) if side == Side::Settled => {
                    let first = || {
                        (
                            format!(
                                "{}-{} at offset {}: {cause}",
                                place.0, place.1, record.offset
                            ),
                            0,
                        )
                    };
                    self.unreadable.get_or_insert_with(first).1 += 1;
                }
                Err(_) => {}
            }
        }
        Ok(())
    }
}

/// Asks until the result is true, or the time is over.
async fn patiently(
    max_wait: Duration,
    mut ask: impl AsyncFnMut() -> Result<bool, Error>,
) -> Result<bool, Error> {
    let began = Instant::now();
    while !ask().await? {
        if began.elapsed() > max_wait {
            return Ok(false);
        }
        tokio::time::sleep(IDLE_WAIT).await;
    }
    Ok(true)
}
