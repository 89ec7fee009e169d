//! One round of the balancer.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Uuid;
use mainstem_protocol::messages::MetadataRecord;

use super::shares::Shares;
use crate::config::cluster::{BALANCE, EVEN, GROW, TASK};
use crate::control::configs::cluster_record;
use crate::control::partition_change::{Candidates, NO_LEADER, PartitionChange, TopicRules};
use crate::limits::{MOVES_PER_NODE_MAX, MOVES_PER_PLAN_MAX, NODES_MIN};
use crate::{MetadataImage, PartitionState};

/// The record that sets the task, unless there is one, or nothing to move.
pub(in crate::control) fn ask_to_even_out(image: &MetadataImage) -> Option<MetadataRecord> {
    let is_idle = image.cluster_value::<String>(TASK).is_none();
    (is_idle && image.topics().next().is_some()).then(|| cluster_record(TASK, Some(EVEN)))
}

pub(super) fn plan(image: &MetadataImage, dead: &BTreeSet<i32>) -> Vec<MetadataRecord> {
    let (task, leaving) = (image.cluster_value::<String>(TASK), image.leaving());
    let is_on = image.cluster_value(BALANCE) == Some(true);
    let grows = task.as_deref() == Some(GROW);
    if leaving.is_empty() && !grows && !(is_on && (task.is_some() || !dead.is_empty())) {
        return Vec::new();
    }
    let mut plan = Plan::new(image);
    // A partition without a leader can't be copied, and may return with its node.
    let is_gone = |state: &PartitionState, id: i32| {
        leaving.contains(&id) || (is_on && dead.contains(&id) && state.leader != NO_LEADER)
    };
    let replaces = plan.pass(|plan, topic, state| plan.replace(topic, state, is_gone));
    if !plan.records.is_empty() {
        return ask_to_even_out(image)
            .into_iter()
            .chain(plan.records)
            .collect();
    }
    if grows {
        if plan.nodes.len() >= NODES_MIN && !plan.pass(Plan::widen) && !plan.has_moves {
            plan.records
                .push(cluster_record(TASK, is_on.then_some(EVEN)));
        }
        return plan.records;
    }
    let mut down = image
        .brokers()
        .filter(|broker| !broker.is_active())
        .peekable();
    // A dead node gets its share back if it returns, so the task stays until then.
    let is_whole = down.peek().is_none();
    let may_spread = is_on && task.is_some() && !replaces && down.all(|it| dead.contains(&it.id));
    let is_spread = may_spread && !plan.pass(Plan::spread) && !plan.has_moves;
    if is_spread && !plan.pass(Plan::spread_leader) && is_whole {
        plan.records.push(cluster_record(TASK, None));
    }
    plan.records
}

struct Plan<'a> {
    image: &'a MetadataImage,
    candidates: Candidates,
    /// The nodes that take replicas.
    nodes: Vec<i32>,
    /// As they will be once all moves have ended.
    replicas: Shares,
    leaders: Shares,
    /// The replicas that each node is copying.
    copies: BTreeMap<i32, usize>,
    has_moves: bool,
    records: Vec<MetadataRecord>,
}

impl<'a> Plan<'a> {
    fn new(image: &'a MetadataImage) -> Self {
        let candidates = Candidates::new(image);
        let mut plan = Self {
            image,
            nodes: candidates
                .active
                .difference(&candidates.leaving)
                .copied()
                .collect(),
            candidates,
            replicas: Shares::default(),
            leaders: Shares::default(),
            copies: BTreeMap::new(),
            has_moves: false,
            records: Vec::new(),
        };
        for topic in image.topics() {
            for state in &topic.partitions {
                plan.count(topic.id, &state.target(), 1);
                plan.count_copies(state, &state.adding);
            }
        }
        plan
    }

    fn count(&mut self, topic: Uuid, target: &[i32], count: i64) {
        self.replicas.add(topic, target, count);
        self.leaders
            .add(topic, &target[..target.len().min(1)], count);
    }

    /// A partition without a leader copies nothing, so it holds up no other.
    fn count_copies(&mut self, state: &PartitionState, added: &[i32]) {
        for id in added.iter().filter(|_| state.leader != NO_LEADER) {
            *self.copies.entry(*id).or_default() += usize::from(!state.isr.contains(id));
            self.has_moves = true;
        }
    }

