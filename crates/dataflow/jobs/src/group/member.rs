//! A job's membership in its group. To the job it is a [`JobLog`]: it returns the records of a turn, and hands commits to the driver.
//!
//! The job has a log of its own too, for its state topic, its consumer group, and records that have left the cache.

mod log;
mod read;
mod stall;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use mainstem_client::Epochs;
use mainstem_client::cut::PartitionRanges;
use mainstem_problem::Problem;
use mainstem_protocol::Str;
use tokio::sync::Notify;

use self::read::Cached;
pub(crate) use self::read::TableSupply;
use super::schedule::{Joining, Outcome};
use super::{Board, GroupMembership, JobGroup};
use crate::body::write_buffer::WriteBuffer;
use crate::job::Job;
use crate::limits::{OFFSETS_INTERVAL, OFFSETS_INTERVAL_EACH};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};
use crate::points::{reach_of, waits_for_view};
use crate::status::{Gauges, JobStatus};
use crate::task::inputs::Inputs;

/// A job's membership in its group.
pub(crate) struct Member<'a, L> {
    own: &'a mut L,
    group: JobGroup,
    job: &'a Job,
    /// The topic that the commit points are about.
    output: Option<Str>,
    gauges: Gauges,
    wake: Arc<Notify>,
    ticket: u64,
    /// True if commits go to the driver, and not to a transaction under the job's own id.
    commits_with_group: bool,
    /// The topics that are known to exist. A missing one would fail the transaction of all.
    written: BTreeSet<Str>,
    /// `None` before it has joined.
    reading: Option<Reading>,
    turn: Option<Turn>,
    /// They go with the next commit.
    results: Option<WriteBuffer>,
    /// The records of the next turn, if they were read during the last commit.
    ahead: Option<Cached>,
}

/// Where a member is in its inputs.
#[derive(Debug)]
struct Reading {
    topics: BTreeMap<Str, LogTopic>,
    /// Of all partitions, and of those that are assigned.
    all: PartitionOffsets,
    assigned: PartitionOffsets,
    paused: BTreeSet<TopicPartition>,
    epochs: Epochs,
    /// That of the present turn, or else of the last one.
    goal: PartitionOffsets,
    /// The ends of that cut. The goal is after them where it has records `beyond`, and the positions return there after the turn.
    ends: PartitionOffsets,
    beyond: PartitionRanges,
    is_stalled: bool,
}

#[derive(Debug)]
struct Turn {
    epoch: u64,
    began_at: i64,
    /// True once the job's own consumer is in use.
    reads_log: bool,
    /// See [`Outcome::Void`].
    least: Option<PartitionOffsets>,
    /// True if the next commit is the last one for the records that were read.
    is_ending: bool,
}

impl Reading {
    /// The partitions that can be read now, each with its offsets up to the goal.
    fn unread(&self) -> impl Iterator<Item = (&TopicPartition, Range<i64>)> {
        self.unread_until(&self.goal)
    }

    fn unread_until<'a>(
        &'a self,
        goal: &'a PartitionOffsets,
    ) -> impl Iterator<Item = (&'a TopicPartition, Range<i64>)> {
        let assigned = self
            .assigned
            .iter()
            .filter(|(place, _)| !self.paused.contains(place));
        let ranges = assigned.filter_map(|(place, next)| Some((place, *next..*goal.get(place)?)));
        ranges.filter(|(_, range)| !range.is_empty())
    }

    fn is_at_goal(&self) -> bool {
        self.goal
            .iter()
            .all(|(place, end)| self.all.get(place) >= Some(end))
    }

    /// The positions that the next turn continues at.
    fn positions(&self) -> PartitionOffsets {
        let mut positions = self.all.clone();
        for (place, _) in self.beyond.iter().filter(|it| !it.1.is_empty()) {
            if let Some(next) = positions.get_mut(place) {
                *next = self.ends[place].min(*next);
            }
        }
        positions
    }

    fn rewind(&mut self) {
        if self.goal != self.ends {
            self.all = self.positions();
            for (place, next) in &mut self.assigned {
                *next = self.all[place];
            }
            self.goal.clone_from(&self.ends);
        }
    }

    fn advance(&mut self, place: &TopicPartition, next: i64, epoch: Option<i32>) {
        self.all.insert(place.clone(), next);
        self.assigned.insert(place.clone(), next);
        match epoch {
            Some(epoch) => self.epochs.insert(place.clone(), epoch),
            None => self.epochs.remove(place),
        };
    }
}

