//! Uploads the partitions that a node has led at the cut, within limits for memory, rate and time.

use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use mainstem_backup::{
    BackupEpoch, BucketError, KeyPrefix, ObjectRef, Packs, PartitionHead, Read, RetentionPolicy,
    StoreFuture, Upload, UploadSource, head_store, repair_times,
};
use mainstem_metadata::{MetadataImage, backup as keys};
use mainstem_stdx::lock;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use super::limits::{FAILURES_MAX, REMOTE_SEGMENTS_MAX, TIME_REPAIR, UNPACKED_MAX, UPLOADS_MAX};
use crate::bucket::Bucket;
use crate::deployment::peers::asks::Named;
use crate::limits::HOLDS_WAIT;
use crate::node::Node;
use crate::observe::holds::Holds;
use crate::replica::partition::Partition;
use crate::replica::partition::Pinned;
use crate::runtime::tasks::spawn_blocking;

const BEHIND: &str = "the upload is still catching up";

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) partition: Named,
    /// The start of the old head, and the new head if it differs.
    pub(super) advance: Option<(i64, PartitionHead)>,
    /// Why the head hasn't reached the cut.
    pub(super) problem: Option<String>,
}

struct Uploads {
    node: Arc<Node>,
    bucket: Arc<Bucket>,
    stamp: BackupEpoch,
    folder: String,
    packs: Option<Arc<Packs>>,
    image: Arc<MetadataImage>,
    /// They are requested at most once in a round. `None` if that has failed.
    holds: tokio::sync::OnceCell<Option<Holds>>,
    remote_segments: Arc<Semaphore>,
    /// Nothing counts until the round ends, so a large backlog takes several.
    deadline: Instant,
    bytes_per_second: f64,
    /// When the rate allows the next remote segment.
    next_at: Mutex<Instant>,
    failures: Mutex<Vec<BucketError>>,
}

struct PartitionSource<'a>(&'a Uploads, &'a Pinned);

/// A remote segment that counts against the limit until the store has let go of it.
struct Counted {
    bytes: Bytes,
    _permit: Option<OwnedSemaphorePermit>,
}

pub(super) async fn upload_all(
    node: Arc<Node>,
    bucket: Arc<Bucket>,
    stamp: BackupEpoch,
    pinned: Vec<Pinned>,
) -> Vec<Outcome> {
    let image = node.metadata.load_full();
    let (mut keyed, mut changed) = (Vec::new(), 0);
    for it in pinned {
        let head = head_store::head(&image, it.led.id()).unwrap_or_default();
        let (list, backlog) = (head.list.as_ref(), it.cut.offsets.end - head.end);
        let (last_turn, pack) = (
            list.and_then(ObjectRef::stamp),
            list.and_then(ObjectRef::pack),
        );
        // Compaction waits for the first ones. Those that had no turn for longest follow, pack by pack, and small backlogs go before large ones.
        keyed.push((
            (
                !it.led.is_compacted(),
                last_turn,
                pack.map(str::to_owned),
                backlog,
            ),
            it,
        ));
        changed += usize::from(backlog > 0);
    }
    keyed.sort_by(|one, other| one.0.cmp(&other.0));
    let folder = head_store::folder(&image, &node.cluster_id);
    let packs = (changed > UNPACKED_MAX)
        .then(|| Arc::new(Packs::new(&bucket.store, &folder, &stamp, node.node_id)));
    let uploads = Uploads {
        stamp,
        folder,
        packs,
        holds: tokio::sync::OnceCell::new(),
        remote_segments: Arc::new(Semaphore::new(REMOTE_SEGMENTS_MAX)),
        deadline: Instant::now() + bucket.config.age_max() / 2,
        bytes_per_second: node
            .effective(&image)
            .number("remote.log.manager.copy.max.bytes.per.second")
            .max(1) as f64,
        next_at: Mutex::new(Instant::now()),
        failures: Mutex::default(),
        image,
        node,
        bucket,
    };
    let each = stream::iter(keyed.into_iter().map(|it| it.1)).map(|it| uploads.upload(it).boxed());
    let mut outcomes: Vec<_> = each.buffer_unordered(UPLOADS_MAX).boxed().collect().await;
    if let Some(packs) = &uploads.packs
        && let Err(error) = packs.finish().await
    {
        for it in &mut outcomes {
            if it.advance.take_if(|(_, head)| !head.is_tiered).is_some() {
                it.problem = Some(error.to_string());
            }
        }
    }
    Box::pin(uploads.repair_times(&mut outcomes)).await;
    outcomes
}

