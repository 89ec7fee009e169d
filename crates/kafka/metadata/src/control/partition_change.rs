//! Changes of one partition: its ISR, its eligible leader replicas (ELR, KIP-966) and its leader.
//!
//! Invariants:
//! - The leader is in the ISR, and no replica is in both the ISR and the ELR.
//! - Members of the ISR and the ELR have every committed record. A leader commits nothing while its ISR is below the minimum, so a
//!   replica that leaves such an ISR stays complete.
//! - A change is one record. So any prefix of a decision keeps these invariants.

mod moves;

use std::borrow::Cow;
use std::collections::BTreeSet;

use mainstem_protocol::Uuid;
use mainstem_protocol::messages::{MetadataRecord, PartitionChangeRecord};

use super::evidence::{Ballot, Evidence, Pool, Verdict};
use super::features::ELR_FEATURE;
use super::min_isr::{min_isr, topic_value};
use crate::{Broker, MetadataImage, PartitionState, TopicImage};

/// The leader field of a partition without a leader.
pub(super) const NO_LEADER: i32 = -1;
/// Values of `leader_recovery` (KIP-704).
pub(super) const RECOVERED: i8 = 0;
pub(super) const RECOVERING: i8 = 1;

/// The brokers that may be elected.
#[derive(Debug)]
pub(super) struct Candidates {
    pub(super) active: BTreeSet<i32>,
    /// Brokers with an open connection. They are elected before the others, which may be about to be fenced.
    pub(super) connected: BTreeSet<i32>,
    /// Brokers that lead only what no other can.
    pub(super) ailing: BTreeSet<i32>,
    pub(super) leaving: BTreeSet<i32>,
    pub(super) evidence: Evidence,
}

impl Candidates {
    pub(super) fn new(image: &MetadataImage) -> Self {
        let active = image.brokers().filter(|broker| broker.is_active());
        Self {
            active: active.map(|broker| broker.id).collect(),
            connected: BTreeSet::new(),
            ailing: image.ailments().map(|(id, _)| id).collect(),
            leaving: image.leaving(),
            evidence: Evidence::default(),
        }
    }

    /// True if a replica should lead only while no other can.
    fn is_unfit(&self, broker: i32, partition: (Uuid, i32)) -> bool {
        self.ailing.contains(&broker) || self.evidence.is_damaged(broker, partition)
    }

    /// The best of `replicas` that is in `among`.
    fn choose(&self, replicas: &[i32], among: &[i32]) -> Option<i32> {
        let ids = replicas.iter().copied();
        ids.filter(|id| among.contains(id) && self.active.contains(id))
            .min_by_key(|id| (!self.connected.contains(id), self.ailing.contains(id)))
    }
}

/// The state of a replica's log when it leaves the ISR.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplicaLog {
    Intact,
    /// The broker crashed, and may have lost the end of its log.
    MaybeTruncated,
    /// The disk was wiped or replaced.
    Lost,
}

/// The settings of a topic that affect its elections.
#[derive(Clone, Copy, Debug)]
pub(super) struct TopicRules {
    topic_id: Uuid,
    min_isr: usize,
    has_elr: bool,
    pub(super) allows_unclean: bool,
}

impl TopicRules {
    pub(super) fn new(image: &MetadataImage, topic: &TopicImage) -> Self {
        let unclean = topic_value(image, &topic.name, "unclean.leader.election.enable");
        Self {
            topic_id: topic.id,
            min_isr: min_isr(image, &topic.name),
            has_elr: image.feature(ELR_FEATURE) > 0,
            allows_unclean: unclean.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")),
        }
    }
}

/// The next state of a partition, built step by step.
#[derive(Debug)]
pub(super) struct PartitionChange<'a> {
    rules: TopicRules,
    index: i32,
    before: &'a PartitionState,
    /// Borrowed until it changes, because a scan leaves most partitions alone.
    after: Cow<'a, PartitionState>,
    /// True if the leader epoch ends although the leader stays.
    forces_epoch: bool,
}

/// Offers every partition to `decide`, and returns the records of those that it changed.
pub(super) fn change_partitions(
    image: &MetadataImage,
    mut decide: impl FnMut(&mut PartitionChange<'_>),
) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for topic in image.topics() {
        let rules = TopicRules::new(image, topic);
        for (index, state) in (0..).zip(&topic.partitions) {
            let mut change = PartitionChange::new(rules, index, state);
            decide(&mut change);
            records.extend(change.record());
        }
    }
    records
}

