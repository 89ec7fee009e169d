//! How a member hands its records to the driver and to its dependents, and ends its turn.

use std::time::Duration;

use mainstem_client::PackedRecords;
use mainstem_protocol::Str;

use super::{Member, Reading};
use crate::body::write_buffer::WriteBuffer;
use crate::clock::ms;
use crate::group::Board;
use crate::group::cache::Chunk;
use crate::group::schedule::Outcome;
use crate::group::submission::{Records, Submission};
use crate::limits::{MEMBER_WAIT, OUTPUT_BYTES};
use crate::log::{JobLog, LogError, PartitionOffsets};

impl<L: JobLog> Member<'_, L> {
    /// Says that the next commit is the last one for the records that were read. If they reach the goal, it ends the turn.
    pub(crate) fn set_ending(&mut self) {
        if let Some(turn) = &mut self.turn {
            turn.is_ending = true;
        }
    }

    /// Adds the results of a step to the next commit, which must be one of a turn. That commit only hands in its records, so that the job
    /// can work meanwhile. Call [`Self::await_commit`] before the next one.
    pub(crate) fn set_results(&mut self, results: WriteBuffer) {
        assert!(self.commits_with_group, "a job joins before its first step");
        self.results = Some(results);
    }

    /// Returns once the driver has committed the records that were handed in.
    pub(crate) async fn await_commit(&mut self) -> Result<(), LogError> {
        let job = self.job;
        self.await_group(&|board| !board.has_submission(&job.name))
            .await
    }

    /// Ends a turn that has nothing left to read, unless its last commit has done so.
    pub(crate) async fn end_turn(&mut self) -> Result<(), LogError> {
        let (job, is_slow) = (&self.job.name, self.is_slow());
        let Some(outcome) = self.end_reading() else {
            return Ok(());
        };
        // Readers must get the new version before anybody learns that the job has caught up.
        if self.change(|board| board.schedule.is_partial(job))? {
            let nothing = Records::new(WriteBuffer::default(), std::iter::empty());
            self.hand_in(nothing, None, Some(outcome), is_slow)?;
            return self.await_commit().await;
        }
        self.tell(|board| {
            board.schedule.note_submitted(job, is_slow);
            board.schedule.end_turn(job, outcome);
        })
    }

    fn is_slow(&self) -> bool {
        let turn = self.turn.as_ref();
        turn.is_some_and(|it| (self.own.now() - it.began_at).abs() >= ms(MEMBER_WAIT))
    }

    /// Hands the records to the driver.
    pub(super) async fn submit(&mut self, mut records: Records) -> Result<(), LogError> {
        self.check_topics(&records).await?;
        let routed = match (&self.output, &self.turn) {
            (Some(output), Some(turn)) => {
                let count = self.change(|board| {
                    let is_passed = board.schedule.count_readers(output) > 0
                        && !board.contested.contains(output);
                    is_passed.then(|| board.schedule.outputs.count_partitions(output))
                })?;
                count.and_then(|count| records.results.route(output, count, turn.epoch))
            }
            _ => None,
        };
        let is_slow = self.is_slow();
        let is_ending = self
            .turn
            .as_mut()
            .is_some_and(|it| std::mem::take(&mut it.is_ending));
        let is_at_goal = self.reading.as_ref().is_some_and(Reading::is_at_goal);
        let outcome = (is_ending && is_at_goal)
            .then(|| self.end_reading())
            .flatten();
        self.hand_in(records, routed, outcome, is_slow)
    }

    async fn check_topics(&mut self, records: &Records) -> Result<(), LogError> {
        let new = Vec::from_iter(
            records
                .topics()
                .filter(|it| !self.written.contains(*it))
                .cloned(),
        );
        if new.is_empty() {
            return Ok(());
        }
        self.change(|board| {
            if let Some(own_membership) = board.own_memberships.get_mut(&self.job.name) {
                own_membership.written.extend(new.iter().cloned());
            }
        })?;
        if self.group_id().is_some() {
            let found = self.own.find_all(&new).await?;
            if let Some(topic) = new.iter().find(|it| !found.contains_key(*it)).cloned() {
                return Err(LogError::Missing { topic });
            }
        }
        self.written.extend(new);
        Ok(())
    }

    /// `routed` has the records of the output by partition, if dependents get them at once.
    fn hand_in(
        &self,
        mut records: Records,
        routed: Option<Vec<PackedRecords>>,
        outcome: Option<Outcome>,
        is_slow: bool,
    ) -> Result<(), LogError> {
        let job = &self.job.name;
        let has_output = records.topics().any(|it| Some(it) == self.output.as_ref());
        self.tell(|board| {
            let is_offered = routed.is_some() || !has_output;
            let expected = match (&self.output, routed) {
                (Some(output), Some(routed)) => predict(board, output, routed, &mut records),
                _ => PartitionOffsets::new(),
            };
            match (&outcome, &self.reading) {
                (Some(Outcome::Done { is_exact, .. }), _) if is_offered => {
                    board.schedule.offer(job, *is_exact);
                }
                (None, Some(reading)) if self.turn.is_some() => {
                    board.schedule.set_positions(job, &reading.positions());
                }
                _ => {}
            }
            board.schedule.note_submitted(job, is_slow);
            board.queue.push(Submission {
                job: job.clone(),
                ticket: self.ticket,
                records,
                expected,
                has_output,
                outcome,
            });
        })
    }

    /// True if the owner's quota holds back the next commit.
    pub(crate) fn is_throttled(&self) -> bool {
        self.group.board().throttled_until > self.own.now() || !self.own.throttle_time().is_zero()
    }

    /// Waits while the driver is throttled, or has enough to write.
    pub(super) async fn await_driver(&mut self) {
        loop {
            let wait = {
                let board = self.group.board();
                let queued: usize = board.queue.iter().map(|it| it.records.bytes()).sum();
                let left = u64::try_from(board.throttled_until - self.own.now()).unwrap_or(0);
                let left = Duration::from_millis(left);
                if queued > OUTPUT_BYTES {
                    left.max(MEMBER_WAIT)
                } else {
                    left
                }
            };
            if wait.is_zero() {
                return;
            }
            tokio::select! {
                biased;
                () = self.own.sleep(wait) => {}
                () = self.wake.notified() => {}
            }
        }
    }
}

/// Gives the records their offsets, and puts them into the cache. Returns where their partitions must end.
fn predict(
    board: &mut Board,
    output: &Str,
    routed: Vec<PackedRecords>,
    all: &mut Records,
) -> PartitionOffsets {
    let mut expected = PartitionOffsets::new();
    for (partition, mut records) in (0..).zip(routed).filter(|it| it.1.count() > 0) {
        let (place, count) = (
            (output.clone(), partition),
            i64::try_from(records.count()).unwrap_or(0),
        );
        let Some(range) = board.schedule.outputs.predict(&place, count) else {
            all.shared.append(&records.into());
            continue;
        };
        let growths = board.topics.get(output).map_or(0, |it| it.growths);
        records.set_offsets(range.end - count, growths);
        expected.insert(place.clone(), range.end);
        let records = records.into();
        all.shared.append(&records);
        board.cache.push(place, Chunk::new(range, records, None));
    }
    expected
}
