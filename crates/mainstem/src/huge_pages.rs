//! Holds transparent huge pages back while a node is small. They speed up a busy process, but would be a third of an idle node's memory.

use std::sync::LazyLock;

use mainstem_os::system;

use crate::limits::{HUGE_PAGES_CHECK, HUGE_PAGES_FROM_KIB};

/// False if the user has switched them off. The first call comes before [`HeldBack`] does so.
pub(crate) fn are_allowed() -> bool {
    static AT_START: LazyLock<bool> = LazyLock::new(|| system().has_huge_pages());
    *AT_START
}

/// The process gets no huge pages until this is dropped.
pub(crate) struct HeldBack(());

impl HeldBack {
    /// `None` if the user has switched them off.
    pub(crate) fn new() -> Option<Self> {
        let is_held = are_allowed() && system().set_huge_pages(false).is_ok();
        is_held.then(|| Self(()))
    }

    /// A child inherits its node's current setting, so it can't tell whether the user has chosen that.
    #[cfg(feature = "products")]
    pub(crate) fn in_child() -> Self {
        let _ = system().set_huge_pages(false);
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
        let _ = system().set_huge_pages(true);
    }
}

fn allocated_kib() -> Option<u64> {
    Some(system().usage()?.anonymous_bytes >> 10)
}
