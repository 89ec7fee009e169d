//! Turns the positions of a group into trends and forecasts. Pure.

use crate::limits::{FORECAST_BEHIND_SECONDS_MIN, RATE_WINDOW_MS, TREND_WINDOW_MS};
use crate::model::{GroupPartition, Lag, Topic};
use crate::slope::Slope;

/// The recent lag of one group on one topic.
#[derive(Debug, Default)]
pub(crate) struct LagHistory {
    /// How many partitions have an offset. When that changes, the sums jump.
    partitions: usize,
    committed: Slope<RATE_WINDOW_MS>,
    records: Slope<TREND_WINDOW_MS>,
    behind: Slope<TREND_WINDOW_MS>,
}

impl LagHistory {
    pub(crate) fn add(&mut self, at_ms: i64, partitions: &[GroupPartition], topic: &Topic) -> Lag {
        let offsets = || {
            partitions
                .iter()
                .filter_map(|partition| Some(partition.committed?.0 as f64))
        };
        if self.partitions != offsets().count() {
            *self = Self {
                partitions: offsets().count(),
                ..Self::default()
            };
        }
        let records = partitions
            .iter()
            .filter_map(|partition| partition.lag)
            .reduce(u64::saturating_add);
        let behind = partitions
            .iter()
            .filter_map(|partition| partition.behind_seconds)
            .reduce(f64::max);
        // While a leader moves, the sums lack its partitions. That dip must not enter the trends.
        let is_whole = (partitions.iter()).all(|it| it.committed.is_none() || it.lag.is_some());
        let growth = records
            .filter(|_| is_whole)
            .and_then(|records| self.records.add(at_ms, records as f64));
        let lost = partitions
            .iter()
            .map(|partition| partition.lost)
            .fold(0, u64::saturating_add);
        let lag = Lag {
            records,
            behind_seconds: behind,
            is_lower_bound: partitions.iter().any(|partition| {
                partition.is_lower_bound
                    || (partition.committed.is_some() && partition.behind_seconds.is_none())
            }),
            lost,
            read_rate: records.and_then(|_| self.committed.count(at_ms, offsets().sum())),
            // A steeper rise comes from a reset, or from old timestamps. It won't continue.
            trend: behind
                .filter(|_| is_whole)
                .and_then(|behind| self.behind.add(at_ms, behind))
                .map(|trend| trend.min(1.0)),
            catch_up_seconds: match records {
                Some(0) => Some(0.0),
                _ => records
                    .zip(growth)
                    .and_then(|(records, growth)| time_to_cover(records as f64, -growth)),
            },
            lost_in_seconds: None,
        };
        let dangers = [
            (lost > 0).then_some(0.0),
            lost_to_age(&lag, partitions, topic),
            lost_to_size(&lag, growth, partitions, topic),
        ];
        Lag {
            lost_in_seconds: dangers.into_iter().flatten().reduce(f64::min),
            ..lag
        }
    }
}

/// `None` if the speed isn't positive.
pub(crate) fn time_to_cover(distance: f64, speed: f64) -> Option<f64> {
    (speed > 0.0).then(|| distance.max(0.0) / speed)
}

fn lost_to_age(lag: &Lag, partitions: &[GroupPartition], topic: &Topic) -> Option<f64> {
    let behind = lag
        .behind_seconds
        .filter(|behind| *behind >= FORECAST_BEHIND_SECONDS_MIN)?;
    let left = topic.config.as_ref()?.retention_ms? as f64 / 1000.0 - behind;
    let is_abandoned = partitions
        .iter()
        .all(|partition| partition.member.is_none());
    match left <= 0.0 {
        true => Some(0.0),
        false => time_to_cover(left, lag.trend.or(is_abandoned.then_some(1.0))?),
    }
}

/// Assumes that a partition's records are equally large, and that each partition keeps its share of the lag.
fn lost_to_size(
    lag: &Lag,
    growth: Option<f64>,
    partitions: &[GroupPartition],
    topic: &Topic,
) -> Option<f64> {
    lag.behind_seconds
        .filter(|behind| *behind >= FORECAST_BEHIND_SECONDS_MIN)?;
    let limit = topic.config.as_ref()?.retention_bytes? as f64;
    let of_partition = |partition: &GroupPartition| {
        let log = topic.partition(partition.index)?;
        let unread = partition.lag.filter(|lag| *lag > 0)? as f64;
        let capacity = limit * log.records()? as f64 / log.bytes?.max(1) as f64;
        time_to_cover(capacity - unread, growth? * unread / lag.records? as f64)
    };
    partitions.iter().filter_map(of_partition).reduce(f64::min)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Int64, Partition, TopicSettings};

    /// Keeps an hour. Its records have 10 bytes.
    fn topic(retention_bytes: Option<u64>) -> Topic {
        Topic {
            partitions: vec![Partition {
                start: Some(Int64(0)),
                end: Some(Int64(1000)),
                bytes: Some(10_000),
                ..Partition::default()
            }],
            config: Some(TopicSettings {
                retention_ms: Some(3_600_000),
                retention_bytes,
                ..TopicSettings::default()
            }),
            ..Topic::default()
        }
    }

    #[test]
    fn forecasts_follow_the_trend() {
        // Two readings of records and seconds, ten seconds apart. Then the time to catch up, and the time until records are lost.
        for (name, bytes, readings, expected) in [
            ("at the end", None, [(0, 0.0), (0, 0.0)], (Some(0.0), None)),
            ("between commits", None, [(0, 0.0), (40, 4.0)], (None, None)),
            (
                "stopped",
                None,
                [(500, 590.0), (600, 600.0)],
                (None, Some(3000.0)),
            ),
            (
                "half speed",
                None,
                [(500, 595.0), (550, 600.0)],
                (None, Some(6000.0)),
            ),
            (
                "reset",
                None,
                [(0, 0.0), (600, 600.0)],
                (None, Some(3000.0)),
            ),
            (
                "catching up",
                None,
                [(600, 600.0), (500, 500.0)],
                (Some(50.0), None),
            ),
            (
                "past retention",
                None,
                [(600, 5000.0), (500, 4000.0)],
                (Some(50.0), Some(0.0)),
            ),
            (
                "size comes first",
                Some(20_000),
                [(500, 590.0), (600, 600.0)],
                (None, Some(140.0)),
            ),
        ] {
            let (mut history, mut lag) = (LagHistory::default(), Lag::default());
            for (at_ms, (records, behind)) in [0, 10_000].into_iter().zip(readings) {
                let partition = GroupPartition {
                    committed: Some(Int64(0)),
                    lag: Some(records),
                    behind_seconds: Some(behind),
                    ..GroupPartition::default()
                };
                lag = history.add(at_ms, &[partition], &topic(bytes));
            }
            assert_eq!(
                (lag.catch_up_seconds, lag.lost_in_seconds),
                expected,
                "{name}"
            );
        }
    }
}
