//! A partition's side of finding and repairing corruption. `crate::tasks::scrub` and `crate::tasks::replicas::repair` drive it.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use mainstem_protocol::batch::batches;
use mainstem_stdx::lock;
use mainstem_storage::disk::Disk;
use mainstem_storage::{BatchSpan, LogError, ReadError, Scrub, Scrubbed, expire_cuts};

use super::{Isolation, Partition, PartitionError};
use crate::limits::{REPAIR_BYTES, SUSPECTS_MAX};
use crate::runtime::descriptors::patiently;

impl Partition {
    /// Asks for a check of the segment that holds an offset.
    pub(crate) fn suspect(&self, offset: i64) {
        let mut suspects = lock(&self.suspects);
        if suspects.len() < SUSPECTS_MAX {
            suspects.insert(offset);
        }
        self.queue.has_suspects.store(true, Ordering::Release);
        self.queue.suspected.notify_one();
    }

    /// See [`mainstem_storage::Log::distrust`].
    pub(crate) fn distrust(&self) {
        self.lock().local.log.distrust();
    }

    /// The same after a failed read, if the disk may be the cause.
    pub(super) fn suspect_after(&self, offset: i64, error: &ReadError) {
        if let ReadError::Corrupt { .. } | ReadError::Log(LogError::Disk { .. }) = error {
            self.suspect(offset);
        }
    }

    pub(crate) fn take_suspects(&self) -> Vec<i64> {
        Vec::from_iter(std::mem::take(&mut *lock(&self.suspects)))
    }

    /// A pass over the segment that holds `offset`. `None` from the log end on, and for a replica that was given up.
    pub(crate) fn scrub(&self, offset: i64) -> Option<Scrub> {
        let scrub = self.with(|state| {
            Ok(state
                .local
                .log
                .scrub(offset)
                .filter(|_| state.local.follows()))
        });
        scrub.ok().flatten()
    }

    /// This blocks. Fails with [`PartitionError::Outdated`] if the segment has changed.
    pub(crate) fn scrub_step(&self, scrub: &mut Scrub) -> Result<Scrubbed, PartitionError> {
        let scrubbed = scrub.step();
        if matches!(scrubbed, Ok(Scrubbed::Done | Scrubbed::Damaged(_))) && scrub.has_timestamps() {
            self.repair_time_index(scrub);
        }
        match self.with(|state| Ok(state.local.log.has_segment_of(scrub)))? {
            true => Ok(scrubbed?),
            false => Err(PartitionError::Outdated),
        }
    }

    fn repair_time_index(&self, scrub: &Scrub) {
        let _cuts_wait = self.files.read().unwrap_or_else(PoisonError::into_inner);
        let _swaps_wait = lock(&self.removal);
        let (topic, partition, segment) = (&self.topic, self.index, scrub.base_offset());
        match self.with(|state| Ok(state.local.log.repair_time_index(scrub))) {
            Ok(Ok(true)) => tracing::info!(%topic, partition, segment, "repaired a time index"),
            Ok(Err(error)) => {
                tracing::warn!(%topic, partition, segment, %error, "can't repair a time index; the next scrub tries again");
            }
            Ok(Ok(false)) | Err(_) => {}
        }
    }

    /// Replaces the damage that a pass has found by another replica's batches. Returns false if they don't fit. This blocks.
    pub(crate) fn repair_from(
        &self,
        scrub: &mut Scrub,
        theirs: &Bytes,
    ) -> Result<bool, PartitionError> {
        let _cuts_wait = self.files.read().unwrap_or_else(PoisonError::into_inner);
        let _swaps_wait = lock(&self.removal);
        let patch = scrub.fit(theirs);
        self.with(|state| {
            if !(state.local.follows() && state.local.log.has_segment_of(scrub)) {
                return Err(PartitionError::Outdated);
            }
            state.forgive_bad_segment();
            let written = patch.iter().try_for_each(|patch| scrub.repair(patch));
            written.map_err(PartitionError::Repair)
        })?;
        if patch.is_none() {
            return Ok(false);
        }
        let synced = patiently(|| scrub.sync()).inspect_err(|error| self.fail_sync(error));
        synced.map(|()| true).map_err(PartitionError::Repair)
    }

    /// Committed batches for another replica's repair. They end before the first one that is corrupt here. This blocks.
    pub(crate) fn sound_batches(&self, mut from: i64) -> Bytes {
        let mut sound = BytesMut::new();
        while sound.len() < REPAIR_BYTES {
            let wanted = (
                Isolation::Uncommitted,
                from,
                REPAIR_BYTES - sound.len(),
                true,
            );
            let Ok((Some(slice), _)) = self.search(wanted, BatchSpan::read) else {
                break;
            };
            for (header, batch) in batches(&slice.bytes).map_while(Result::ok) {
                if header.check_crc(&batch).is_err() {
                    self.suspect(from);
                    return sound.freeze();
                }
                sound.extend_from_slice(&batch);
            }
            if slice.next_offset <= from {
                break;
            }
            from = slice.next_offset;
        }
        sound.freeze()
    }

    /// True if a read at `offset` still finds damage. If its segment is sound, the index must have it. This blocks.
    pub(crate) fn is_unreadable(&self, offset: i64) -> bool {
        let found = self.with(|state| {
            let log = &state.local.log;
            Ok(log.find(offset, log.log_end(), 1, true)?)
        });
        let read = found.ok().flatten().map(|span| span.read());
        matches!(read, Some(Err(ReadError::Corrupt { .. })))
    }

    /// No checksum covers the epoch of a batch. With one from the future, the replica could never follow.
    pub(crate) fn has_future_epoch(&self) -> bool {
        let local = &self.lock().local;
        local.follows() && local.log.last_batch_epoch() > Some(local.replica.leader_epoch())
    }

    /// Stops following, so that the log can be copied again. Returns the last leader epoch in which it may have fetched.
    pub(crate) fn give_up(&self) -> i32 {
        let mut state = self.lock();
        state.local.stop_following();
        let last_epoch = state.local.replica.leader_epoch();
        drop(state);
        self.progress.notify_waiters();
        last_epoch
    }

    /// Removes old files with what this replica has cut. This blocks.
    pub(crate) fn expire_cuts(&self, disk: &dyn Disk, now_ms: i64) {
        let _deletion_waits = self.files.read().unwrap_or_else(PoisonError::into_inner);
        let Ok(dir) = self.with(|state| Ok(state.local.log.dir().to_owned())) else {
            return;
        };
        if let Err(error) = expire_cuts(disk, &dir, self.config.load().retention_ms, now_ms) {
            tracing::warn!(directory = %dir.display(), %error, "can't remove old *.cut files");
        }
    }
}
