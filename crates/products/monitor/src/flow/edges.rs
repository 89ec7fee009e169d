//! Finds the flow in a snapshot.

use std::collections::BTreeSet;

use super::{FlowEdge, FlowKind};
use crate::model::{Connector, Group, GroupTopic, Snapshot};

/// How the client ids of SQL workers and connectors start.
const OWN_CLIENTS: [&str; 3] = ["mainstem", "node-", "process-"];

/// The edges of jobs, connectors, consumer groups and producers.
pub fn edges(snapshot: &Snapshot) -> Vec<FlowEdge> {
    let mut edges: Vec<_> = snapshot.jobs.iter().flat_map(FlowEdge::of_job).collect();
    edges.extend(
        snapshot
            .connectors
            .iter()
            .flat_map(|connector| of_connector(snapshot, connector)),
    );
    edges.extend(of_groups(snapshot));
    edges.extend(of_producers(snapshot, &edges));
    // A job can read one topic under two names.
    let mut seen = BTreeSet::new();
    edges.retain(|edge| seen.insert((edge.from.clone(), edge.to.clone())));
    edges
}

fn with_lag(edge: FlowEdge, read: &GroupTopic) -> FlowEdge {
    FlowEdge {
        rate: edge.rate.or(read.lag.read_rate),
        lag: read.lag.records,
        behind_seconds: read.lag.behind_seconds,
        ..edge
    }
}

fn of_connector(snapshot: &Snapshot, connector: &Connector) -> impl Iterator<Item = FlowEdge> {
    let group = connector
        .group
        .as_deref()
        .and_then(|name| snapshot.group(name));
    FlowEdge::of_connector(connector)
        .into_iter()
        .map(
            move |edge| match group.and_then(|group| group.topic(&edge.from.name)) {
                Some(read) if edge.from.kind == FlowKind::Topic => with_lag(edge, read),
                _ => edge,
            },
        )
}

fn of_groups(snapshot: &Snapshot) -> impl Iterator<Item = FlowEdge> {
    let sinks = snapshot
        .connectors
        .iter()
        .filter_map(|connector| connector.group.as_ref());
    let owned: BTreeSet<_> = snapshot
        .jobs
        .iter()
        .map(|job| &job.group)
        .chain(sinks)
        .collect();
    let is_free = move |group: &&Group| !owned.contains(&group.name);
    snapshot.groups.iter().filter(is_free).flat_map(|group| {
        let reads = group.topics.iter().filter(|read| {
            snapshot
                .topic(&read.topic)
                .is_some_and(|topic| !topic.is_internal)
        });
        reads.map(|read| {
            with_lag(
                FlowEdge::new(
                    FlowKind::Topic.node(&read.topic),
                    FlowKind::Group.node(&group.name),
                    None,
                ),
                read,
            )
        })
    })
}

/// A producer alone makes no pipeline, so only the topics of `edges` and those with dead letters count.
fn of_producers(snapshot: &Snapshot, edges: &[FlowEdge]) -> Vec<FlowEdge> {
    let read: BTreeSet<_> = edges.iter().map(|edge| &edge.from).collect();
    let written: BTreeSet<_> = edges.iter().map(|edge| &edge.to).collect();
    let clients = snapshot.health.iter().flat_map(|health| &health.clients);
    let edges = clients.filter(|client| client.writes).filter_map(|client| {
        let topic = FlowKind::Topic.node(&client.topic);
        let counts = if written.contains(&topic) {
            !OWN_CLIENTS
                .iter()
                .any(|own| client.client_id.starts_with(own))
        } else {
            read.contains(&topic) || snapshot.diverted(&client.topic).is_some()
        };
        counts.then(|| {
            FlowEdge::new(
                FlowKind::Producer.node(&client.client_id),
                topic,
                Some(client.rates.records_in),
            )
        })
    });
    edges.collect()
}