impl<L> Drop for Member<'_, L> {
    fn drop(&mut self) {
        self.leave();
    }
}

impl<L> Member<'_, L> {
    /// Gives up the membership. Commits are the job's own again.
    pub(crate) fn leave(&mut self) {
        (self.reading, self.turn, self.commits_with_group) = (None, None, false);
        (self.results, self.ahead) = (None, None);
        let (job, ticket) = (&self.job.name, self.ticket);
        self.group.change(|board| {
            if board
                .own_memberships
                .get(job)
                .is_some_and(|it| it.ticket == ticket)
            {
                vacate(board, job);
            }
        });
        self.group.0.news.notify_one();
    }
}

impl<'a, L: JobLog> Member<'a, L> {
    pub(crate) fn new(
        own: &'a mut L,
        group: &JobGroup,
        job: &'a Job,
        output: Option<Str>,
        status: &JobStatus,
    ) -> Self {
        Self {
            own,
            group: group.clone(),
            job,
            output,
            gauges: status.gauges(),
            wake: Arc::default(),
            ticket: 0,
            commits_with_group: false,
            written: BTreeSet::new(),
            reading: None,
            turn: None,
            results: None,
            ahead: None,
        }
    }

    /// The transactional id of the group, unless that is the job's own.
    pub(crate) fn group_id(&self) -> Option<&Str> {
        Some(&self.group.0.id).filter(|id| **id != self.job.id())
    }

    /// Makes the commits before [`Self::join`] those of the group too.
    pub(crate) fn commit_with_group(&mut self) {
        self.commits_with_group = true;
    }

    /// Takes the membership from any earlier start of the job, and waits until the driver has claimed the group's id.
    async fn take_membership(&mut self) -> Result<(), LogError> {
        self.leave();
        self.check_writable().await?;
        self.written.clear();
        let (job, is_alone) = (&self.job.name, self.group_id().is_none());
        self.ticket = self.group.change(|board| {
            vacate(board, job);
            board.tickets += 1;
            board.wants_claim |= is_alone;
            let own_membership = GroupMembership {
                ticket: board.tickets,
                wake: self.wake.clone(),
                gauges: self.gauges.clone(),
                output: self.output.clone(),
                read: BTreeSet::new(),
                written: BTreeSet::new(),
                failure: board.is_closed.then_some(LogError::Closed),
            };
            board.own_memberships.insert(job.clone(), own_membership);
            board.tickets
        });
        self.group.0.news.notify_one();
        let is_ready =
            |board: &Board| board.is_claimed && !board.wants_claim && !board.has_submission(job);
        self.await_group(&is_ready).await?;
        self.commits_with_group = is_alone;
        Ok(())
    }

    /// Changes the group's state, unless this start of the job has ended.
    fn change<T>(&self, change: impl FnOnce(&mut Board) -> T) -> Result<T, LogError> {
        self.group.change_for((self.job, self.ticket), change)
    }

    /// The same, and wakes the driver.
    fn tell<T>(&self, change: impl FnOnce(&mut Board) -> T) -> Result<T, LogError> {
        let result = self.change(change)?;
        let board = self.group.board();
        if !board.is_collecting || board.schedule.count_awaited() == 0 {
            self.group.0.news.notify_one();
        }
        Ok(result)
    }

    async fn wait_until(&self, is_ready: impl Fn(&Board) -> bool) -> Result<(), LogError> {
        while !self.change(|board| is_ready(board))? {
            self.wake.notified().await;
        }
        Ok(())
    }

    /// Waits until this start of the job has ended, because its group has failed.
    pub(crate) async fn failure(&self) -> LogError {
        self.wait_until(|_| false)
            .await
            .expect_err("only a failure ends the wait")
    }

