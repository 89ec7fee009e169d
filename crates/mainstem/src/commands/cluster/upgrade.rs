//! `mainstem cluster upgrade`: raises the feature levels to those of a new cluster.

use mainstem_broker::{METADATA_FEATURE, SUPPORTED_FEATURES};
use mainstem_client::{Cluster, FeatureDetail};
use mainstem_protocol::ErrorCode;
use serde_json::json;

use crate::cli::Global;
use crate::commands::connect;
use crate::failure::Failure;
use crate::output::{Column, rows, say};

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
    let goals: Vec<_> = behind.map(|it| (it.name, it.max)).collect();
    if goals.is_empty() {
        say(global, "the feature levels are up to date");
        return Ok(());
    }
    raise(&cluster, &goals, dry_run).await?;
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
pub(super) fn is_due(features: &[FeatureDetail]) -> bool {
    features.iter().any(would_raise)
}

fn would_raise(feature: &FeatureDetail) -> bool {
    let ours = SUPPORTED_FEATURES.iter().find(|it| it.name == feature.name);
    feature.name != METADATA_FEATURE
        && ours.is_some_and(|it| feature.level < it.max && it.max <= feature.max)
}
