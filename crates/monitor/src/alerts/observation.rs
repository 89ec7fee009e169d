//! The input of the rules: the values at one moment, by metric and subject.

use std::collections::BTreeMap;

use super::Rule;
use crate::Metric;

/// The values at one moment.
#[derive(Debug)]
pub struct Observation<'a> {
    pub(super) at_ms: i64,
    pub(super) is_reachable: bool,
    values: BTreeMap<Metric, BTreeMap<&'a str, f64>>,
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
            values,
        }
    }

    /// A cluster that doesn't respond.
    pub fn unreachable(at_ms: i64) -> Self {
        Self {
            is_reachable: false,
            ..Self::new(at_ms, [(Metric::ClusterUp, "", 0.0)])
        }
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
