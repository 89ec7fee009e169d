//! `mainstem topic restore --keep-offsets`: the topic comes back as a mirror of its backup, and is then failed over.
//!
//! So it has the lineage and the batches of the deleted topic, rejects producers until it is whole, and skips the offsets that are lost.

use futures::TryStreamExt;
use mainstem_backup::restore::download;
use mainstem_backup::{KeyPrefix, RestorePoint, head_store};
use mainstem_client::{ClientError, Cluster, OffsetSpec};
use mainstem_metadata::{ConfigResource, TopicImage};
use mainstem_mirror::{
    Link, LinkCommand, LinkSettings, Mirrored, SourceTopic, range, send, statuses,
};
use mainstem_protocol::batch::{SEAL_OFFSETS, batches};

use crate::cli::Global;
use crate::commands::backup;
use crate::commands::bucket::Backups;
use crate::commands::mirror::wait_until_open;
use crate::failure::Failure;
use crate::limits::MIRROR_START;
use crate::output::{say, warn};

/// Returns the number of records that this run has copied.
pub(super) async fn run(
    global: &Global,
    cluster: &Cluster,
    backups: &Backups,
    (point, topic): (&RestorePoint, &TopicImage),
) -> Result<u64, Failure> {
    let (link, names) = (
        format!(
            "restore-{:08x}",
            crc32c::crc32c(topic.id.to_string().as_bytes())
        ),
        [topic.name.to_string()],
    );
    let found = statuses(cluster)
        .await?
        .into_iter()
        .find(|it| it.name == link);
    if found.is_none() {
        let created = Link {
            settings: LinkSettings { from: backups.url.clone(), ..LinkSettings::default() },
            source_id: Link::FROM_BACKUP.to_owned(),
            adopts: false,
            paused: Some("mainstem topic restore --keep-offsets fills its topic; if that has ended, run it again".to_owned()),
        };
        send(cluster, &link, &LinkCommand::Create(created)).await?;
    }
    let filled = async {
        let mut stored = 0;
        if found.is_none_or(|it| it.topics.values().all(|it| it.phase().follows())) {
            let source = described(point, topic);
            send(
                cluster,
                &link,
                &LinkCommand::Mirror(Link::FROM_BACKUP.to_owned(), vec![source]),
            )
            .await?;
            for index in (0..).take(topic.partitions.len()) {
                stored += fill(cluster, backups, (point, topic), index).await?;
            }
            send(
                cluster,
                &link,
                &LinkCommand::Failover {
                    topics: Vec::new(),
                    gap: SEAL_OFFSETS,
                },
            )
            .await?;
        }
        wait_until_open(global, cluster, &link, &names, MIRROR_START)
            .await?
            .map_err(Failure::no)?;
        trim(cluster, (point, topic)).await?;
        send(
            cluster,
            &link,
            &LinkCommand::Delete {
                deletes_topics: false,
            },
        )
        .await?;
        Ok::<_, Failure>(stored)
    };
    let stored = filled.await.inspect_err(|_| {
        warn(&format!("topic {} is incomplete; run this again to go on, or give up: mainstem mirror delete {link} --with-topics", topic.name));
    })?;
    // Until a backup has the gap, another restore would use the same offsets again.
    if let Some(status) = backup::status(cluster).await?.filter(|it| !it.is_drill) {
        let _ = backup::begin(cluster, &status).await; // without the right, the next periodic one follows
    }
    say(
        global,
        "it has its old offsets, so its readers continue   ·   if a source connector fills it: mainstem reconcile SOURCE --repair   ·   the offsets of consumer groups were deleted with it: mainstem group reset --help",
    );
    Ok(stored)
}

fn described(point: &RestorePoint, topic: &TopicImage) -> SourceTopic {
    let own = point.image.config(&ConfigResource::topic(&topic.name));
    let own = own.into_iter().flat_map(|it| it.iter());
    SourceTopic {
        name: topic.name.to_string(),
        origin: topic.id.to_string(),
        lineage: Some(Mirrored::lineage(&point.image, topic.id)),
        partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
        growths: topic.growths(),
        properties: own
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect(),
    }
}

async fn fill(
    cluster: &Cluster,
    backups: &Backups,
    (point, topic): (&RestorePoint, &TopicImage),
    index: i32,
) -> Result<u64, Failure> {
    let (id, place) = ((topic.id, index), (topic.name.clone(), index));
    let (head, key_prefix) = (
        head_store::head(&point.image, id).unwrap_or_default(),
        KeyPrefix::new(&backups.store, &point.name.cluster, id),
    );
    let from = range(cluster, &place, OffsetSpec::Latest)
        .await?
        .end
        .max(head.start);
    let (mut chunks, mut stored) = (download(&key_prefix, &head, from), 0);
    while let Some(chunk) = chunks.try_next().await? {
        let bytes = chunk.read(from..head.end, usize::MAX, false).bytes;
        let data = batches(&bytes)
            .flatten()
            .filter(|it| !it.0.attributes.is_control());
        stored += data
            .map(|it| u64::from(it.0.record_count.unsigned_abs()))
            .sum::<u64>();
        if !bytes.is_empty() {
            cluster.append_batches((&topic.name, index), bytes).await?;
        }
    }
    Ok(stored)
}

/// The first batch may have records that were deleted before the backup.
async fn trim(
    cluster: &Cluster,
    (point, topic): (&RestorePoint, &TopicImage),
) -> Result<(), ClientError> {
    for index in (0..).take(topic.partitions.len()) {
        if let Some(head) =
            head_store::head(&point.image, (topic.id, index)).filter(|it| it.start > 0)
        {
            match cluster.delete_records(&topic.name, index, head.start).await {
                // A compacted topic has no deletions by offset.
                Err(error)
                    if error.code() == Some(mainstem_protocol::ErrorCode::PolicyViolation) => {}
                deleted => deleted?,
            }
        }
    }
    Ok(())
}
