//! `mainstem reconcile` for a mirror. This process reads both clusters.

use std::path::Path;

use mainstem_mirror::{LinkStatus, MirrorState, SourceCluster, compare};
use mainstem_protocol::Str;
use mainstem_security::providers::Shared;
use mainstem_terminal::streams::printable;
use serde_json::json;

use super::create::read_properties;
use super::{find, show};
use crate::cli::Global;
use crate::cli::reconcile::ReconcileOptions;
use crate::commands::connect;
use crate::commands::reconcile::cant_tell;
use crate::failure::Failure;
use crate::output::{Column, counted, rows, say, warn};

const COLUMNS: &[Column] = &[
    Column("TOPIC", "topic", false),
    Column("PARTITION", "partition", true),
    Column("FROM", "from", true),
    Column("TO", "to", true),
    Column("RECORDS", "records", true),
    Column("DIFFERENCES", "differences", true),
    Column("FIRST AT", "first_difference", true),
    Column("NOT COPIED YET", "uncopied", true),
];

pub(crate) async fn reconcile(global: &Global, options: &ReconcileOptions) -> Result<(), Failure> {
    let (name, cluster) = (
        &options.subject.name,
        &connect(global).await.map_err(cant_tell)?,
    );
    let resync = format!("copy a topic again: mainstem mirror resync {name} --topics TOPIC");
    if options.repair {
        return Err(Failure::usage(
            "a mirror's records can't be repaired one by one",
            resync,
        ));
    }
    let status = find(cluster, name).await.map_err(cant_tell)?;
    let source = open_source(&status, options.from_config.as_deref())
        .await
        .map_err(cant_tell)?;
    let (mut table, mut totals, mut unknown) = (Vec::new(), (0, 0), 0);
    for (topic, it) in &status.topics {
        for (index, partition) in (0..).zip(&it.partitions) {
            let copied_to = partition.progress.ending.as_ref().map(|it| it.copied_to);
            let found = match compare(
                (&source, cluster),
                (Str::from(topic), index),
                copied_to,
                options.rate,
            )
            .await
            {
                Ok(found) => found,
                Err(error) => {
                    warn(&format!("{topic}-{index} can't be compared: {error}"));
                    unknown += 1;
                    continue;
                }
            };
            totals = (totals.0 + found.records, totals.1 + found.differences);
            let offsets = [
                json!(topic),
                json!(index),
                json!(found.offsets.start),
                json!(found.offsets.end),
            ];
            let counts = [
                json!(found.records),
                json!(found.differences),
                json!(found.first_difference),
                json!(found.uncopied),
            ];
            table.push([offsets, counts].concat());
        }
    }
    rows(global, COLUMNS, &table)?;
    let [records, differences] = [(totals.0, "record"), (totals.1, "difference")]
        .map(|it| counted(it.0.cast_signed(), it.1));
    say(
        global,
        &format!("mirror {name}: {differences} in {records}"),
    );
    match totals.1 {
        0 => without_differences(&status, unknown),
        _ => Err(Failure::Different),
    }
}

/// The stored placeholders are for the nodes. Another administrator could make them read this user's files.
async fn open_source(status: &LinkStatus, file: Option<&Path>) -> Result<SourceCluster, Failure> {
    let mut settings = status.link.settings.clone();
    match file {
        Some(file) => settings.properties = read_properties(file)?.0,
        None if settings.properties.is_empty() => {}
        None => {
            let message = format!(
                "the source of mirror {} needs TLS or authentication",
                status.name
            );
            return Err(Failure::usage(message, "add --from-config FILE"));
        }
    }
    Ok(SourceCluster::connect(&settings, Shared::ALL, Some(&status.link.source_id)).await?)
}

/// Equal records prove nothing about what the mirror lacks.
fn without_differences(status: &LinkStatus, unknown: i64) -> Result<(), Failure> {
    let doubt = match status.state() {
        MirrorState::Split | MirrorState::Stopped => return show::verdict(status),
        _ if unknown > 0 => format!("it can't tell for {}", counted(unknown, "partition")),
        MirrorState::Failing => format!(
            "the mirror is failing: {}",
            status.problem().unwrap_or_default()
        ),
        _ if status.topics.is_empty() => "the mirror has no topics".to_owned(),
        _ => return Ok(()),
    };
    Err(Failure::Unreachable {
        address: None,
        message: printable(&format!("no difference was found, but {doubt}")),
        hint: "read what can be compared: docs/reconcile.md".to_owned(),
    })
}
