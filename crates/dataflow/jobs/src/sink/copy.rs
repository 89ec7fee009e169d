//! The loop of every sink: read, add, commit.
//!
//! Invariant: the dead letter of a record is durable before the sink's position passes it, and the positions in the [`OffsetStore`] move last.
//!
//! The book also has the leader epoch of each position, so that no sink needs to store one. It gets a new epoch before the sink gets records of
//! that epoch. So a position after the end of the book's epoch follows records that the log has lost.
//!
//! A database sink gets its records through [`Cuts`], and commits only where no transaction of its input is split.

mod repeat;

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::{Epochs, Record};
use mainstem_problem::{Problem, ProblemKind};

use super::book::{Moment, OffsetStore};
use super::cuts::Cuts;
use super::{JobSink, Refused, StoredWithRows, failure, report_if_slow};
use crate::job::JobError;
use crate::limits::{PART_BYTES, PROOF_AGE};
use crate::log::{JobLog, TopicPartition};
use crate::status::JobStatus;
use crate::task::intake::{Intake, size};
use crate::task::open_transaction::OpenTransactionWatch;

/// What the sink got since its last commit.
#[derive(Default)]
struct Pending {
    added: usize,
    rejected: usize,
    /// The lowest timestamp.
    oldest: Option<i64>,
    /// The memory of the records since the last part. It is counted only while the sink is between two cuts.
    bytes: usize,
    /// True if the sink has an open transaction.
    has_parts: bool,
}

/// One start of a sink, after its claim.
pub struct Copying<'a, S, B> {
    name: &'a str,
    status: &'a JobStatus,
    pub(super) intake: Intake<'a>,
    sink: &'a mut S,
    book: B,
    pending: Pending,
    /// Where a new start would continue.
    stored: BTreeMap<TopicPartition, i64>,
    /// The offsets that the sink held back at its last commit.
    held: u64,
    committed_at: i64,
    /// When the job last proved that nobody has fenced it.
    proved_at: Option<i64>,
    /// What the book has.
    epochs: Epochs,
    /// `None` if the sink commits anywhere.
    cuts: Option<Cuts>,
    open_transactions: OpenTransactionWatch,
    /// True once a transaction of the input was committed without some of its rows.
    has_left_out: bool,
}

impl<'a, B: OffsetStore, S: JobSink<B::Cause>> Copying<'a, S, B> {
    pub fn new(name: &'a str, status: &'a JobStatus, sink: &'a mut S, mut book: B) -> Self {
        Self {
            name,
            status,
            intake: Intake::new(status),
            cuts: sink
                .takes_parts()
                .then(|| Cuts::new(&mut book, sink.upserts())),
            open_transactions: OpenTransactionWatch::default(),
            has_left_out: false,
            sink,
            pending: Pending::default(),
            stored: book.inputs().positions().clone(),
            book,
            held: 0,
            committed_at: 0,
            proved_at: None,
            epochs: Epochs::new(),
        }
    }

    /// Runs until the job is finished or stopped, or its partitions change.
    pub async fn run(mut self, log: &mut impl JobLog) -> Result<(), B::Error> {
        let status = self.status;
        self.committed_at = log.now();
        // The warning of the previous start stays until this one has seen records.
        if self.sink.warning().is_some() {
            self.note_warning();
        }
        self.epochs = log.epochs();
        // The target's position may be that of another site, so it stays until there are records, if a later start can still tell.
        let is_in_book = self.sink.keeps() == StoredWithRows::Nothing;
        let falls = &self.book.inputs().falls;
        if falls.iter().any(|it| is_in_book || !it.is_lasting) {
            self.commit(log, &[]).await?;
        }
        self.repeat_commit(log).await?;
        loop {
            // An open transaction would keep its locks during the pause.
            if !self.pending.has_parts {
                status.resumed().await;
            }
            let is_asked = self.intake.take_request();
            if status.is_stopped() || !self.look(log, is_asked).await? {
                break;
            }
            let records = match self.cuts.as_ref().is_some_and(|it| it.is_ready) {
                true => Vec::new(),
                false => self.intake.gather(log, self.committed_at, true).await?,
            };
            if status.is_stopped() {
                break;
            }
            let Some(records) = self.pass_gate(log, records).await? else {
                return Ok(());
            };
            self.add(log, &records, 0).await?;
            let was_empty = records.is_empty() && self.pending.added == 0;
            drop(records);
            let is_awaited = self.is_whole() && self.intake.is_awaited(self.book.inputs());
            self.store_if_due(log, is_awaited).await?;
            let pending = u64::try_from(self.pending.added).unwrap_or(0);
            let lag = self.book.inputs().lag() + pending + self.held;
            self.intake.report(log, lag, was_empty);
            let looked = self.open_transactions.look(log, self.book.inputs()).await;
            if looked.map_err(JobError::from)? {
                self.note_warning();
            }
            let is_published = self.book.publish(log, &self.stored, is_awaited).await?;
            let is_waiting = self.cuts.as_ref().is_some_and(Cuts::is_waiting);
            self.intake.is_idle = is_published && !self.has_moved() && !is_waiting;
            if pending == 0 {
                self.note_released();
                status.set_processed(self.stored.values().sum::<i64>().unsigned_abs());
            }
            if is_awaited && status.note_reached(self.intake.request) {
                return Ok(());
            }
        }
        match self.is_whole() && self.has_moved() && !self.awaits_end() {
            true => self.commit(log, &[]).await,
            false => Ok(()),
        }
    }

