//! The first page: what needs attention, and a summary of the rest. Its size doesn't grow with topics and groups.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use mainstem_monitor::alerts::{Alert, AlertGroup, Severity, group_by_cause};
use mainstem_monitor::model::{Node, Topic};
use mainstem_monitor::{Snapshot, SubjectKind};
use schemars::JsonSchema;
use serde::Serialize;

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Routes};
use crate::limits::OVERVIEW_ROWS;

pub(super) fn routes(routes: Routes) -> Routes {
    routes.get(
        "/api/overview",
        Need::Login,
        "Show the worst problems, the busiest topics and the nodes.",
        overview,
    )
}

#[derive(Serialize, JsonSchema)]
struct Overview {
    /// The worst of the firing and pending alerts that need somebody, without those that another one has caused.
    problems: Vec<OverviewProblem>,
    /// All such alerts.
    problem_count: usize,
    /// Alerts that are silenced or only inform.
    quiet_count: usize,
    /// Null if the cluster doesn't respond.
    cluster: Option<OverviewCluster>,
    /// What couldn't be read. It may hide problems.
    errors: Vec<ApiError>,
}

#[derive(Serialize, JsonSchema)]
struct OverviewProblem {
    #[serde(flatten)]
    cause: Alert,
    /// The summaries of the first alerts that it has caused.
    effects: Vec<String>,
    /// All alerts that it has caused.
    effect_count: usize,
}

impl From<AlertGroup> for OverviewProblem {
    fn from(AlertGroup { cause, effects }: AlertGroup) -> Self {
        Self {
            cause,
            effect_count: effects.len(),
            effects: effects
                .into_iter()
                .take(OVERVIEW_ROWS)
                .map(|it| it.summary)
                .collect(),
        }
    }
}

#[derive(Serialize, JsonSchema)]
struct OverviewCluster {
    /// The number of topics, without internal ones.
    topics: usize,
    tallies: Vec<OverviewTally>,
    busiest: Vec<OverviewTopic>,
    nodes: Vec<OverviewNode>,
}

#[derive(Serialize, JsonSchema)]
struct OverviewTally {
    kind: SubjectKind,
    total: usize,
    /// Those without any alert.
    fine: usize,
}

#[derive(Serialize, JsonSchema)]
struct OverviewTopic {
    name: String,
    /// Records per second.
    in_rate: Option<f64>,
}

#[derive(Serialize, JsonSchema)]
struct OverviewNode {
    node: Node,
    /// That of its worst alert.
    severity: Option<Severity>,
}

async fn overview(console: UserConsole) -> Result<Json<Overview>, ApiError> {
    let snapshot = console.snapshot().await;
    let mut alerts = console.active_alerts();
    // A danger that is still pending matters more than a warning that fires.
    alerts.sort_by_key(|alert| Reverse(alert.severity));
    let mut problems = match &snapshot {
        Ok(snapshot) => group_by_cause(&alerts, snapshot),
        Err(_) => group_by_cause(&alerts, &Snapshot::default()),
    };
    problems.retain(|it| it.cause.needs_attention());
    let (cluster, errors) = match snapshot {
        Ok(snapshot) => (Some(summarize(&snapshot, &alerts)), errors(&snapshot)),
        Err(error) => (None, vec![error]),
    };
    Ok(Json(Overview {
        problem_count: problems.len(),
        problems: problems
            .into_iter()
            .take(OVERVIEW_ROWS)
            .map(Into::into)
            .collect(),
        quiet_count: alerts.iter().filter(|it| !it.needs_attention()).count(),
        cluster,
        errors,
    }))
}

fn errors(snapshot: &Snapshot) -> Vec<ApiError> {
    let failures = snapshot.failures.iter();
    failures
        .map(|(part, cause)| {
            ApiError::unavailable(format!("The {} can't be read.", part.name())).why(cause)
        })
        .collect()
}

fn summarize(snapshot: &Snapshot, alerts: &[Alert]) -> OverviewCluster {
    let topics: Vec<_> = snapshot
        .topics
        .iter()
        .filter(|topic| !topic.is_internal)
        .collect();
    let of_kind = |kind| alerts.iter().filter(move |alert| alert.kind == kind);
    let tally = |kind, names: &mut dyn ExactSizeIterator<Item = &String>| {
        let troubled: BTreeSet<_> = of_kind(kind).map(|alert| &alert.subject).collect();
        OverviewTally {
            kind,
            total: names.len(),
            fine: names.filter(|name| !troubled.contains(name)).count(),
        }
    };
    let nodes = snapshot.nodes.iter().map(|node| OverviewNode {
        node: node.clone(),
        severity: of_kind(SubjectKind::Node)
            .filter(|alert| alert.subject == node.name)
            .map(|alert| alert.severity)
            .max(),
    });
    OverviewCluster {
        topics: topics.len(),
        tallies: vec![
            tally(SubjectKind::Topic, &mut topics.iter().map(|it| &it.name)),
            tally(
                SubjectKind::Group,
                &mut snapshot.groups.iter().map(|it| &it.name),
            ),
            tally(
                SubjectKind::Job,
                &mut snapshot.jobs.iter().map(|it| &it.name),
            ),
            tally(
                SubjectKind::Connector,
                &mut snapshot.connectors.iter().map(|it| &it.name),
            ),
            tally(
                SubjectKind::Node,
                &mut snapshot.nodes.iter().map(|it| &it.name),
            ),
        ],
        busiest: busiest(topics),
        nodes: nodes.collect(),
    }
}

/// Among idle topics, the largest comes first.
fn busiest(mut topics: Vec<&Topic>) -> Vec<OverviewTopic> {
    let rate = |topic: &Topic| topic.in_rate.unwrap_or(0.0);
    topics.sort_by(|a, b| rate(b).total_cmp(&rate(a)).then(b.records.cmp(&a.records)));
    let first = topics.into_iter().take(OVERVIEW_ROWS);
    first
        .map(|topic| OverviewTopic {
            name: topic.name.clone(),
            in_rate: topic.in_rate,
        })
        .collect()
}
