//! Which view of a group computes which epoch next. Pure.
//!
//! An idle view aims at the newest epoch, and every view before it must stop there too. So a slow view skips epochs, and the branches of
//! a diamond still meet. Example: `balances` joins `credits` and `debits`, and aims at epoch 7. `credits` has done 7, and goes on. `debits`
//! is busy with 4. It does 7 next, even if epoch 9 exists by then, and `balances` gets the ends that both topics had at 7.
//!
//! Every view also stops at the checkpoints, so that a query finds an epoch that slow views have in common.
//!
//! A view that is paused or has failed stays at an old epoch. Views with only that input follow it there, and the [`standstill`] stops all others.

mod demand;
mod ending;
mod membership;
mod outputs;
mod overlap;
mod standstill;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use mainstem_client::cut::PartitionRanges;
use mainstem_protocol::Str;

pub(super) use self::outputs::Outputs;
use super::{ExpectedState, Roster};
use crate::limits::CHECKPOINT_STOPS;
use crate::log::{LogTopic, PartitionOffsets, TopicPartition};
use crate::points::{Accuracy, TopicVersion};

/// A job that has its state, and wants turns.
#[derive(Debug)]
pub(crate) struct Joining {
    pub(super) inputs: BTreeMap<Str, LogTopic>,
    pub(super) output: Option<Str>,
    /// All topics that it may write.
    pub(super) written: Vec<Str>,
    pub(super) positions: PartitionOffsets,
    /// See [`crate::Body::needs_order`].
    pub(super) needs_order: bool,
    /// True if its inputs had transactions, so that it may have stopped inside one.
    pub(super) needs_cut: bool,
}

/// An epoch that a view must complete, and where its inputs end there.
#[derive(Clone, Debug)]
pub(super) struct Stop {
    pub(super) epoch: u64,
    pub(super) goal: PartitionOffsets,
    /// The records after the goal that belong to the epoch.
    pub(super) beyond: PartitionRanges,
    /// The inputs whose views haven't computed the epoch yet.
    awaited: BTreeSet<Str>,
    accuracy: Accuracy,
}

/// How a turn has ended.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    /// If it isn't exact, the view has held back some partitions.
    Done {
        positions: PartitionOffsets,
        is_exact: bool,
    },
    /// Compaction has removed records of the epoch. The view needs one that includes these offsets.
    Void {
        positions: PartitionOffsets,
        least: PartitionOffsets,
    },
}