    /// Returns the records that the sink may get now. `None` if the partitions have changed, so that those records may lack a part.
    async fn pass_gate(
        &mut self,
        log: &mut impl JobLog,
        records: Vec<Record>,
    ) -> Result<Option<Vec<Record>>, B::Error> {
        let Some(cuts) = &mut self.cuts else {
            return Ok(Some(records));
        };
        // A point that arrives while the gate chooses must end the next wait.
        let (points, doubt) = (log.points(), cuts.doubt().cloned());
        let passed = cuts.pass(log, self.book.inputs(), records).await;
        let records = passed.map_err(JobError::from)?;
        self.intake.points = cuts.is_waiting().then_some(points);
        if !cuts.is_whole {
            self.pending.bytes += records.iter().map(size).sum::<usize>();
        }
        let has_rows = !records.is_empty() || self.pending.added > 0;
        if has_rows && cuts.take_announcement(log) && !self.book.look(log).await? {
            return Ok(None);
        }
        if cuts.doubt() != doubt.as_ref() {
            self.note_warning();
        }
        Ok(Some(records))
    }

    /// True if a commit would split no transaction of the input.
    fn is_whole(&self) -> bool {
        self.cuts.as_ref().is_none_or(|it| it.is_whole)
    }

    /// True if the sink must not commit inside a step.
    fn is_gated(&self) -> bool {
        self.cuts.as_ref().is_some_and(|it| it.is_gated)
    }

    async fn store_if_due(
        &mut self,
        log: &mut impl JobLog,
        is_awaited: bool,
    ) -> Result<(), B::Error> {
        let is_urgent = is_awaited || self.pending.has_parts;
        if !self.is_whole() {
            if self.pending.bytes >= PART_BYTES {
                self.write_part(log).await?;
            }
        } else if self.has_moved() && (is_urgent || (self.is_due(log) && !self.awaits_end())) {
            self.commit(log, &[]).await?;
        }
        Ok(())
    }

    async fn write_part(&mut self, log: &mut impl JobLog) -> Result<(), B::Error> {
        (self.pending.bytes, self.pending.has_parts) = (0, true);
        let was_retrying = self.status.is_retrying();
        loop {
            let written = self.sink.write_part();
            let written = report_if_slow(log, self.name, self.status, written).await;
            let refused = written.map_err(|error| failure::<S, _>(self.name, error))?;
            if refused.is_empty() {
                // This ends the report of a slow part. Only a commit shows that an earlier failure is over.
                if !was_retrying {
                    self.status.recover();
                }
                self.note_released();
                return Ok(());
            }
            self.reject_all(refused)?;
            self.book.write_letters(log, false).await?;
        }
    }

    fn reject_all(&mut self, refused: Vec<Refused<B::Cause>>) -> Result<(), B::Error> {
        self.pending.rejected += refused.len();
        let mut refused = refused.into_iter();
        refused.try_for_each(|(record, cause)| self.book.reject(&record, cause, Moment::Commit))
    }

