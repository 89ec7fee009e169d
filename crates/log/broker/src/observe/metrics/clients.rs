//! Traffic by client id and topic.
//!
//! Each core counts in a table of its own, and a scrape moves these counts to the node's table. So only scrapes contend for a core's lock, and only
//! the first batch after a pause allocates.
//!
//! Invariant: clients choose their ids, so a table limits their length and their number. What doesn't fit is counted under [`OTHER`].

use std::collections::BTreeMap;
use std::time::Instant;

use mainstem_protocol::Str;

use super::Volume;
use crate::limits::{METRICS_CLIENT_ID_BYTES_MAX, METRICS_CLIENT_IDLE, METRICS_CLIENTS_MAX};

/// The client id and the topic of traffic that a full table has no row for. No topic can have this name.
const OTHER: &str = "(other)";

/// What a client has produced to a topic, and fetched from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) produced: Volume,
    pub(crate) fetched: Volume,
    /// The last scrape that found traffic. Only the node's table sets it.
    active_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(crate) struct ClientTable {
    clients: BTreeMap<Box<str>, BTreeMap<Str, Usage>>,
    rows: usize,
    other: Usage,
}

impl ClientTable {
    /// Changes the row of a client and a topic.
    pub(super) fn update(&mut self, client_id: &str, topic: &Str, change: impl FnOnce(&mut Usage)) {
        let client_id = &client_id[..client_id.floor_char_boundary(METRICS_CLIENT_ID_BYTES_MAX)];
        let topics = self.clients.get_mut(client_id);
        if let Some(usage) = topics.and_then(|topics| topics.get_mut(topic)) {
            change(usage);
        } else if self.rows < METRICS_CLIENTS_MAX {
            self.rows += 1;
            let topics = self.clients.entry(client_id.into()).or_default();
            change(topics.entry(topic.clone()).or_default());
        } else {
            change(&mut self.other);
        }
    }

    /// Takes over the counts of a core. The core keeps the rows that had traffic, because it will probably need them again.
    pub(super) fn absorb(&mut self, core: &mut Self, now: Instant) {
        let take = |total: &mut Usage, recent: &mut Usage| {
            total.produced += std::mem::take(&mut recent.produced);
            total.fetched += std::mem::take(&mut recent.fetched);
            total.active_at = Some(now);
        };
        core.retain(|usage| *usage != Usage::default());
        for (client_id, topics) in &mut core.clients {
            for (topic, recent) in topics {
                self.update(client_id, topic, |total| take(total, recent));
            }
        }
        take(&mut self.other, &mut core.other);
    }

    /// Makes room. Many clients have a new id after each start.
    pub(super) fn evict_idle(&mut self, now: Instant) {
        self.retain(|usage| {
            usage
                .active_at
                .is_some_and(|at| now - at < METRICS_CLIENT_IDLE)
        });
    }

    /// Client id, topic and usage.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (&str, &str, &Usage)> {
        let named = self.clients.iter().flat_map(|(client_id, topics)| {
            topics
                .iter()
                .map(|(topic, usage)| (&**client_id, &**topic, usage))
        });
        named.chain([(OTHER, OTHER, &self.other)])
    }

    fn retain(&mut self, keep: impl Fn(&Usage) -> bool) {
        self.clients.retain(|_, topics| {
            topics.retain(|_, usage| keep(usage));
            !topics.is_empty()
        });
        self.rows = self.clients.values().map(BTreeMap::len).sum();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn produce(table: &mut ClientTable, client_id: &str) {
        table.update(client_id, &Str::from("orders"), |usage| {
            usage.produced += Volume::new(0..1, 70);
        });
    }

    #[test]
    fn a_flood_of_long_ids_is_bounded_and_loses_no_record() {
        let [mut node, mut core] = <[ClientTable; 2]>::default();
        for round in 0..2 {
            for id in 0..3_000 {
                produce(&mut core, &format!("{round}-{id}{}", "€".repeat(100)));
            }
            node.absorb(&mut core, Instant::now());
        }
        assert_eq!(node.rows().count(), METRICS_CLIENTS_MAX + 1);
        assert!(
            node.rows()
                .all(|row| row.0.len() <= METRICS_CLIENT_ID_BYTES_MAX)
        );
        assert_eq!(
            node.rows().map(|row| row.2.produced.records).sum::<u64>(),
            6_000
        );
    }

    #[test]
    fn idle_clients_are_evicted_and_busy_ones_keep_their_count() {
        let [mut node, mut core] = <[ClientTable; 2]>::default();
        let start = Instant::now();
        produce(&mut core, "idle");
        for now in [start, start + METRICS_CLIENT_IDLE] {
            produce(&mut core, "busy");
            node.absorb(&mut core, now);
            node.evict_idle(now);
        }
        let rows: Vec<_> = node
            .rows()
            .map(|row| (row.0, row.2.produced.records))
            .collect();
        assert_eq!(rows, [("busy", 2), (OTHER, 0)]);
    }
}