    /// From now on, the job reads in turns.
    pub(crate) async fn join(
        &mut self,
        inputs: &Inputs,
        needs_order: bool,
    ) -> Result<(), LogError> {
        let job = &self.job.name;
        self.reading = Some(Reading {
            topics: inputs.topics().clone(),
            all: inputs.positions().clone(),
            assigned: self.own.positions().clone(),
            paused: BTreeSet::new(),
            epochs: self.own.epochs(),
            goal: PartitionOffsets::new(),
            ends: PartitionOffsets::new(),
            beyond: PartitionRanges::new(),
            is_stalled: false,
        });
        self.own.assign(&BTreeMap::new(), &PartitionOffsets::new());
        self.commits_with_group = true;
        let own = [
            self.job.state_topic(),
            self.job.late_topic(),
            self.job.dead_letters.clone(),
        ];
        let joining = Joining {
            inputs: inputs.topics().clone(),
            output: self.output.clone(),
            written: Vec::from_iter(own.into_iter().chain(self.output.clone())),
            positions: inputs.positions().clone(),
            needs_order,
            needs_cut: inputs.overlap.has_transactions(),
        };
        self.tell(|board| {
            if let Some(own_membership) = board.own_memberships.get_mut(job) {
                own_membership.read.extend(inputs.topics().keys().cloned());
            }
            board.joining.insert(job.clone(), joining);
            board.wants_look = true;
        })?;
        self.wait_until(|board| board.schedule.has_joined(job))
            .await?;
        self.note_held();
        Ok(())
    }

    /// Tells the dependents that this job lacks an input topic.
    pub(crate) fn note_blocked(&self) {
        if let Some(output) = &self.output {
            self.group
                .change(|board| board.schedule.set_blocked(output));
            self.group.0.news.notify_one();
        }
    }

    /// Says whether the user has paused the job.
    pub(crate) fn set_stalled(&mut self, is_stalled: bool) -> Result<(), LogError> {
        let reading = self.reading.as_mut().expect("it has joined");
        if std::mem::replace(&mut reading.is_stalled, is_stalled) == is_stalled {
            return Ok(());
        }
        self.end_reading();
        self.ahead = None;
        self.tell(|board| match is_stalled {
            true => board.schedule.pause(&self.job.name),
            false => board.schedule.resume(&self.job.name),
        })
    }

    /// Tells the driver which partitions the job doesn't read now.
    fn note_held(&self) {
        let Some(reading) = &self.reading else {
            return;
        };
        let is_held = |place: &&TopicPartition| {
            reading.paused.contains(place) || !reading.assigned.contains_key(place)
        };
        let held = reading.all.keys().filter(is_held).cloned().collect();
        // A failure shows at the next turn.
        let _ = self.tell(|board| {
            let is_known = |(topic, index): &TopicPartition| {
                board
                    .topics
                    .get(topic)
                    .is_some_and(|it| it.partitions.contains_key(index))
            };
            board.wants_look |= !reading.all.keys().all(is_known);
            board.schedule.set_held(&self.job.name, held);
        });
    }

    /// Waits for a turn, at most for `time`. `is_due` asks for one even without new records. Cancel-safe.
    pub(crate) async fn await_turn(
        &mut self,
        is_due: bool,
        time: Duration,
    ) -> Result<bool, LogError> {
        let job = &self.job.name;
        if self.turn.is_some() {
            return Ok(true);
        }
        if is_due || self.has_unread() {
            self.tell(|board| board.schedule.ask_for_turn(job))?;
        }
        let mut stop = self.change(|board| board.schedule.turn(job).cloned())?;
        if stop.is_none() {
            tokio::select! {
                biased;
                () = self.wake.notified() => {}
                () = self.own.sleep(time) => {}
            }
            stop = self.change(|board| board.schedule.turn(job).cloned())?;
        }
        if let (Some(mut stop), Some(reading)) = (stop, &mut self.reading) {
            // An extended turn has read past those ends.
            (stop.beyond).retain(|place, _| reading.all.get(place) <= stop.goal.get(place));
            reading.goal = reach_of(&stop.goal, &stop.beyond);
            (reading.ends, reading.beyond) = (stop.goal, stop.beyond);
            self.turn = Some(Turn {
                epoch: stop.epoch,
                began_at: self.own.now(),
                reads_log: false,
                least: None,
                is_ending: false,
            });
        }
        Ok(self.turn.is_some())
    }

