//! Runs work that would block a core on a limited number of blocking threads.
//!
//! A core serves many connections on one thread. Reading from a slow disk or decompressing a large batch there would delay them all.

use std::sync::Arc;

use mainstem_protocol::ErrorCode;
use tokio::sync::Semaphore;

use crate::limits::{COLD_READS, PATTERN_THREADS, TIME_SEARCHES};
use crate::runtime::tasks::spawn_blocking;
use crate::runtime::threads::core_count;

/// Blocking threads for one kind of work. If all are busy, more work waits without blocking its core.
#[derive(Debug, Clone)]
pub(crate) struct Offload(Arc<Semaphore>);

/// The blocking threads for handlers.
#[derive(Debug)]
pub(crate) struct Offloads {
    /// Fetches of data that isn't in the page cache.
    pub(crate) cold_reads: Offload,
    /// Validation of large batches that need decompression.
    pub(crate) unpacking: Offload,
    /// Checks of batches against contracts. Topics without one never wait for these threads.
    pub(crate) contracts: Offload,
    /// Searches for records by time.
    pub(crate) time_searches: Offload,
    /// Checks of the regular expressions in heartbeats.
    pub(crate) pattern_checks: Offload,
    /// Searches for the topics that match one. No heartbeat waits for these.
    pub(crate) pattern_searches: Offload,
}

impl Default for Offloads {
    fn default() -> Self {
        Self {
            cold_reads: Offload::new(COLD_READS),
            unpacking: Offload::new(core_count()),
            contracts: Offload::new(core_count()),
            time_searches: Offload::new(TIME_SEARCHES),
            pattern_checks: Offload::new(PATTERN_THREADS),
            pattern_searches: Offload::new(PATTERN_THREADS),
        }
    }
}

impl Offload {
    pub(crate) fn new(threads: usize) -> Self {
        Self(Arc::new(Semaphore::new(threads)))
    }

    /// Runs `work` to completion, even if the caller is dropped.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ErrorCode> {
        let permit = self.0.clone().acquire_owned().await;
        let done = spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        done.await.map_err(|_| ErrorCode::UnknownServerError)
    }
}
