//! The fate of records: futures that tell where a record was stored, or why it wasn't.
//!
//! All records of a batch share one [`Outcome`]. Whoever holds its [`Promise`] settles it, at the latest when the promise is dropped, so no
//! delivery waits forever.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use mainstem_stdx::lock;

use super::SendError;

/// Where a record is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivered {
    /// The partition.
    pub partition: i32,
    /// The offset. Unknown without acknowledgement, and if the response to the first attempt was lost long ago.
    pub offset: Option<i64>,
}

/// Where a batch is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) partition: i32,
    pub(super) base_offset: Option<i64>,
}

/// What became of a batch.
#[derive(Debug)]
struct Outcome {
    /// Orders batches by their creation.
    number: u64,
    state: Mutex<State>,
}

#[derive(Debug)]
enum State {
    /// Wakers by the index of the record that waits.
    Open(BTreeMap<i32, Waker>),
    Settled(Result<Stored, SendError>),
}

impl Outcome {
    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn settled(&self) -> Option<Result<Stored, SendError>> {
        match &*self.state() {
            State::Open(_) => None,
            State::Settled(result) => Some(result.clone()),
        }
    }

    fn poll(&self, index: i32, context: &Context<'_>) -> Poll<Result<Stored, SendError>> {
        match &mut *self.state() {
            State::Settled(result) => Poll::Ready(result.clone()),
            State::Open(wakers) => {
                wakers.insert(index, context.waker().clone());
                Poll::Pending
            }
        }
    }
}

/// The duty to say what became of a batch.
#[derive(Debug)]
pub(super) struct Promise(Arc<Outcome>);

impl Promise {
    pub(super) fn new() -> Self {
        static NUMBERS: AtomicU64 = AtomicU64::new(0);
        Self(Arc::new(Outcome {
            number: NUMBERS.fetch_add(1, Ordering::Relaxed),
            state: Mutex::new(State::Open(BTreeMap::new())),
        }))
    }

    /// The delivery of the batch's record with this index.
    pub(super) fn delivery(&self, index: i32) -> Delivery {
        Delivery {
            outcome: self.0.clone(),
            index,
        }
    }

    /// Settles the outcome. Only the first call has an effect.
    pub(super) fn settle(&self, result: Result<Stored, SendError>) {
        let mut state = self.0.state();
        if let State::Open(wakers) = &mut *state {
            let wakers = std::mem::take(wakers);
            *state = State::Settled(result);
            drop(state);
            wakers.into_values().for_each(Waker::wake);
        }
    }
}

impl Drop for Promise {
    fn drop(&mut self) {
        self.settle(Err(SendError::Ended));
    }
}

/// Resolves once the record is stored, or can't be. The record is sent whether or not anybody waits for this.
#[derive(Debug)]
#[must_use = "a record that isn't stored is reported here only"]
pub struct Delivery {
    outcome: Arc<Outcome>,
    index: i32,
}

impl Future for Delivery {
    type Output = Result<Delivered, SendError>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let stored = std::task::ready!(self.outcome.poll(self.index, context));
        Poll::Ready(stored.map(|stored| Delivered {
            partition: stored.partition,
            offset: stored.base_offset.map(|base| base + i64::from(self.index)),
        }))
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        if let State::Open(wakers) = &mut *self.outcome.state() {
            wakers.remove(&self.index);
        }
    }
}

/// Deliveries that are checked together. It needs memory for each batch, not for each record.
#[derive(Debug, Default)]
pub struct Deliveries {
    /// Batches with the count of their records in this set.
    open: BTreeMap<u64, (Delivery, u64)>,
    stored: u64,
    in_doubt: u64,
}

impl Deliveries {
    /// Adds a delivery.
    pub fn push(&mut self, delivery: Delivery) {
        self.push_run(delivery, 1);
    }

    /// Adds so many records of the delivery's batch.
    pub(super) fn push_run(&mut self, delivery: Delivery, count: u64) {
        let number = delivery.outcome.number;
        match self.open.get_mut(&number) {
            Some((_, records)) => *records += count,
            None => {
                self.open.insert(number, (delivery, count));
            }
        }
    }

    /// How many records were stored.
    pub fn stored(&self) -> u64 {
        self.stored
    }

    /// How many of the failed records may be stored all the same.
    pub fn in_doubt(&self) -> u64 {
        self.in_doubt
    }

    /// Reports a record that couldn't be stored, without waiting. Each batch is reported once.
    pub fn check(&mut self) -> Result<(), SendError> {
        while let Some(first) = self.open.first_entry() {
            let (delivery, records) = first.get();
            let Some(result) = delivery.outcome.settled() else {
                break;
            };
            let records = *records;
            let _ = first.remove(); // its result is known
            if result.as_ref().is_err_and(SendError::may_be_stored) {
                self.in_doubt += records;
            }
            result?;
            self.stored += records;
        }
        Ok(())
    }

    /// Waits until every record is stored. Fails with the first that isn't; the others are still in the set.
    ///
    /// Cancel-safe: nothing is lost if the caller stops waiting.
    pub async fn settle(&mut self) -> Result<(), SendError> {
        loop {
            self.check()?;
            let Some(mut first) = self.open.first_entry() else {
                return Ok(());
            };
            let _ = (&mut first.get_mut().0).await; // `check` takes the result
        }
    }
}
