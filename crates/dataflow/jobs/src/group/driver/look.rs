//! The driver's look at the topics of all members: it admits those that join, and finds new partitions and log ends.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::Epochs;
use mainstem_protocol::Str;

use super::Driver;
use crate::clock::ms;
use crate::group::Board;
use crate::limits::{LOOK, QUIET_WAIT};
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets};

impl<L: JobLog> Driver<'_, L> {
    /// Looks once a second, or if a member has asked for it.
    pub(super) async fn look(&mut self) -> Result<(), LogError> {
        let is_due = self.since(self.looked_at) >= ms(LOOK);
        let names = {
            let mut board = self.group.board();
            if !std::mem::take(&mut board.wants_look) && !is_due {
                return Ok(());
            }
            let joining = board.joining.values();
            let joining = joining.flat_map(|it| it.inputs.keys().chain(&it.output));
            let names = board.schedule.inputs().chain(board.schedule.written());
            Vec::from_iter(names.chain(joining).cloned().collect::<BTreeSet<_>>())
        };
        let found = self.log.find_all(&names).await?;
        let group = self.group;
        let positions = group.change(|board| {
            // A view may have the name of one that was dropped.
            self.log.forget(&admit(board, &names, &found));
            self.check_inputs(board, &found)?;
            board.topics = found;
            if is_due {
                self.looked_at = self.log.now();
                self.note_absences(board);
                self.note_lags(board);
            }
            Ok::<_, LogError>(self.choose_partitions(board))
        })?;
        let old = self.log.positions();
        if !positions.keys().eq(old.keys()) {
            let mut new = self.read.clone();
            new.retain(|_, topic| topic.places().any(|it| !old.contains_key(&it)));
            self.log.rejoin(&new, &Epochs::new()).await?;
            self.paused.retain(|place| positions.contains_key(place));
        }
        self.log.assign(&self.read, &positions);
        Ok(())
    }

    /// Fails if a topic that members read is gone.
    fn check_inputs(&self, board: &Board, found: &BTreeMap<Str, LogTopic>) -> Result<(), LogError> {
        for (name, old) in &self.read {
            let topic = name.clone();
            match found.get(name) {
                _ if board.schedule.count_readers(name) == 0 => {}
                None => return Err(LogError::Missing { topic }),
                Some(new) if new.id != old.id => return Err(LogError::Replaced { topic }),
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// Returns the positions to read at. A new partition of an input starts at its slowest reader, and one of an output at its end.
    fn choose_partitions(&mut self, board: &mut Board) -> PartitionOffsets {
        let (schedule, topics) = (&mut board.schedule, &board.topics);
        let old = std::mem::take(&mut self.read);
        for topic in topics.values() {
            if schedule.is_output(&topic.name) {
                schedule.outputs.look(topic, old.contains_key(&topic.name));
            }
        }
        let outputs = schedule.known_outputs().cloned().collect::<BTreeSet<_>>();
        schedule.outputs.retain(|topic| outputs.contains(topic));
        let read = schedule
            .inputs()
            .filter_map(|name| topics.get_key_value(name));
        self.read = read
            .map(|(name, topic)| (name.clone(), topic.clone()))
            .collect();
        self.origins = self.read.clone();
        self.origins.retain(|name, _| !schedule.is_output(name));
        self.gate.retain(&self.origins);
        let mut positions = PartitionOffsets::new();
        for topic in self.read.values() {
            let mut ends = schedule.outputs.readable(&topic.name);
            for (place, range) in topic.places().zip(topic.partitions.values()) {
                let known = self.log.positions().get(&place).copied();
                let end = ends.next().filter(|_| schedule.is_output(&topic.name));
                let first = || end.unwrap_or_else(|| schedule.slowest(&place).max(range.start));
                let position = known.unwrap_or_else(first);
                if end.is_none() && !self.gate.limits().contains_key(&place) {
                    self.gate.require(&place, position);
                }
                self.has_unread |= known.is_none();
                positions.insert(place, position);
            }
        }
        positions
    }

    /// A view that hasn't joined for a while, and isn't starting either, has probably failed.
    fn note_absences(&mut self, board: &mut Board) {
        let (now, old) = (self.log.now(), std::mem::take(&mut self.absent_since));
        let absent = board.schedule.absent();
        self.absent_since = absent
            .map(|it| (it.clone(), old.get(it).copied().unwrap_or(now)))
            .collect();
        let starting = board
            .own_memberships
            .values()
            .filter(|it| it.failure.is_none());
        let starting = starting
            .filter_map(|it| it.output.as_ref())
            .collect::<BTreeSet<_>>();
        let overdue = self.absent_since.iter().filter(|(topic, since)| {
            self.since(**since) >= ms(QUIET_WAIT) && !starting.contains(topic)
        });
        let overdue = overdue.map(|(topic, _)| topic.clone()).collect();
        board.schedule.set_overdue(overdue);
    }

    /// The lag comes from the log, so it grows also while a view waits or computes.
    fn note_lags(&mut self, board: &Board) {
        let before = std::mem::take(&mut self.busy);
        for (job, done, positions) in board.schedule.busy() {
            self.busy.insert(job.clone(), done);
            if let Some(own_membership) = board
                .own_memberships
                .get(job)
                .filter(|_| before.get(job) == Some(&done))
            {
                let lags = positions.iter().filter_map(|((topic, partition), next)| {
                    let range = board.topics.get(topic)?.partitions.get(partition)?;
                    u64::try_from(range.end - range.start.max(*next)).ok()
                });
                own_membership.gauges.set_lag(lags.sum());
            }
        }
        let has_records = self.gate.is_waiting() || self.log.is_blocked();
        for (job, own_membership) in &board.own_memberships {
            if has_records || board.schedule.is_delayed(job) {
                own_membership.wake.notify_one();
            }
        }
    }
}

/// Admits the jobs whose topics were looked for. Returns the topics that they write.
fn admit(board: &mut Board, names: &[Str], found: &BTreeMap<Str, LogTopic>) -> Vec<Str> {
    let mut written = Vec::new();
    for (job, joining) in std::mem::take(&mut board.joining) {
        let is_unknown = |topic: &Str| names.binary_search(topic).is_err();
        if joining.inputs.keys().chain(&joining.output).any(is_unknown) {
            board.joining.insert(job, joining);
            continue;
        }
        let Some(own_membership) = board.own_memberships.get_mut(&job) else {
            continue;
        };
        own_membership.wake.notify_one();
        let is_gone = |old: &&LogTopic| found.get(&old.name).is_none_or(|new| new.id != old.id);
        match joining
            .inputs
            .values()
            .find(is_gone)
            .map(|it| it.name.clone())
        {
            Some(topic) if found.contains_key(&topic) => {
                own_membership.failure = Some(LogError::Replaced { topic });
            }
            Some(topic) => own_membership.failure = Some(LogError::Missing { topic }),
            None => {
                written.extend(joining.written.iter().cloned());
                board.schedule.join(&job, joining);
            }
        }
    }
    written
}