impl Uploads {
    /// One partition at a time, so that a single remote segment is in memory.
    async fn repair_times(&self, outcomes: &mut [Outcome]) {
        let deadline = self.deadline.min(Instant::now() + TIME_REPAIR);
        let goes_on = || Instant::now() < deadline;
        for it in outcomes.iter_mut().filter(|it| it.problem.is_none()) {
            let id = it.partition.into();
            let stored = || head_store::head(&self.image, id).map(|old| (old.start, old));
            let Some((old_start, head)) = it.advance.clone().or_else(stored) else {
                continue;
            };
            if !head.needs_time_repair() || !goes_on() {
                continue;
            }
            let key_prefix = KeyPrefix::new(&self.bucket.store, &self.folder, id);
            match repair_times((key_prefix, self.stamp), &head, &goes_on).await {
                Ok(next) => {
                    if !next.needs_time_repair() {
                        tracing::info!(topic = %id.0, partition = id.1, "checked the time index in the bucket");
                    }
                    it.advance = Some((old_start, next));
                }
                Err(error) => {
                    tracing::warn!(%error, "can't check a time index in the bucket; the next round tries again");
                }
            }
        }
    }

    async fn first_held(&self, partition: &Partition) -> i64 {
        let request = async || {
            let Some(source) = &self.node.config.holds else {
                return Some(Holds::default());
            };
            let (reply, holds) = tokio::sync::oneshot::channel();
            source.request(Box::new(move |holds| drop(reply.send(holds))));
            tokio::time::timeout(HOLDS_WAIT, holds)
                .await
                .ok()?
                .ok()
                .map(Holds::new)
        };
        let holds = self.holds.get_or_init(request).await.as_ref();
        holds.map_or(0, |it| it.first_held(&partition.topic, partition.index))
    }

    async fn upload(&self, pinned: Pinned) -> Outcome {
        let (id, image, mut cut) = (pinned.led.id(), &*self.image, (*pinned.cut).clone());
        let now_ms = self.node.clock.steady_ms();
        // By a wrong clock, records may look expired that aren't.
        if let RetentionPolicy::Tiered { retention_ms, .. } = &mut cut.policy
            && !self.node.clock.is_confirmed()
        {
            *retention_ms = -1;
        }
        let old = head_store::head(image, id).unwrap_or_default();
        if let RetentionPolicy::Tiered {
            retention_ms: retention_ms @ 0..,
            first_held,
            ..
        } = &mut cut.policy
            && pinned.led.retention_yields()
        {
            *first_held = match old.may_be_older_than(now_ms - *retention_ms) {
                true => self.first_held(&pinned.led).await,
                false => 0,
            };
        }
        let key_prefix = KeyPrefix::new(&self.bucket.store, &self.folder, id);
        let upload = Upload {
            key_prefix: self.packs.iter().fold(key_prefix, KeyPrefix::with_packs),
            stamp: self.stamp,
            cut: &cut,
            source: &PartitionSource(self, &pinned),
            now_ms,
            complete_ms: keys::number(image, keys::COMPLETE).unwrap_or(0),
        };
        let (mut head, mut problem) = (
            old.clone(),
            lock(&self.failures).get(FAILURES_MAX - 1).cloned(),
        );
        if problem.is_none() {
            problem = upload.run(&mut head).await.err();
            match &problem {
                Some(BucketError::Batch { offset, .. }) => pinned.led.suspect(*offset),
                Some(error @ BucketError::Store { .. }) => lock(&self.failures).push(error.clone()),
                _ => {}
            }
        }
        Outcome {
            partition: id.into(),
            advance: (head != old).then_some((old.start, head)),
            problem: problem.map(|it| it.to_string()),
        }
    }
}

impl UploadSource for PartitionSource<'_> {
    fn read(&self, offsets: Range<i64>) -> StoreFuture<'_, Read> {
        let (uploads, pinned) = (self.0, self.1.clone());
        Box::pin(async move {
            let _permit = uploads.remote_segments.clone().acquire_owned().await.ok();
            // A compacted log may have changed by the next round, and would start again.
            let deadline = (!pinned.led.is_compacted()).then_some(uploads.deadline);
            if deadline.is_some_and(|it| it < Instant::now()) {
                return Err(BucketError::log(BEHIND));
            }
            let read = spawn_blocking(move || pinned.read(offsets));
            let mut read = read
                .await
                .map_err(BucketError::log)?
                .map_err(BucketError::log)?;
            if let Read::Batches(slice) = &mut read {
                let bytes = std::mem::take(&mut slice.bytes);
                uploads.pace(bytes.len(), deadline).await?;
                slice.bytes = Bytes::from_owner(Counted { bytes, _permit });
            }
            Ok(read)
        })
    }
}

impl Uploads {
    async fn pace(&self, bytes: usize, deadline: Option<Instant>) -> Result<(), BucketError> {
        let turn = {
            let mut next_at = lock(&self.next_at);
            let turn = Instant::now().max(*next_at);
            *next_at = turn + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second);
            turn
        };
        if deadline.is_some_and(|it| turn > it) {
            sleep_until(self.deadline).await;
            return Err(BucketError::log(BEHIND));
        }
        sleep_until(turn).await;
        Ok(())
    }
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}
