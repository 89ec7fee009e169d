//! Consumer groups: their lag, its trend, and forecasts.

mod reset;
mod row;

use std::collections::BTreeMap;

use mainstem_access::Operation::{Delete, Describe, DescribeConfigs};
use mainstem_access::Resource;
use mainstem_client::{ConfigTarget, GroupKind};
use mainstem_monitor::alerts::Severity;
use mainstem_monitor::model::{Group, GroupTopic, Part, TopicSettings};
use mainstem_monitor::{Snapshot, SubjectKind};
use mainstem_stdx::nearest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::{cut, problems, select};
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Need, Path, Query, Routes};
use row::{GroupRow, urgency};

pub(super) fn routes(routes: Routes) -> Routes {
    routes
        .get(
            "/api/groups",
            Need::Login,
            "Lists groups with their lag.",
            list,
        )
        .get(
            "/api/groups/{group}",
            Need::Group(Describe),
            "Describes a group's lag, partitions and members.",
            describe,
        )
        .post(
            "/api/groups/{group}/reset/preview",
            Need::Group(Describe),
            "Plans a reset of offsets. It changes nothing.",
            reset::preview,
        )
        // Kafka lets every consumer of a group commit. The console asks for more, so that a viewer changes nothing.
        .post(
            "/api/groups/{group}/reset",
            Need::Group(Delete),
            "Applies a planned reset, or undoes one.",
            reset::apply,
        )
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct GroupListQuery {
    /// Parts of names and comparisons, such as `billing behind>1m members=0`.
    q: String,
    /// With `false`, Mainstem's own groups are left out, unless they have a problem.
    internal: Option<bool>,
    /// `name` or a field of the filter, with `-` for descending order. By default, the most urgent group comes first.
    sort: Option<String>,
    /// The rows to leave out at the start.
    skip: usize,
    /// At most 1,000.
    limit: Option<usize>,
}

#[derive(Serialize, JsonSchema)]
struct GroupList {
    /// Forecasts count from this time.
    at_ms: i64,
    total: usize,
    /// Mainstem's own groups that the query leaves out.
    hidden: usize,
    matching: usize,
    /// The matching group that loses data first, or else the one that is furthest behind.
    worst: Option<GroupRow>,
    /// The position of the first row among the matching groups.
    skip: usize,
    rows: Vec<GroupRow>,
    /// Why groups are missing.
    failure: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct GroupView {
    /// Forecasts count from this time.
    at_ms: i64,
    group: Group,
    /// Its worst alert.
    problem: Option<Severity>,
    /// The topic where it loses data first, or else is furthest behind.
    worst_topic: Option<String>,
    /// The retention and the kind of timestamps, by topic.
    settings: BTreeMap<String, TopicSettings>,
    owner: Option<GroupOwner>,
    /// True if other nodes may lead partitions of a queue. Their deliveries aren't in its figures.
    has_other_nodes: bool,
    /// Null if the queue has none, or if the caller may not see its configuration.
    dead_letter_topic: Option<String>,
}

/// The job or connector that reports its progress in a group.
#[derive(Serialize, JsonSchema)]
pub(super) struct GroupOwner {
    pub(super) kind: SubjectKind,
    pub(super) name: String,
}

async fn list(
    console: UserConsole,
    Query(query): Query<GroupListQuery>,
) -> Result<Json<GroupList>, ApiError> {
    let snapshot = console.snapshot().await?;
    if snapshot.groups.is_empty() {
        check_complete(&snapshot)?;
    }
    let alerts = console.active_alerts();
    let troubled = problems(&alerts, SubjectKind::Group);
    let rows = snapshot
        .groups
        .iter()
        .map(|group| GroupRow::new(group, troubled.get(group.name.as_str()).copied()));
    let mut rows: Vec<_> = rows.collect();
    rows.retain(|row| query.internal != Some(false) || !row.is_internal || row.problem.is_some());
    let total = rows.len();
    let rows = select(rows, &query.q, query.sort.as_deref())?;
    let known = rows.iter().filter(|row| row.lag.behind_seconds.is_some());
    Ok(Json(GroupList {
        at_ms: snapshot.at_ms,
        total,
        hidden: snapshot.groups.len() - total,
        matching: rows.len(),
        worst: known.min_by_key(|row| urgency(&row.lag, 0.001)).cloned(),
        skip: query.skip.min(rows.len()),
        rows: cut(rows, query.skip, query.limit),
        failure: snapshot.failure(Part::Groups).map(str::to_owned),
    }))
}

async fn describe(
    console: UserConsole,
    Path(name): Path<String>,
) -> Result<Json<GroupView>, ApiError> {
    let snapshot = console.snapshot().await?;
    let group = find(&snapshot, &name)?;
    let dead_letter_topic = dead_letter_topic(&console, group).await;
    let alerts = console.active_alerts();
    let settings = |read: &GroupTopic| {
        Some((
            read.topic.clone(),
            snapshot.topic(&read.topic)?.config.clone()?,
        ))
    };
    Ok(Json(GroupView {
        at_ms: snapshot.at_ms,
        problem: problems(&alerts, SubjectKind::Group).remove(name.as_str()),
        worst_topic: worst_topic(group).map(|read| read.topic.clone()),
        settings: group.topics.iter().filter_map(settings).collect(),
        owner: owner(&snapshot, &name),
        has_other_nodes: snapshot.nodes.len() > 1,
        dead_letter_topic,
        group: group.clone(),
    }))
}

async fn dead_letter_topic(console: &UserConsole, group: &Group) -> Option<String> {
    // The page asks every second, and each refusal would be audited.
    let may_see = console
        .rights()
        .allows(DescribeConfigs, Resource::group(&group.name));
    if group.kind != GroupKind::Share.name() || !may_see {
        return None;
    }
    let (cluster, target) = (
        console.cluster().await.ok()?,
        ConfigTarget::Group(group.name.clone()),
    );
    let found = cluster.configs(&target, Some("errors.deadletterqueue.topic.name"));
    found.await.ok()?.pop()?.value.filter(|it| !it.is_empty())
}

pub(super) fn worst_topic(group: &Group) -> Option<&GroupTopic> {
    group
        .topics
        .iter()
        .min_by_key(|read| urgency(&read.lag, 1.0))
}

pub(super) fn owner(snapshot: &Snapshot, group: &str) -> Option<GroupOwner> {
    let owner = |kind, name: &str| GroupOwner {
        kind,
        name: name.to_owned(),
    };
    if let Some(job) = snapshot.jobs.iter().find(|job| job.group == group) {
        return Some(owner(SubjectKind::Job, &job.name));
    }
    let sink = snapshot
        .connectors
        .iter()
        .find(|sink| sink.group.as_deref() == Some(group))?;
    Some(owner(SubjectKind::Connector, &sink.name))
}

pub(super) fn find<'a>(snapshot: &'a Snapshot, name: &str) -> Result<&'a Group, ApiError> {
    if let Some(group) = snapshot.group(name) {
        return Ok(group);
    }
    check_complete(snapshot)?;
    let error = ApiError::not_found(format!("There is no group \"{name}\"."));
    Err(
        match nearest(
            name,
            snapshot.groups.iter().map(|group| group.name.as_str()),
        ) {
            Some(near) => error.remedy(format!("Did you mean \"{near}\"?")),
            None => error.remedy("A group appears when a consumer joins it."),
        },
    )
}

fn check_complete(snapshot: &Snapshot) -> Result<(), ApiError> {
    snapshot.failure(Part::Groups).map_or(Ok(()), |cause| {
        Err(ApiError::unavailable("The groups can't be read.")
            .why(cause)
            .remedy("Find the cause: mainstem doctor"))
    })
}
