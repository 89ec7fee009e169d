//! Counts what each node has, and weighs a move.

use std::collections::BTreeMap;

use mainstem_protocol::Uuid;

/// Numbers of replicas, or of preferred leaders.
#[derive(Debug, Default)]
pub(super) struct Shares {
    of_topic: BTreeMap<(Uuid, i32), i64>,
    total: BTreeMap<i32, i64>,
}

impl Shares {
    pub(super) fn add(&mut self, topic: Uuid, nodes: &[i32], count: i64) {
        for node in nodes {
            *self.of_topic.entry((topic, *node)).or_default() += count;
            *self.total.entry(*node).or_default() += count;
        }
    }

    /// The topic's share comes first, because partitions of one topic have similar traffic, and those of different topics don't.
    pub(super) fn of(&self, topic: Uuid, node: i32) -> [i64; 2] {
        let counts = [self.of_topic.get(&(topic, node)), self.total.get(&node)];
        counts.map(|count| count.copied().unwrap_or(0))
    }

    /// Half of what a move adds to the sums of the squared shares. Only moves that lower them are made, so balancing ends.
    pub(super) fn cost(&self, topic: Uuid, from: i32, to: i32) -> [i64; 2] {
        let (from, to) = (self.of(topic, from), self.of(topic, to));
        [0, 1].map(|at| to[at] + 1 - from[at])
    }
}
