//! `mainstem cluster upgrade`: raises the feature levels to those of a new cluster, and lets views run in groups.

use std::time::Duration;

use mainstem_broker::{METADATA_FEATURE, SUPPORTED_FEATURES};
use mainstem_client::{Cluster, FeatureDetail};
use mainstem_metadata::control::VIEW_GROUPS;
use mainstem_protocol::ErrorCode;
use serde_json::json;

use crate::cli::Global;
use crate::commands::connect;
use crate::failure::Failure;
use crate::output::{Column, rows, say, warn};

/// The definitions may be unavailable, and a hint isn't worth a long wait.
const HINT_WAIT: Duration = Duration::from_secs(2);

pub(super) async fn run(global: &Global, dry_run: bool) -> Result<(), Failure> {
    let cluster = connect(global).await?;
    let current = cluster.describe().await?.features;
    let level = |name: &str| {
        current
            .iter()
            .find(|it| it.name == name)
            .map_or(0, |it| it.level)
    };
    // The goals come from this build, because the node that responded may be older. metadata.version stays: it can't be lowered again.
    let behind = SUPPORTED_FEATURES
        .iter()
        .filter(|it| it.name != METADATA_FEATURE && level(it.name) < it.max);
    let mut goals: Vec<_> = behind.map(|it| (it.name, it.max)).collect();
    let lacks_groups = match groups::are_off(&cluster).await? {
        Some(are_off) => are_off,
        None => {
            warn("only an admin can check whether views run in groups, and turn that on");
            false
        }
    };
    if goals.is_empty() && !lacks_groups {
        say(global, "the feature levels are up to date");
        return Ok(());
    }
    // A refusal must change nothing, so this check comes before the other levels.
    if lacks_groups {
        groups::enable(&cluster, true).await?;
        // Apache Kafka may lack these levels, or belong to somebody else.
        if groups::is_apache_kafka(&cluster).await {
            goals.clear();
        }
    }
    if !goals.is_empty() {
        raise(&cluster, &goals, dry_run).await?;
    }
    if lacks_groups {
        groups::enable(&cluster, dry_run).await?;
        goals.push((VIEW_GROUPS.name, VIEW_GROUPS.max));
    }
    let columns = [
        Column("FEATURE", "feature", false),
        Column("FROM", "from", true),
        Column("TO", "to", true),
    ];
    let table = goals
        .iter()
        .map(|&(name, to)| vec![json!(name), json!(level(name)), json!(to)]);
    rows(global, &columns, &table.collect::<Vec<_>>())?;
    let done = if dry_run { "can be" } else { "were" };
    say(global, &format!("the feature levels {done} raised"));
    Ok(())
}

async fn raise(cluster: &Cluster, goals: &[(&str, i16)], dry_run: bool) -> Result<(), Failure> {
    match cluster.raise_features(goals, dry_run).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidUpdateVersion) => {
            let hint = "restart every node with this release first, also those that are down";
            Err(Failure::with_hint(error.to_string(), hint))
        }
        raised => Ok(raised?),
    }
}

/// Whether the command would raise a level.
pub(super) async fn is_due(cluster: &Cluster, features: &[FeatureDetail]) -> bool {
    let lacks = tokio::time::timeout(HINT_WAIT, groups::are_off(cluster));
    features.iter().any(would_raise) || matches!(lacks.await, Ok(Ok(Some(true))))
}

fn would_raise(feature: &FeatureDetail) -> bool {
    let ours = SUPPORTED_FEATURES.iter().find(|it| it.name == feature.name);
    feature.name != METADATA_FEATURE
        && ours.is_some_and(|it| feature.level < it.max && it.max <= feature.max)
}

/// SQL's level, which is stored with its definitions.
#[cfg(feature = "products")]
mod groups {
    pub(super) use mainstem_sql::is_apache_kafka;
    use mainstem_sql::{SqlError, Unavailable};

    use super::{Cluster, Failure};

    /// `None` for a user who may not read the definitions. ALTER on the cluster is enough for the other levels.
    pub(super) async fn are_off(cluster: &Cluster) -> Result<Option<bool>, Failure> {
        match mainstem_sql::lacks_groups(cluster).await {
            Err(error) if matches!(error.cluster, Some(Unavailable::Denied)) => Ok(None),
            found => found.map(Some).map_err(failed),
        }
    }

    pub(super) async fn enable(cluster: &Cluster, dry_run: bool) -> Result<(), Failure> {
        let enabled = mainstem_sql::enable_groups(cluster, dry_run).await;
        enabled.map_err(failed)
    }

    fn failed(error: SqlError) -> Failure {
        match error.hint {
            Some(hint) => Failure::with_hint(error.message, hint),
            None => Failure::no(error.message),
        }
    }
}

#[cfg(not(feature = "products"))]
mod groups {
    use std::future::{Ready, ready};

    use super::{Cluster, Failure};

    pub(super) fn are_off(_: &Cluster) -> Ready<Result<Option<bool>, Failure>> {
        ready(Ok(Some(false)))
    }

    pub(super) fn enable(_: &Cluster, _: bool) -> Ready<Result<(), Failure>> {
        ready(Ok(()))
    }

    pub(super) fn is_apache_kafka(_: &Cluster) -> Ready<bool> {
        ready(false)
    }
}
