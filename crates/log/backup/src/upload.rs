//! Brings the copy of one partition up to a cut.
//!
//! Remote segments end at any batch, and batches are the same on all replicas. So nothing is rolled, and a new leader continues exactly where the
//! old one has stopped.

use std::ops::Range;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use mainstem_storage::{Log, LogSlice};

use crate::error::BucketError;
use crate::head::{Oldest, PartitionHead};
use crate::key_prefix::{BackupEpoch, KeyPrefix, ObjectRef, Writer};
use crate::limits::{
    COMPACTED_SLACK_BYTES, PACKED_ROUNDS_MAX, REMOTE_SEGMENTS_IN_FLIGHT, SMALL_REMOTE_SEGMENT_BYTES,
};
use crate::manifest::Manifest;
use crate::remote_segment::Scan;
use crate::store::StoreFuture;

/// A leader's log at the moment of a round's cut.
#[derive(Clone, Debug)]
pub struct UploadCut {
    /// From the local start to the high watermark.
    pub offsets: Range<i64>,
    epochs: Vec<(i32, i64)>,
    bytes: u64,
    pub policy: RetentionPolicy,
}

/// What the copy keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionPolicy {
    /// The same offsets as the log.
    Plain,
    /// That too. No pass of compaction may begin between the cut and the end of the upload.
    Compacted { delete_retention_ms: i64 },
    /// More than the log. -1 means no limit.
    Tiered {
        retention_ms: i64,
        retention_bytes: i64,
        /// Age deletes no record from this offset on.
        first_held: i64,
    },
}

/// Reads the log for an upload.
pub trait UploadSource: Sync {
    /// Returns the batches of about one remote segment.
    fn read(&self, offsets: Range<i64>) -> StoreFuture<'_, Read>;
}

pub enum Read {
    Batches(LogSlice),
    /// Retention or DeleteRecords was faster.
    DeletedBelow(i64),
}

pub struct Upload<'a> {
    pub key_prefix: KeyPrefix,
    pub stamp: BackupEpoch,
    pub cut: &'a UploadCut,
    pub source: &'a dyn UploadSource,
    pub now_ms: i64,
    /// When all partitions were last uploaded.
    pub complete_ms: i64,
}

enum Sent {
    /// With true if it contains the list's last remote segment.
    Segment(ObjectRef, Scan, bool),
    DeletedBelow(i64),
}

impl UploadCut {
    pub fn of(log: &Log, high_watermark: i64, policy: RetentionPolicy) -> Self {
        let offsets = log.log_start()..high_watermark.max(log.log_start());
        Self {
            epochs: log.epochs().below(offsets.end).to_vec(),
            offsets,
            bytes: log.size_bytes(),
            policy,
        }
    }

    fn epoch_of(&self, offset: i64) -> Option<i32> {
        self.epochs.iter().rfind(|it| it.1 <= offset).map(|it| it.0)
    }
}

