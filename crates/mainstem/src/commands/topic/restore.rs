//! `mainstem topic restore`: creates a topic, and produces the committed records of a backup to it.

#[cfg(feature = "products")]
mod in_place;
mod readers;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::TryStreamExt;
use mainstem_backup::restore::download;
use mainstem_backup::{BucketError, KeyPrefix, Manifest, PointName, RestorePoint, head_store};
use mainstem_client::when::{now_ms, rfc3339};
use mainstem_client::{
    Cluster, ConfigChange, Deliveries, NewTopic, Producer, ProducerOptions, SendError,
};
use mainstem_metadata::{ConfigResource, TopicImage};
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchBuilder, BatchError, BatchOptions, Records};
use serde_json::json;

use crate::cli::Global;
use crate::cli::backup::TopicRestoreOptions;
use crate::commands::backup::status;
use crate::commands::bucket::Backups;
use crate::commands::server::read_properties;
use crate::failure::Failure;
use crate::output::{Column, rows, say, warn};

/// The old records were accepted once. These values keep the topic from refusing them now, or giving them a new time.
const WHILE_FILLING: [(&str, &str); 5] = [
    ("cleanup.policy", ""),
    ("max.message.bytes", "2147483647"),
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
];
const DAY_MS: i64 = 24 * 3_600_000;
const COLUMNS: &[Column] = &[
    Column("TOPIC", "topic", false),
    Column("PARTITIONS", "partitions", true),
    Column("RECORDS", "records", true),
    Column("BACKUP", "backup", false),
];

pub(super) async fn run(
    global: &Global,
    cluster: &Cluster,
    options: &TopicRestoreOptions,
) -> Result<(), Failure> {
    let name = options.new_name.as_ref().unwrap_or(&options.name);
    #[cfg(feature = "products")]
    let is_resumed = options.keep_offsets && cluster.is_mirror(name).await?;
    #[cfg(not(feature = "products"))]
    let is_resumed = false;
    if cluster.find_topic(name).await?.is_some() && !is_resumed {
        return Err(Failure::with_hint(
            format!("topic {name} exists"),
            "give the copy another name: --as TOPIC   ·   if a producer has created it again, also name a time before that: --at TIME",
        ));
    }
    let url = url(cluster, options).await?;
    let mut backups = Backups::find(
        &url,
        &read_properties(options.store.config.as_deref(), &options.store.options)?,
    )
    .await?;
    let candidates = backups.choose(
        &options.point,
        Some(&cluster.describe_with_quorum(None).await?.id),
    )?;
    let (point, topic) = newest_with(&backups, &candidates, &options.name).await?;
    if options.point.at.is_none()
        && cluster
            .find_topic(&options.name)
            .await?
            .is_some_and(|it| it.id == topic.id.to_string())
    {
        warn(
            "this copies the topic that exists now; for a deleted one with that name, give a time before the deletion: --at TIME",
        );
    }
    if point.name == candidates[0] {
        backups.warn_of_newer(&point.name, &options.point);
    }
    #[cfg(feature = "products")]
    if options.keep_offsets {
        readers::check_no_view(cluster, name).await?;
        let stored = in_place::run(global, cluster, &backups, (&point, &topic)).await?;
        return show(global, name, (&point, &topic), stored);
    }
    if topic.name == **name {
        readers::check(cluster, &point, &topic.name).await?;
    }
    let (new, changes) = plan(global, (&point, &topic), name);
    cluster.recreate_topic(&new, None).await?;
    let filled = async {
        let stored = fill(
            cluster,
            &backups,
            (&point, &topic),
            Str::from(name.as_str()),
        )
        .await?;
        cluster.alter_topic(name, &changes).await?;
        Ok::<_, Failure>(stored)
    };
    let stored = filled.await.inspect_err(|_| {
        warn(&format!(
            "topic {name} is incomplete; delete it before you try again"
        ));
    })?;
    show(global, name, (&point, &topic), stored)?;
    say(
        global,
        "it is a new topic, whose offsets start at 0   ·   move a group to a time: mainstem group reset --help",
    );
    Ok(())
}

fn show(
    global: &Global,
    name: &str,
    (point, topic): (&RestorePoint, &TopicImage),
    stored: u64,
) -> Result<(), Failure> {
    let row = vec![
        json!(name),
        json!(topic.partitions.len()),
        json!(stored),
        json!(rfc3339(point.name.time_ms)),
    ];
    Ok(rows(global, COLUMNS, &[row])?)
}

async fn url(cluster: &Cluster, options: &TopicRestoreOptions) -> Result<String, Failure> {
    if let Some(url) = &options.bucket {
        return Ok(url.clone());
    }
    let own = status(cluster).await?.map(|it| it.bucket);
    own.ok_or_else(|| Failure::usage("this cluster has no bucket", "name one: --bucket URL"))
}

