//! How the driver reads the inputs into the cache, and cuts them into epochs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use mainstem_client::{RecordList, RecordRun};
use mainstem_protocol::Str;

use super::Driver;
use crate::clock::ms;
use crate::group::Board;
use crate::group::cache::Chunk;
use crate::limits::{
    BATCHED_COMMIT_INTERVAL, CHAINED_STEP_BYTES, COMMIT_INTERVAL, COMMIT_PAUSE, IDLE_WAIT, LOOK,
    SCARCE_STEP_BYTES, SKIPPED_OFFSETS_MIN, SMALL_FETCH_BYTES, STEP_BYTES, STEP_TIME,
};
use crate::log::{JobLog, LogError, PartitionOffsets, TopicPartition};
use crate::points::reach_of;

impl<L: JobLog> Driver<'_, L> {
    /// Waits for something to do. Then it reads until the input is drained, an epoch would be large, or its time is over.
    pub(super) async fn read(&mut self) -> Result<(), LogError> {
        let (group, mut began, mut bytes) = (self.group, None, 0);
        let limit = self.pause_partitions(&group.board());
        self.skip_own_records(&group.board());
        let mut before = self.log.positions().clone();
        loop {
            let rest = self.pause().saturating_sub(COMMIT_PAUSE);
            if began.is_some() && bytes < SMALL_FETCH_BYTES && !rest.is_zero() {
                // One fetch at the end of the pause is cheaper than one for each record.
                self.log.sleep(rest).await;
            }
            let pause = self.pause();
            let is_busy = began.is_some() || self.has_work(&group.board());
            let records = match is_busy {
                true => self.log.poll_list(pause).await?,
                false => self.wait_for_records().await?,
            };
            let is_drained = *self.log.positions() == before;
            if !is_drained {
                bytes += self.store(&records, &before);
                before.clone_from(self.log.positions());
            }
            let began = *began.get_or_insert(self.log.now());
            let is_old = self.since(began) >= ms(STEP_TIME) && pause.is_zero();
            let is_wanted = self.uncut_bytes >= limit && {
                let board = group.board();
                self.has_work(&board) || board.schedule.needs_epoch(None, true)
            };
            if is_drained || is_old || bytes >= limit || is_wanted {
                return Ok(());
            }
        }
    }

    /// The driver reads an output only for its markers, and for the records of other producers.
    fn skip_own_records(&mut self, board: &Board) {
        let mut skipped = PartitionOffsets::new();
        for (place, next) in self.log.positions() {
            let end = board.schedule.outputs.known_end(place);
            let is_far = |end: &i64| end - next >= SKIPPED_OFFSETS_MIN;
            if let Some(end) = end.filter(|end| is_far(end) && !self.origins.contains_key(&place.0))
            {
                skipped.insert(place.clone(), end);
            }
        }
        self.seek(skipped);
    }

    fn seek(&mut self, moved: PartitionOffsets) {
        if !moved.is_empty() {
            let mut positions = self.log.positions().clone();
            positions.extend(moved);
            self.log.assign(&self.read, &positions);
        }
    }

    /// The time until the next commit may begin.
    fn pause(&self) -> Duration {
        let interval = match self.group.0.commit_pause {
            Some(chosen) => chosen,
            None if self.origins.keys().any(|it| self.gate.is_gated(it)) => BATCHED_COMMIT_INTERVAL,
            None => COMMIT_INTERVAL,
        };
        let left = ms(interval) - self.since(self.committed_at);
        Duration::from_millis(u64::try_from(left).unwrap_or(0))
    }

    fn has_work(&self, board: &Board) -> bool {
        !board.queue.is_empty()
            || board.wants_look
            || board.wants_claim
            || board.schedule.has_news()
            || ((self.has_unread || self.gate.has_more() || self.gate.is_due())
                && board.schedule.needs_epoch(None, false))
    }

    /// Returns without records if a member or a commit point has news, or if it is time for a look.
    async fn wait_for_records(&mut self) -> Result<RecordList, LogError> {
        let is_gated = self.gate.is_waiting();
        let may_rest = {
            let board = self.group.board();
            let mut own_memberships = board.own_memberships.keys();
            !own_memberships.any(|job| board.schedule.is_delayed(job))
                && board.schedule.busy().next().is_none()
                && self.paused.is_empty()
                && board.schedule.is_complete()
        };
        let log = &mut *self.log;
        let records = async {
            match (is_gated, may_rest) {
                (true, _) => log.poll_list(IDLE_WAIT).await,
                (false, true) => log.rest().await,
                (false, false) => log.poll_list(LOOK).await,
            }
        };
        tokio::select! {
            biased;
            () = self.group.0.news.notified() => Ok(RecordList::default()),
            Ok(()) = self.points.changed(), if is_gated => Ok(RecordList::default()),
            records = records => records,
        }
    }

    /// A group whose members wait for memory should hold few records meanwhile.
    fn epoch_bytes(&self, board: &Board) -> usize {
        let own_membership = board.own_memberships.values().next();
        match own_membership.is_some_and(|it| it.gauges.is_memory_scarce()) {
            true => SCARCE_STEP_BYTES,
            false if self.read.len() > self.origins.len() => CHAINED_STEP_BYTES,
            false => STEP_BYTES,
        }
    }

    /// Pauses the inputs that no member can use now. Returns the size of an epoch.
    fn pause_partitions(&mut self, board: &Board) -> usize {
        let (schedule, limit) = (&board.schedule, self.epoch_bytes(board));
        let mut paused = BTreeSet::new();
        for (name, topic) in &self.origins {
            // A commit point is only of use once all of its topics are read.
            let is_gated = self.gate.is_gated(name);
            let is_full = board.cache.bytes_of(name) >= limit
                && !schedule.needs_epoch((!is_gated).then_some(name), true);
            let is_paused =
                |place: &TopicPartition| is_full || (!is_gated && schedule.is_held(place));
            paused.extend(topic.places().filter(is_paused));
        }
        for place in self.paused.symmetric_difference(&paused) {
            self.log.set_paused(place, paused.contains(place));
        }
        self.paused = paused;
        limit
    }

    /// Puts the records of a poll into the cache, and returns the memory of those from outside the group.
    fn store(&mut self, polled: &RecordList, before: &PartitionOffsets) -> usize {
        let mut runs = BTreeMap::<TopicPartition, Vec<&RecordRun>>::new();
        for run in polled.runs() {
            runs.entry(run.place().clone()).or_default().push(run);
        }
        let (epochs, mut bytes) = (self.log.epochs(), 0);
        for (place, next) in self.log.positions() {
            let Some(mut start) = before.get(place).copied().filter(|start| start < next) else {
                continue;
            };
            let is_origin = self.origins.contains_key(&place.0);
            if !is_origin {
                // Dependents have the group's own records already. The rest are markers, and the records of other producers.
                let Some(first) = self.group.board().schedule.outputs.pass(place, *next) else {
                    continue;
                };
                start = start.max(first);
            }
            let mut records = RecordList::default();
            for run in runs.get(place).into_iter().flatten() {
                records.push_offsets(run, start..*next);
            }
            let chunk = Chunk::new(start..*next, records, epochs.get(place).copied());
            bytes += if is_origin { chunk.bytes } else { 0 };
            self.has_unread |= !is_origin;
            self.group.board().cache.push(place.clone(), chunk);
        }
        self.uncut_bytes += bytes;
        bytes
    }

    /// Begins an epoch if there is something new, and a member that can take it.
    pub(super) async fn begin_epoch(&mut self) -> Result<(), LogError> {
        let group = self.group;
        let is_full = group.change(|board| {
            self.take_requirements(board);
            self.uncut_bytes >= self.epoch_bytes(board)
        });
        self.points.mark_unchanged();
        self.gate.advance(self.log, &self.origins, is_full).await?;
        let is_reached = self.reach_limits(is_full);
        // In a backlog, a view that skipped epochs would leave its dependents idle meanwhile.
        let is_due = self.since(self.checkpoint_at) >= ms(LOOK);
        let is_checkpoint = is_due || is_full || self.gate.has_more();
        let is_backlog = group.change(|board| {
            let (schedule, limits) = (&mut board.schedule, self.gate.limits());
            let mut cut = BTreeMap::new();
            for (name, topic) in self.origins.iter().filter(|_| is_reached) {
                let ends = Vec::from_iter(topic.places().map(|it| limits[&it]));
                if self.gate.is_settled(name) && schedule.cut_of(name) != Some(&ends) {
                    cut.insert(name.clone(), ends);
                }
            }
            let has_rejoined = |name: &Str| {
                schedule.is_left_behind(name) && !self.gate.left_behind().contains(name)
            };
            self.has_unread |=
                !cut.is_empty() || (is_reached && self.origins.keys().any(has_rejoined));
            let is_backlog = is_full && !cut.is_empty();
            if schedule.wants_epoch() || (self.has_unread && schedule.needs_epoch(None, is_backlog))
            {
                if !cut.is_empty() {
                    self.uncut_bytes = 0;
                }
                if is_checkpoint {
                    self.checkpoint_at = self.log.now();
                }
                self.has_unread = false;
                if is_reached {
                    let (beyond, left_behind) = (self.gate.beyond(), self.gate.left_behind());
                    schedule.set_overlap(|it| cut.contains_key(it), beyond, left_behind);
                }
                schedule.begin(cut, is_checkpoint);
            }
            board.doubt = self.gate.doubt().cloned();
            is_backlog
        });
        if is_backlog {
            // The driver must read the next epoch while the members compute. Those that have handed in can begin with this one.
            let mut board = group.board();
            board.schedule.stop_waiting();
            board.queue.iter().for_each(|it| board.wake(&it.job));
        }
        Ok(())
    }

    /// Tells the gate what the views that have joined need of the next cut.
    fn take_requirements(&mut self, board: &mut Board) {
        for (place, offset) in &board.schedule.take_required() {
            if self.log.positions().contains_key(place) && self.origins.contains_key(&place.0) {
                self.gate.require(place, *offset);
            }
        }
        if board.schedule.take_need_for_cut() {
            self.gate
                .require_whole_transactions(self.origins.keys().cloned());
        }
    }

    /// False while the driver reads on to the next cut. If that is far, it skips there, and members read the gap from the log.
    fn reach_limits(&mut self, is_full: bool) -> bool {
        let read = self.log.positions();
        let mut ahead = reach_of(self.gate.limits(), self.gate.beyond());
        ahead.retain(|place, limit| read.get(place) < Some(limit));
        let is_reached = ahead.is_empty();
        let skips = is_full || ahead.keys().any(|place| self.paused.contains(place));
        if skips {
            self.seek(ahead);
        }
        skips || is_reached
    }
}
