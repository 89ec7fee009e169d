//! Finds the topics that get records regularly. Only their silence is news.

use std::collections::BTreeMap;

use super::limits::RHYTHMS;
use super::observation::Observation;
use crate::Metric;

/// A longer pause ends a run.
const PAUSE_SECONDS: f64 = 60.0;
/// A topic is regular if its latest run lasted this long.
const REGULAR_MS: i64 = 15 * 60_000;

/// The latest run of each topic.
#[derive(Debug, Default)]
pub(super) struct Rhythms(BTreeMap<String, Run>);

/// A time in which a topic never paused for long.
#[derive(Debug)]
struct Run {
    first_ms: i64,
    last_ms: i64,
    has_ended: bool,
}

impl Rhythms {
    pub(super) fn observe(&mut self, seen: &Observation) {
        for (topic, idle) in seen.values(Metric::IdleSeconds) {
            let has_room = self.0.len() < RHYTHMS;
            let new = Run {
                first_ms: seen.at_ms,
                last_ms: seen.at_ms,
                has_ended: false,
            };
            match self.0.get_mut(topic) {
                Some(run) if idle > PAUSE_SECONDS => run.has_ended = true,
                Some(run) if run.has_ended => *run = new,
                Some(run) => run.last_ms = seen.at_ms,
                None if idle <= PAUSE_SECONDS && has_room => {
                    self.0.insert(topic.to_owned(), new);
                }
                None => {}
            }
        }
        if seen.is_complete(Metric::IdleSeconds) {
            self.0
                .retain(|topic, _| seen.value(Metric::IdleSeconds, topic).is_some());
        }
    }

    pub(super) fn was_regular(&self, topic: &str) -> bool {
        self.0
            .get(topic)
            .is_some_and(|run| run.last_ms - run.first_ms >= REGULAR_MS)
    }
}
