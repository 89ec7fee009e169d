//! The flow of records as a graph, and its connected parts: the pipelines.

mod applied;
mod bystanders;
mod edges;

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Serialize;

use crate::model::{AppliedPipeline, Connector, ConnectorKind, Job, JobKind, JobOutput};
pub use applied::{PIPELINE_KEY, PIPELINES};
pub use edges::edges;

/// The kinds of nodes. Earlier ones make better names for a pipeline, and decide whose an edge is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlowKind {
    View,
    Connector,
    Sink,
    Topic,
    Group,
    Producer,
    External,
}

/// Something that records pass through.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
pub struct FlowNode {
    pub kind: FlowKind,
    pub name: String,
}

/// Records that move from one node to another.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct FlowEdge {
    pub from: FlowNode,
    pub to: FlowNode,
    /// Records per second.
    pub rate: Option<f64>,
    /// Records that wait.
    pub lag: Option<u64>,
    /// The age of the oldest of them.
    pub behind_seconds: Option<f64>,
}

/// A connected part of the flow.
#[derive(Clone, Debug, PartialEq, Serialize, JsonSchema)]
pub struct Pipeline {
    pub name: String,
    pub edges: Vec<FlowEdge>,
}

impl Pipeline {
    /// Both ends of each edge, so nodes repeat.
    pub fn nodes(&self) -> impl Iterator<Item = &FlowNode> {
        self.edges.iter().flat_map(|edge| [&edge.from, &edge.to])
    }
}

impl FlowKind {
    pub fn node(self, name: &str) -> FlowNode {
        FlowNode {
            kind: self,
            name: name.to_owned(),
        }
    }
}

impl FlowEdge {
    fn new(from: FlowNode, to: FlowNode, rate: Option<f64>) -> Self {
        Self {
            from,
            to,
            rate,
            lag: None,
            behind_seconds: None,
        }
    }

    /// The edges into and out of a job.
    fn of_job(job: &Job) -> Vec<Self> {
        let node = match job.kind {
            JobKind::Sink => FlowKind::Sink.node(&job.name),
            JobKind::View | JobKind::Insert => FlowKind::View.node(&job.name),
        };
        // The job counts records. The rate of an input counts offsets, which include transaction markers.
        let exact = job.read_rate.filter(|_| job.inputs.len() == 1);
        let inputs = job.inputs.iter().map(|input| Self {
            lag: input.lag,
            behind_seconds: input.behind_seconds,
            ..Self::new(
                FlowKind::Topic.node(&input.topic),
                node.clone(),
                exact.or(input.rate),
            )
        });
        let output = job.output.as_ref().map(|output| match output {
            JobOutput::Topic { topic } => FlowKind::Topic.node(topic),
            JobOutput::External { system, target } => {
                FlowKind::External.node(&format!("{system} {target}"))
            }
        });
        inputs
            .chain(output.map(|to| Self::new(node.clone(), to, job.write_rate)))
            .collect()
    }

    /// The edges into and out of a connector. Its figures are totals, so they describe a topic only if there is just one.
    fn of_connector(connector: &Connector) -> Vec<Self> {
        let node = || FlowKind::Connector.node(&connector.name);
        let topics = connector
            .topics
            .iter()
            .map(|topic| (FlowKind::Topic.node(topic), connector.topics.len() == 1));
        let target = connector
            .target
            .iter()
            .map(|target| (FlowKind::External.node(target), true));
        let read = |(from, is_only)| Self {
            lag: connector.lag.filter(|_| is_only),
            ..Self::new(from, node(), connector.in_rate.filter(|_| is_only))
        };
        let write = |(to, is_only)| Self::new(node(), to, connector.out_rate.filter(|_| is_only));
        match connector.kind {
            ConnectorKind::Source => target.map(read).chain(topics.map(write)).collect(),
            ConnectorKind::Sink => topics.map(read).chain(target.map(write)).collect(),
            ConnectorKind::Unknown => Vec::new(),
        }
    }
}

