//! Wakes the tasks that wait for a sync, with at most one system call per runtime.
//!
//! One sync completes many waits: producers whose batches are committed, and fetches that have something to read. Waking a task on another thread
//! costs a system call. So each runtime has a list of completed waits, and one task that is woken when the list stops being empty. That task wakes
//! the others on its own thread, which is cheap.
//!
//! Invariant: the task is woken whenever its empty list gets an entry, and each run completes everything on the list.

use std::sync::{Arc, Mutex};

use mainstem_protocol::ErrorCode;
use mainstem_stdx::lock;
use tokio::sync::{Notify, oneshot};

/// Ends a wait for an offset to be committed.
pub(crate) type Committed = oneshot::Sender<Result<(), ErrorCode>>;

/// The index of a runtime. The cores come first, then the control runtime.
pub(crate) type RuntimeId = usize;

/// A fetch that waits for a high watermark to advance.
#[derive(Debug)]
pub(crate) struct FetchWait {
    runtime: RuntimeId,
    moved: Notify,
}

impl FetchWait {
    pub(crate) fn new(runtime: RuntimeId) -> Self {
        Self {
            runtime,
            moved: Notify::new(),
        }
    }

    /// Waits until the high watermark of one of its partitions advances. Returns at once if that happened since the last wait.
    pub(crate) async fn moved(&self) {
        self.moved.notified().await;
    }

    /// Ends the wait for another reason than a sync.
    pub(crate) fn wake(&self) {
        self.moved.notify_one();
    }
}

/// A completed wait.
#[derive(Debug)]
enum Ready {
    Commit(Committed, Result<(), ErrorCode>),
    Fetch(Arc<FetchWait>),
}

impl Ready {
    fn fire(self) {
        match self {
            Self::Commit(waiter, result) => {
                let _ = waiter.send(result);
            }
            Self::Fetch(wait) => wait.moved.notify_one(),
        }
    }
}

/// The waits completed in one critical section, with their runtimes.
#[derive(Debug, Default)]
pub(crate) struct Woken(Vec<(RuntimeId, Ready)>);

impl Woken {
    pub(crate) fn commit(
        &mut self,
        (runtime, waiter): (RuntimeId, Committed),
        result: Result<(), ErrorCode>,
    ) {
        self.0.push((runtime, Ready::Commit(waiter, result)));
    }

    pub(crate) fn fetch(&mut self, wait: Arc<FetchWait>) {
        self.0.push((wait.runtime, Ready::Fetch(wait)));
    }
}

#[derive(Debug, Default)]
struct Runtime {
    ready: Mutex<Vec<Ready>>,
    filled: Notify,
}

#[derive(Debug)]
pub(crate) struct Wakeups {
    runtimes: Vec<Runtime>,
}

impl Wakeups {
    /// Creates the lists for `cores` cores and the control runtime.
    pub(crate) fn new(cores: usize) -> Self {
        Self {
            runtimes: (0..=cores).map(|_| Runtime::default()).collect(),
        }
    }

    /// The control runtime. It runs groups, responses from the controller, and HTTP.
    pub(crate) fn control(&self) -> RuntimeId {
        self.runtimes.len() - 1
    }

    /// Adds completed waits to the lists, and wakes each of their runtimes at most once.
    pub(crate) fn wake(&self, woken: Woken) {
        let mut woken = woken.0;
        // There is usually only one runtime. The sort is stable, so the longest wait still ends first.
        woken.sort_by_key(|(runtime, _)| *runtime);
        let mut woken = woken.into_iter().peekable();
        while let Some((id, first)) = woken.next() {
            let Some(runtime) = self.runtimes.get(id) else {
                first.fire();
                continue;
            };
            let was_empty = {
                let mut ready = lock(&runtime.ready);
                let was_empty = ready.is_empty();
                ready.push(first);
                while let Some((_, next)) = woken.next_if(|(next, _)| *next == id) {
                    ready.push(next);
                }
                was_empty
            };
            if was_empty {
                runtime.filled.notify_one();
            }
        }
    }

    /// Runs the task that completes the waits of a runtime.
    pub(crate) async fn serve(&self, id: RuntimeId) {
        let Some(runtime) = self.runtimes.get(id) else {
            return;
        };
        loop {
            runtime.filled.notified().await;
            let ready = std::mem::take(&mut *lock(&runtime.ready));
            for ready in ready {
                ready.fire();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_runtime_is_woken_once_for_many_completed_waits() {
        let wakeups = Arc::new(Wakeups::new(2));
        let (first, mut first_told) = oneshot::channel();
        let (second, mut second_told) = oneshot::channel();
        let fetch = Arc::new(FetchWait::new(0));
        let mut woken = Woken::default();
        woken.commit((0, first), Ok(()));
        woken.commit((2, second), Err(ErrorCode::KafkaStorageError));
        woken.fetch(fetch.clone());
        wakeups.wake(woken);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            assert!(
                first_told.try_recv().is_err(),
                "only its runtime completes it"
            );
            let serve = |id| {
                let wakeups = wakeups.clone();
                tokio::spawn(async move { wakeups.serve(id).await })
            };
            serve(0);
            assert_eq!((&mut first_told).await, Ok(Ok(())));
            fetch.moved().await;
            assert!(
                second_told.try_recv().is_err(),
                "the wait of another runtime isn't completed"
            );
            serve(wakeups.control());
            assert_eq!(
                (&mut second_told).await,
                Ok(Err(ErrorCode::KafkaStorageError))
            );
        });
    }
}
