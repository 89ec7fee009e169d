//! All series in memory. Times are seconds since 1970.
//!
//! A sample covers the time since the previous one, so a slow cadence leaves no holes. It covers only its own second
//! after a restart, after an unusually long pause, and if the previous round had no sample for its series.

use std::collections::BTreeMap;
use std::ops::Range;

use super::choice::{Candidate, Chooser};
use super::limits::{
    GAP_SECONDS_MAX, GAP_SECONDS_MIN, SECOND_MAX, SERIES_MAX, SUBJECT_BYTES_MAX, TIERS,
};
use super::tier::Tier;
use crate::Metric;

type Sample<'a> = (Metric, &'a str, f32);

/// One metric of one subject.
#[derive(Debug, Default)]
pub(super) struct Series {
    pub tiers: [Tier; TIERS.len()],
}

impl Series {
    fn add(&mut self, mut seconds: Range<i64>, value: f32) {
        let [finest, ..] = &self.tiers;
        if finest.next_slot() != seconds.start {
            seconds.start = seconds.end - 1;
        }
        for (tier, resolution) in self.tiers.iter_mut().zip(TIERS) {
            tier.add(resolution, seconds.clone(), value);
        }
    }

    /// The largest value of the last day.
    fn peak(&self, now: i64) -> f32 {
        let ([.., tier], [.., resolution]) = (&self.tiers, TIERS);
        let day = (now - 86_400) / resolution.step..now / resolution.step + 1;
        tier.summary(day).map_or(0.0, |point| point.max)
    }

    fn has_expired(&self, now: i64) -> bool {
        let ([.., tier], [.., resolution]) = (&self.tiers, TIERS);
        tier.next_slot() * resolution.step + resolution.retention() < now
    }
}

/// At most [`SERIES_MAX`] series.
#[derive(Debug, Default)]
pub(super) struct History {
    series: BTreeMap<Metric, BTreeMap<String, Series>>,
    chooser: Chooser,
    /// The time of this process's last round of samples.
    last_round: Option<i64>,
    /// The pause before that round.
    cadence: i64,
}

impl History {
    pub fn record(&mut self, now: i64, samples: &[(Metric, &str, f64)]) {
        let now = now.clamp(0, SECOND_MAX);
        let start = self.recent_round(now).map_or(now, |last| now.min(last + 1));
        match self.last_round.replace(now) {
            Some(last) if last <= now => self.cadence = now - last,
            _ => self.drop_after(now),
        }
        for subjects in self.series.values_mut() {
            subjects.retain(|_, series| !series.has_expired(now));
        }
        let samples = samples
            .iter()
            .map(|&(metric, subject, value)| (metric, subject, value as f32))
            .filter(|(_, subject, value)| value.is_finite() && subject.len() <= SUBJECT_BYTES_MAX);
        self.admit(now, samples.clone());
        for (metric, subject, value) in samples {
            if let Some(series) = self
                .series
                .get_mut(&metric)
                .and_then(|it| it.get_mut(subject))
            {
                series.add(start..now + 1, value);
            }
        }
    }

    /// The time of the last round, unless the pause since then is a gap.
    pub fn recent_round(&self, now: i64) -> Option<i64> {
        let longest = (3 * self.cadence).clamp(GAP_SECONDS_MIN, GAP_SECONDS_MAX);
        self.last_round
            .filter(|last| (0..=longest).contains(&(now - last)))
    }

    pub fn note_viewed(&mut self, metric: Metric, subject: &str) {
        if subject.len() <= SUBJECT_BYTES_MAX {
            self.chooser.note_viewed(metric, subject);
        }
    }

    pub fn get(&self, metric: Metric, subject: &str) -> Option<&Series> {
        self.series.get(&metric)?.get(subject)
    }

    /// Does nothing if the history is full.
    pub fn insert(&mut self, metric: Metric, subject: &str, series: Series) {
        if self.len() < SERIES_MAX {
            self.series
                .entry(metric)
                .or_default()
                .insert(subject.to_owned(), series);
        }
    }

    pub fn len(&self) -> usize {
        self.series.values().map(BTreeMap::len).sum()
    }

    pub fn iter(&self) -> impl Iterator<Item = (Metric, &str, &Series)> {
        self.series.iter().flat_map(|(metric, subjects)| {
            subjects
                .iter()
                .map(|(subject, series)| (*metric, subject.as_str(), series))
        })
    }

    /// Drops the points that lie in the future because the clock was set back.
    fn drop_after(&mut self, now: i64) {
        for series in self.series.values_mut().flat_map(BTreeMap::values_mut) {
            for (tier, resolution) in series.tiers.iter_mut().zip(TIERS) {
                tier.truncate(now / resolution.step + 1);
            }
        }
    }

    /// Creates the missing series. If they don't all fit, they compete with the stored ones.
    fn admit<'a>(&mut self, now: i64, samples: impl Iterator<Item = Sample<'a>>) {
        let room = SERIES_MAX - self.len();
        if room == 0 && !self.chooser.is_due(now) {
            return;
        }
        let missing: Vec<_> = samples
            .filter(|(metric, subject, _)| self.get(*metric, subject).is_none())
            .collect();
        if missing.len() <= room {
            for (metric, subject, _) in missing {
                self.insert(metric, subject, Series::default());
            }
            return;
        }
        let stored = self
            .iter()
            .map(|(metric, subject, series)| Candidate::stored(metric, subject, series.peak(now)));
        let new = missing
            .into_iter()
            .map(|(metric, subject, value)| Candidate::new(metric, subject, value));
        let chosen = self.chooser.choose(stored.chain(new).collect());
        self.chooser.note_chosen(now);
        let mut before = std::mem::take(&mut self.series);
        for (metric, subject) in chosen {
            let series = before.get_mut(&metric).and_then(|it| it.remove(&subject));
            self.insert(metric, &subject, series.unwrap_or_default());
        }
    }
}
