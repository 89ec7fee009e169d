//! Holds transparent huge pages back while a node is small. They speed up a busy process, but would be a third of an idle node's memory.

use std::sync::LazyLock;

use nix::sys::prctl::{get_thp_disable, set_thp_disable};

use crate::limits::{HUGE_PAGES_CHECK, HUGE_PAGES_FROM_KIB};

/// False if the user has switched them off. The first call comes before [`HeldBack`] does so.
pub(crate) fn are_allowed() -> bool {
    static AT_START: LazyLock<bool> = LazyLock::new(|| get_thp_disable() == Ok(false));
    *AT_START
}

/// The process gets no huge pages until this is dropped.
pub(crate) struct HeldBack(());

impl HeldBack {
    /// `None` if the user has switched them off.
    pub(crate) fn new() -> Option<Self> {
        let is_held = are_allowed() && set_thp_disable(true).is_ok();
        is_held.then(|| Self(()))
    }

    /// A child inherits its node's current setting, so it can't tell whether the user has chosen that.
    #[cfg(feature = "products")]
    pub(crate) fn in_child() -> Self {
        let _ = set_thp_disable(true);
        Self(())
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
