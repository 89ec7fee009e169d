//! Notices a write or a sync that doesn't return. An operation takes no lock and reads no clock.
//!
//! Operations are counted in two groups, and new ones join the open group. The watcher swaps the groups whenever the closed one is empty. So
//! the closed group stays occupied only while one of its operations hangs.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};

#[derive(Debug, Default)]
pub(crate) struct DiskWatch {
    running: [AtomicUsize; 2],
    open: AtomicBool,
    swapped_ms: AtomicI64,
}

/// An operation that runs until this is dropped.
#[must_use]
pub(crate) struct Watched<'a>(&'a AtomicUsize);

impl DiskWatch {
    pub(crate) fn begin(&self) -> Watched<'_> {
        let group = &self.running[usize::from(self.open.load(Ordering::Relaxed))];
        group.fetch_add(1, Ordering::Relaxed);
        Watched(group)
    }

    /// An operation has been running for at least so long. One task calls this, regularly.
    pub(crate) fn busy_ms(&self, now_ms: i64) -> i64 {
        let closed = !self.open.load(Ordering::Relaxed);
        if self.running[usize::from(closed)].load(Ordering::Relaxed) == 0 {
            self.open.store(closed, Ordering::Relaxed);
            self.swapped_ms.store(now_ms, Ordering::Relaxed);
        }
        now_ms - self.swapped_ms.load(Ordering::Relaxed)
    }
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_disk_does_not_hang_but_one_long_operation_does() {
        let (watch, mut times) = (DiskWatch::default(), (1..).map(|n| n * 100));
        let mut hangs = || watch.busy_ms(times.next().unwrap()) > 100;
        let mut last = watch.begin();
        for _ in 0..5 {
            assert!(!hangs());
            drop(std::mem::replace(&mut last, watch.begin()));
        }
        for expected in [false, false, true, true] {
            assert_eq!(hangs(), expected);
            drop(watch.begin());
        }
        drop(last);
        assert!(!hangs());
    }
}
