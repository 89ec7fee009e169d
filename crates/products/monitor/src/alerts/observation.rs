//! The input of the rules: the values at one moment, by metric and subject.

use std::collections::BTreeMap;

use super::feed::{Feeds, Fields};
use super::{Rule, UnreadableEntry};
use crate::Metric;
use crate::model::Part;

/// The values at one moment.
#[derive(Debug)]
pub struct Observation<'a> {
    pub(super) at_ms: i64,
    is_reachable: bool,
    unreadable: Vec<Part>,
    values: BTreeMap<Metric, BTreeMap<&'a str, f64>>,
    feeds: Option<&'a Feeds>,
}

impl<'a> Observation<'a> {
    /// The values of a cluster that responds.
    pub fn new(at_ms: i64, samples: impl IntoIterator<Item = (Metric, &'a str, f64)>) -> Self {
        let mut values: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        for (metric, subject, value) in samples
            .into_iter()
            .filter(|(_, _, value)| value.is_finite())
        {
            values.entry(metric).or_default().insert(subject, value);
        }
        Self {
            at_ms,
            is_reachable: true,
            unreadable: Vec::new(),
            values,
            feeds: None,
        }
    }

    /// A cluster that doesn't respond.
    pub fn unreachable(at_ms: i64) -> Self {
        Self {
            is_reachable: false,
            ..Self::new(at_ms, [(Metric::ClusterUp, "", 0.0)])
        }
    }

    /// Notes the parts of the cluster that couldn't be read.
    pub(crate) fn without(mut self, parts: impl IntoIterator<Item = Part>) -> Self {
        self.unreadable.extend(parts);
        let values =
            Part::ALL.map(|part| (part.name(), f64::from(!self.unreadable.contains(&part))));
        self.values.insert(Metric::PartUp, values.into());
        self
    }

    /// Notes stored rules and silences that can't be read. Each counts as a part that is down, so it raises an alert.
    pub fn with_unreadable(mut self, entries: &'a [UnreadableEntry]) -> Self {
        let parts = self.values.entry(Metric::PartUp).or_default();
        parts.extend(entries.iter().map(|entry| (entry.subject.as_str(), 0.0)));
        self
    }

    /// Adds the topics whose records raise alerts.
    pub(crate) fn with_feeds(mut self, feeds: &'a Feeds) -> Self {
        let values =
            (feeds.iter()).map(|(topic, feed)| (&**topic, feed.new_records(self.at_ms).into()));
        self.values.insert(Metric::NewRecords, values.collect());
        self.feeds = Some(feeds);
        self
    }

    /// The newest record of the rule's topic.
    pub(super) fn newest(&self, rule: &Rule) -> Option<&Fields> {
        Some(&self.feeds?.get(rule.definition.topic.as_ref()?)?.newest)
    }

    /// Whether everything that the metric needs was read. Only then does a missing value mean something.
    pub(super) fn is_complete(&self, metric: Metric) -> bool {
        self.is_reachable && !self.unreadable.iter().any(|part| part.feeds(metric))
    }

    /// Whether a missing forecast means "not at this pace", because the figure that it extends is known.
    pub(super) fn rules_out(&self, forecast: Metric, subject: &str) -> bool {
        let basis = match forecast {
            Metric::LostInSeconds => Metric::BehindSeconds,
            Metric::DiskFullInSeconds => Metric::DiskUsed,
            _ => return false,
        };
        self.value(basis, subject).is_some()
    }

    pub(super) fn value(&self, metric: Metric, subject: &str) -> Option<f64> {
        self.values.get(&metric)?.get(subject).copied()
    }

    pub(super) fn values(&self, metric: Metric) -> impl Iterator<Item = (&str, f64)> {
        self.values
            .get(&metric)
            .into_iter()
            .flatten()
            .map(|(subject, value)| (&**subject, *value))
    }

    /// The subjects that meet the rule's condition, worst first.
    pub(super) fn breaches(&self, rule: &Rule) -> Vec<(&str, f64)> {
        let mut found: Vec<_> = self
            .values(rule.metric)
            .filter(|(subject, value)| rule.is_breached_by(*value) && rule.watches(subject))
            .collect();
        found.sort_by(|a, b| rule.excess(b.1).total_cmp(&rule.excess(a.1)));
        found
    }
}
