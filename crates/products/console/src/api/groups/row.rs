//! One row of the group list.

use std::cmp::Reverse;

use mainstem_monitor::alerts::Severity;
use mainstem_monitor::model::{Group, Lag};
use schemars::JsonSchema;
use serde::Serialize;

use crate::api::list::{COUNT, Field, Row, TIME, Tag};

#[derive(Clone, Serialize, JsonSchema)]
pub(super) struct GroupRow {
    name: String,
    /// `classic`, `consumer`, `share` or `streams`.
    kind: String,
    /// Such as `stable`, `preparing-rebalance` or `empty`.
    state: String,
    /// Its worst alert.
    pub(super) problem: Option<Severity>,
    /// True if it belongs to SQL or to the workers of Connect.
    pub(super) is_internal: bool,
    members: usize,
    topics: usize,
    pub(super) lag: Lag,
}

impl GroupRow {
    pub(super) fn new(group: &Group, problem: Option<Severity>) -> Self {
        Self {
            name: group.name.clone(),
            kind: group.kind.clone(),
            state: group.state.clone(),
            problem,
            is_internal: group.is_internal(),
            members: group.members.len(),
            topics: group.topics.len(),
            lag: group.lag,
        }
    }
}

impl Row for GroupRow {
    const FIELDS: &[Field<Self>] = &[
        ("behind", TIME, |row| row.lag.behind_seconds),
        ("lag", COUNT, |row| Some(row.lag.records? as f64)),
        ("read", COUNT, |row| row.lag.read_rate),
        ("lost", TIME, |row| row.lag.lost_in_seconds),
        ("catchup", TIME, |row| row.lag.catch_up_seconds),
        ("members", COUNT, |row| Some(row.members as f64)),
        ("topics", COUNT, |row| Some(row.topics as f64)),
    ];
    const TAGS: &[Tag<Self>] = &[
        ("is:problem", |row| row.problem.is_some()),
        ("is:queue", |row| row.kind == "share"),
    ];

    fn name(&self) -> &str {
        &self.name
    }

    fn rank(&self) -> impl Ord + use<> {
        (Reverse(self.problem), urgency(&self.lag, 60.0))
    }
}

/// Sorts the lag that loses data soonest first, then the oldest. Times count in steps of `step_seconds`.
pub(super) fn urgency(lag: &Lag, step_seconds: f64) -> (u64, Reverse<u64>) {
    let steps = |seconds: f64| (seconds / step_seconds) as u64;
    (
        lag.lost_in_seconds.map_or(u64::MAX, steps),
        Reverse(lag.behind_seconds.map_or(0, steps)),
    )
}
