//! Finds the jobs that would get a deleted topic's records twice, if it came back with new offsets.

use mainstem_backup::RestorePoint;
use mainstem_client::{Cluster, LogTable};
use mainstem_metadata::own_names::{CONNECT_TOPICS, DEFINITIONS_TOPIC};
use mainstem_protocol::Str;
use serde_json::Value;

use crate::failure::Failure;
use crate::output::warn;

/// The offsets of their groups were deleted with the topic, so it reads their definitions.
pub(super) async fn check(
    cluster: &Cluster,
    point: &RestorePoint,
    topic: &Str,
) -> Result<(), Failure> {
    let mut readers = Vec::new();
    for (name, definition) in entries(cluster, DEFINITIONS_TOPIC).await? {
        let mut reads = definition["reads"].as_array().into_iter().flatten();
        if reads.any(|it| *it == topic.as_str()) {
            readers.push(format!(
                "{} {name}",
                definition["kind"].as_str().unwrap_or("job")
            ));
        }
    }
    let connectors = entries(cluster, CONNECT_TOPICS[0]).await?;
    for (key, _) in entries(cluster, CONNECT_TOPICS[1]).await? {
        let key: Value = serde_json::from_str(&key).unwrap_or_default();
        let name = key[0].as_str().unwrap_or_default();
        let exists = connectors
            .iter()
            .any(|it| it.0.strip_prefix("connector-") == Some(name));
        if exists && key[1]["kafka_topic"] == topic.as_str() {
            readers.push(format!("connector {name}"));
        }
    }
    if point.image.tables().any(|it| *it.topic == **topic) {
        readers.push(format!("connector table-{topic}"));
    }
    readers.sort();
    readers.dedup();
    if readers.is_empty() {
        return Ok(());
    }
    Err(Failure::with_hint(
        format!(
            "topic {topic} can't come back with new offsets, because these would count its records twice: {}",
            readers.join(", ")
        ),
        "let them continue: --keep-offsets   ·   or give the copy another name: --as TOPIC",
    ))
}

/// Fails for the result of a view. The view has gone on since the backup, and would never write those rows again.
#[cfg(feature = "products")]
pub(super) async fn check_no_view(cluster: &Cluster, topic: &str) -> Result<(), Failure> {
    let all = entries(cluster, DEFINITIONS_TOPIC).await?;
    match all
        .iter()
        .find(|(_, it)| it["kind"] == "view" && it["schema"]["topic"] == topic)
    {
        Some((view, _)) => Err(Failure::with_hint(
            format!(
                "topic {topic} has the result of view {view}, which would lack the rows since the backup"
            ),
            format!(
                "compute it again, in SQL: REBUILD {view}   ·   or give the copy another name: --as TOPIC"
            ),
        )),
        None => Ok(()),
    }
}

async fn entries(cluster: &Cluster, table: &str) -> Result<Vec<(String, Value)>, Failure> {
    let opened = match cluster.find_topic(table).await {
        Ok(None) => return Ok(Vec::new()),
        Ok(Some(_)) => LogTable::open(cluster, table)
            .await
            .map_err(|it| it.to_string()),
        Err(error) => Err(error.to_string()),
    };
    let entry = |(key, value): (&bytes::Bytes, &bytes::Bytes)| {
        (
            String::from_utf8_lossy(key).into_owned(),
            serde_json::from_slice(value).unwrap_or_default(),
        )
    };
    let entries = opened.map(|it| it.read(|all| all.iter().map(entry).collect()));
    Ok(entries.unwrap_or_else(|cause| {
        warn(&format!("a job that has read the old topic would count its records twice, and {table} doesn't tell: {cause}"));
        Vec::new()
    }))
}
