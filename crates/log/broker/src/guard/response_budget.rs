//! Limits what one request may use while its response is built: memory, and time on its core.
//!
//! A handler calls [`ResponseBudget::take`] before it builds each entry, or one entry later if only the entry itself shows its size. This happens in
//! the second stage of the request. The first stage must not wait, because the connection's other requests can't release their memory meanwhile.
//!
//! Invariants:
//! - The memory of a response is charged to the node's account (see [`crate::guard::memory`]) before it's used, until the response is encoded.
//! - No response uses more than [`RESPONSE_MEMORY_MAX`]. Beyond that the handler stops and the connection closes, as for a request that takes too
//!   much memory to decode.
//! - At most `LARGE_RESPONSES` responses that use more than [`RESPONSE_MEMORY_SMALL`] are built at a time. Each waits for room first, but no longer
//!   than [`GRACE`]: by then, slow peers that held memory have been evicted. A response that waits for something other than memory doesn't count,
//!   see [`ResponseBudget::pause`].
//! - After [`TURN_BYTES`] of work, the other tasks of the core get a turn.

use std::sync::{Arc, Mutex, MutexGuard};

use mainstem_stdx::lock;
use tokio::sync::OwnedSemaphorePermit;

use crate::guard::memory::{Charge, FrameClass, Memory};
use crate::limits::{
    GRACE, RESPONSE_ENTRY_WORK, RESPONSE_MEMORY_MAX, RESPONSE_MEMORY_SMALL, TURN_BYTES,
};

#[derive(Debug)]
pub(crate) struct ResponseBudget {
    memory: Arc<Memory>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    charge: Charge,
    taken: usize,
    is_exceeded: bool,
    /// Work done since the other tasks of the core had a turn.
    work: usize,
    large: Option<OwnedSemaphorePermit>,
    /// Waits for `large` or for memory.
    is_waiting: bool,
}

impl ResponseBudget {
    pub(crate) fn new(memory: &Arc<Memory>) -> Self {
        let state = State {
            charge: memory.charge(0),
            taken: 0,
            is_exceeded: false,
            work: 0,
            large: None,
            is_waiting: false,
        };
        Self {
            memory: memory.clone(),
            state: Mutex::new(state),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Whether a response may use `bytes` more. Charges nothing. After the first false, the result stays false.
    pub(crate) fn allows(&self, bytes: usize) -> bool {
        let mut state = self.state();
        state.is_exceeded |= state.taken.saturating_add(bytes) > RESPONSE_MEMORY_MAX;
        !state.is_exceeded
    }

    /// Charges memory for the next part of the response, and yields to other tasks when it's their turn. If this returns false, the handler must
    /// stop, and its response isn't sent.
    pub(crate) async fn take(&self, bytes: usize) -> bool {
        if !self.allows(bytes) {
            return false;
        }
        let (waits, yields) = {
            let mut state = self.state();
            state.charge.add(bytes);
            state.taken += bytes;
            state.work += bytes.saturating_add(RESPONSE_ENTRY_WORK);
            let yields = state.work >= TURN_BYTES;
            if yields {
                state.work = 0;
            }
            (
                state.taken > RESPONSE_MEMORY_SMALL && state.large.is_none(),
                yields,
            )
        };
        if waits {
            self.state().is_waiting = true;
            let permit = self.memory.large_response().await;
            let _ = tokio::time::timeout(GRACE, self.memory.room(FrameClass::Small)).await;
            let mut state = self.state();
            state.large = permit;
            state.is_waiting = false;
        }
        if yields {
            tokio::task::yield_now().await;
        }
        true
    }

    /// Lets another large response be built while this one waits for something other than memory.
    pub(crate) fn pause(&self) {
        self.state().large = None;
    }

    /// Whether a large response is being built, or waits for its turn. The peer can't make that faster.
    pub(crate) fn is_building(&self) -> bool {
        let state = self.state();
        state.is_waiting || state.large.is_some()
    }

    /// Charges memory for `entries` of the same size before any of them is built.
    pub(crate) async fn take_each(&self, entries: usize, bytes: usize) -> bool {
        self.take(entries.saturating_mul(bytes)).await
    }

    /// Whether the handler asked for more than the budget allows.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.state().is_exceeded
    }
}

#[cfg(test)]
mod tests {
    //! Memory is charged, limited and shared.

    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;
    use crate::limits::LARGE_RESPONSES;

    /// Whether a future is ready when it is polled once.
    fn is_ready(future: impl Future) -> bool {
        let mut cx = Context::from_waker(Waker::noop());
        matches!(pin!(future).poll(&mut cx), Poll::Ready(_))
    }

    #[tokio::test]
    async fn memory_is_charged_and_released() {
        let memory = Arc::new(Memory::new(-1));
        let budget = ResponseBudget::new(&memory);
        assert!(budget.take(1_000).await && budget.take_each(10, 100).await);
        assert_eq!(memory.used(), 2_000);
        assert!(!budget.is_exceeded());
        drop(budget);
        assert_eq!(memory.used(), 0);
    }

    #[tokio::test]
    async fn nothing_is_charged_beyond_the_budget() {
        let memory = Arc::new(Memory::new(-1));
        let budget = ResponseBudget::new(&memory);
        assert!(budget.take(RESPONSE_MEMORY_MAX).await);
        assert!(!budget.take(1).await && budget.is_exceeded());
        assert!(!budget.allows(0), "refused once is refused");
        assert_eq!(memory.used(), u64::try_from(RESPONSE_MEMORY_MAX).unwrap());
        assert!(!ResponseBudget::new(&memory).allows(usize::MAX));
        assert!(!ResponseBudget::new(&memory).take_each(usize::MAX, 2).await);
    }

    #[tokio::test]
    async fn building_a_long_response_yields_to_other_tasks() {
        let memory = Arc::new(Memory::new(-1));
        let budget = ResponseBudget::new(&memory);
        let entries = (0..10_000).take_while(|_| is_ready(budget.take(0)));
        let in_a_turn = entries.count();
        assert!(in_a_turn <= TURN_BYTES / RESPONSE_ENTRY_WORK, "{in_a_turn}");
    }

    #[tokio::test]
    async fn large_responses_wait_for_each_other() {
        let memory = Arc::new(Memory::new(-1));
        let budget = || ResponseBudget::new(&memory);
        let large: Vec<_> = (0..LARGE_RESPONSES).map(|_| budget()).collect();
        for large in &large {
            assert!(large.take(RESPONSE_MEMORY_SMALL + 1).await);
        }
        let (small, next) = (budget(), budget());
        assert!(small.take(1_000).await);
        let mut waiting = pin!(next.take(RESPONSE_MEMORY_SMALL + 1));
        let mut cx = Context::from_waker(Waker::noop());
        assert!(waiting.as_mut().poll(&mut cx).is_pending());
        large[0].pause();
        assert!(
            waiting.await,
            "a paused response lets the next one be built"
        );
    }
}