/// Takes a broker out of every ISR, and moves its leaderships. Its logs stay intact.
pub(super) fn withdraw_broker(
    image: &MetadataImage,
    broker: &Broker,
    mut candidates: Candidates,
) -> Vec<MetadataRecord> {
    candidates.active.remove(&broker.id);
    change_partitions(image, |change| {
        if change.state().isr.contains(&broker.id) {
            change.remove(broker.id, ReplicaLog::Intact);
            change.elect(&candidates);
        }
    })
}

impl<'a> PartitionChange<'a> {
    pub(super) fn new(rules: TopicRules, index: i32, before: &'a PartitionState) -> Self {
        Self {
            rules,
            index,
            before,
            after: Cow::Borrowed(before),
            forces_epoch: false,
        }
    }

    pub(super) fn id(&self) -> (Uuid, i32) {
        (self.rules.topic_id, self.index)
    }

    /// The state with the steps so far. Its epochs are the old ones.
    pub(super) fn state(&self) -> &PartitionState {
        &self.after
    }

    /// Replaces the ISR. If it is below the minimum, the members that leave enter the ELR.
    pub(super) fn set_isr(&mut self, isr: Vec<i32>) {
        let state = self.after.to_mut();
        let minimum = self.rules.min_isr.min(state.settled()).max(1);
        let old = std::mem::replace(&mut state.isr, isr);
        if self.rules.has_elr && state.isr.len() < minimum {
            let complete = |id: &i32| old.contains(id) || state.eligible_leaders.contains(id);
            let outside = state.replicas.iter().filter(|id| !state.isr.contains(id));
            state.eligible_leaders = outside.copied().filter(complete).collect();
        } else {
            state.eligible_leaders.clear();
        }
        if !state.isr.is_empty() {
            state.last_eligible_leaders.clear();
        }
    }

    pub(super) fn set_recovery(&mut self, recovery: i8) {
        self.after.to_mut().leader_recovery = recovery;
    }

    /// Sets the directory of the replica at this position.
    pub(super) fn set_directory(&mut self, position: usize, directory: Uuid) {
        if let Some(entry) = self.after.to_mut().directories.get_mut(position) {
            *entry = directory;
        }
    }

    /// Ends a replica's leadership, and takes it out of the ISR.
    pub(super) fn remove(&mut self, broker: i32, log: ReplicaLog) {
        let state = self.after.to_mut();
        if state.leader == broker {
            state.leader = NO_LEADER;
        }
        let is_last = state.isr == [broker];
        // Without an ELR, only the ISR can name the replica that has everything.
        let stays = is_last && !self.rules.has_elr && log != ReplicaLog::Lost;
        if state.isr.contains(&broker) && !stays {
            if is_last {
                state.last_eligible_leaders = vec![broker];
            }
            let others = state.isr.iter().copied().filter(|id| *id != broker);
            let others = others.collect();
            self.set_isr(others);
        }
        let state = self.after.to_mut();
        if log != ReplicaLog::Intact {
            state.eligible_leaders.retain(|id| *id != broker);
        }
        if log == ReplicaLog::Lost {
            state.last_eligible_leaders.retain(|id| *id != broker);
        }
    }

    /// Elects a leader if there is none: from the ISR, else from the ELR, else the last known leader, else any replica if the topic allows it.
    /// Outside the ISR, the election may wait for evidence.
    pub(super) fn elect(&mut self, candidates: &Candidates) {
        let state = self.state();
        if state.leader != NO_LEADER {
            return;
        }
        if let Some(leader) = candidates.choose(&state.replicas, &state.isr) {
            self.after.to_mut().leader = leader;
            return;
        }
        let has_no_isr = state.isr.is_empty();
        let has_none_complete = has_no_isr && state.eligible_leaders.is_empty();
        let pools = [
            has_no_isr.then(|| (Pool::Eligible, state.eligible_leaders.clone())),
            has_none_complete.then(|| (Pool::LastKnown, state.last_eligible_leaders.clone())),
            (self.rules.allows_unclean).then(|| (Pool::Any, self.last_resorts(candidates))),
        ];
        for (pool, among) in pools.into_iter().flatten() {
            let (state, is_patient) = (self.state(), candidates.evidence.max_wait.is_some());
            let copies = self.rules.min_isr.min(state.settled());
            let verdict = candidates.evidence.judge(Ballot {
                partition: self.id(),
                state: self.before,
                pool,
                among: &among,
                active: &candidates.active,
                witnesses_min: if self.rules.allows_unclean { 0 } else { copies },
            });
            match verdict {
                Verdict::Elect { leader, short } => return self.crown(leader, pool, &short),
                Verdict::Wait => return,
                Verdict::Unknown(unseen) => {
                    if let Some(leader) = candidates.choose(&state.replicas, &unseen) {
                        return self.crown(leader, pool, &[]);
                    }
                    // A candidate is about to report, so a worse pool must wait.
                    let is_due = |id: &i32| {
                        candidates.active.contains(id)
                            && !candidates.evidence.is_broken(*id, self.id())
                    };
                    if is_patient && among.iter().any(is_due) {
                        return;
                    }
                }
            }
        }
    }