    /// Reports that only the records after the cut are left in memory.
    fn note_released(&self) {
        self.status.note_released();
        let held = self.cuts.as_ref().map_or(0, |it| it.held_bytes);
        self.status.note_held(held);
    }

    /// Stores the positions that have gone back, once the log has records after them. With their epoch in the book, the old ones would look sound.
    async fn fall_back(&mut self, log: &mut impl JobLog) -> Result<(), B::Error> {
        if self.book.inputs().falls.is_empty() || *log.positions() == self.stored {
            return Ok(());
        }
        let falls = self.book.inputs().falls.iter();
        let falls = falls
            .map(|it| (it.place.clone(), it.stored))
            .collect::<BTreeMap<_, _>>();
        // A resync has dropped the records of these, so no other site has stored them.
        let dropped = log
            .lost(&falls, &Epochs::new())
            .await
            .map_err(JobError::from)?;
        let falls = falls.into_iter().filter(|it| !dropped.contains_key(&it.0));
        let topics = falls
            .map(|((topic, partition), next)| (topic, (partition, next)))
            .collect::<BTreeMap<_, _>>();
        for (topic, (partition, next)) in topics {
            // It has become a mirror since the start, so these are the records of the site that has stored the position.
            if log.is_mirror(&topic).await.map_err(JobError::from)? {
                let behind = JobError::MirrorBehind {
                    topic,
                    partition,
                    next,
                };
                return Err(behind.into());
            }
        }
        self.commit(log, &[]).await
    }

    /// False if the partitions have changed.
    async fn look(&mut self, log: &mut impl JobLog, is_asked: bool) -> Result<bool, B::Error> {
        let is_due = is_asked || self.book.inputs().is_stale(log);
        let is_same = !is_due || self.book.look(log).await?;
        if is_asked {
            self.book.inputs().aim();
        }
        Ok(is_same)
    }

    fn has_moved(&mut self) -> bool {
        *self.book.inputs().positions() != self.stored
    }

    /// After an error it doesn't wait, because the size of the commit may have been the cause.
    fn awaits_end(&mut self) -> bool {
        self.sink.awaits_end() && !self.status.is_retrying() && self.book.inputs().lag() > 0
    }

    /// False if only transaction markers were read. They aren't worth a commit in a database, or a snapshot in a lake.
    fn has_rows(&self) -> bool {
        self.pending.added > 0 || self.held > 0
    }

    fn is_due(&self, log: &impl JobLog) -> bool {
        // Only a commit shows that the sink works again, and the next one may be minutes away.
        let is_urgent = self.status.is_retrying();
        !self.has_rows() || is_urgent || self.sink.is_due(since(log, self.committed_at))
    }

    /// Passes the records of a step to the sink, and writes the dead letters. The first `repeated` records get a commit of their own.
    async fn add(
        &mut self,
        log: &mut impl JobLog,
        records: &[Record],
        repeated: usize,
    ) -> Result<(), B::Error> {
        self.fall_back(log).await?;
        self.status.note_read(records.len());
        self.book.note_read(records, log.now());
        self.book.inputs().advance(log);
        if let Some(cuts) = &self.cuts {
            cuts.hold_back(self.book.inputs());
        }
        let times = records.iter().map(|record| record.timestamp);
        self.pending.oldest = times.chain(self.pending.oldest).min();
        let (mut rejected_before, mut done) = (self.pending.rejected, 0);
        while done < records.len() {
            let end = if done < repeated {
                repeated
            } else {
                records.len()
            };
            let chunk = &records[done..end.min(done + self.sink.chunk_records())];
            self.sink.prepare(chunk).await?;
            self.sink.call_functions(log, chunk).await?;
            let added = self.sink.add(chunk);
            for (at, cause) in added.map_err(|error| failure::<S, _>(self.name, error))? {
                if let Err(error) = self.book.reject(&chunk[at], cause, Moment::Add) {
                    if self.is_gated() {
                        return Err(error);
                    }
                    // The records before the bad one are stored, so the position points at it.
                    self.pending.added += at;
                    return self
                        .commit(log, &records[done + at..])
                        .await
                        .and(Err(error));
                }
                self.pending.rejected += 1;
            }
            self.pending.added += chunk.len();
            done += chunk.len();
            if self.is_gated() {
                // The database ends a transaction that is idle for long.
                if self.pending.has_parts && self.sink.is_congested() {
                    self.write_part(log).await?;
                }
            } else if done == repeated || (done > repeated && self.sink.is_congested()) {
                // The book marks dead letters by these positions, so they must not include the rest.
                self.book.inputs().hold_back(&records[done..]);
                self.commit(log, &[]).await?;
                if self.status.is_stopped() {
                    return Ok(());
                }
                self.book.inputs().advance(log);
                rejected_before = 0;
            }
        }
        if !records.is_empty() {
            self.note_warning();
        }
        if self.pending.rejected > rejected_before {
            self.book.write_letters(log, false).await?;
        }
        Ok(())
    }

