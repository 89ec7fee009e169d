//! An index file of a segment: entries of a fixed size, in ascending order.
//!
//! Only the latest entries of the active segment are in memory, at most [`INDEX_ENTRIES_MAX`]. A binary search finds all others
//! in the file. So memory doesn't grow with the data: 1 TiB has 270 million entries.
//!
//! An entry is only a hint: readers start at its position and continue from batch to batch.

use std::fmt::Debug;
use std::io;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;

use crate::batch::scan::to_u64;
use crate::disk::{Disk, DiskFile};
use crate::limits::INDEX_ENTRIES_MAX;

pub(crate) trait Entry: Copy + Debug {
    /// Size in the file.
    const BYTES: usize;
    /// Parses [`Self::BYTES`] bytes.
    fn from_bytes(bytes: &[u8]) -> Self;
    /// Appends the entry to `bytes`.
    fn put(self, bytes: &mut Vec<u8>);
    /// Whether this entry may follow `last`.
    fn follows(self, last: Self) -> bool;
}

#[derive(Debug)]
pub(crate) struct Index<E> {
    pub(crate) file: Arc<dyn DiskFile>,
    /// The latest entries.
    tail: Vec<E>,
    /// Number of entries before `tail`. All of them are in the file.
    before: usize,
    /// Number of entries in the file. They may include some of `tail`.
    written: usize,
}

/// The result of a lookup in memory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Lookup<E> {
    /// The entry, or `None` if there is none.
    Here(Option<E>),
    /// The entry is in the file.
    InFile,
}

impl<E: Entry> Index<E> {
    pub(crate) fn create(disk: &dyn Disk, path: &Path) -> io::Result<Self> {
        let mut index = Self {
            file: disk.open(path, true)?,
            tail: Vec::new(),
            before: 0,
            written: 0,
        };
        index.clear()?;
        Ok(index)
    }

    /// Checks the whole file and keeps its last entries. `None` if the file is missing or isn't an index.
    pub(crate) fn load(disk: &dyn Disk, path: &Path) -> io::Result<Option<Self>> {
        let file = match disk.open(path, false) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let length = usize::try_from(file.length()?).map_err(io::Error::other)?;
        if !length.is_multiple_of(E::BYTES) {
            return Ok(None);
        }
        let all: IndexFile<E> = IndexFile {
            file: file.clone(),
            count: length / E::BYTES,
            entry: PhantomData,
        };
        let (mut tail, mut before) = (Vec::new(), 0);
        let mut last: Option<E> = None;
        while before + tail.len() < all.count {
            before += tail.len();
            tail = all.read(before, INDEX_ENTRIES_MAX.min(all.count - before))?;
            for entry in &tail {
                if last.is_some_and(|last| !entry.follows(last)) {
                    return Ok(None);
                }
                last = Some(*entry);
            }
            if tail.is_empty() {
                return Ok(None); // the file became shorter
            }
        }
        Ok(Some(Self {
            file,
            tail,
            before,
            written: all.count,
        }))
    }

    /// Adds an entry. Ignores it if it doesn't follow the last one.
    pub(crate) fn push(&mut self, entry: E) {
        if self.last().is_none_or(|last| entry.follows(last)) {
            self.tail.push(entry);
        }
    }

    /// Moves entries to the file when too many are in memory. Call it before each batch.
    pub(crate) fn make_room(&mut self) -> io::Result<()> {
        if self.tail.len() < INDEX_ENTRIES_MAX {
            return Ok(());
        }
        self.write()?;
        let half = self.tail.len() / 2;
        self.tail.drain(..half);
        self.before += half;
        Ok(())
    }

    fn count(&self) -> usize {
        self.before + self.tail.len()
    }

    /// Size of all entries in the file.
    pub(crate) fn bytes(&self) -> usize {
        self.count() * E::BYTES
    }

    /// The last entry. `None` for a closed segment, whose entries aren't in memory.
    pub(crate) fn last(&self) -> Option<E> {
        self.tail.last().copied()
    }

    /// Finds the last entry that satisfies `holds`, in memory only. `holds` must be true up to some entry and false after it.
    pub(crate) fn find(&self, holds: impl Fn(E) -> bool) -> Lookup<E> {
        let count = self.tail.partition_point(|entry| holds(*entry));
        match count.checked_sub(1).and_then(|at| self.tail.get(at)) {
            None if self.before > 0 => Lookup::InFile,
            entry => Lookup::Here(entry.copied()),
        }
    }

