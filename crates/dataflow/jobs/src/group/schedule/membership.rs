//! Which views a schedule has, and where the inputs of each come from.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_protocol::Str;

use super::{Activity, ExpectedState, Joining, Node, Roster, Schedule, Source};

impl Schedule {
    /// Drops everything that depends on the driver's claim.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            roster: std::mem::take(&mut self.roster),
            blocked: std::mem::take(&mut self.blocked),
            ..Self::default()
        };
    }

    /// Returns true if it has changed.
    pub(crate) fn set_roster(&mut self, roster: &Roster) -> bool {
        let is_new = self.roster != *roster;
        if is_new {
            self.ended
                .retain(|it| roster.get(it) == self.roster.get(it));
            self.roster.clone_from(roster);
            self.reconsider();
        }
        is_new
    }

    /// Says whether the view with this output waits for an input topic.
    pub(crate) fn set_blocked(&mut self, output: &Str) {
        if self.blocked.insert(output.clone()) {
            self.reconsider();
        }
    }

    pub(crate) fn set_overdue(&mut self, overdue: BTreeSet<Str>) {
        if std::mem::replace(&mut self.overdue, overdue) != self.overdue {
            self.reconsider();
        }
    }

    /// Takes the topics that earlier runs have left in the middle of an epoch.
    pub(crate) fn recall_partial(&mut self, topics: BTreeSet<Str>) {
        self.left_partial = topics;
    }

    pub(crate) fn join(&mut self, job: &Str, joining: Joining) {
        let mut is_partial = self.is_partial(job);
        self.remove(job);
        for topic in joining.inputs.keys() {
            let readers = self.readers.entry(topic.clone()).or_default();
            readers.insert(job.clone());
        }
        if let Some(output) = &joining.output {
            is_partial |= self.left_partial.remove(output);
            self.writers.insert(output.clone(), job.clone());
            self.blocked.remove(output);
            self.overdue.remove(output);
        }
        self.required.extend(joining.positions.clone());
        self.needs_cut |= joining.needs_cut;
        let node = Node {
            inputs: joining.inputs.into_keys().collect(),
            output: joining.output,
            activity: Activity::Idle,
            least: joining.positions.clone(),
            positions: joining.positions,
            held: BTreeSet::new(),
            stops: BTreeMap::new(),
            offered: None,
            done: None,
            last: None,
            needs_turn: true,
            needs_order: joining.needs_order,
            is_slow: false,
            is_partial,
            version: None,
        };
        self.nodes.insert(job.clone(), node);
        self.reconsider();
    }

    pub(crate) fn leave(&mut self, job: &Str) {
        self.halt(job, Activity::Gone);
        self.readers.retain(|_, readers| {
            readers.remove(job);
            !readers.is_empty()
        });
        self.cut.retain(|topic, _| self.readers.contains_key(topic));
    }

    fn remove(&mut self, job: &Str) {
        self.leave(job);
        self.nodes.remove(job);
        self.writers.retain(|_, writer| writer != job);
    }

    pub(crate) fn pause(&mut self, job: &Str) {
        self.halt(job, Activity::Paused);
    }

    pub(crate) fn resume(&mut self, job: &Str) {
        if let Some(node) = self.nodes.get_mut(job) {
            (node.activity, node.needs_turn) = (Activity::Idle, true);
            self.reconsider();
        }
    }

    pub(super) fn halt(&mut self, job: &Str, activity: Activity) {
        let Some(node) = self.nodes.get_mut(job) else {
            return;
        };
        node.activity = activity;
        self.awaited.remove(job);
        self.drop_stops(job, &|_| true);
        self.reconsider();
    }

    /// A view that has done the newest epoch sees a change of its sources only in the next one.
    fn reconsider(&mut self) {
        self.wants_epoch = true;
    }

    pub(crate) fn has_joined(&self, job: &Str) -> bool {
        self.nodes
            .get(job)
            .is_some_and(|it| it.activity != Activity::Gone)
    }

    /// True if a view of the group writes the topic.
    pub(crate) fn is_output(&self, topic: &Str) -> bool {
        !matches!(self.source(topic), Source::Log)
    }

    pub(super) fn source(&self, topic: &Str) -> Source<'_> {
        let writer = self.writers.get(topic);
        let activity = writer.map(|job| (job, self.nodes[job].activity));
        match (activity, self.roster.get(topic)) {
            (Some((job, Activity::Idle | Activity::Working | Activity::Paused)), _) => {
                Source::View(job)
            }
            (_, Some(ExpectedState::Stopped)) => Source::Idle,
            (Some((_, Activity::Behind)), _) => Source::Stalled,
            (_, Some(_)) if self.blocked.contains(topic) => {
                match self.outputs.readable(topic).all(|end| end == 0) {
                    true => Source::Idle,
                    false => Source::Stalled,
                }
            }
            (_, Some(_)) => Source::Absent,
            (_, None) => Source::Log,
        }
    }

    /// The topics that members read.
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Str> {
        self.readers.keys()
    }

    /// The topics that members write.
    pub(crate) fn written(&self) -> impl Iterator<Item = &Str> {
        let writers = self.writers.iter();
        writers
            .filter(|(_, job)| self.has_joined(job))
            .map(|(topic, _)| topic)
    }

    /// The topics that members write, have written, or will write.
    pub(crate) fn known_outputs(&self) -> impl Iterator<Item = &Str> {
        self.writers.keys().chain(self.roster.keys())
    }

    /// False while a view is missing that isn't overdue yet.
    pub(crate) fn is_complete(&self) -> bool {
        self.absent().all(|topic| self.overdue.contains(topic))
    }

    /// The outputs whose views haven't joined.
    pub(crate) fn absent(&self) -> impl Iterator<Item = &Str> {
        let topics = self.roster.keys();
        topics.filter(|topic| matches!(self.source(topic), Source::Absent))
    }

    pub(crate) fn count_readers(&self, topic: &Str) -> usize {
        self.readers.get(topic).map_or(0, BTreeSet::len)
    }

    pub(super) fn readers_of(&self, topic: &Str) -> impl Iterator<Item = &Node> {
        let readers = self.readers.get(topic).into_iter().flatten();
        readers.map(|job| &self.nodes[job])
    }
}