    /// Moves each partition to the replicas that `choose` returns, as far as their nodes have time. Returns true if any should move.
    fn pass(&mut self, choose: impl Fn(&Self, Uuid, &PartitionState) -> Option<Vec<i32>>) -> bool {
        let mut topics = Vec::from_iter(self.image.topics());
        topics.sort_by_key(|topic| !topic.is_internal());
        let mut wanted = 0;
        for topic in topics {
            let rules = TopicRules::new(self.image, topic);
            for (index, state) in (0..).zip(&topic.partitions) {
                if let Some(target) = choose(self, topic.id, state) {
                    wanted += 1;
                    self.begin(PartitionChange::new(rules, index, state), &target);
                }
                if wanted == MOVES_PER_PLAN_MAX {
                    return true;
                }
            }
        }
        wanted > 0
    }

    fn begin(&mut self, mut change: PartitionChange<'_>, target: &[i32]) {
        let ((topic, _), state) = (change.id(), change.state());
        let added = target.iter().filter(|id| !state.replicas.contains(id));
        let added = Vec::from_iter(added.copied());
        let is_busy = |id: &i32| self.copies.get(id) >= Some(&MOVES_PER_NODE_MAX);
        if added.iter().any(is_busy) {
            return;
        }
        self.count_copies(state, &added);
        self.count(topic, &state.target(), -1);
        self.count(topic, target, 1);
        change.begin_move(self.image, target);
        change.finish_move(&self.candidates);
        self.records.extend(change.record());
    }

    /// How many of the replicas are in the rack of a node, apart from the one at `except`.
    fn neighbours(&self, target: &[i32], except: usize, node: i32) -> i64 {
        let rack = |id: i32| self.image.broker(id).map(|broker| &broker.rack);
        let others = target.iter().enumerate().filter(|(at, _)| *at != except);
        others
            .map(|(_, id)| i64::from(rack(*id) == rack(node)))
            .sum()
    }

    /// The best node for position `at` that isn't a replica yet.
    fn best(&self, topic: Uuid, target: &[i32], at: usize) -> Option<i32> {
        let free = self.nodes.iter().copied().filter(|id| !target.contains(id));
        free.min_by_key(|id| {
            (
                self.neighbours(target, at, *id),
                self.replicas.of(topic, *id),
            )
        })
    }

    /// This also redirects a running move, which would otherwise wait for its node for ever.
    fn replace(
        &self,
        topic: Uuid,
        state: &PartitionState,
        is_gone: impl Fn(&PartitionState, i32) -> bool,
    ) -> Option<Vec<i32>> {
        state.replicas.iter().find(|id| is_gone(state, **id))?;
        let mut target = state.target();
        for at in 0..target.len() {
            if is_gone(state, target[at]) {
                target[at] = self.best(topic, &target, at).unwrap_or(target[at]);
            }
        }
        (target != state.target()).then_some(target)
    }

    fn widen(&self, topic: Uuid, state: &PartitionState) -> Option<Vec<i32>> {
        let is_narrow = state.replicas.len() < NODES_MIN && !state.is_moving();
        let mut target = is_narrow.then(|| state.replicas.clone())?;
        while target.len() < NODES_MIN {
            target.push(self.best(topic, &target, target.len())?);
        }
        Some(target)
    }

    fn spread(&self, topic: Uuid, state: &PartitionState) -> Option<Vec<i32>> {
        let replicas =
            (!state.is_moving() && state.leader != NO_LEADER).then_some(&state.replicas)?;
        let moves = replicas.iter().enumerate().filter_map(|(at, from)| {
            let to = self.best(topic, replicas, at)?;
            let racks = self.neighbours(replicas, at, to) - self.neighbours(replicas, at, *from);
            Some(((racks, self.replicas.cost(topic, *from, to)), at, to))
        });
        // Among equal moves, a follower's is best: clients needn't reconnect.
        let (cost, at, to) = moves.rev().min_by_key(|(cost, ..)| *cost)?;
        let mut target = (cost < (0, [0, 0])).then(|| replicas.clone())?;
        target[at] = to;
        Some(target)
    }

    /// The new first replica is elected like any preferred leader.
    fn spread_leader(&self, topic: Uuid, state: &PartitionState) -> Option<Vec<i32>> {
        let first = *state.replicas.first().filter(|_| !state.is_moving())?;
        let able = state
            .replicas
            .iter()
            .zip(0..)
            .filter(|(id, _)| self.nodes.contains(id));
        let (cost, at) = able
            .map(|(id, at)| (self.leaders.cost(topic, first, *id), at))
            .min()?;
        let mut target = (cost < [0, 0]).then(|| state.replicas.clone())?;
        target.swap(0, at);
        Some(target)
    }
}
