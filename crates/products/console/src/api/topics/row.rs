//! One row of the topic list.

use std::cmp::Reverse;
use std::collections::HashMap;

use mainstem_monitor::alerts::{Alert, Severity};
use mainstem_monitor::model::{Topic, TopicSettings};
use mainstem_monitor::{Snapshot, SubjectKind};
use schemars::JsonSchema;
use serde::Serialize;

use crate::api::list::{COUNT, Field, Row, SIZE, TIME, Tag, problems};

#[derive(Clone, Default, Serialize, JsonSchema)]
pub(super) struct TopicRow {
    pub(super) name: String,
    pub(super) is_internal: bool,
    /// The worst alert of the topic, or of a group that is behind on it.
    pub(super) problem: Option<Severity>,
    pub(super) partitions: usize,
    /// Records per second.
    pub(super) in_rate: Option<f64>,
    /// Records per second, over all readers.
    pub(super) out_rate: Option<f64>,
    /// An upper bound: in a large or growing partition, transaction markers and compacted records count too.
    pub(super) records: Option<u64>,
    pub(super) bytes: Option<u64>,
    /// The groups that read the topic.
    pub(super) readers: usize,
    /// The lag of the slowest reader.
    pub(super) behind_seconds: Option<f64>,
    /// True if that lag may be higher.
    pub(super) is_lower_bound: bool,
    pub(super) config: Option<TopicSettings>,
}

impl Row for TopicRow {
    const FIELDS: &[Field<Self>] = &[
        ("in", COUNT, |row| row.in_rate),
        ("out", COUNT, |row| row.out_rate),
        ("records", COUNT, |row| Some(row.records? as f64)),
        ("size", SIZE, |row| Some(row.bytes? as f64)),
        ("parts", COUNT, |row| Some(row.partitions as f64)),
        ("readers", COUNT, |row| Some(row.readers as f64)),
        ("behind", TIME, |row| row.behind_seconds),
        ("keeps", TIME, |row| {
            let limit = row.config.as_ref()?.retention_ms;
            Some(limit.map_or(f64::INFINITY, |ms| ms as f64 / 1000.0))
        }),
        ("changed", COUNT, |row| {
            Some(row.config.as_ref()?.changed.len() as f64)
        }),
    ];
    const TAGS: &[Tag<Self>] = &[
        ("is:problem", |row| row.problem.is_some()),
        ("cleanup=compact", |row| {
            row.config
                .as_ref()
                .is_some_and(|config| config.is_compacted)
        }),
        ("cleanup=delete", |row| {
            row.config
                .as_ref()
                .is_some_and(|config| !config.is_compacted)
        }),
    ];

    fn name(&self) -> &str {
        &self.name
    }

    fn rank(&self) -> impl Ord + use<> {
        // Rounding puts the steps between the usual rates: 99 and 101 rank the same.
        let magnitude = self
            .in_rate
            .filter(|rate| *rate > 0.0)
            .map(|rate| rate.log10().round() as i32);
        Reverse((self.problem, magnitude))
    }
}

pub(super) fn rows(snapshot: &Snapshot, alerts: &[Alert]) -> Vec<TopicRow> {
    let troubled = troubled_topics(snapshot, alerts);
    let row = |topic: &Topic| {
        let lags = || {
            topic
                .readers
                .iter()
                .filter_map(|group| Some(snapshot.group(group)?.topic(&topic.name)?.lag))
        };
        TopicRow {
            name: topic.name.clone(),
            is_internal: topic.is_internal,
            problem: troubled.get(topic.name.as_str()).copied(),
            partitions: topic.partitions.len(),
            in_rate: topic.in_rate,
            out_rate: topic.out_rate,
            records: topic.records,
            bytes: topic.bytes,
            readers: topic.readers.len(),
            behind_seconds: lags().filter_map(|lag| lag.behind_seconds).reduce(f64::max),
            is_lower_bound: lags().any(|lag| lag.is_lower_bound),
            config: topic.config.clone(),
        }
    };
    snapshot.topics.iter().map(row).collect()
}

/// A group's problem also marks the topic that causes it.
fn troubled_topics<'a>(snapshot: &'a Snapshot, alerts: &'a [Alert]) -> HashMap<&'a str, Severity> {
    let mut topics = problems(alerts, SubjectKind::Topic);
    for (group, severity) in problems(alerts, SubjectKind::Group) {
        if let Some(read) = snapshot
            .group(group)
            .and_then(crate::api::groups::worst_topic)
        {
            let worst = topics.entry(&read.topic).or_insert(severity);
            *worst = severity.max(*worst);
        }
    }
    topics
}