    /// The entries in the file. They can be searched without the log's lock.
    pub(crate) fn in_file(&self) -> IndexFile<E> {
        IndexFile {
            file: self.file.clone(),
            count: self.written,
            entry: PhantomData,
        }
    }

    /// All entries that it has now. They can be read without the log's lock.
    pub(crate) fn entries(&self) -> Entries<E> {
        Entries {
            file: IndexFile {
                count: self.before,
                ..self.in_file()
            },
            tail: self.tail.clone(),
        }
    }

    fn write(&mut self) -> io::Result<()> {
        let unwritten = self.tail.get(self.written - self.before..);
        let unwritten = unwritten.unwrap_or_default();
        if unwritten.is_empty() {
            return Ok(());
        }
        let mut bytes = Vec::with_capacity(unwritten.len() * E::BYTES);
        for entry in unwritten {
            entry.put(&mut bytes);
        }
        let position = to_u64(self.written * E::BYTES);
        self.file.write_at(position, &bytes, &[])?;
        self.written = self.count();
        Ok(())
    }

    /// Writes the missing entries, and sets the length of the file to that of all entries.
    pub(crate) fn store(&mut self) -> io::Result<()> {
        self.write()?;
        self.file.set_length(to_u64(self.bytes()))
    }

    /// Frees the memory when the segment closes. The index must be stored first.
    pub(crate) fn close(&mut self) {
        self.before = self.written;
        self.tail = Vec::new();
    }

    /// Keeps only the entries that satisfy `holds`, which must be true up to some entry and false after it.
    pub(crate) fn cut(&mut self, holds: impl Fn(E) -> bool) -> io::Result<()> {
        while self.before > 0 && !self.tail.first().is_some_and(|it| holds(*it)) {
            let count = INDEX_ENTRIES_MAX.min(self.before);
            self.before -= count;
            self.tail = self.in_file().read(self.before, count)?;
        }
        self.tail.retain(|it| holds(*it));
        self.written = self.written.min(self.count());
        self.file.set_length(to_u64(self.written * E::BYTES))
    }

    pub(crate) fn clear(&mut self) -> io::Result<()> {
        self.tail.clear();
        (self.before, self.written) = (0, 0);
        self.file.set_length(0)
    }

    #[cfg(test)]
    pub(crate) fn entries_in_memory(&self) -> usize {
        self.tail.capacity()
    }
}

#[derive(Debug)]
pub(crate) struct Entries<E> {
    file: IndexFile<E>,
    tail: Vec<E>,
}

impl<E: Entry> Entries<E> {
    pub(crate) fn read(&self) -> io::Result<Vec<E>> {
        let mut all = self.file.read(0, self.file.count)?;
        all.extend(&self.tail);
        Ok(all)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct IndexFile<E> {
    file: Arc<dyn DiskFile>,
    count: usize,
    entry: PhantomData<E>,
}

impl<E: Entry> IndexFile<E> {
    /// The last entry that satisfies `holds`. `holds` must be true up to some entry and false after it.
    pub(crate) fn last(&self, holds: impl Fn(E) -> bool) -> io::Result<Option<E>> {
        let (mut low, mut high) = (0, self.count);
        while high - low > INDEX_ENTRIES_MAX {
            let middle = low.midpoint(high);
            match self.read(middle, 1)?.first() {
                Some(entry) if holds(*entry) => low = middle,
                _ => high = middle,
            }
        }
        let entries = self.read(low, high - low)?.into_iter();
        Ok(entries.take_while(|entry| holds(*entry)).last())
    }

    /// Whether a lookup probably doesn't wait for the disk.
    pub(crate) fn is_cached(&self) -> bool {
        self.file.is_cached(0, self.count * E::BYTES)
    }

    /// Reads `count` entries, or fewer at the end of the file.
    fn read(&self, at: usize, count: usize) -> io::Result<Vec<E>> {
        let mut bytes = vec![0; count * E::BYTES];
        let read = self.file.read_at(to_u64(at * E::BYTES), &mut bytes)?;
        bytes.truncate(read);
        Ok(bytes.chunks_exact(E::BYTES).map(E::from_bytes).collect())
    }
}

#[cfg(test)]
mod tests;
