//! Makes writes, syncs or opens fail on demand.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Condvar, Mutex};

use mainstem_broker::disk::{disk_full, no_descriptor};

use crate::hooked_disk::{Access, Hooks};

/// Which operations fail, and for which files.
#[derive(Debug, Default)]
pub(super) struct Fault {
    /// Part of the affected paths; `None` for no fault.
    pub(super) of: Mutex<Option<&'static str>>,
    /// Otherwise only writes fail, as on a full disk.
    pub(super) syncs_only: AtomicBool,
    /// Syncs don't fail, but wait until they are released.
    pub(super) holds_syncs: AtomicBool,
    pub(super) held: Mutex<bool>,
    pub(super) let_go: Condvar,
    /// Only operations that need a new descriptor fail.
    pub(super) descriptors_only: AtomicBool,
    /// How often an operation failed for lack of a descriptor.
    pub(super) missed: AtomicUsize,
}

impl Fault {
    fn hits(&self, path: &Path) -> bool {
        let of = *self.of.lock().unwrap();
        of.is_some_and(|of| path.to_string_lossy().contains(of))
    }

    /// Fails if there is no free descriptor.
    fn check_open(&self, path: &Path) -> io::Result<()> {
        if self.hits(path) && self.descriptors_only.load(Ordering::Relaxed) {
            self.missed.fetch_add(1, Ordering::Relaxed);
            return Err(no_descriptor());
        }
        Ok(())
    }

    fn check(&self, path: &Path, is_sync: bool) -> io::Result<()> {
        let hit = self.hits(path) && !self.descriptors_only.load(Ordering::Relaxed);
        if self.holds_syncs.load(Ordering::Relaxed) {
            if hit && is_sync {
                let held = self.held.lock().unwrap();
                drop(self.let_go.wait_while(held, |held| *held).unwrap());
            }
            return Ok(());
        }
        if hit && is_sync == self.syncs_only.load(Ordering::Relaxed) {
            // A failed sync must be final, even if the error is a full disk.
            return Err(match is_sync {
                true => io::ErrorKind::StorageFull.into(),
                false => disk_full(),
            });
        }
        Ok(())
    }
}

impl Hooks for Fault {
    fn before(&self, access: Access, path: &Path) -> io::Result<()> {
        match access {
            Access::Descriptor => self.check_open(path),
            Access::Read => Ok(()),
            Access::Write | Access::Sync => self.check(path, access == Access::Sync),
        }
    }
}