impl Outcome {
    pub(super) fn is_done(&self) -> bool {
        matches!(self, Self::Done { .. })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Idle,
    /// It has its turn, from its wake-up until its last commit.
    Working,
    /// It still completes the epochs in which it has nothing to read.
    Paused,
    /// It is paused, and has missed an epoch.
    Behind,
    /// It has left. The node stays for its commit points.
    Gone,
}

#[derive(Debug)]
struct Node {
    inputs: Vec<Str>,
    output: Option<Str>,
    activity: Activity,
    /// As of its last turn.
    positions: PartitionOffsets,
    /// No epoch is of use whose cut is before these offsets.
    least: PartitionOffsets,
    /// The partitions that it doesn't read now.
    held: BTreeSet<TopicPartition>,
    stops: BTreeMap<u64, Stop>,
    /// The last epoch that dependents can read, and how well it matches. It may not be committed yet.
    offered: Option<(u64, Accuracy)>,
    /// The last committed epoch.
    done: Option<u64>,
    /// It computes no epoch after this one. See [`ExpectedState::Ends`].
    last: Option<u64>,
    /// True if it needs a turn even without new records.
    needs_turn: bool,
    needs_order: bool,
    /// True if a commit doesn't wait for it.
    is_slow: bool,
    /// True if it has committed output since its last complete epoch.
    is_partial: bool,
    version: Option<TopicVersion>,
}

/// Where the records of an input come from.
enum Source<'a> {
    /// From outside the group.
    Log,
    View(&'a Str),
    /// From a view that has no rows, because it lacks an input topic, or that a replacement has stopped. Its dependents go on.
    Idle,
    /// From a view that is paused, or has lost an input topic.
    Stalled,
    /// From a view that starts or has failed. Its dependents wait, at least until it is overdue.
    Absent,
}

#[derive(Debug, Default)]
pub(super) struct Schedule {
    epoch: u64,
    /// The ends of the group's inputs at the newest epoch, each with the epoch since which they hold.
    cut: BTreeMap<Str, (u64, Vec<i64>)>,
    /// See [`overlap`].
    beyond: PartitionRanges,
    left_behind: BTreeSet<Str>,
    needs_cut: bool,
    nodes: BTreeMap<Str, Node>,
    /// The job that writes each output, and the jobs that read each topic.
    writers: BTreeMap<Str, Str>,
    readers: BTreeMap<Str, BTreeSet<Str>>,
    pub(super) outputs: Outputs,
    roster: Roster,
    /// The outputs of views that have completed their last epoch in an earlier run.
    ended: BTreeSet<Str>,
    /// The outputs of views that wait for an input topic.
    blocked: BTreeSet<Str>,
    /// The outputs of views that have been gone for long, and aren't starting.
    overdue: BTreeSet<Str>,
    /// The outputs that an earlier run has left with a part of an epoch, until their views join.
    left_partial: BTreeSet<Str>,
    /// The jobs whose records the next commit should have.
    awaited: BTreeSet<Str>,
    /// Offsets that the next cut must include.
    required: Vec<(TopicPartition, i64)>,
    /// The jobs to look at in [`Self::settle`].
    dirty: BTreeSet<Str>,
    wants_epoch: bool,
    /// True if the commit point may have changed.
    has_changed: bool,
}

/// Epochs and turns.
impl Schedule {
    /// Begins an epoch. `cut` has the inputs whose ends have changed.
    pub(super) fn begin(&mut self, cut: BTreeMap<Str, Vec<i64>>, is_checkpoint: bool) {
        self.epoch += 1;
        (self.wants_epoch, self.has_changed) = (false, true);
        for (topic, ends) in cut {
            if self.readers.contains_key(&topic) {
                self.cut.insert(topic, (self.epoch, ends));
            }
        }
        self.choose_last_epochs();
        for job in Vec::from_iter(self.nodes.keys().cloned()) {
            let node = &self.nodes[&job];
            match node.activity {
                Activity::Behind | Activity::Gone => self.record_standstill(&job),
                _ if is_checkpoint && node.stops.len() < CHECKPOINT_STOPS => drop(self.aim(&job)),
                _ => {}
            }
            self.dirty.insert(job);
        }
    }

    /// Gives turns to the views that can take one, and returns them. A view without new records completes its epoch by itself.
    pub(super) fn settle(&mut self) -> Vec<Str> {
        let mut woken = Vec::new();
        while let Some(job) = self.dirty.pop_first() {
            let Some(node) = self
                .nodes
                .get(&job)
                .filter(|it| matches!(it.activity, Activity::Idle | Activity::Paused))
            else {
                continue;
            };
            if node.stops.is_empty() && (node.done == Some(self.epoch) || !self.aim(&job)) {
                continue;
            }
            let node = self.nodes.get_mut(&job).expect("it was just found");
            let Some(stop) = node
                .stops
                .values()
                .next()
                .filter(|it| it.awaited.is_empty())
            else {
                continue;
            };
            let is_behind =
                |(place, end): (&TopicPartition, &i64)| node.positions.get(place) < Some(end);
            let is_paused = node.activity == Activity::Paused;
            let has_work = if is_paused {
                node.is_partial
            } else {
                node.needs_turn
            };
            if !has_work && !stop.goal.iter().any(is_behind) {
                self.complete(&job, true, true);
                continue;
            } else if is_paused {
                self.halt(&job, Activity::Behind);
                continue;
            }
            (node.activity, node.needs_turn) = (Activity::Working, false);
            if !node.is_slow && stop.epoch == self.epoch {
                self.awaited.insert(job.clone());
            }
            woken.push(job);
        }
        woken
    }

