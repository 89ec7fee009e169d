//! A real disk whose writes, syncs or opens fail on demand.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use mainstem_broker::disk::{Disk, DiskFile, Entry, RealDisk, disk_full, no_descriptor};

/// Which operations fail, and for which files.
#[derive(Debug, Default)]
pub(super) struct Fault {
    /// Part of the affected paths; `None` for no fault.
    pub(super) of: Mutex<Option<&'static str>>,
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
        if hit && (is_sync || !self.syncs_only.load(Ordering::Relaxed)) {
            // A failed sync must be final, even if the error is a full disk.
            return Err(match is_sync {
                true => io::ErrorKind::StorageFull.into(),
                false => disk_full(),
            });
        }
        Ok(())
    }
}

/// The real disk with injected faults.
#[derive(Debug, Clone)]
pub(super) struct FaultyDisk(pub(super) Arc<Fault>);

#[derive(Debug)]
struct FaultyFile {
    file: Arc<dyn DiskFile>,
    path: std::path::PathBuf,
    fault: Arc<Fault>,
}

impl DiskFile for FaultyFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, head: &[u8], tail: &[u8]) -> io::Result<()> {
        if let Err(error) = self.fault.check(&self.path, false) {
            // As on a nearly full disk, the first part of the write succeeds.
            self.file.write_at(offset, &head[..head.len() / 2], &[])?;
            return Err(error);
        }
        self.file.write_at(offset, head, tail)
    }

    fn length(&self) -> io::Result<u64> {
        self.file.length()
    }

    fn modified_ms(&self) -> io::Result<i64> {
        self.file.modified_ms()
    }

    fn set_length(&self, length: u64) -> io::Result<()> {
        self.file.set_length(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.fault.check(&self.path, true)?;
        self.file.sync()
    }
}

impl Disk for FaultyDisk {
    fn open(&self, path: &Path, create: bool) -> io::Result<Arc<dyn DiskFile>> {
        self.0.check_open(path)?;
        if create && RealDisk.open(path, false).is_err() {
            self.0.check(path, false)?;
        }
        Ok(Arc::new(FaultyFile {
            file: RealDisk.open(path, create)?,
            path: path.to_owned(),
            fault: self.0.clone(),
        }))
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.0.check(path, false)?;
        RealDisk.create_dir(path)
    }

    fn list(&self, path: &Path) -> io::Result<Vec<Entry>> {
        self.0.check_open(path)?;
        RealDisk.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_dir(path)
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.0.check_open(path)?;
        self.0.check(path, true)?;
        RealDisk.sync_dir(path)
    }
}
