//! The committed entries of a state on a local disk: a tree, and a buffer of the changes since it was last written.
//!
//! A read that fails finds nothing, and stores its error. The runtime checks for one before it uses the result of a step. So no body can
//! mistake a bad disk for a bad record.

mod error;
mod gaps;
mod lent;
pub(crate) mod list;
mod local;
mod space;
#[cfg(test)]
mod tests;
mod tree;

use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use mainstem_stdx::lock;

pub use self::error::DiskError;
use self::gaps::Gaps;
use self::lent::Lent;
pub use self::local::LocalMap;
use self::space::Directory;
pub use self::space::StateSpace;
use self::tree::Tree;
use crate::limits::SLOW_SEEK;
use crate::state::overlay::overlay;
use crate::state::packed::PackedMap;
use crate::state::small::SmallBytes;

pub(crate) struct Disk {
    tree: Tree,
    /// Each value has one byte more, so that an empty one can be a tombstone.
    buffer: PackedMap,
    scratch: Vec<u8>,
    gaps: Mutex<Gaps>,
    /// fjall doesn't tell how many tombstones a scan has skipped, so a gap is stored if it took this long.
    slow_seek: Duration,
    lent: Lent,
    failure: OnceLock<DiskError>,
}

impl std::fmt::Debug for Disk {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_tuple("Disk").field(&self.tree.directory).finish()
    }
}

impl Disk {
    /// Opens what is in the directory. If that fails, it is deleted.
    pub(crate) fn open(directory: Directory) -> Result<Self, DiskError> {
        Ok(Self {
            tree: Tree::open(directory)?,
            buffer: PackedMap::default(),
            scratch: Vec::new(),
            gaps: Mutex::default(),
            slow_seek: SLOW_SEEK,
            lent: Lent::new(),
            failure: OnceLock::new(),
        })
    }

    /// Replaces what is in the directory with these entries.
    pub(crate) fn create(
        directory: Directory,
        entries: &PackedMap,
        label: &[u8],
    ) -> Result<Self, DiskError> {
        if directory.database().try_exists()? {
            std::fs::remove_dir_all(directory.database())?;
        }
        let mut disk = Self::open(directory)?;
        let written = disk.tree.write(
            entries.scan(b"").map(|(key, value)| (key, Some(value))),
            label,
        );
        written.inspect_err(|_| disk.discard())?;
        Ok(disk)
    }

    /// The label of the last write, which tells what the tree is a copy of.
    pub(crate) fn label(&self) -> Option<Vec<u8>> {
        Some(self.checked(self.tree.label())??.to_vec())
    }

    pub(crate) fn get(&self, key: &SmallBytes) -> Option<&[u8]> {
        match self.buffer.get(key) {
            Some(buffered) => unbuffered(buffered),
            None => Some(self.lend(b"", &self.checked(self.tree.get(key))??)?.1),
        }
    }

    /// The entries whose keys start with `prefix`, from the key `start`, in order.
    pub(crate) fn scan<'a>(
        &'a self,
        prefix: &[u8],
        start: &[u8],
    ) -> Box<dyn Iterator<Item = (&'a [u8], &'a [u8])> + 'a> {
        let (gap, start) = lock(&self.gaps).around(SmallBytes::new(start));
        let (end, began) = (end_of(prefix), Instant::now());
        if end.as_ref().is_some_and(|end| *end <= start) {
            return Box::new(std::iter::empty());
        }
        let prefix = SmallBytes::new(prefix);
        let buffered = self
            .buffer
            .scan_from(&start)
            .take_while(move |(key, _)| key.starts_with(&prefix));
        let stored = self.tree.range(start, end.clone()).map_while(|entry| {
            let (key, value) = self.checked(entry)?;
            self.lend(&key, &value)
        });
        let mut entries = overlay(
            stored,
            buffered.map(|(key, value)| (key, unbuffered(value))),
        )
        .peekable();
        let first = entries.peek();
        if began.elapsed() >= self.slow_seek
            && self.failure.get().is_none()
            && let Some(end) = first.map(|(key, _)| SmallBytes::new(key)).or(end)
        {
            lock(&self.gaps).add(gap, end);
        }
        Box::new(entries)
    }

    /// `None` removes the key.
    pub(crate) fn set(&mut self, key: &SmallBytes, value: Option<&[u8]>) {
        self.scratch.clear();
        if let Some(value) = value {
            self.scratch.push(0);
            self.scratch.extend_from_slice(value);
            lock(&self.gaps).fill(key);
        }
        self.buffer.set(key, Some(&self.scratch));
    }

    /// Moves the buffer into the tree.
    pub(crate) fn write(&mut self, label: &[u8]) -> Result<(), DiskError> {
        let changes = self
            .buffer
            .scan(b"")
            .map(|(key, value)| (key, unbuffered(value)));
        self.tree
            .write(changes, label)
            .inspect_err(|_| self.discard())?;
        (self.buffer, self.scratch) = Default::default();
        Ok(())
    }

    /// Frees the entries that were read.
    pub(crate) fn release(&mut self) {
        self.lent.clear();
    }

    /// Fails if a read has failed since the last call.
    pub(crate) fn check(&mut self) -> Result<(), DiskError> {
        self.release();
        let failure = self.failure.take();
        if !matches!(failure, None | Some(DiskError::ReadsTooMuch)) {
            self.discard();
        }
        failure.map_or(Ok(()), Err)
    }

    /// Deletes the files when this is dropped.
    pub(crate) fn discard(&mut self) {
        self.tree.directory.is_kept = false;
    }

    pub(crate) fn memory(&self) -> usize {
        self.buffer.memory()
    }

    /// The size of the files.
    pub(crate) fn measure(&mut self) -> u64 {
        self.tree.measure()
    }

    fn lend(&self, key: &[u8], value: &[u8]) -> Option<(&[u8], &[u8])> {
        self.checked(self.lent.add(key, value).ok_or(DiskError::ReadsTooMuch))
    }

    fn checked<T>(&self, read: Result<T, DiskError>) -> Option<T> {
        read.map_err(|error| self.failure.get_or_init(|| error))
            .ok()
    }
}

impl Drop for Disk {
    /// The files may be the cause of a panic, and must not cause it again after a restart.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.discard();
        }
    }
}

fn unbuffered(value: &[u8]) -> Option<&[u8]> {
    value.get(1..)
}

/// The first key after all that start with `prefix`.
fn end_of(prefix: &[u8]) -> Option<SmallBytes> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some(SmallBytes::new(
        &[&prefix[..last], &[prefix[last] + 1]].concat(),
    ))
}
