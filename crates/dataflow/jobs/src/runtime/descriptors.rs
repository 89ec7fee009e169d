//! The file descriptors that the jobs of a node may use. The others stay free for clients and log files.
//!
//! A job takes its descriptors before it starts. The count is for the whole process, because the system's limit is.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rustix::process::{Resource, getrlimit};

use crate::limits::{DESCRIPTOR_SHARE, DESCRIPTORS_LEFT, DESCRIPTORS_MIN, OUTSIDE_DESCRIPTORS};

static TAKEN: AtomicU64 = AtomicU64::new(0);

/// What a job opens besides the connection for its fetches.
#[derive(Clone, Copy, Debug)]
pub struct DescriptorNeeds {
    /// A job with an owner can't share connections.
    pub has_owner: bool,
    /// A sink or a connector opens files or sockets of its own.
    pub reaches_outside: bool,
}

impl DescriptorNeeds {
    /// Both ends of a connection are in the node's process.
    fn count(self) -> u64 {
        2 * (1 + u64::from(self.has_owner)) + OUTSIDE_DESCRIPTORS * u64::from(self.reaches_outside)
    }
}

/// Why a job can't start now.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error(
    "the node may open {limit} files, and its jobs have used up their share of {}; \
     raise the limit (ulimit -n, or LimitNOFILE of the service) and restart the node, or remove another job",
    share(*limit)
)]
pub struct NoDescriptors {
    limit: u64,
    wanted: u64,
}

impl NoDescriptors {
    /// True if the job would get its descriptors now.
    pub fn is_over(&self) -> bool {
        after(TAKEN.load(Relaxed), self.wanted, limit()).is_some()
    }
}

/// Descriptors that other jobs can take when this is dropped.
#[derive(Debug, Default)]
pub struct Descriptors(u64);

impl Descriptors {
    pub fn take(needs: DescriptorNeeds) -> Result<Self, NoDescriptors> {
        let (wanted, limit) = (needs.count(), limit());
        match TAKEN.try_update(Relaxed, Relaxed, |taken| after(taken, wanted, limit)) {
            Ok(_) => Ok(Self(wanted)),
            Err(_) => Err(NoDescriptors { limit, wanted }),
        }
    }
}

impl Drop for Descriptors {
    fn drop(&mut self) {
        TAKEN.fetch_sub(self.0, Relaxed);
    }
}

/// The count after a job has taken its descriptors. `None` if they don't fit.
fn after(taken: u64, wanted: u64, limit: u64) -> Option<u64> {
    Some(taken + wanted).filter(|all| *all <= share(limit))
}

fn share(limit: u64) -> u64 {
    let spare = limit.saturating_sub(DESCRIPTORS_LEFT);
    spare.min(limit / DESCRIPTOR_SHARE).max(DESCRIPTORS_MIN)
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}