/// The topic to fill, and the changes that then give it its old properties.
fn plan(
    global: &Global,
    (point, topic): (&RestorePoint, &TopicImage),
    name: &str,
) -> (NewTopic, Vec<ConfigChange>) {
    let own = point
        .image
        .config(&ConfigResource::topic(&topic.name))
        .into_iter()
        .flat_map(|it| it.iter());
    let mut own = own
        .map(|(name, value)| (name.to_string(), value.to_string()))
        .collect::<BTreeMap<_, _>>();
    // A contract and a table belong to the old name.
    for (property, _) in own.extract_if(.., |it, _| {
        topic.name != name && it.starts_with("mainstem.")
    }) {
        say(
            global,
            &format!("the copy doesn't get the property {property}"),
        );
    }
    // The records may be what has expired in the original.
    if topic.name != name && may_expire(point, topic, &own) {
        own.insert("retention.ms".to_owned(), "-1".to_owned());
        say(
            global,
            "the copy has retention.ms=-1, so that its old records stay; delete it when you are done",
        );
    }
    // A contract comes last too. A long history needs its tier from the start.
    let early = own.extract_if(.., |name, _| {
        ["remote.", "local.", "segment.", "retention."]
            .iter()
            .any(|it| name.starts_with(it))
    });
    // A partition that was being moved had more. A standalone node had no choice.
    let replicas = topic.partitions.iter().map(|it| it.replicas.len()).min();
    let replicas = replicas.filter(|_| point.image.brokers().count() > 1);
    let new = NewTopic {
        name: name.to_owned(),
        partitions: topic.partitions.len().try_into().ok(),
        replication_factor: replicas.and_then(|it| it.try_into().ok()),
        configs: early
            .chain(WHILE_FILLING.map(|(name, value)| (name.to_owned(), value.to_owned())))
            .collect(),
    };

    let resets = WHILE_FILLING
        .iter()
        .filter(|it| !own.contains_key(it.0))
        .map(|it| ConfigChange::Delete(it.0.to_owned()));
    let changes = Vec::from_iter(
        resets.chain(
            own.clone()
                .into_iter()
                .map(|(name, value)| ConfigChange::Set(name, value)),
        ),
    );
    (new, changes)
}

/// True if a record of the backup has expired by now, or does so soon.
fn may_expire(point: &RestorePoint, topic: &TopicImage, own: &BTreeMap<String, String>) -> bool {
    let retention_ms = own
        .get("retention.ms")
        .map_or(Ok(7 * DAY_MS), |it| it.parse())
        .unwrap_or(-1);
    let heads = (0..)
        .take(topic.partitions.len())
        .filter_map(|it| head_store::head(&point.image, (topic.id, it)));
    let oldest_ms = heads.filter_map(|it| it.oldest_ms()).min();
    retention_ms >= 0
        && oldest_ms.is_some_and(|it| now_ms() - it + DAY_MS.min(retention_ms / 2) > retention_ms)
}

async fn newest_with(
    backups: &Backups,
    candidates: &[PointName],
    name: &str,
) -> Result<(RestorePoint, Arc<TopicImage>), Failure> {
    for candidate in candidates {
        let point = RestorePoint::load(&backups.store, candidate).await?;
        if let Some(topic) = point.image.topic(name).cloned() {
            return Ok((point, topic));
        }
    }
    Err(Failure::with_hint(
        format!("no backup in {} has a topic {name}", backups.url),
        "check the name; a deleted topic stays in the bucket for backup.retention.ms",
    ))
}

/// Returns the number of records.
async fn fill(
    cluster: &Cluster,
    backups: &Backups,
    (point, topic): (&RestorePoint, &TopicImage),
    name: Str,
) -> Result<u64, Failure> {
    let producer = Producer::new(
        cluster,
        ProducerOptions {
            stop_at_failure: true,
            ..ProducerOptions::default()
        },
    );
    let (mut deliveries, mut stored) = (Deliveries::default(), 0);
    let unsent = |error: SendError| Failure::no(error.to_string());
    for index in (0..).take(topic.partitions.len()) {
        let head = head_store::head(&point.image, (topic.id, index)).unwrap_or_default();
        let key_prefix = KeyPrefix::new(&backups.store, &point.name.cluster, (topic.id, index));
        let (list, mut chunks) = (
            Manifest::of(&key_prefix, &head).await?,
            download(&key_prefix, &head, head.start),
        );
        while let Some(chunk) = chunks.try_next().await? {
            for batch in chunk.committed(head.start, &list) {
                let records = rebuilt(&batch.map_err(BucketError::log)?, head.start)
                    .map_err(BucketError::log)?;
                if !records.is_empty() {
                    stored += u64::from(records.count().unsigned_abs());
                    deliveries.push(
                        producer
                            .send_batch(&(name.clone(), index), records)
                            .await
                            .map_err(unsent)?,
                    );
                }
            }
            deliveries.check().map_err(unsent)?;
        }
    }
    deliveries.settle().await.map_err(unsent)?;
    Ok(stored)
}

/// The same records and codec, without the old producer and the gaps of compaction.
fn rebuilt(records: &Records, start: i64) -> Result<BatchBuilder, BatchError> {
    let mut builder = BatchBuilder::new(BatchOptions {
        codec: records.header().attributes.codec()?,
        ..BatchOptions::default()
    });
    for record in records.iter() {
        let record = record?;
        if record.offset >= start {
            let headers = Vec::from_iter(record.headers.iter().map(|it| (it.key, it.value)));
            builder.append(record.timestamp, record.key, record.value, &headers);
        }
    }
    Ok(builder)
}