    /// Makes a view and all views before it stop at the newest epoch. False if one of them can't.
    fn aim(&mut self, job: &Str) -> bool {
        let mut needed = BTreeSet::new();
        if !self.can_reach(job, &mut needed) {
            return false;
        }
        for job in needed {
            let stop = self.stop_of(&self.nodes[&job]);
            let node = self.nodes.get_mut(&job).expect("it was just found");
            node.stops.insert(stop.epoch, stop);
            self.dirty.insert(job);
        }
        true
    }

    /// Adds the views that lack the stop to `needed`.
    fn can_reach(&self, job: &Str, needed: &mut BTreeSet<Str>) -> bool {
        let node = &self.nodes[job];
        let has_stop = node.stops.contains_key(&self.epoch) || node.done == Some(self.epoch);
        if has_stop || !needed.insert(job.clone()) {
            return true;
        }
        let has_ended = node
            .output
            .as_ref()
            .is_some_and(|it| self.ended.contains(it));
        node.last.is_none()
            && !has_ended
            && node.inputs.iter().all(|topic| match self.source(topic) {
                Source::Log if node.is_join() && self.left_behind.contains(topic) => false,
                Source::Log => self.cut.get(topic).is_some_and(|(_, ends)| {
                    let ends = places(topic, ends.iter().copied());
                    ends.into_iter()
                        .all(|(place, end)| node.least.get(&place) <= Some(&end))
                }),
                Source::View(writer) => {
                    let is_stale =
                        self.nodes[writer].offered == Some((self.epoch, Accuracy::Stale));
                    !(is_stale && node.is_join()) && self.can_reach(writer, needed)
                }
                Source::Idle => true,
                Source::Stalled | Source::Absent => self.can_follow(node, topic),
            })
    }

    fn stop_of(&self, node: &Node) -> Stop {
        let mut stop = Stop {
            epoch: self.epoch,
            goal: PartitionOffsets::new(),
            beyond: PartitionRanges::new(),
            awaited: BTreeSet::new(),
            accuracy: Accuracy::Exact,
        };
        for topic in &node.inputs {
            let accuracy = match self.source(topic) {
                Source::Log => {
                    self.add_input(&mut stop, node, topic);
                    continue;
                }
                Source::View(writer) => match self.nodes[writer].offered {
                    Some((epoch, accuracy)) if epoch == self.epoch => accuracy,
                    _ => {
                        stop.awaited.insert(topic.clone());
                        continue;
                    }
                },
                Source::Idle => Accuracy::Inexact,
                Source::Stalled | Source::Absent => Accuracy::Stale,
            };
            stop.accuracy = stop.accuracy.max(accuracy);
            stop.goal
                .extend(places(topic, self.outputs.readable(topic)));
        }
        stop
    }

    /// Drops some stops of a view, and those of its dependents that wait for them.
    fn drop_stops(&mut self, job: &Str, is_dropped: &dyn Fn(&Stop) -> bool) {
        let node = self.nodes.get_mut(job).expect("only members have stops");
        let dropped = node.stops.extract_if(.., |_, stop| is_dropped(stop));
        let epochs = dropped.map(|(epoch, _)| epoch).collect::<BTreeSet<_>>();
        self.dirty.insert(job.clone());
        let Some(output) = node.output.clone().filter(|_| !epochs.is_empty()) else {
            return;
        };
        for reader in self.readers.get(&output).cloned().unwrap_or_default() {
            let waits =
                |stop: &Stop| epochs.contains(&stop.epoch) && stop.awaited.contains(&output);
            self.drop_stops(&reader, &waits);
        }
    }

