//! Copies of a topic's rows in another topic. Each copy counts only once its manifest follows it.
//!
//! A saved record has the original key, value and headers, and a last header with the copy's id, the partition and the timestamp. Its own
//! timestamp is the time of the copy, so that retention counts from there. Manifests and `done` have a header of their own, and no other.

use std::collections::BTreeMap;

use mainstem_protocol::Str;
use serde::{Deserialize, Serialize};

use super::{TopicLoad, TopicScan};
use crate::{ClientError, Cluster, NewRecord, NewTopic, Record, when};

const ORIGIN: &[u8] = b"mainstem.saved";
const MANIFEST: &[u8] = b"mainstem.manifest";
const DONE: &[u8] = b"mainstem.done";
/// Above every record that the client can send.
const BATCH_BYTES_MAX: &str = "67108864";

/// The manifest of one copy. It is stored as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedCopy {
    /// When it was made, in milliseconds since 1970. It is also the copy's id.
    pub at_ms: i64,
    /// How many records it has.
    pub records: u64,
    pub(super) topic_id: String,
    pub(super) partitions: i32,
    pub(super) properties: BTreeMap<String, String>,
}

/// The copies whose records are all there, oldest first.
#[derive(Debug, Default)]
pub(super) struct SavedCopies {
    pub(super) copies: Vec<SavedCopy>,
    pub(super) is_done: bool,
}

impl SavedCopies {
    pub(super) async fn find(cluster: &Cluster, topic: &str) -> Result<Self, ClientError> {
        let (mut found, mut counts) = (Self::default(), BTreeMap::<i64, u64>::new());
        let mut scan = TopicScan::begin(cluster, topic).await?;
        while let Some(records) = scan.next().await? {
            for record in &records {
                if let Some((at_ms, ..)) = origin(record) {
                    *counts.entry(at_ms).or_default() += 1;
                } else if record.headers.iter().any(|it| it.0 == DONE) {
                    found.is_done = true;
                } else if let Some(Ok(copy)) = record
                    .value
                    .as_deref()
                    .map(serde_json::from_slice::<SavedCopy>)
                {
                    // Retention deletes the first records of a copy before its manifest.
                    found
                        .copies
                        .extend(Some(copy).filter(|it| counts.get(&it.at_ms) == Some(&it.records)));
                }
            }
        }
        Ok(found)
    }
}

/// The copy's id, the partition and the timestamp of a saved record.
fn origin(record: &Record) -> Option<(i64, i32, i64)> {
    let (_, value) = record.headers.last().filter(|it| it.0 == ORIGIN)?;
    serde_json::from_slice(value.as_deref()?).ok()
}

pub(super) fn done(copy: &Str) -> NewRecord<'_> {
    NewRecord {
        headers: &[(DONE, None)],
        ..NewRecord::new(copy, None, None)
    }
}

/// Appends the rows of the load's topic to `copy`, which it creates with the first one.
pub(super) async fn save(
    load: &mut TopicLoad,
    copy: &str,
    retention: &[(&str, &str)],
) -> Result<Option<SavedCopy>, ClientError> {
    let (cluster, topic, name) = (load.cluster.clone(), load.topic.clone(), Str::from(copy));
    let Some(found) = cluster.find_topic(&topic).await? else {
        return Ok(None);
    };
    let own = cluster
        .topic_configs(&[&topic])
        .await?
        .into_values()
        .flatten()
        .filter(|it| it.source == "topic");
    let mut manifest = SavedCopy {
        at_ms: when::now_ms(),
        records: 0,
        topic_id: found.id,
        partitions: i32::try_from(found.partitions.len()).unwrap_or(i32::MAX),
        properties: own.filter_map(|it| Some((it.name, it.value?))).collect(),
    };
    let mut scan = TopicScan::begin(&cluster, &topic).await?;
    while let Some(records) = scan.next().await? {
        if manifest.records == 0 {
            let properties = [
                ("cleanup.policy", "delete"),
                ("retention.bytes", "-1"),
                ("max.message.bytes", BATCH_BYTES_MAX),
            ];
            let new =
                NewTopic::with_one_partition(copy, properties.iter().chain(retention).copied());
            cluster.create_topic_if_missing(&new).await?;
        }
        let origins = Vec::from_iter(
            records
                .iter()
                .map(|it| format!("[{},{},{}]", manifest.at_ms, it.partition, it.timestamp)),
        );
        let headers = records.iter().zip(&origins).map(|(record, origin)| {
            Vec::from_iter(header_slices(record).chain([(ORIGIN, Some(origin.as_bytes()))]))
        });
        let headers = Vec::from_iter(headers);
        let saved = records
            .iter()
            .zip(&headers)
            .map(|(record, headers)| NewRecord {
                partition: Some(0),
                headers,
                ..NewRecord::new(&name, record.key.as_deref(), record.value.as_deref())
            });
        load.append(&Vec::from_iter(saved)).await?;
        manifest.records += records.len() as u64;
    }
    if manifest.records > 0 {
        let value = serde_json::to_vec(&manifest).expect("a manifest has only text and numbers");
        let record = NewRecord {
            partition: Some(0),
            headers: &[(MANIFEST, None)],
            ..NewRecord::new(&name, None, Some(&value))
        };
        load.append(&[record]).await?;
    }
    Ok(Some(manifest).filter(|it| it.records > 0))
}

/// Appends the rows of a copy to the load's topic, as they were.
pub(super) async fn restore(
    load: &mut TopicLoad,
    from: &str,
    copy: &SavedCopy,
) -> Result<(), ClientError> {
    let (topic, mut scan) = (
        Str::from(&load.topic),
        TopicScan::begin(&load.cluster, from).await?,
    );
    while let Some(records) = scan.next().await? {
        let own = originals(records, copy);
        let headers = Vec::from_iter(own.iter().map(|it| Vec::from_iter(header_slices(it))));
        let restored = own.iter().zip(&headers).map(|(record, headers)| NewRecord {
            partition: Some(record.partition),
            timestamp: record.timestamp,
            headers,
            ..NewRecord::new(&topic, record.key.as_deref(), record.value.as_deref())
        });
        load.append(&Vec::from_iter(restored)).await?;
    }
    Ok(())
}

/// Those of some saved records that belong to a copy, with the partitions, timestamps and headers that they had.
pub fn originals(records: Vec<Record>, copy: &SavedCopy) -> Vec<Record> {
    let original = |mut record: Record| {
        (_, record.partition, record.timestamp) =
            origin(&record).filter(|it| it.0 == copy.at_ms)?;
        record.headers.pop();
        Some(record)
    };
    records.into_iter().filter_map(original).collect()
}

fn header_slices(record: &Record) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
    record
        .headers
        .iter()
        .map(|(name, value)| (&name[..], value.as_deref()))
}
