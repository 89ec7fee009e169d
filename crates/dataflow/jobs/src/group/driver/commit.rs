//! How the driver commits the records of all members, and publishes the commit point.

use super::Driver;
use crate::clock::ms;
use crate::group::Board;
use crate::group::schedule::Outcome;
use crate::group::submission::Submission;
use crate::limits::{MEMBER_WAIT, MEMBERS_WAIT};
use crate::log::{JobLog, LogError, PartitionOffsets};

impl<L: JobLog> Driver<'_, L> {
    /// Waits for the members that compute the newest epoch, while they keep handing in records.
    pub(super) async fn await_members(&mut self) {
        let (group, began) = (self.group, self.log.now());
        let progress = |board: &Board| (board.schedule.count_awaited(), board.queue.len());
        loop {
            let before = group.change(|board| {
                board.is_collecting = true;
                progress(board)
            });
            let all_done = async {
                while group.board().schedule.count_awaited() > 0 {
                    group.0.news.notified().await;
                }
            };
            tokio::select! {
                biased;
                () = all_done => return,
                () = self.log.sleep(MEMBER_WAIT) => {}
            }
            let mut board = group.board();
            if progress(&board) == before || self.since(began) >= ms(MEMBERS_WAIT) {
                return board.schedule.stop_waiting();
            }
        }
    }

    /// Members continue only once the point is published. So whoever has waited for a view finds its new version.
    pub(super) async fn commit(&mut self) -> Result<(), LogError> {
        let group = self.group;
        let (submissions, must_announce) = self.take_queue(&mut group.board());
        if must_announce {
            self.publish().await?;
        }
        let ends = self.write(&submissions).await?;
        let is_complete = group.change(|board| confirm(board, &submissions, &ends));
        if !is_complete {
            // The commit has used new partitions, or the log hasn't reported their offsets.
            group.board().wants_look = true;
            self.look().await?;
        }
        let (now, throttle) = (self.log.now(), self.log.throttle_time());
        let has_changed = group.change(|board| {
            for it in submissions {
                let is_seated = board
                    .own_memberships
                    .get(&it.job)
                    .is_some_and(|own_membership| own_membership.ticket == it.ticket);
                if let Some(outcome) = it.outcome.filter(|_| is_seated) {
                    board.schedule.end_turn(&it.job, outcome);
                }
            }
            // The restart of one view ends the wait of all.
            if throttle.is_zero() && board.throttled_until > now {
                board.wake_all();
            }
            board.throttled_until = now.saturating_add(ms(throttle));
            board.cache.trim(|place| board.schedule.slowest(place));
            board.schedule.has_changed() || !self.busy.is_empty()
        });
        if has_changed {
            self.publish().await?;
        }
        group.change(|board| {
            for job in std::mem::take(&mut board.committing) {
                board.wake(&job);
            }
        });
        Ok(())
    }

    /// Also returns true if readers must learn of a topic before its records are committed.
    fn take_queue(&self, board: &mut Board) -> (Vec<Submission>, bool) {
        (board.is_collecting, board.refusal) = (false, None);
        let (submissions, mut must_announce) = (std::mem::take(&mut board.queue), false);
        for it in &submissions {
            board.committing.insert(it.job.clone());
            let own_membership = board.own_memberships.get(&it.job).filter(|_| it.has_output);
            if let Some(output) =
                own_membership.and_then(|own_membership| own_membership.output.as_ref())
            {
                let known = self.writer.published(output, self.log.now());
                let is_known = known
                    .is_some_and(|it| Some(&it.topic_id) == board.schedule.outputs.id_of(output));
                let is_whole = it.outcome.as_ref().is_some_and(Outcome::is_done);
                must_announce |= !(is_known && is_whole) && board.schedule.set_partial(&it.job);
            }
        }
        (submissions, must_announce)
    }

    async fn write(&mut self, submissions: &[Submission]) -> Result<PartitionOffsets, LogError> {
        if submissions
            .iter()
            .all(|it| it.records.topics().next().is_none())
        {
            return Ok(PartitionOffsets::new());
        }
        let headers = Vec::from_iter(submissions.iter().map(|it| it.records.headers()));
        let all = submissions.iter().zip(&headers);
        let records = all.flat_map(|(it, headers)| it.records.iter(headers));
        let expected = submissions.iter().flat_map(|it| it.expected.clone());
        let (group, expected) = (self.group, expected.collect());
        let refusal = async {
            loop {
                group.0.refused.notified().await;
                if let Some(error) = group.board().refusal.take() {
                    return error;
                }
            }
        };
        let ends = tokio::select! {
            biased;
            ends = self.log.commit_at(records, &expected) => ends?,
            // The next claim ends the transaction.
            error = refusal => return Err(error),
        };
        self.committed_at = self.log.now();
        Ok(ends)
    }

    async fn publish(&mut self) -> Result<(), LogError> {
        let run = self.writer.run();
        let entries = self
            .group
            .change(|board| board.schedule.take_point(run, &board.topics));
        self.writer.publish(self.log, entries).await
    }
}

/// Takes the offsets of the outputs. False if some are unknown.
fn confirm(board: &mut Board, submissions: &[Submission], ends: &PartitionOffsets) -> bool {
    let mut is_complete = true;
    for it in submissions.iter().filter(|it| it.has_output) {
        for topic in it.records.topics() {
            if board.schedule.is_output(topic) {
                let mut own = ends
                    .range((topic.clone(), 0)..=(topic.clone(), i32::MAX))
                    .peekable();
                is_complete &= own.peek().is_some();
                for (place, end) in own {
                    is_complete &= board.schedule.outputs.confirm(place, *end);
                }
            }
        }
    }
    is_complete
}
