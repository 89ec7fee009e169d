//! Which series a full store keeps.
//!
//! The figures of the whole cluster come first, then those that somebody viewed. The metrics share the rest in turns,
//! each with its largest values first: the busiest topics, the groups with the most lag. Zeros come last.

use std::collections::{BTreeSet, VecDeque};

use super::limits::{CHOICE_SECONDS, SERIES_MAX, VIEWED_MAX};
use crate::Metric;

/// A series that competes for a place.
pub(super) struct Candidate<'a> {
    metric: Metric,
    subject: &'a str,
    weight: f32,
    is_new: bool,
}

impl<'a> Candidate<'a> {
    pub fn new(metric: Metric, subject: &'a str, value: f32) -> Self {
        // These are largest where nothing happens.
        let is_dull = matches!(
            metric,
            Metric::IdleSeconds | Metric::LostInSeconds | Metric::DiskFullInSeconds
        );
        let weight = if is_dull { 0.0 } else { value.abs() };
        Self {
            metric,
            subject,
            weight,
            is_new: true,
        }
    }

    /// A stored series counts double, so similar series don't evict each other in turns.
    pub fn stored(metric: Metric, subject: &'a str, peak: f32) -> Self {
        Self {
            is_new: false,
            ..Self::new(metric, subject, 2.0 * peak)
        }
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Cluster,
    Viewed,
    Active { turn: usize },
    Zero { is_new: bool },
}

#[derive(Debug, Default)]
pub(super) struct Chooser {
    /// The most recently viewed series first.
    viewed: VecDeque<(Metric, String)>,
    /// `None` if the last choice is stale.
    chosen_at: Option<i64>,
}

impl Chooser {
    pub fn note_viewed(&mut self, metric: Metric, subject: &str) {
        let key = (metric, subject.to_owned());
        match self.viewed.iter().position(|other| *other == key) {
            Some(index) => drop(self.viewed.remove(index)),
            None => self.chosen_at = None,
        }
        self.viewed.push_front(key);
        self.viewed.truncate(VIEWED_MAX);
    }

    pub fn note_chosen(&mut self, now: i64) {
        self.chosen_at = Some(now);
    }

    pub fn is_due(&self, now: i64) -> bool {
        self.chosen_at
            .is_none_or(|then| (now - then).abs() >= CHOICE_SECONDS)
    }

    /// The best [`SERIES_MAX`] candidates.
    pub fn choose(&self, mut candidates: Vec<Candidate>) -> BTreeSet<(Metric, String)> {
        let viewed: BTreeSet<_> = self
            .viewed
            .iter()
            .map(|(metric, subject)| (*metric, subject.as_str()))
            .collect();
        let rank = |turn, it: &Candidate| {
            if it.subject.is_empty() {
                Rank::Cluster
            } else if viewed.contains(&(it.metric, it.subject)) {
                Rank::Viewed
            } else if it.weight > 0.0 {
                Rank::Active { turn }
            } else {
                Rank::Zero { is_new: it.is_new }
            }
        };
        candidates.sort_by(|a, b| a.metric.cmp(&b.metric).then(b.weight.total_cmp(&a.weight)));
        let mut ranked: Vec<_> = candidates
            .chunk_by(|a, b| a.metric == b.metric)
            .flat_map(|of_metric| of_metric.iter().enumerate())
            .map(|(turn, it)| (rank(turn, it), it))
            .collect();
        ranked.sort_by(|(a, _), (b, _)| a.cmp(b));
        let best = ranked.into_iter().take(SERIES_MAX);
        best.map(|(_, it)| (it.metric, it.subject.to_owned()))
            .collect()
    }
}
