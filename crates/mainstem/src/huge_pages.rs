//! Holds transparent huge pages back while a node is small. They speed up a busy process, but would be a third of an idle node's memory.

use nix::sys::prctl::{get_thp_disable, set_thp_disable};

use crate::limits::{HUGE_PAGES_CHECK, HUGE_PAGES_FROM_KIB};

/// The process gets no huge pages until this is dropped.
pub(crate) struct HeldBack(());

impl HeldBack {
    /// `None` if the user has switched them off.
    pub(crate) fn new() -> Option<Self> {
        let is_held = get_thp_disable() == Ok(false) && set_thp_disable(true).is_ok();
        is_held.then(|| Self(()))
    }

    pub(crate) fn until_grown(self) {
        let thread = std::thread::Builder::new().name("huge-pages".to_owned());
        // Without the thread, the process gets them at once.
        let _ = thread.spawn(move || {
            while allocated_kib().is_some_and(|kib| kib < HUGE_PAGES_FROM_KIB) {
                std::thread::sleep(HUGE_PAGES_CHECK);
            }
            drop(self);
        });
    }
}

impl Drop for HeldBack {
    fn drop(&mut self) {
        let _ = set_thp_disable(false);
    }
}

fn allocated_kib() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|it| it.strip_prefix("RssAnon:"))?;
    line.split_whitespace().next()?.parse().ok()
}
