//! Pipelines: the connected parts of the flow of records.

mod stage;
mod summary;

use std::cmp::Reverse;

use mainstem_monitor::Snapshot;
use mainstem_monitor::flow::{self, FlowEdge, FlowKind, Pipeline};
use mainstem_monitor::model::Part;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Query, Routes};
use stage::{Stage, stages};
use summary::PipelineSummary;

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/pipelines",
            Need::Login,
            "All pipelines, the worst first.",
            list,
        )
        .get(
            "/api/pipelines/{pipeline}",
            Need::Login,
            "The flow of a pipeline, with its jobs and connectors.",
            describe,
        )
}

#[derive(Deserialize, JsonSchema)]
struct PipelineFilter {
    /// Only the pipeline of this job.
    job: Option<String>,
    /// Only the pipeline of this connector.
    connector: Option<String>,
    /// Only the pipeline of this topic.
    topic: Option<String>,
}

impl PipelineFilter {
    fn accepts(&self, pipeline: &Pipeline) -> bool {
        let has = |name: &Option<String>, kinds: &[FlowKind]| {
            name.as_ref().is_none_or(|name| {
                pipeline
                    .nodes()
                    .any(|node| node.name == *name && kinds.contains(&node.kind))
            })
        };
        has(&self.job, &[FlowKind::View, FlowKind::Sink])
            && has(&self.connector, &[FlowKind::Connector])
            && has(&self.topic, &[FlowKind::Topic])
    }
}

#[derive(Serialize, JsonSchema)]
struct PipelineList {
    pipelines: Vec<PipelineSummary>,
    /// Why parts of the flow may be missing.
    gaps: Vec<String>,
}

async fn list(
    console: UserConsole,
    Query(filter): Query<PipelineFilter>,
) -> Result<Json<PipelineList>, ApiError> {
    let (snapshot, alerts) = (console.snapshot().await?, console.active_alerts());
    let all = flow::pipelines(console.edges(&snapshot), &snapshot.applied);
    let summarize =
        |pipeline| PipelineSummary::new(pipeline, &stages(pipeline, &snapshot, &alerts));
    let mut pipelines: Vec<_> = all
        .iter()
        .filter(|pipeline| filter.accepts(pipeline))
        .map(summarize)
        .collect();
    pipelines.sort_by_key(|pipeline| Reverse(pipeline.health));
    Ok(Json(PipelineList {
        pipelines,
        gaps: gaps(&snapshot),
    }))
}

#[derive(Deserialize, JsonSchema)]
struct PipelinePath {
    pipeline: String,
}

#[derive(Serialize, JsonSchema)]
struct PipelineFlow {
    summary: PipelineSummary,
    stages: Vec<Stage>,
    edges: Vec<FlowEdge>,
    /// Why parts of the flow may be missing.
    gaps: Vec<String>,
}

async fn describe(
    console: UserConsole,
    Path(PipelinePath { pipeline: name }): Path<PipelinePath>,
) -> Result<Json<PipelineFlow>, ApiError> {
    let snapshot = console.snapshot().await?;
    let (all, gaps) = (
        flow::pipelines(console.edges(&snapshot), &snapshot.applied),
        gaps(&snapshot),
    );
    // A new job can rename a pipeline. Its old name still belongs to one of its stages.
    let renamed = || {
        all.iter()
            .find(|pipeline| pipeline.nodes().any(|node| node.name == name))
    };
    let Some(pipeline) = all
        .iter()
        .find(|pipeline| pipeline.name == name)
        .or_else(renamed)
    else {
        return Err(unknown(&name, &all, &gaps));
    };
    let stages = stages(pipeline, &snapshot, &console.active_alerts());
    let edges = pipeline
        .edges
        .iter()
        .filter(|edge| ![edge.from.kind, edge.to.kind].contains(&FlowKind::External));
    Ok(Json(PipelineFlow {
        summary: PipelineSummary::new(pipeline, &stages),
        stages,
        edges: edges.cloned().collect(),
        gaps,
    }))
}

fn unknown(name: &str, all: &[Pipeline], gaps: &[String]) -> ApiError {
    if let Some(gap) = gaps.first() {
        return ApiError::unavailable(format!("Pipeline {name} can't be found now.")).why(gap);
    }
    let error = ApiError::not_found(format!("There is no pipeline {name}."));
    match mainstem_stdx::nearest(name, all.iter().map(|pipeline| pipeline.name.as_str())) {
        Some(near) => error.remedy(format!("Did you mean {near}?")),
        None => error,
    }
}

fn gaps(snapshot: &Snapshot) -> Vec<String> {
    let parts = [
        (Part::Jobs, "Jobs"),
        (Part::Connectors, "Connectors"),
        (Part::Groups, "Groups"),
    ];
    parts
        .into_iter()
        .filter_map(|(part, what)| {
            Some(format!("{what} can't be read: {}", snapshot.failure(part)?))
        })
        .collect()
}
