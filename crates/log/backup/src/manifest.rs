//! The list of a partition's remote segments. The older ones are on pages, which are lists without pages.
//!
//! Invariant: a remote segment moves to a page only after its transactions have ended, because an abort changes its row.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::error::BucketError;
use crate::head::{Oldest, PartitionHead};
use crate::key_prefix::{KeyPrefix, ObjectRef, Writer};
use crate::limits::{PAGE_REMOTE_SEGMENTS, REMOTE_SEGMENT_GROWTH_MS, SMALL_REMOTE_SEGMENT_BYTES};
use crate::remote_segment::{ChunkSummary, RemoteSegment, Scan, Step};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    pub pages: Vec<(ChunkSummary, ObjectRef)>,
    /// They follow the pages.
    #[serde(rename = "pieces")]
    pub remote_segments: Vec<RemoteSegment>,
    /// The first offset of each producer's open transaction.
    pub(crate) open: BTreeMap<i64, i64>,
    /// True if the next batches may join the last remote segment.
    may_grow: bool,
    /// When it was last written.
    pub(crate) written_ms: i64,
}

impl Manifest {
    pub async fn load(key_prefix: &KeyPrefix, object: &ObjectRef) -> Result<Self, BucketError> {
        let body = key_prefix.get(object).await?;
        serde_json::from_slice(&body)
            .map_err(|cause| BucketError::damaged(&key_prefix.key(&object.name), cause))
    }

    pub async fn of(key_prefix: &KeyPrefix, head: &PartitionHead) -> Result<Self, BucketError> {
        match &head.list {
            Some(object) => Self::load(key_prefix, object).await,
            None => Ok(Self::default()),
        }
    }

    pub fn extent(&self) -> ChunkSummary {
        let pages = self.pages.iter().map(|it| it.0);
        pages
            .chain(self.remote_segments.iter().map(RemoteSegment::extent))
            .fold(ChunkSummary::EMPTY, ChunkSummary::then)
    }

    pub(crate) fn first_open(&self) -> Option<i64> {
        self.open.values().min().copied()
    }

    /// The last remote segment, if the next batches should join it.
    pub(crate) fn growing(&self, now_ms: i64) -> Option<&ObjectRef> {
        let last = self.remote_segments.last().filter(|_| self.may_grow)?;
        let is_young =
            last.extent().max_timestamp >= 0 && now_ms - last.begun_ms < REMOTE_SEGMENT_GROWTH_MS;
        (is_young && last.object.bytes < SMALL_REMOTE_SEGMENT_BYTES).then_some(&last.object)
    }

    /// With `has_grown`, the new remote segment replaces the last one.
    pub(crate) fn add(&mut self, object: ObjectRef, scan: Scan, has_grown: bool, now_ms: i64) {
        let old = self.remote_segments.pop_if(|_| has_grown);
        let (begun_ms, aborted) = old.map_or((now_ms, Vec::new()), |it| (it.begun_ms, it.aborted));
        self.remote_segments.push(RemoteSegment {
            object,
            epoch: scan.epoch,
            begun_ms,
            chunks: scan.chunks,
            aborted,
            lacks_times: scan.lacks_times,
        });
        self.may_grow = true;
        for (step, producer, offset) in scan.steps {
            if step == Step::Write {
                self.open.entry(producer).or_insert(offset);
            } else if let (Some(first), Step::Abort) = (self.open.remove(&producer), step) {
                let touched = self
                    .remote_segments
                    .iter_mut()
                    .rev()
                    .take_while(|it| it.extent().end > first);
                for remote_segment in touched {
                    if remote_segment
                        .chunks
                        .iter()
                        .any(|(it, _)| first < it.end && it.end <= offset)
                    {
                        remote_segment.aborted.push((producer, first, offset));
                    }
                }
            }
        }
    }