/// Splits a flow into the applied pipelines, and the connected parts of the rest.
pub fn pipelines(mut edges: Vec<FlowEdge>, applied: &[AppliedPipeline]) -> Vec<Pipeline> {
    let mut found: Vec<_> = applied
        .iter()
        .filter_map(|it| it.take(&mut edges))
        .collect();
    bystanders::take(&mut edges, &mut found);
    let taken = found.iter().map(|it| it.name.clone()).collect();
    for part in connected_parts(&edges, taken) {
        // The producers of a topic that only an applied pipeline reads are no pipeline of their own.
        let is_fed = |pipeline: &&mut Pipeline| {
            part.edges.iter().all(|edge| {
                edge.from.kind == FlowKind::Producer
                    && pipeline.nodes().any(|node| *node == edge.to)
            })
        };
        match found.iter_mut().find(is_fed) {
            Some(pipeline) => pipeline.edges.extend(part.edges),
            None => found.push(part),
        }
    }
    found
}

/// Producers and external systems don't connect parts: unrelated programs share client ids and databases.
fn connected_parts(edges: &[FlowEdge], mut taken: BTreeSet<String>) -> Vec<Pipeline> {
    let mut unvisited: BTreeMap<&FlowNode, Vec<usize>> = BTreeMap::new();
    for (at, edge) in edges.iter().enumerate() {
        for node in [&edge.from, &edge.to] {
            if !matches!(node.kind, FlowKind::Producer | FlowKind::External) {
                unvisited.entry(node).or_default().push(at);
            }
        }
    }
    let mut found = Vec::new();
    while let Some((first, mut queue)) = unvisited.pop_first() {
        let mut part = BTreeSet::new();
        while let Some(at) = queue.pop() {
            part.insert(at);
            for node in [&edges[at].from, &edges[at].to] {
                queue.extend(unvisited.remove(node).unwrap_or_default());
            }
        }
        let edges: Vec<_> = part.into_iter().map(|at| edges[at].clone()).collect();
        let name = name(namesake(&edges).unwrap_or(first), &mut taken);
        found.push(Pipeline { name, edges });
    }
    found
}

/// The oldest job, so that a new one doesn't rename the pipeline. A connector makes a better name than a sink.
///
/// The edges of jobs are in the order of their creation.
fn namesake(edges: &[FlowEdge]) -> Option<&FlowNode> {
    let nodes = || edges.iter().flat_map(|edge| [&edge.from, &edge.to]);
    let oldest = nodes().find(|node| matches!(node.kind, FlowKind::View | FlowKind::Sink));
    let connectors = nodes().filter(|node| node.kind == FlowKind::Connector);
    connectors.chain(oldest).min()
}

/// The node's name, with a number if it is taken.
fn name(first: &FlowNode, taken: &mut BTreeSet<String>) -> String {
    let (mut name, mut number) = (first.name.clone(), 1);
    while !taken.insert(name.clone()) {
        number += 1;
        name = format!("{}-{number}", first.name);
    }
    name
}

#[cfg(test)]
mod tests {
    use super::FlowKind::{Producer, Sink, Topic, View};
    use super::*;

    #[test]
    fn a_new_job_keeps_the_name_of_its_pipeline() {
        for oldest in [View, Sink] {
            let edges = [oldest.node("totals"), View.node("t9"), Sink.node("copy")]
                .map(|job| FlowEdge::new(Topic.node("orders"), job, None));
            assert_eq!(pipelines(edges.to_vec(), &[])[0].name, "totals");
        }
    }

    #[test]
    fn connected_parts_get_unique_names() {
        let status = "order_payment_status";
        let edges = [
            (Producer, "rdkafka", Topic, "payments"),
            (Topic, "payments", View, "payment_counts"),
            (Topic, "payments", View, status),
            (View, status, Topic, status),
            (Topic, status, Sink, "lake"),
            (Topic, "loop", View, "retry"),
            (View, "retry", Topic, "loop"),
            (Producer, "rdkafka", Topic, "retry"),
        ];
        let edges = edges.map(|(a, from, b, to)| FlowEdge::new(a.node(from), b.node(to), None));
        let split = |members: &[FlowNode]| {
            let applied = AppliedPipeline {
                name: "shop".to_owned(),
                claims: members.iter().filter_map(applied::claim).collect(),
            };
            let found = pipelines(edges.to_vec(), &[applied]).into_iter();
            found
                .map(|part| format!("{} {}", part.name, part.edges.len()))
                .collect::<Vec<_>>()
        };
        assert_eq!(split(&[]), ["payment_counts 5", "retry 2", "retry-2 1"]);
        // The sink reads the pipeline's topic, but isn't a member.
        let members = [
            View.node(status),
            Topic.node(status),
            View.node("payment_counts"),
        ];
        assert_eq!(
            split(&members),
            ["shop 4", "retry 2", "lake 1", "retry-2 1"]
        );
    }
}