impl Upload<'_> {
    /// Makes `head` the next one. After an error, it may still have advanced.
    pub async fn run(&self, head: &mut PartitionHead) -> Result<(), BucketError> {
        let local = &self.cut.offsets;
        let mut next = head.clone();
        next.is_tiered = matches!(self.cut.policy, RetentionPolicy::Tiered { .. });
        if !(head.is_tiered && next.is_tiered) {
            next.start = head.start.max(local.start);
        }
        let has_diverged = !head.is_continued_by(local.clone(), |it| self.cut.epoch_of(it));
        if has_diverged {
            next.start = next.start.min(local.start);
        }
        let is_bloated = matches!(self.cut.policy, RetentionPolicy::Compacted { .. })
            && head.bytes > 2 * self.cut.bytes + COMPACTED_SLACK_BYTES;
        let is_spoiled = next.lost_below.take() > Some(local.start) || has_diverged;
        let must_rewind = is_spoiled || is_bloated;
        let must_unpack = head.is_packed() && (next.is_tiered || self.is_quiet(head));
        if !must_rewind && !must_unpack && head.end == local.end && !self.has_expired(&next) {
            *head = next;
            return Ok(());
        }
        let mut writer = Writer::new(self.key_prefix.clone(), self.stamp);
        // Fetches from the tier need an object for each remote segment.
        if !next.is_tiered && !must_unpack {
            writer = writer.packing();
        }
        let mut list = self.open(&mut next, must_rewind).await?;
        let (start, has_lost_list) = (next.start, !must_rewind && next.end < head.end);
        let mut copied = self.copy(&writer, &mut list, &mut next).await;
        if copied == Ok(false) {
            list = self.start_anew(&mut next);
            copied = self.copy(&writer, &mut list, &mut next).await;
        }
        if copied.is_ok() {
            list.written_ms = self.now_ms;
        } else if !is_spoiled && !has_lost_list && next.end <= head.end {
            // The old copy is sound, and the new one has no more.
            return copied.map(drop);
        }
        if next.start > start.max(local.start) {
            // A reader's position at the cut may be among those records.
            let outrun = BucketError::log("records were deleted before they were uploaded");
            // The local start says nothing about the history below it.
            if head.is_tiered && next.is_tiered {
                return Err(outrun);
            }
            copied = Err(outrun);
        }
        *head = self.close(&writer, list, next).await?;
        copied.map(drop)
    }

    /// True if the head has no new records, and a list from long ago.
    fn is_quiet(&self, head: &PartitionHead) -> bool {
        let written = head.list.as_ref().and_then(ObjectRef::stamp);
        let is_recent = |it: BackupEpoch| {
            it.generation == self.stamp.generation
                && it.round + PACKED_ROUNDS_MAX > self.stamp.round
        };
        head.end == self.cut.offsets.end && !written.is_some_and(is_recent)
    }

    /// The list to go on with.
    async fn open(
        &self,
        head: &mut PartitionHead,
        must_rewind: bool,
    ) -> Result<Manifest, BucketError> {
        let local_start = self.cut.offsets.start;
        let has_history = head.start < local_start;
        if (must_rewind && !has_history) || head.end <= head.start {
            return Ok(self.start_anew(head));
        }
        if has_history && head.end < local_start {
            return Err(BucketError::log(format!(
                "neither its leader nor the bucket has the offsets from {} on; elect another leader, or delete the records below {local_start}",
                head.end
            )));
        }
        let mut list = match Manifest::of(&self.key_prefix, head).await {
            Err(error) if error.is_loss() && !has_history => return Ok(self.start_anew(head)),
            Err(error) if error.is_loss() => {
                return Err(BucketError::log(format!(
                    "{error}; put it back, or delete the records below {local_start}"
                )));
            }
            list => list?,
        };
        if must_rewind {
            list.rewind(&self.key_prefix, local_start).await?;
            (head.end, head.oldest) = (local_start, None);
            head.timed_end = head.timed_end.min(local_start);
        }
        Ok(list)
    }

    fn start_anew(&self, head: &mut PartitionHead) -> Manifest {
        head.start = head.start.max(self.cut.offsets.start);
        (head.end, head.oldest) = (head.start.min(self.cut.offsets.end), None);
        head.timed_end = head.end;
        let mut list = Manifest::default();
        list.written_ms = self.now_ms;
        list
    }

    /// Returns false if compaction may have removed a tombstone or a marker whose records are in the list.
    async fn copy(
        &self,
        writer: &Writer,
        list: &mut Manifest,
        head: &mut PartitionHead,
    ) -> Result<bool, BucketError> {
        let is_stale = matches!(self.cut.policy, RetentionPolicy::Compacted { delete_retention_ms }
            if head.end > head.start && self.now_ms - list.written_ms.max(self.complete_ms) >= delete_retention_ms / 2);
        let end = self.cut.offsets.end;
        let first = (head.end, list.growing(self.now_ms).cloned());
        let reads = stream::try_unfold(first, move |(from, growing)| async move {
            if from >= end {
                return Ok(None);
            }
            let read = self.source.read(from..end).await?;
            let (Read::Batches(LogSlice {
                next_offset: next, ..
            })
            | Read::DeletedBelow(next)) = read;
            Ok::<_, BucketError>(Some((self.send(writer, read, from, growing), (next, None))))
        });
        // An error waits for its turn, so that the remote segments before it count.
        let mut sent = reads
            .map(|send| async { send?.await })
            .buffered(REMOTE_SEGMENTS_IN_FLIGHT)
            .boxed();
        while let Some(sent) = sent.try_next().await? {
            match sent {
                Sent::Segment(_, scan, _) if scan.has_gaps && is_stale => return Ok(false),
                Sent::Segment(object, scan, has_grown) => {
                    let is_timed = head.timed_end.max(head.start) >= head.end;
                    head.end = scan.chunks.last().map_or(head.end, |it| it.0.end);
                    if is_timed {
                        head.timed_end = head.end;
                    }
                    list.add(object, scan, has_grown, self.now_ms);
                }
                Sent::DeletedBelow(offset) => {
                    list.interrupt();
                    head.end = offset.min(end);
                    head.start = head.start.max(head.end);
                }
            }
        }
        Ok(true)
    }

    async fn send(
        &self,
        writer: &Writer,
        read: Read,
        from: i64,
        growing: Option<ObjectRef>,
    ) -> Result<Sent, BucketError> {
        let new = match read {
            Read::Batches(slice) => slice.bytes,
            Read::DeletedBelow(offset) => return Ok(Sent::DeletedBelow(offset)),
        };
        let old = match growing {
            // Growing only saves an object, and the sweep reports a loss.
            Some(object) => self.key_prefix.get(&object).await.ok(),
            None => None,
        };
        let body = old
            .as_ref()
            .map_or_else(|| new.clone(), |old| Bytes::from([&old[..], &new].concat()));
        let scan = Scan::of(&body, from).map_err(|cause| BucketError::Batch {
            offset: from,
            cause,
        })?;
        let is_last = scan
            .chunks
            .last()
            .is_some_and(|it| it.0.end >= self.cut.offsets.end);
        let object = match is_last && (body.len() as u64) < SMALL_REMOTE_SEGMENT_BYTES {
            true => writer.put_small("log", body).await?,
            false => writer.put_summed("log", body, scan.crc()).await?,
        };
        Ok(Sent::Segment(object, scan, old.is_some()))
    }

    /// Applies retention, and stores the list.
    async fn close(
        &self,
        writer: &Writer,
        mut list: Manifest,
        mut head: PartitionHead,
    ) -> Result<PartitionHead, BucketError> {
        head.stable = list.first_open().unwrap_or(head.end);
        head.epoch = self.cut.epoch_of(head.end - 1).unwrap_or(-1);
        // These aren't read, so DeleteRecords gets past a lost page.
        list.pages.retain(|it| it.0.end > head.start);
        head.bytes = list.extent().bytes;
        if list.pages.is_empty() || head.oldest.is_none() || self.has_expired(&head) {
            let mut drops = |remote_segment: Oldest| {
                head.oldest = Some(remote_segment);
                let has_expired = self.has_expired(&head);
                if has_expired {
                    (head.start, head.bytes) = (
                        head.start.max(remote_segment.end),
                        head.bytes - remote_segment.bytes,
                    );
                }
                has_expired
            };
            head.oldest = list.trim(writer, &mut drops).await?;
        }
        head.list = list.store(writer).await?;
        Ok(head)
    }

    /// Whether the oldest remote segment must go.
    fn has_expired(&self, head: &PartitionHead) -> bool {
        head.oldest
            .is_some_and(|remote_segment| match self.cut.policy {
                _ if remote_segment.end <= head.start => true,
                RetentionPolicy::Tiered {
                    retention_ms,
                    retention_bytes,
                    first_held,
                } => {
                    let is_old = retention_ms >= 0
                        && remote_segment.end <= first_held
                        && self.now_ms.saturating_sub(remote_segment.newest_ms) > retention_ms;
                    is_old
                        || u64::try_from(retention_bytes).is_ok_and(|limit| {
                            head.bytes.saturating_sub(remote_segment.bytes) >= limit
                        })
                }
                RetentionPolicy::Plain | RetentionPolicy::Compacted { .. } => false,
            })
    }
}
