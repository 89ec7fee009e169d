//! Syncs a partition: requests for a sync, the journal's receipts, and the two steps of a sync thread, before and after it waits for the disk.

use std::sync::{Arc, PoisonError};

use mainstem_protocol::Str;
use mainstem_storage::journal::Receipt;
use mainstem_storage::{Failure, SyncTicket};

use super::{Partition, PartitionError};
use crate::replica::sync::Syncable;
use crate::runtime::clock::now_ms;
use crate::runtime::wakeups::Woken;

impl Partition {
    /// Requests a sync of new file names and small files, even if the page cache is enough for records.
    pub(crate) fn sync_soon(self: &Arc<Self>) {
        if self.want_sync() {
            self.queue.push(self.clone());
        }
    }

    /// Waits until a checkpoint would have the present log start, and returns that. Whatever moved it has requested the flush.
    pub(crate) async fn start_storable(&self) -> Result<i64, PartitionError> {
        let start = self.with(|state| Ok(state.local.log.log_start()))?;
        loop {
            let progress = self.progress.notified();
            let is_storable = self.with(|state| match state.can_sync() {
                true => {
                    Ok(state.local.log.storable_start() >= start.min(state.local.log.log_start()))
                }
                false => Err(PartitionError::Offline),
            });
            match is_storable? {
                true => return Ok(start),
                false => progress.await,
            }
        }
    }

    /// Commits what a group of the journal has made durable.
    pub(crate) fn on_journaled(&self, receipt: Receipt, woken: &mut Woken) {
        let mut state = self.lock();
        if !state.removed && state.can_sync() {
            state.local.log.on_journaled(receipt);
            self.count_undurable(&mut state);
            self.advance(&mut state, woken);
            drop(state);
            self.progress.notify_waiters();
        }
    }

    /// Takes the partition offline after a sync outside the sync threads has failed.
    pub(super) fn fail_sync(&self, error: &std::io::Error) {
        let mut woken = Woken::default();
        self.log_failed_sync(error);
        self.fail(&mut self.lock(), Failure::Sync, error, &mut woken);
        self.queue.wakeups.wake(woken);
    }

    fn log_failed_sync(&self, error: &std::io::Error) {
        tracing::error!(topic = %self.topic, partition = self.index, %error, "a sync failed; the partition is offline until the node restarts");
    }

    /// Requests a flush if only the journal keeps some records durable.
    pub(crate) fn flush_journaled(self: &Arc<Self>) {
        let has_some =
            self.with(|state| Ok(state.local.log.flushed_end() < state.local.log.durable_end()));
        if has_some.unwrap_or(false) {
            self.sync_soon();
        }
    }

    /// Requests a sync if there are unsynced records and the last sync is at least `flush.ms` ago.
    pub(crate) fn sync_when_due(self: &Arc<Self>, now_ms: i64) {
        let is_due = self.with(|state| {
            let waited_ms = now_ms.saturating_sub(state.synced_ms);
            let has_more = state.local.log.log_end() > state.local.log.durable_end();
            Ok(has_more && waited_ms >= state.local.log.config().flush_ms && state.want_sync())
        });
        if is_due.unwrap_or(false) {
            self.queue.push(self.clone());
        }
    }
}

impl Syncable for Partition {
    fn name(&self) -> (&Str, i32) {
        (&self.topic, self.index)
    }

    fn want_sync(&self) -> bool {
        self.with(|state| Ok(state.want_sync())).unwrap_or(false)
    }

    fn begin_sync(&self) -> Option<SyncTicket> {
        let mut state = self.lock();
        if !state.dirty || state.removed || !state.can_sync() {
            state.queued = false;
            return None;
        }
        state.dirty = false;
        Some(state.local.log.sync_ticket())
    }

    fn sync(&self, ticket: &SyncTicket) -> std::io::Result<()> {
        let mut watched = self.queue.watch.begin();
        let mut watch_next = || drop(std::mem::replace(&mut watched, self.queue.watch.begin()));
        let _deletion_waits = self.files.read().unwrap_or_else(PoisonError::into_inner);
        // If the topic was deleted, its file names may belong to a new topic.
        match self.with(|state| Ok(state.local.log.is_current(ticket))) {
            Ok(true) => ticket.sync_in_steps(&mut watch_next),
            // A repair has done the ticket's work, and its leader epochs are stale.
            Ok(false) => Ok(()),
            Err(error) => Err(std::io::Error::other(error)),
        }
    }

    fn end_sync(&self, ticket: &SyncTicket, result: std::io::Result<()>) -> bool {
        let mut state = self.lock();
        let mut woken = Woken::default();
        if state.removed || !state.can_sync() {
            state.queued = false;
            return false;
        }
        match result {
            Ok(()) => {
                state.local.log.on_synced(ticket);
                self.count_undurable(&mut state);
                state.synced_ms = now_ms();
                state.is_new = false;
                self.advance(&mut state, &mut woken);
            }
            Err(error) => {
                self.log_failed_sync(&error);
                self.fail(&mut state, Failure::Sync, &error, &mut woken);
            }
        }
        state.queued = state.dirty && state.can_sync();
        let is_queued = state.queued;
        drop(state);
        self.progress.notify_waiters();
        self.queue.wakeups.wake(woken);
        is_queued
    }
}
