//! Resets a group's offsets in two steps: a preview returns a token, and the token applies exactly that preview.

use std::collections::BTreeMap;

use mainstem_client::{Cluster, GroupKind, OffsetMove, ResetTo, when};
use mainstem_monitor::{Int64, Snapshot, SubjectKind};
use mainstem_protocol::Str;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::topic::no_such_topic;
use crate::console::UserConsole;
use crate::http::{ApiError, Json, Path};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResetRequest {
    /// Without it, all topics of the group.
    topic: Option<String>,
    /// `earliest`, `latest`, `offset:120`, `shift:-10` or `time:-1h`.
    to: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResetPreview {
    partitions: Vec<ResetPartition>,
    /// Applies this preview. Null while the group has members.
    token: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct ResetPartition {
    topic: String,
    partition: i32,
    from: Option<Int64>,
    to: Int64,
    /// Positive: skipped offsets. Negative: offsets that are read again. Null without a committed offset.
    change: Option<Int64>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResetConfirmation {
    /// The token of a preview, or the `undo` of a reset.
    token: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResetResult {
    partitions: usize,
    /// A token that restores the earlier offsets. Null if a partition had none.
    undo: Option<String>,
}

struct Plan {
    group: String,
    from: BTreeMap<(Str, i32), i64>,
    to: BTreeMap<(Str, i32), i64>,
}

pub(super) async fn preview(
    console: UserConsole,
    Path(group): Path<String>,
    Json(request): Json<ResetRequest>,
) -> Result<Json<ResetPreview>, ApiError> {
    let target = target(&request.to)?;
    check_group(&*console.snapshot().await?, &group)?;
    let cluster = console.cluster().await?;
    let topic = match &request.topic {
        Some(name) => {
            let missing = || no_such_topic(name);
            Some(cluster.find_topic(name).await?.ok_or_else(missing)?)
        }
        None => None,
    };
    let (kind, is_idle) = inspect(&cluster, &group).await?;
    let moves = cluster
        .plan_reset(&group, kind, topic.as_ref(), target)
        .await?;
    if moves.is_empty() {
        return Err(
            ApiError::conflict("The group has no committed offsets.").remedy("Choose a topic.")
        );
    }
    let plan = Plan {
        group,
        from: moves
            .iter()
            .filter_map(|step| Some((step.place.clone(), step.from?)))
            .collect(),
        to: moves
            .iter()
            .map(|step| (step.place.clone(), step.to))
            .collect(),
    };
    Ok(Json(ResetPreview {
        partitions: moves.into_iter().map(ResetPartition::from).collect(),
        token: is_idle.then(|| console.tokens().issue(plan)),
    }))
}

pub(super) async fn apply(
    console: UserConsole,
    Path(name): Path<String>,
    Json(confirmation): Json<ResetConfirmation>,
) -> Result<Json<ResetResult>, ApiError> {
    let Plan { group, from, to } = console.tokens().redeem(&confirmation.token)?;
    let stale = |what| ApiError::conflict(what).remedy("Request a new preview.");
    if group != name {
        return Err(stale("The token belongs to another group."));
    }
    let cluster = console.cluster().await?;
    let (kind, is_idle) = inspect(&cluster, &group).await?;
    if !is_idle {
        return Err(
            ApiError::conflict("The group has members, so its offsets can't change.")
                .remedy("Stop its consumers, then try again."),
        );
    }
    let committed = cluster.group_offsets(&group, kind).await?;
    if to
        .keys()
        .any(|place| committed.get(place) != from.get(place))
    {
        return Err(stale(
            "The group has committed other offsets in the meantime.",
        ));
    }
    cluster.set_group_offsets(&group, kind, &to).await?;
    console.audit(
        "group.reset",
        &group,
        Some(format!("{} partitions", to.len())),
    );
    console.refresh().await;
    let partitions = to.len();
    let undo = (from.len() == partitions).then(|| {
        console.tokens().issue(Plan {
            group,
            from: to,
            to: from,
        })
    });
    Ok(Json(ResetResult { partitions, undo }))
}

/// A job only copies its positions to its group. A reset there would seem to work, and replay nothing.
fn check_group(snapshot: &Snapshot, group: &str) -> Result<(), ApiError> {
    super::find(snapshot, group)?;
    let Some(owner) = super::owner(snapshot, group) else {
        return Ok(());
    };
    let what = format!(
        "The {} {} manages these offsets.",
        owner.kind.name(),
        owner.name
    );
    Err(ApiError::conflict(what).remedy(match owner.kind {
        SubjectKind::Job => "To read from the start, drop the job and create it again.",
        _ => "Stop the connector, then use: mainstem connector offsets NAME",
    }))
}

/// The type of a group, and whether it is without members.
async fn inspect(cluster: &Cluster, group: &str) -> Result<(GroupKind, bool), ApiError> {
    let found = cluster.describe_group(group).await?;
    Ok(found.map_or((GroupKind::Classic, true), |group| {
        (group.kind, group.members.is_empty())
    }))
}

fn target(text: &str) -> Result<ResetTo, ApiError> {
    let number = |text: &str| {
        text.parse()
            .map_err(|_| ApiError::bad_request(format!("\"{text}\" isn't a whole number.")))
    };
    match text.split_once(':').unwrap_or((text, "")) {
        ("earliest", "") => Ok(ResetTo::Earliest),
        ("latest", "") => Ok(ResetTo::Latest),
        ("offset", offset) => number(offset).map(ResetTo::Offset),
        ("shift", by) => number(by).map(ResetTo::Shift),
        ("time", time) => when::time(time)
            .map(ResetTo::Time)
            .map_err(ApiError::bad_request),
        _ => Err(ApiError::bad_request(format!("\"{text}\" isn't a target."))
            .remedy("Use earliest, latest, offset:120, shift:-10 or time:-1h.")),
    }
}

impl From<OffsetMove> for ResetPartition {
    fn from(step: OffsetMove) -> Self {
        Self {
            topic: step.place.0.into(),
            partition: step.place.1,
            from: step.from.map(Int64),
            to: Int64(step.to),
            change: step.change.map(Int64),
        }
    }
}
