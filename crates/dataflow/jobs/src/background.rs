//! Threads for work above the log.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use crate::limits::{FEW_JOBS, NICENESS, STACK_BYTES};

static HAS_MANY_JOBS: AtomicBool = AtomicBool::new(false);
static HAS_FREE_MEMORY: AtomicBool = AtomicBool::new(false);

/// Starts a thread that has enough stack to plan queries.
pub fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    let thread = std::thread::Builder::new().name(name.replace('\0', ""));
    thread.stack_size(STACK_BYTES).spawn(work)
}

/// Starts such a thread with a low priority, so that a node serves producers and consumers first.
pub fn spawn_low(
    name: &str,
    work: impl FnOnce() + Send + 'static,
) -> std::io::Result<JoinHandle<()>> {
    spawn(name, || {
        if let Err(error) = mainstem_os::system().lower_thread(NICENESS) {
            tracing::debug!(%error, "the thread keeps its priority");
        }
        work();
    })
}

/// The allocator gives each thread megabytes of its own. So a process with many jobs trades some speed for memory, and turns huge pages off for good.
pub fn adapt_to_jobs(count: usize) {
    let (system, is_many) = (mainstem_os::system(), count > FEW_JOBS);
    HAS_MANY_JOBS.store(is_many, Ordering::Relaxed);
    if is_many && system.has_huge_pages() {
        let _ = system.set_huge_pages(false); // they only cost memory
    }
}

/// Lets other threads use the memory that this one has freed, if the process has many jobs.
pub(crate) fn share_free_memory() {
    if HAS_MANY_JOBS.load(Ordering::Relaxed) {
        collect(false);
        HAS_FREE_MEMORY.store(true, Ordering::Relaxed);
    }
}

/// Returns that memory to the system. The allocator would do so only at its next activity. Call it about once a second.
pub fn release_free_memory() {
    if HAS_FREE_MEMORY.swap(false, Ordering::Relaxed) {
        collect(true);
    }
}

#[allow(unsafe_code, reason = "the crate mimalloc doesn't wrap this call")]
fn collect(releases: bool) {
    // SAFETY: the call has no preconditions, and touches no memory that is in use.
    unsafe { libmimalloc_sys::mi_collect(releases) };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_new_thread_has_a_low_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let before = niceness();
        let added = NICENESS * i32::from(mainstem_os::system().is_linux());
        let check = move || assert_eq!(niceness(), (before + added).min(19));
        spawn_low("low", check).unwrap().join().unwrap();
        assert_eq!(niceness(), before);
    }
}