    pub(crate) fn has_turn(&self) -> bool {
        self.turn.is_some()
    }

    /// The ends of the turn's cut, and its records after them.
    pub(crate) fn cut_of_turn(&self) -> (&PartitionOffsets, &PartitionRanges) {
        let reading = self.reading.as_ref().expect("it has joined");
        (&reading.ends, &reading.beyond)
    }

    /// True if the goal has records that the job can read now.
    pub(crate) fn has_unread(&self) -> bool {
        self.reading
            .as_ref()
            .is_some_and(|it| it.unread().next().is_some())
    }

    /// True if the goal has partitions that these positions lack.
    pub(crate) fn has_new_partitions(&self, positions: &PartitionOffsets) -> bool {
        let mut goal = self.reading.iter().flat_map(|it| it.goal.keys());
        goal.any(|place| !positions.contains_key(place))
    }

    /// The job's inputs as of the driver's last look.
    pub(crate) fn known_inputs(&self) -> BTreeMap<Str, LogTopic> {
        let (board, names) = (
            self.group.board(),
            self.job.tables.iter().chain(&self.job.streams),
        );
        let found = names.filter_map(|name| board.topics.get_key_value(name));
        found
            .map(|(name, topic)| (name.clone(), topic.clone()))
            .collect()
    }

    /// Why the job waits for others, or may be inconsistent with them.
    pub(crate) fn doubt(&self) -> Option<Problem> {
        let board = self.group.board();
        let blocker = board.schedule.blocker(&self.job.name);
        let waits = blocker.map(|topic| waits_for_view(topic));
        waits.or_else(|| board.doubt.clone())
    }

    /// The time between two commits of a busy job's consumer group. Each view of a group needs a request of its own for that.
    pub(crate) fn offsets_interval(&self) -> Duration {
        let members = u32::try_from(self.group.board().own_memberships.len()).unwrap_or(u32::MAX);
        OFFSETS_INTERVAL_EACH
            .saturating_mul(members)
            .clamp(OFFSETS_INTERVAL.0, OFFSETS_INTERVAL.1)
    }

    /// Drops the turn, and closes the connection that it has read the log with.
    fn end_reading(&mut self) -> Option<Outcome> {
        let (turn, reading) = (self.turn.take()?, self.reading.as_mut()?);
        if turn.reads_log {
            self.own.assign(&BTreeMap::new(), &PartitionOffsets::new());
        }
        let is_exact = reading.is_at_goal();
        reading.rewind();
        let positions = reading.all.clone();
        Some(match turn.least {
            Some(least) => Outcome::Void { positions, least },
            None => Outcome::Done {
                positions,
                is_exact,
            },
        })
    }
}

impl JobGroup {
    /// Changes the group's state, unless the start of the job with this ticket has ended.
    fn change_for<T>(
        &self,
        (job, ticket): (&Job, u64),
        change: impl FnOnce(&mut Board) -> T,
    ) -> Result<T, LogError> {
        self.change(|board| {
            let own_membership = board
                .own_memberships
                .get(&job.name)
                .filter(|it| it.ticket == ticket);
            match own_membership.map(|it| it.failure.clone()) {
                None => Err(LogError::Fenced { id: job.id() }),
                Some(Some(failure)) => Err(failure),
                Some(None) => Ok(change(board)),
            }
        })
    }
}

/// Removes a job's membership. Its submission stays, because dependents may have read it.
fn vacate(board: &mut Board, job: &Str) {
    if let Some(own_membership) = board.own_memberships.remove(job) {
        own_membership.wake.notify_one();
        board.joining.remove(job);
        if board.schedule.has_joined(job) {
            if board.has_submission(job) {
                board.schedule.set_partial(job);
            }
            board.schedule.leave(job);
            board.wants_look = true;
        }
    }
}
