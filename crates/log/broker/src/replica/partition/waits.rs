//! Waits for an offset to be committed, and for something to fetch.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mainstem_protocol::ErrorCode;
use tokio::sync::oneshot;

use super::{Leadership, Partition, State};
use crate::limits::COMMIT_WAITS_LOOK;
use crate::runtime::wakeups::{FetchWait, RuntimeId, Woken};

impl Leadership {
    /// Waits until everything below `offset` is committed. `runtime` is the one that the caller runs on.
    pub(crate) fn committed(
        &self,
        offset: i64,
        runtime: RuntimeId,
    ) -> impl Future<Output = Result<(), ErrorCode>> + Send + use<> {
        let (sender, receiver) = oneshot::channel();
        let known = self.with(|state| {
            if state.local.replica.high_watermark() >= offset {
                return Ok(Some(Ok(())));
            }
            if !state.can_sync() {
                return Ok(Some(Err(ErrorCode::KafkaStorageError)));
            }
            if state.local.replica.admit(true).is_err() {
                return Ok(Some(Err(ErrorCode::NotEnoughReplicasAfterAppend)));
            }
            if state.committed.len() >= state.look_at {
                // While the disk hangs, any number of clients may connect, produce and disconnect.
                state.committed.retain(|(_, waiter)| !waiter.is_closed());
                state.look_at = COMMIT_WAITS_LOOK.max(2 * state.committed.len());
            }
            state.committed.wait(offset, (runtime, sender));
            Ok(None)
        });
        async move {
            match known {
                Ok(Some(known)) => known,
                Ok(None) => receiver
                    .await
                    .unwrap_or(Err(ErrorCode::NotLeaderOrFollower)),
                Err(error) => Err(error.code()),
            }
        }
    }

    /// Like [`Self::committed`], for tasks on the control runtime.
    pub(crate) fn committed_on_control(
        &self,
        offset: i64,
    ) -> impl Future<Output = Result<(), ErrorCode>> + Send + use<> {
        self.committed(offset, self.queue.wakeups.control())
    }
}

impl Partition {
    /// Wakes `fetch` whenever the high watermark advances, until [`Self::leave`].
    pub(crate) fn join(&self, fetch: &Arc<FetchWait>) {
        let joined = self.with(|state| {
            state.fetches.push(fetch.clone());
            Ok(())
        });
        if joined.is_err() {
            let mut woken = Woken::default();
            woken.fetch(fetch.clone());
            self.queue.wakeups.wake(woken);
        }
    }

    /// Stops waking `fetch`.
    pub(crate) fn leave(&self, fetch: &Arc<FetchWait>) {
        // A removed partition has already dropped its fetches.
        let _ = self.with(|state| {
            let at = state
                .fetches
                .iter()
                .position(|wait| Arc::ptr_eq(wait, fetch));
            if let Some(at) = at {
                state.fetches.swap_remove(at);
            }
            Ok(())
        });
    }

    /// Reports the log's ends to the replica. If that raises the high watermark, it wakes everything that waited.
    pub(super) fn advance(&self, state: &mut State, woken: &mut Woken) {
        if self.queue.holds.load(Ordering::Relaxed) > 0 {
            return;
        }
        if let Some(high_watermark) = state.local.advance() {
            release(state, high_watermark, woken);
        }
    }
}

/// Ends the waits for the offsets up to the high watermark, and wakes the fetches.
pub(super) fn release(state: &mut State, high_watermark: i64, woken: &mut Woken) {
    for waiter in state.committed.reached(high_watermark) {
        woken.commit(waiter, Ok(()));
    }
    wake_fetches(state, woken);
}

/// Fails all waits for a commit with `code`, and wakes the fetches.
pub(super) fn abandon(state: &mut State, code: ErrorCode, woken: &mut Woken) {
    fail_commits(state, code, woken);
    wake_fetches(state, woken);
    wake_parked(state, woken);
}

pub(super) fn fail_commits(state: &mut State, code: ErrorCode, woken: &mut Woken) {
    for waiter in state.committed.abandon() {
        woken.commit(waiter, Err(code));
    }
}

/// Wakes the fetches of followers.
pub(super) fn wake_parked(state: &State, woken: &mut Woken) {
    for fetch in &state.parked {
        woken.fetch(fetch.clone());
    }
}

pub(super) fn wake_fetches(state: &State, woken: &mut Woken) {
    for fetch in &state.fetches {
        woken.fetch(fetch.clone());
    }
}
