//! A leader's side of replication: it records where its followers are, and reads for them up to the log end.
//!
//! Invariant: batches for a follower are read into memory, and dropped if the log may have been truncated meanwhile. Above the high watermark,
//! a file's bytes can change while a socket still sends from it.

use std::sync::Arc;

use arc_swap::ArcSwap;
use bytes::Bytes;
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;
use mainstem_replication::{FetchOutcome, Follower};
use mainstem_storage::{BatchSpan, ReadError, search_segments};

use super::reads::again_if_gone;
use super::{FollowerPosition, ForDisk, Leadership, Offsets, PartitionError, offsets_of};
use crate::runtime::clock::uptime_ms;
use crate::runtime::wakeups::{FetchWait, Woken};

impl Leadership {
    /// Records a follower's position. Call it once for each Fetch, when that arrives.
    pub(crate) fn serve(
        &self,
        follower: Follower,
        position: &FollowerPosition,
        metadata: &ArcSwap<MetadataImage>,
    ) -> Result<FetchOutcome, ErrorCode> {
        let mut woken = Woken::default();
        let served = self.with(|state| {
            // An image from before the lock could undo a later review, and make the high watermark wait for a fenced broker.
            let image = metadata.load();
            let served = (state.local).serve(follower, &position.fetch, &**image, uptime_ms());
            if (state.local.replica).note_log_start(follower.id, position.log_start) {
                self.progress.notify_waiters();
            }
            self.advance(state, &mut woken);
            Ok(served)
        });
        self.queue.wakeups.wake(woken);
        served.map_err(|error| error.code())?
    }

    /// Reads whole batches up to the log end. Returns `None` if the read would wait for the disk and `waits` is [`ForDisk::Never`].
    pub(crate) fn read_for_follower(
        &self,
        wanted: (i64, usize, bool),
        waits: ForDisk,
    ) -> Result<Option<(Bytes, Offsets)>, PartitionError> {
        self.read_checked(wanted, |span| match waits {
            ForDisk::Never if !span.is_quick() => Ok(Some(None)),
            _ => Ok(span.read()?.map(|slice| Some(slice.bytes))),
        })
    }

    /// Calls `read` without the lock, and fails if the epoch has ended or the log was truncated meanwhile.
    pub(super) fn read_checked(
        &self,
        (from, max_bytes, min_one_batch): (i64, usize, bool),
        read: impl Fn(&BatchSpan) -> Result<Option<Option<Bytes>>, ReadError>,
    ) -> Result<Option<(Bytes, Offsets)>, PartitionError> {
        let (mut offsets, mut truncations) = (Offsets::default(), None);
        let mut find = |from| {
            self.with(|state| {
                offsets = offsets_of(state);
                let log = &state.local.log;
                let span = log.find(from, log.log_end(), max_bytes, min_one_batch)?;
                truncations = truncations.or(span.as_ref().map(|_| log.truncations()));
                Ok(span)
            })
        };
        let read =
            |span: &BatchSpan, at| Ok(read(span).inspect_err(|it| self.suspect_after(at, it))?);
        let found = again_if_gone(|| search_segments(from, &mut find, read));
        if let Some(before) = truncations
            && self.with(|state| Ok(state.local.log.truncations()))? != before
        {
            return Err(PartitionError::NotLeader);
        }
        let bytes = found?.unwrap_or(Some(Bytes::new()));
        Ok(bytes.map(|bytes| (bytes, offsets)))
    }

    /// Wakes a follower's parked Fetch after each append, until [`Self::unpark`]. Does nothing if the epoch is over, so read afterwards.
    pub(crate) fn park(&self, fetch: &Arc<FetchWait>) {
        let _ = self.with(|state| {
            state.parked.push(fetch.clone());
            Ok(())
        });
    }

    pub(crate) fn unpark(&self, fetch: &Arc<FetchWait>) {
        self.lock().parked.retain(|it| !Arc::ptr_eq(it, fetch));
    }

    /// Waits until no active follower has a record below `offset`.
    pub(crate) async fn deleted_by_followers(
        &self,
        offset: i64,
        metadata: &ArcSwap<MetadataImage>,
    ) -> Result<(), PartitionError> {
        loop {
            let progress = self.progress.notified();
            let image = metadata.load_full();
            if self.with(|state| Ok(state.local.replica.have_followers_deleted(offset, &*image)))? {
                return Ok(());
            }
            progress.await;
        }
    }

    /// Whether the high watermark waits for a follower.
    pub(crate) fn waits_for(&self, follower: i32) -> bool {
        self.lock().local.replica.waits_for(follower)
    }

    /// The in-sync followers from which a consumer can read at this offset.
    pub(crate) fn holders(&self, offset: i64) -> Vec<i32> {
        let holders = self.with(|state| Ok(state.local.replica.holders(offset).collect()));
        holders.unwrap_or_default()
    }

    /// Each follower's node id, with the number of offsets that it lacks.
    pub(crate) fn follower_lags(&self) -> Vec<(i32, i64)> {
        let lags = self.with(|state| {
            let ends = state.local.ends();
            Ok(state.local.replica.follower_lags(&ends))
        });
        lags.unwrap_or_default()
    }

    /// Fails until a new leader has committed everything that the previous one may have shown (KIP-207).
    pub(crate) fn check_caught_up(&self) -> Result<(), ErrorCode> {
        let latest = self.with(|state| Ok(state.local.replica.latest_offset()));
        latest.map_err(|error| error.code())?.map(|_| ())
    }

    /// The end offset of a leader epoch (OffsetForLeaderEpoch).
    pub(crate) fn end_of_epoch(&self, epoch: i32) -> Result<Option<(i32, i64)>, PartitionError> {
        if epoch < 0 {
            return Ok(None); // no leader had this epoch
        }
        self.with(|state| {
            let end = state
                .local
                .replica
                .end_of_newest_epoch(state.local.log.log_end());
            Ok(state.local.log.epochs().end_of(epoch, end))
        })
    }
}