    /// The next batches won't follow the last ones, so no marker can be expected.
    pub(crate) fn interrupt(&mut self) {
        self.open.clear();
        self.may_grow = false;
    }

    /// Drops everything from `offset` on. A batch starts there.
    pub(crate) async fn rewind(
        &mut self,
        key_prefix: &KeyPrefix,
        offset: i64,
    ) -> Result<(), BucketError> {
        if let Some(at) = self.pages.iter().position(|it| it.0.end >= offset) {
            self.remote_segments = Self::load(key_prefix, &self.pages[at].1)
                .await?
                .remote_segments;
            self.pages.truncate(at);
        }
        if let Some(at) = self
            .remote_segments
            .iter()
            .position(|it| it.extent().end >= offset)
        {
            self.remote_segments.truncate(at + 1);
            let chunks = &mut self.remote_segments[at].chunks;
            let last = chunks.partition_point(|it| it.0.end < offset);
            chunks.truncate(last + 1);
            chunks[last].0.end = offset;
        }
        self.interrupt();
        Ok(())
    }

    /// Drops remote segments from the start while `drops` agrees. Returns the first one that stays.
    pub(crate) async fn trim(
        &mut self,
        writer: &Writer,
        drops: &mut (dyn FnMut(Oldest) -> bool + Send),
    ) -> Result<Option<Oldest>, BucketError> {
        let mut count = |remote_segments: &[RemoteSegment]| {
            remote_segments
                .iter()
                .take_while(|it| drops(Oldest::of(it)))
                .count()
        };
        while let Some((_, object)) = self.pages.first() {
            let mut remote_segments = Self::load(&writer.key_prefix, object)
                .await?
                .remote_segments;
            let dropped = remote_segments.drain(..count(&remote_segments)).count();
            let Some(oldest) = remote_segments.first().map(Oldest::of) else {
                self.pages.remove(0);
                continue;
            };
            if dropped > 0 {
                self.pages[0] = put_page(writer, remote_segments).await?;
            }
            return Ok(Some(oldest));
        }
        self.remote_segments.drain(..count(&self.remote_segments));
        Ok(self.remote_segments.first().map(Oldest::of))
    }

    /// `None` if it is empty.
    pub(crate) async fn store(
        &mut self,
        writer: &Writer,
    ) -> Result<Option<ObjectRef>, BucketError> {
        self.unpack(writer).await?;
        let stable = self.first_open().unwrap_or(i64::MAX);
        while self
            .remote_segments
            .get(PAGE_REMOTE_SEGMENTS)
            .is_some_and(|it| it.extent().end <= stable)
        {
            let remote_segments = self.remote_segments.drain(..PAGE_REMOTE_SEGMENTS).collect();
            self.pages.push(put_page(writer, remote_segments).await?);
        }
        match self.pages.is_empty() && self.remote_segments.is_empty() {
            true => Ok(None),
            false => writer.put_small("list", self.encode()).await.map(Some),
        }
    }

    /// Gives the remote segments that stay an object of their own.
    async fn unpack(&mut self, writer: &Writer) -> Result<(), BucketError> {
        let others = self.remote_segments.iter_mut().rev();
        for remote_segment in others.skip(writer.packs.is_some().into()) {
            if remote_segment.object.pack().is_some() {
                match writer.key_prefix.get(&remote_segment.object).await {
                    // The sweep reports it.
                    Err(error) if error.is_loss() => {}
                    body => remote_segment.object = writer.put("log", body?).await?,
                }
            }
        }
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let body = serde_json::to_vec(self).expect("a list has only text and numbers");
        body.into()
    }
}

pub(crate) async fn put_page(
    writer: &Writer,
    remote_segments: Vec<RemoteSegment>,
) -> Result<(ChunkSummary, ObjectRef), BucketError> {
    let page = Manifest {
        remote_segments,
        ..Manifest::default()
    };
    Ok((page.extent(), writer.put("list", page.encode()).await?))
}
