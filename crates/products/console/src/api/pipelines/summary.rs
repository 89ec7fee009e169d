//! A pipeline in one row.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Add;

use mainstem_monitor::flow::{FlowKind, FlowNode, Pipeline};
use schemars::JsonSchema;
use serde::Serialize;

use super::stage::{FlowHealth, Stage};
use crate::limits::PIPELINE_ENDS_MAX;

#[derive(Debug, Serialize, JsonSchema)]
pub(super) struct PipelineSummary {
    name: String,
    /// That of its worst stage.
    pub(super) health: FlowHealth,
    /// Such as "lake has no worker".
    problem: Option<String>,
    /// SQL jobs and connectors.
    jobs: usize,
    topics: usize,
    /// Some of the topics where records enter.
    sources: Vec<String>,
    /// Some of the stages where they end.
    sinks: Vec<String>,
    /// Records per second that enter.
    in_rate: Option<f64>,
    /// Of the slowest reader.
    behind_seconds: Option<f64>,
    dead_letters: u64,
    dead_letter_rate: Option<f64>,
    /// Whether all jobs and connectors are. Null if there is none, or one doesn't say.
    is_exactly_once: Option<bool>,
}

impl PipelineSummary {
    pub(super) fn new(pipeline: &Pipeline, stages: &[Stage]) -> Self {
        let edges = || pipeline.edges.iter();
        let computed = edges()
            .filter(|edge| edge.from.kind == FlowKind::View)
            .map(|edge| &edge.to)
            .collect();
        let continued = edges()
            .filter(|edge| edge.to.kind != FlowKind::External)
            .map(|edge| &edge.from)
            .collect();
        let topics = || stages.iter().filter(|stage| stage.kind == FlowKind::Topic);
        let sources = || topics().filter(|stage| !is_among(stage, &computed));
        let jobs = || {
            stages
                .iter()
                .filter(|stage| stage.job.is_some() || stage.connector.is_some())
        };
        let worst = stages.iter().min_by_key(|stage| Reverse(stage.health));
        Self {
            name: pipeline.name.clone(),
            health: worst.map(|stage| stage.health).unwrap_or_default(),
            problem: worst.and_then(|stage| Some(format!("{} {}", stage.name, stage.problem?))),
            jobs: jobs().count(),
            topics: topics().count(),
            sources: names(sources()),
            sinks: names(stages.iter().filter(|stage| !is_among(stage, &continued))),
            in_rate: sources().filter_map(|stage| stage.in_rate).reduce(f64::add),
            behind_seconds: edges()
                .filter_map(|edge| edge.behind_seconds)
                .reduce(f64::max),
            dead_letters: stages
                .iter()
                .filter_map(|stage| stage.dead_letters)
                .fold(0, u64::saturating_add),
            dead_letter_rate: stages
                .iter()
                .filter_map(|stage| stage.dead_letter_rate)
                .reduce(f64::add),
            is_exactly_once: jobs().map(Stage::is_exactly_once).min().flatten(),
        }
    }
}

fn is_among(stage: &Stage, nodes: &BTreeSet<&FlowNode>) -> bool {
    nodes.contains(&stage.kind.node(&stage.name))
}

fn names<'a>(stages: impl Iterator<Item = &'a Stage>) -> Vec<String> {
    stages
        .take(PIPELINE_ENDS_MAX)
        .map(|stage| stage.name.clone())
        .collect()
}