    /// Makes a replica outside the ISR the leader. Those in `short` have lost records.
    fn crown(&mut self, leader: i32, pool: Pool, short: &[i32]) {
        self.set_isr(vec![leader]);
        let state = self.after.to_mut();
        state.leader = leader;
        state.eligible_leaders.retain(|id| !short.contains(id));
        if pool != Pool::Eligible {
            state.leader_recovery = RECOVERING;
            // The new leader's log now defines what is committed.
            state.eligible_leaders.clear();
        }
    }

    /// Moves the leadership from an unfit replica to a fit one in the ISR. That one then drops an ailing broker, if it can spare it.
    pub(super) fn relieve(&mut self, candidates: &Candidates) {
        let (state, id) = (self.state(), self.id());
        if !candidates.is_unfit(state.leader, id) {
            return;
        }
        let mut fit = state.isr.clone();
        fit.retain(|it| candidates.connected.contains(it) && !candidates.is_unfit(*it, id));
        if let Some(leader) = candidates.choose(&state.replicas, &fit) {
            self.after.to_mut().leader = leader;
        }
    }

    /// Takes a broken replica out, so that it can copy the log again. The last copy stays.
    ///
    /// The leader may still count a Fetch that the replica sent in `last_epoch`, so that epoch must end.
    pub(super) fn release(&mut self, broker: i32, last_epoch: i32, candidates: &Candidates) {
        let state = self.state();
        let is_other = |id: &i32| {
            candidates.active.contains(id) && !candidates.evidence.is_broken(*id, self.id())
        };
        let counts = state.isr.contains(&broker) || state.eligible_leaders.contains(&broker);
        let forces_epoch = state.leader_epoch <= last_epoch;
        if (counts || forces_epoch) && state.isr.iter().any(is_other) {
            self.forces_epoch = forces_epoch;
            self.remove(broker, ReplicaLog::MaybeTruncated);
            self.elect(candidates);
        }
    }

    /// The first replica, if it could take over from another leader.
    pub(super) fn preferred(&self, candidates: &Candidates) -> Option<i32> {
        let state = self.state();
        let first = state.replicas.first().copied();
        first.filter(|id| {
            let is_fit = candidates.active.contains(id) && !candidates.is_unfit(*id, self.id());
            *id != state.leader && state.isr.contains(id) && is_fit
        })
    }

    /// Elects the first replica if it is in sync.
    pub(super) fn elect_preferred(&mut self, candidates: &Candidates) {
        if let Some(leader) = self.preferred(candidates) {
            self.after.to_mut().leader = leader;
        }
    }

    /// A removed replica deletes its log. If a later move adds it again, its old Fetch must not count.
    pub(super) fn ends_leader_epoch(&self) -> bool {
        let is_removed = |id: &i32| !self.after.replicas.contains(id);
        self.forces_epoch
            || self.before.leader != self.after.leader
            || self.before.replicas.iter().any(is_removed)
    }

    /// `None` if nothing has changed.
    pub(super) fn record(&self) -> Option<MetadataRecord> {
        let (before, Cow::Owned(after)) = (self.before, &self.after) else {
            return None;
        };
        if before == after && !self.forces_epoch {
            return None;
        }
        let mut record = PartitionChangeRecord {
            isr: if_changed(&before.isr, &after.isr),
            replicas: if_changed(&before.replicas, &after.replicas),
            adding_replicas: if_changed(&before.adding, &after.adding),
            removing_replicas: if_changed(&before.removing, &after.removing),
            directories: if_changed(&before.directories, &after.directories),
            eligible_leader_replicas: if_changed(&before.eligible_leaders, &after.eligible_leaders),
            last_known_elr: if_changed(&before.last_eligible_leaders, &after.last_eligible_leaders),
            ..self.epoch_bump()
        };
        if self.ends_leader_epoch() {
            record.leader = after.leader;
        }
        if before.leader_recovery != after.leader_recovery {
            record.leader_recovery_state = after.leader_recovery;
        }
        Some(record.into())
    }

    /// A record that changes nothing but the partition epoch.
    pub(super) fn epoch_bump(&self) -> PartitionChangeRecord {
        PartitionChangeRecord {
            partition_id: self.index,
            topic_id: self.rules.topic_id,
            ..PartitionChangeRecord::default()
        }
    }
}

fn if_changed<T: Clone + PartialEq>(before: &[T], after: &[T]) -> Option<Vec<T>> {
    (before != after).then(|| after.to_vec())
}
