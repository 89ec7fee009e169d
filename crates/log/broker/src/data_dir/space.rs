//! Tracks free disk space: what clients may still write, and the reserve that they leave for committed offsets, metadata and checkpoints.
//!
//! Invariant: between two checks of the file system, clients append at most what the first check found free above the reserve.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use mainstem_protocol::ErrorCode;
use mainstem_stdx::lock;
use mainstem_storage::disk::{Disk, Space};

use crate::limits::{
    DISK_FREEING, DISK_FULL_WARNING, DISK_LOOK_MIN, DISK_LOW_BYTES_MAX, DISK_LOW_SHARE,
    DISK_LOW_TRIFLE, DISK_RESERVE_BYTES_MAX, DISK_RESERVE_SHARE,
};

/// Clients can't write until there is room again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the disk is full; the node accepts records again once there is room")]
pub(crate) struct DiskFull;

impl DiskFull {
    pub(crate) fn code(self) -> ErrorCode {
        ErrorCode::KafkaStorageError
    }
}

#[derive(Debug)]
pub(crate) struct DiskSpace {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// Bytes that clients may append before the next check.
    left: AtomicU64,
    /// Free bytes at the last check.
    free: AtomicU64,
    /// With fewer free bytes, the disk is about to fill.
    low: AtomicU64,
    /// Size of the largest rejected batch that still wouldn't fit, or 0.
    refused: AtomicU64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    looked: Option<Instant>,
    warned: Option<Instant>,
    /// Bytes that were just deleted, and since when they are counted. The file system frees them only once their files are closed.
    deleted: Option<(u64, Instant)>,
    /// True if the log says that the disk is full, and not yet that there is room again.
    is_told: bool,
}

/// How many bytes clients leave free on a file system of `total` bytes.
fn reserve(total: u64) -> u64 {
    (total / DISK_RESERVE_SHARE).min(DISK_RESERVE_BYTES_MAX)
}

fn is_over(since: Option<Instant>, time: Duration) -> bool {
    since.is_none_or(|since| since.elapsed() >= time)
}

impl DiskSpace {
    pub(crate) fn new(disk: Arc<dyn Disk>, dir: PathBuf) -> Self {
        let space = Self {
            disk,
            dir,
            left: AtomicU64::new(0),
            free: AtomicU64::new(0),
            low: AtomicU64::new(0),
            refused: AtomicU64::new(0),
            state: Mutex::default(),
        };
        space.look();
        space
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Checks how much space the file system has.
    pub(crate) fn look(&self) {
        // If the file system doesn't report its space, it counts as full only when a write fails.
        let unknown = Space {
            total: 0,
            free: u64::MAX,
        };
        let found = self.disk.space(&self.dir).unwrap_or(unknown);
        let left = found.free.saturating_sub(reserve(found.total));
        self.free.store(found.free, Ordering::Relaxed);
        let low = (found.total / DISK_LOW_SHARE).min(DISK_LOW_BYTES_MAX);
        self.low.store(low, Ordering::Relaxed);
        self.left.store(left, Ordering::Relaxed);
        if left >= self.refused.load(Ordering::Relaxed) {
            self.refused.store(0, Ordering::Relaxed);
        }
        let mut state = self.state();
        state.looked = Some(Instant::now());
        if !self.is_full() && std::mem::take(&mut state.is_told) {
            tracing::info!(
                free_bytes = found.free,
                "there is room on the disk again: records are accepted"
            );
        }
    }

    /// Lets a client append `bytes`, or rejects them.
    pub(crate) fn take(&self, bytes: usize) -> Result<(), DiskFull> {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        if self.try_take(bytes) {
            return Ok(());
        }
        if self.look_again() && self.try_take(bytes) {
            return Ok(());
        }
        self.refuse(bytes);
        Err(DiskFull)
    }

    /// Like [`Self::take`], for a file that the node can do without.
    pub(crate) fn try_take(&self, bytes: u64) -> bool {
        let take = |left: u64| left.checked_sub(bytes);
        self.left
            .try_update(Ordering::Relaxed, Ordering::Relaxed, take)
            .is_ok()
    }

    /// Checks again, unless the last check is recent. Returns whether it did.
    fn look_again(&self) -> bool {
        let is_due = is_over(self.state().looked, DISK_LOOK_MIN);
        if is_due {
            self.look();
        }
        is_due
    }

    /// Records that a client's batch didn't fit: the disk was filled by something else since the last check, or a quota is used up.
    pub(crate) fn note_full(&self, bytes: usize) {
        self.look_again();
        self.refuse(u64::try_from(bytes).unwrap_or(u64::MAX));
    }

    fn refuse(&self, bytes: u64) {
        self.refused.fetch_max(bytes, Ordering::Relaxed);
        let mut state = self.state();
        if !is_over(state.warned, DISK_FULL_WARNING) {
            return;
        }
        (state.warned, state.is_told) = (Some(Instant::now()), true);
        drop(state);
        tracing::warn!(
            directory = %self.dir.display(),
            free_bytes = self.free_bytes(),
            "the disk is full: producers are refused until there is room; delete topics or records, shorten retention, or enlarge the disk"
        );
    }

    /// Free bytes at the last check.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.free.load(Ordering::Relaxed)
    }

