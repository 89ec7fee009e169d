//! A topic as the monitor last saw it, with its readers and writers.

use mainstem_access::Operation;
use mainstem_monitor::Snapshot;
use mainstem_monitor::model::{ClientTraffic, ConnectorKind, JobOutput, Lag, Part, Topic};
use mainstem_sql::allows_topic;
use schemars::JsonSchema;
use serde::Serialize;

use super::no_such_topic;
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicState {
    topic: Topic,
    groups: Vec<TopicGroup>,
    /// The jobs and connectors that use the topic.
    users: Vec<TopicUser>,
    /// Null without a node's metrics, as on Apache Kafka.
    clients: Option<Vec<ClientTraffic>>,
    /// The node whose traffic `clients` covers, if it is one of several.
    clients_node: Option<i32>,
    /// Why groups, jobs or connectors may be missing.
    failures: Vec<String>,
    /// Whether the caller may produce to it.
    may_write: bool,
}

#[derive(Serialize, JsonSchema)]
struct TopicGroup {
    name: String,
    state: String,
    /// On this topic.
    lag: Lag,
}

#[derive(Serialize, JsonSchema)]
struct TopicUser {
    kind: TopicUserKind,
    name: String,
    reads: bool,
    writes: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum TopicUserKind {
    Job,
    Connector,
}

pub(super) async fn get(
    console: UserConsole,
    Path(name): Path<String>,
) -> Result<Json<TopicState>, ApiError> {
    let snapshot = console.snapshot().await?;
    let topic = snapshot
        .topic(&name)
        .ok_or_else(|| unknown(&snapshot, &name))?;
    let groups = snapshot.groups.iter().filter_map(|group| {
        Some(TopicGroup {
            lag: group.topic(&name)?.lag,
            name: group.name.clone(),
            state: group.state.clone(),
        })
    });
    let is_client = |it: &&ClientTraffic| it.topic == name;
    let parts = [Part::Groups, Part::Jobs, Part::Connectors].into_iter();
    Ok(Json(TopicState {
        topic: topic.clone(),
        may_write: allows_topic(console.rights(), Operation::Write, &name),
        groups: groups.collect(),
        users: users(&snapshot, &name),
        clients: snapshot
            .health
            .as_ref()
            .map(|health| health.clients.iter().filter(is_client).cloned().collect()),
        clients_node: snapshot.own_node.filter(|_| snapshot.nodes.len() > 1),
        failures: parts
            .filter_map(|part| snapshot.failure(part))
            .map(str::to_owned)
            .collect(),
    }))
}

fn unknown(snapshot: &Snapshot, name: &str) -> ApiError {
    match mainstem_stdx::nearest(name, snapshot.topics.iter().map(|topic| &*topic.name)) {
        Some(near) => no_such_topic(name).remedy(format!("Did you mean {near}?")),
        None => no_such_topic(name),
    }
}

fn users(snapshot: &Snapshot, name: &str) -> Vec<TopicUser> {
    let jobs = snapshot.jobs.iter().map(|job| TopicUser {
        kind: TopicUserKind::Job,
        name: job.name.clone(),
        reads: job.inputs.iter().any(|input| input.topic == name),
        writes: job.dead_letters.topic == name
            || matches!(&job.output, Some(JobOutput::Topic { topic, .. }) if topic == name),
    });
    let connectors = snapshot.connectors.iter().map(|connector| {
        let uses = connector.topics.iter().any(|topic| topic == name);
        TopicUser {
            kind: TopicUserKind::Connector,
            name: connector.name.clone(),
            reads: uses && connector.kind == ConnectorKind::Sink,
            writes: (uses && connector.kind == ConnectorKind::Source)
                || connector.dead_letter_topic.as_deref() == Some(name),
        }
    });
    jobs.chain(connectors)
        .filter(|user| user.reads || user.writes)
        .collect()
}