    /// Stores everything before the `unprocessed` records, or writes a dead letter for it.
    async fn commit(
        &mut self,
        log: &mut impl JobLog,
        unprocessed: &[Record],
    ) -> Result<(), B::Error> {
        let positions = self
            .book
            .inputs()
            .progress(&mut unprocessed.iter().map(Record::borrowed));
        if self.sink.repeats_commits() && self.has_rows() {
            self.note_extents(&positions, log.now());
        }
        let has_overlap =
            (self.cuts.as_mut()).is_some_and(|it| it.note_commit(&mut self.book, &self.stored));
        loop {
            // A cache or a file can't fence. After a long pause, this worker would write old records over those of its successor.
            let is_old = self.proved_at.is_none_or(|at| since(log, at) >= PROOF_AGE);
            let must_prove = is_old || self.status.is_stopped();
            if must_prove {
                self.proved_at = Some(log.now());
            }
            self.book.write_letters(log, must_prove).await?;
            if !self.has_rows() && !has_overlap && self.book.inputs().falls.is_empty() {
                break;
            }
            let epochs = log.epochs();
            if self.has_rows() && epochs != self.epochs {
                self.book.write_epochs(log, &self.stored).await?;
                self.epochs = epochs;
            }
            let committed = self.sink.commit(&positions);
            let committed = report_if_slow(log, self.name, self.status, committed).await;
            let refused = committed.map_err(|error| failure::<S, _>(self.name, error))?;
            if refused.is_empty() {
                self.book.inputs().falls.clear();
                if self.sink.has_stored_positions() {
                    self.book.note_committed();
                }
                break;
            }
            self.reject_all(refused)?;
        }
        let had_rows = self.has_rows();
        let all = positions.iter().chain(self.sink.held());
        // An entry for held records replaces the one before it.
        self.stored
            .extend(all.map(|it| ((it.topic.clone(), it.partition), it.next)));
        let read: i64 = positions.iter().map(|position| position.next).sum();
        self.held = read.abs_diff(self.stored.values().sum());
        self.book.store(log, &self.stored).await?;
        let Pending {
            added,
            rejected,
            oldest,
            ..
        } = std::mem::take(&mut self.pending);
        self.has_left_out |= rejected > 0 && self.is_gated() && !B::COUNTS_LETTERS;
        if had_rows {
            let now = log.now();
            self.committed_at = now;
            let written = added.saturating_sub(rejected + self.sink.take_dropped());
            self.status
                .note_committed(written, oldest.unwrap_or(now), now);
            self.note_warning();
        }
        Ok(())
    }

    fn note_warning(&self) {
        const LEFT_OUT: &str = "a transaction was applied without its bad records; redrive them, and restart the task to end this warning";
        let of_sink = self
            .sink
            .warning()
            .map(|cause| Problem::new(ProblemKind::SuspectResults, cause));
        let of_cuts = self.cuts.as_ref().and_then(Cuts::doubt);
        let of_cuts = of_cuts.or(self.open_transactions.problem.as_ref()).cloned();
        let left_out = self
            .has_left_out
            .then(|| Problem::new(ProblemKind::PartialTransaction, LEFT_OUT));
        let all = [of_sink, of_cuts, left_out].into_iter().flatten();
        let name = self.name.to_string();
        self.status
            .set_doubts(&Vec::from_iter(all.map(|it| it.reported_by(&name))));
    }
}

/// The time since a reading of the log's clock, which can go back.
fn since(log: &impl JobLog, then: i64) -> Duration {
    Duration::from_millis(log.now().abs_diff(then))
}
