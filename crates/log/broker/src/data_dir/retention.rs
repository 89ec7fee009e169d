//! Deletes the expired segments of all partitions, and makes room before the disk is full.

use std::sync::Arc;

use mainstem_access::own_names::TRASH_PREFIX;

use super::space::DiskSpace;
use crate::observe::holds::Holds;
use crate::replica::partition::{ExhaustedResource, Partition, PartitionError};

/// One check of the retention.
pub(super) struct RetentionPass<'a> {
    pub(super) partitions: Vec<Arc<Partition>>,
    pub(super) space: &'a DiskSpace,
    pub(super) now_ms: i64,
}

impl RetentionPass<'_> {
    /// Deletes what no hold can keep. Returns true if more could go, unless it is held.
    pub(super) fn without_holds(&self) -> bool {
        self.partitions
            .iter()
            .for_each(|it| retire(it, self.space, self.now_ms, 0));
        (self.partitions.iter()).any(|it| it.has_retired(self.now_ms, i64::MAX))
    }

    /// On a disk with little room, the jobs that hold the most lose their input.
    pub(super) fn with_holds(&self, mut holds: Holds) {
        loop {
            for it in &self.partitions {
                retire(
                    it,
                    self.space,
                    self.now_ms,
                    holds.first_held(&it.topic, it.index),
                );
            }
            self.space.look();
            if !self.space.is_low() {
                return;
            }
            let expired = Vec::from_iter(
                self.partitions
                    .iter()
                    .filter_map(|it| it.expired(self.now_ms)),
            );
            let Some(job) = holds.release_largest(&expired, self.space.worth_freeing()) else {
                return;
            };
            tracing::warn!(%job, "the disk is almost full, so the expired input that a job hasn't read is deleted, and the job stops");
        }
    }

    /// Deletes the largest copies of dropped rows, until the disk has room. Nothing reads them, so they go before any input.
    pub(super) fn empty_trash(&self) {
        let trash = self
            .partitions
            .iter()
            .filter(|it| it.topic.starts_with(TRASH_PREFIX));
        let mut trash = Vec::from_iter(trash.map(|it| (it.size_bytes(), it)));
        trash.sort_by_key(|it| std::cmp::Reverse(it.0));
        for (bytes, partition) in trash {
            if !self.space.is_low() || bytes < self.space.worth_freeing() {
                return;
            }
            tracing::warn!(topic = %partition.topic, bytes, "the disk is almost full, so dropped rows are deleted early");
            retire(partition, self.space, i64::MAX, i64::MAX);
            self.space.look();
        }
    }
}

fn retire(partition: &Arc<Partition>, space: &DiskSpace, now_ms: i64, first_held: i64) {
    if !partition.has_retired(now_ms, first_held) {
        return;
    }
    let before = partition.size_bytes();
    match partition.retire(now_ms, first_held) {
        Ok(Ok(())) => space.note_deleted(before.saturating_sub(partition.size_bytes())),
        Ok(Err(error)) => {
            tracing::warn!(topic = %partition.topic, %error, "can't remove old segments");
        }
        Err(PartitionError::Deleted) => {} // deleted meanwhile
        Err(refusal) if refusal.lacks() == Some(ExhaustedResource::Room) => {} // other partitions may make room first
        Err(refusal) => {
            tracing::error!(topic = %partition.topic, error = refusal.to_string(), "retention failed");
        }
    }
}