    /// The stop of a view's present turn.
    pub(super) fn turn(&self, job: &Str) -> Option<&Stop> {
        let node = self
            .nodes
            .get(job)
            .filter(|it| it.activity == Activity::Working)?;
        node.stops.values().next()
    }

    /// The stop of the turn after that one, once the views before it have computed that epoch.
    pub(super) fn next_turn(&self, job: &Str) -> Option<&Stop> {
        self.turn(job)?;
        let next = self.nodes[job].stops.values().nth(1);
        next.filter(|it| it.awaited.is_empty())
    }

    /// Gives a view a turn even if it has no new records.
    pub(super) fn ask_for_turn(&mut self, job: &Str) {
        if let Some(node) = self
            .nodes
            .get_mut(job)
            .filter(|it| it.activity == Activity::Idle)
        {
            node.needs_turn = true;
            self.wants_epoch |= node.done == Some(self.epoch);
        }
    }

    /// Notes that a view has handed in its records.
    pub(super) fn note_submitted(&mut self, job: &Str, is_slow: bool) {
        self.awaited.remove(job);
        if let Some(node) = self.nodes.get_mut(job) {
            node.is_slow = is_slow;
        }
    }

    /// Lets the dependents of a view read its output of the present turn.
    pub(super) fn offer(&mut self, job: &Str, is_exact: bool) {
        let node = self.nodes.get_mut(job).expect("only members have turns");
        let Some(stop) = node.stops.values().next() else {
            return;
        };
        let own = if is_exact {
            Accuracy::Exact
        } else {
            Accuracy::Inexact
        };
        let (epoch, accuracy) = (stop.epoch, stop.accuracy.max(own));
        node.offered = Some((epoch, accuracy));
        let Some(output) = node.output.clone() else {
            return;
        };
        if accuracy == Accuracy::Stale {
            self.hold_joins(&output, epoch);
        }
        for reader in self.readers.get(&output).into_iter().flatten() {
            if let Some(stop) = self
                .nodes
                .get_mut(reader)
                .and_then(|it| it.stops.get_mut(&epoch))
                && stop.awaited.remove(&output)
            {
                stop.accuracy = stop.accuracy.max(accuracy);
                stop.goal
                    .extend(places(&output, self.outputs.readable(&output)));
                self.dirty.insert(reader.clone());
            }
        }
    }

    /// Ends a turn whose records are all committed.
    pub(super) fn end_turn(&mut self, job: &Str, outcome: Outcome) {
        self.awaited.remove(job);
        let Some(node) = self
            .nodes
            .get_mut(job)
            .filter(|it| it.activity == Activity::Working)
        else {
            return;
        };
        node.activity = Activity::Idle;
        match outcome {
            Outcome::Done {
                positions,
                is_exact,
            } => {
                node.positions = positions;
                self.complete(job, is_exact, false);
            }
            Outcome::Void { positions, least } => {
                (node.positions, node.needs_turn) = (positions, true);
                node.least.extend(least.clone());
                self.required.extend(least);
                self.drop_stops(job, &|_| true);
            }
        }
    }

    /// Completes the first stop of a view. `is_unchanged` is true if it had no new records.
    fn complete(&mut self, job: &Str, is_exact: bool, is_unchanged: bool) {
        self.offer(job, is_exact);
        let node = self.nodes.get_mut(job).expect("only members have turns");
        node.stops.pop_first();
        if let Some((epoch, accuracy)) = node.offered {
            self.record(job, epoch, accuracy, is_unchanged);
        }
        self.dirty.insert(job.clone());
    }
}

/// The partitions of a topic, from 0 on, with these offsets.
fn places(topic: &Str, offsets: impl Iterator<Item = i64>) -> Vec<(TopicPartition, i64)> {
    Vec::from_iter(
        (0..)
            .zip(offsets)
            .map(|(index, end)| ((topic.clone(), index), end)),
    )
}