    /// True if the disk is full, or about to be, even after the latest deletions.
    pub(crate) fn is_low(&self) -> bool {
        let deleted = self
            .state()
            .deleted
            .filter(|it| it.1.elapsed() < DISK_FREEING);
        let deleted = deleted.map_or(0, |it| it.0);
        (self.is_full() && deleted < self.worth_freeing())
            || self.free_bytes().saturating_add(deleted) < self.low.load(Ordering::Relaxed)
    }

    pub(crate) fn note_deleted(&self, bytes: u64) {
        let mut state = self.state();
        let earlier = state.deleted.filter(|it| it.1.elapsed() < DISK_FREEING);
        state.deleted = Some(earlier.map_or((bytes, Instant::now()), |it| (it.0 + bytes, it.1)));
    }

    /// The fewest bytes that are worth a loss.
    pub(crate) fn worth_freeing(&self) -> u64 {
        self.low.load(Ordering::Relaxed) / DISK_LOW_TRIFLE
    }

    /// True while batches from clients are rejected.
    pub(crate) fn is_full(&self) -> bool {
        self.left.load(Ordering::Relaxed) == 0 || self.refused.load(Ordering::Relaxed) > 0
    }
}

#[cfg(test)]
mod tests {
    //! How much clients may write.

    use mainstem_storage::disk::MemDisk;

    use super::*;

    #[test]
    fn clients_leave_the_reserve_and_write_only_what_the_last_check_found() {
        let disk = MemDisk::new();
        disk.set_capacity(Some(20_000));
        let space = DiskSpace::new(Arc::new(disk.clone()), "/data".into());
        let share = usize::try_from(20_000 / DISK_RESERVE_SHARE).unwrap();
        assert_eq!(space.take(20_000 - share - 1), Ok(()));
        // Another process has filled the disk. The last byte that the check found can still be taken, but no more without another check.
        disk.set_capacity(Some(0));
        assert_eq!(space.take(1), Ok(()));
        assert!(space.is_full());
        space.look();
        let refusal = space.take(1).unwrap_err();
        assert_eq!(refusal.code(), ErrorCode::KafkaStorageError);
        assert!(refusal.to_string().contains("the disk is full"));
        disk.set_capacity(Some(20_000));
        space.look();
        assert_eq!(space.take(1), Ok(()));
        assert!(!space.is_full());
        space.note_full(1);
        assert!(space.is_full());
    }

    #[test]
    fn the_reserve_follows_the_size_of_the_disk() {
        assert_eq!(reserve(0), 0);
        assert_eq!(reserve(1 << 20), (1 << 20) / DISK_RESERVE_SHARE);
        assert_eq!(reserve(1 << 50), DISK_RESERVE_BYTES_MAX);
    }
}
