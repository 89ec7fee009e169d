//! The `.txnindex` file of a segment: one entry for each transaction whose abort marker is in the segment.
//!
//! | bytes | field |
//! |---|---|
//! | 2 | version, 0 |
//! | 8 | producer id |
//! | 8 | first offset |
//! | 8 | last offset: that of the marker |
//! | 8 | last stable offset after the marker |
//!
//! The entries are in the order of their markers, so the last two fields ascend.
//!
//! Only the latest entries of the active segment are in memory, at most [`INDEX_ENTRIES_MAX`]. So memory doesn't grow with the number
//! of aborted transactions. Only recovery on a full disk keeps more.
//!
//! As for other reads, [`crate::Log::find_aborted`] decides under the log's lock where to read, and
//! [`AbortedSpan::read`] reads without it.

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::batch::scan::{read_exact, to_u64, to_usize};
use crate::disk::{Disk, DiskFile};
use crate::limits::INDEX_ENTRIES_MAX;
use crate::segment::file_name;

const ENTRY_BYTES: usize = 34;

const _: () = assert!(ENTRY_BYTES == 2 + 8 + 8 + 8 + 8);

/// An aborted transaction. `read_committed` consumers skip its records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    pub producer_id: i64,
    pub first_offset: i64,
    /// Offset of its marker.
    pub last_offset: i64,
    /// First offset of the earliest transaction that was open after the marker, or the offset after the marker if there was none.
    pub last_stable: i64,
}

impl AbortedTransaction {
    /// Reads an entry of [`ENTRY_BYTES`] bytes. `None` if its version is unknown or its offsets are impossible, as in a zeroed entry.
    fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let (version, rest) = bytes.split_first_chunk::<2>()?;
        bytes = rest;
        let mut number = || {
            let (head, rest) = bytes.split_first_chunk::<8>()?;
            bytes = rest;
            Some(i64::from_be_bytes(*head))
        };
        let found = Self {
            producer_id: number()?,
            first_offset: number()?,
            last_offset: number()?,
            last_stable: number()?,
        };
        let is_possible = (0..found.last_offset).contains(&found.first_offset)
            && found.last_stable <= found.last_offset.saturating_add(1);
        (*version == [0, 0] && is_possible).then_some(found)
    }

    /// Appends the entry.
    fn put(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&[0, 0]);
        for number in [
            self.producer_id,
            self.first_offset,
            self.last_offset,
            self.last_stable,
        ] {
            bytes.extend_from_slice(&number.to_be_bytes());
        }
    }
}

/// The path of a segment's index.
pub(super) fn index_path(dir: &Path, segment: i64) -> PathBuf {
    dir.join(file_name(segment, "txnindex"))
}

/// The aborted transactions whose markers are in one segment.
#[derive(Debug, Default)]
pub(crate) struct AbortedIndex {
    /// `None` while all entries are in memory.
    stored: Option<Stored>,
    /// The entries after those in the file. A closed segment has none.
    latest: Vec<AbortedTransaction>,
}

/// The entries in a file, at least one.
#[derive(Debug, Clone)]
struct Stored {
    entries: Entries,
    last: AbortedTransaction,
}

#[derive(Debug, Clone)]
struct Entries {
    file: Arc<dyn DiskFile>,
    count: usize,
}

impl AbortedIndex {
    /// Loads the index of a segment that ends before `end`. Leaves out a torn entry, and entries above the end.
    ///
    /// Fails with [`io::ErrorKind::InvalidData`] if it reads a corrupt entry. It reads only the end of a large
    /// file, so that the start stays fast. Earlier damage fails the reads that need those entries.
    pub(super) fn load(disk: &dyn Disk, path: &Path, end: i64) -> io::Result<Self> {
        let file = disk.open(path, false)?;
        let count = to_usize(file.length()?) / ENTRY_BYTES;
        Ok(Self {
            stored: Entries { file, count }.below(end)?,
            latest: Vec::new(),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.stored.is_none() && self.latest.is_empty()
    }

    /// True if the entries in memory should be written before more are added.
    pub(crate) fn is_full(&self) -> bool {
        self.latest.len() >= INDEX_ENTRIES_MAX
    }

    pub(crate) fn push(&mut self, transaction: AbortedTransaction) {
        self.latest.push(transaction);
    }

    /// Moves the entries in memory to the file. Creates it at `path` if the index has none yet.
    pub(crate) fn write(&mut self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        let Some(last) = self.latest.last().copied() else {
            return Ok(());
        };
        let mut entries = match &self.stored {
            Some(stored) => stored.entries.clone(),
            None => Entries {
                file: disk.open(path, true)?,
                count: 0,
            },
        };
        let mut bytes = Vec::with_capacity(self.latest.len() * ENTRY_BYTES);
        self.latest.iter().for_each(|entry| entry.put(&mut bytes));
        entries.file.write_at(entries.length(), &bytes, &[])?;
        entries.count += self.latest.len();
        self.stored = Some(Stored { entries, last });
        self.latest.clear();
        Ok(())
    }

    /// Writes what is missing when the segment closes, and frees the memory. The caller must sync [`Self::file`].
    pub(crate) fn store(&mut self, disk: &dyn Disk, path: &Path) -> io::Result<()> {
        self.write(disk, path)?;
        self.latest = Vec::new();
        match &self.stored {
            Some(Stored { entries, .. }) => entries.file.set_length(entries.length()),
            None => Ok(()),
        }
    }

    /// The file, if the index has one.
    pub(crate) fn file(&self) -> Option<&Arc<dyn DiskFile>> {
        self.stored.as_ref().map(|stored| &stored.entries.file)
    }

    /// Drops the transactions whose marker is at or above `end`.
    pub(super) fn cut(&mut self, end: i64) -> io::Result<()> {
        self.latest.retain(|entry| entry.last_offset < end);
        if let Some(stored) = self.stored.take() {
            self.stored = stored.entries.below(end)?;
        }
        Ok(())
    }

    /// Adds what a reader needs of this index. Returns true if it needs no later index.
    pub(super) fn add_to(&self, segment: i64, span: &mut AbortedSpan) -> bool {
        if let Some(Stored { entries, last }) = &self.stored {
            if last.last_offset >= span.range.start {
                span.stored.push((segment, entries.clone()));
            }
            if last.last_stable >= span.range.end {
                return true;
            }
        }
        select(&self.latest, &span.range, &mut span.latest)
    }

    #[cfg(test)]
    pub(super) fn entries_in_memory(&self) -> usize {
        self.latest.len()
    }
}

impl Entries {
    /// The size of the entries.
    fn length(&self) -> u64 {
        to_u64(self.count * ENTRY_BYTES)
    }

    fn read(&self, range: Range<usize>) -> io::Result<Vec<AbortedTransaction>> {
        let position = to_u64(range.start * ENTRY_BYTES);
        let bytes = read_exact(&*self.file, position, range.len() * ENTRY_BYTES)?;
        let entries = bytes.as_chunks::<ENTRY_BYTES>().0.iter();
        let entries: Option<Vec<_>> = entries
            .map(|it| AbortedTransaction::from_bytes(it))
            .collect();
        let entries = entries.filter(|all| all.is_sorted_by(|a, b| a.last_offset < b.last_offset));
        entries.ok_or_else(|| {
            let what = "the index of aborted transactions is corrupt";
            io::Error::new(io::ErrorKind::InvalidData, what)
        })
    }

    /// The number of transactions whose marker is below `offset`.
    fn ended_before(&self, offset: i64) -> io::Result<usize> {
        let is_before = |entry: &AbortedTransaction| entry.last_offset < offset;
        let (mut low, mut high) = (0, self.count);
        while high - low > INDEX_ENTRIES_MAX {
            let middle = low.midpoint(high);
            match self.read(middle..middle + 1)?.iter().all(is_before) {
                true => low = middle,
                false => high = middle,
            }
        }
        Ok(low + self.read(low..high)?.partition_point(is_before))
    }

    /// The transactions whose marker is below `end`.
    fn below(mut self, end: i64) -> io::Result<Option<Stored>> {
        self.count = self.ended_before(end)?;
        let last = self.read(self.count.saturating_sub(1)..self.count)?;
        let last = last.first().copied();
        Ok(last.map(|last| Stored {
            entries: self,
            last,
        }))
    }

    /// Adds the transactions with records in `range`.
    fn select(&self, range: &Range<i64>, found: &mut Vec<AbortedTransaction>) -> io::Result<()> {
        let mut at = self.ended_before(range.start)?;
        while at < self.count {
            let next = self.count.min(at + INDEX_ENTRIES_MAX);
            if select(&self.read(at..next)?, range, found) {
                break;
            }
            at = next;
        }
        Ok(())
    }
}

/// Adds the transactions with records in `range`. Returns true if every later transaction begins after the range.
fn select(
    entries: &[AbortedTransaction],
    range: &Range<i64>,
    found: &mut Vec<AbortedTransaction>,
) -> bool {
    for entry in entries {
        let has_records = entry.last_offset >= range.start && entry.first_offset < range.end;
        found.extend(has_records.then_some(*entry));
        if entry.last_stable >= range.end {
            return true;
        }
    }
    false
}

/// Where the aborted transactions among some records are listed.
#[derive(Debug, Clone)]
pub struct AbortedSpan {
    pub(crate) dir: Arc<Path>,
    /// The offsets of the records.
    range: Range<i64>,
    /// Entries to read, and the base offset of their segment.
    stored: Vec<(i64, Entries)>,
    /// Later transactions, which aren't in a file yet.
    latest: Vec<AbortedTransaction>,
}

impl AbortedSpan {
    pub(crate) fn new(dir: Arc<Path>, range: Range<i64>) -> Self {
        Self {
            dir,
            range,
            stored: Vec::new(),
            latest: Vec::new(),
        }
    }

    /// Whether reading probably doesn't wait for the disk.
    pub fn is_cached(&self) -> bool {
        let mut stored = self.stored.iter();
        stored.all(|(_, entries)| entries.file.is_cached(0, to_usize(entries.length())))
    }

    /// Like [`Self::read`]. An error comes with the segment whose index can't be read.
    pub(crate) fn collect(&self) -> Result<Vec<AbortedTransaction>, (i64, io::Error)> {
        let mut found = Vec::new();
        for (segment, entries) in &self.stored {
            let selected = entries.select(&self.range, &mut found);
            selected.map_err(|error| (*segment, error))?;
        }
        found.extend_from_slice(&self.latest);
        Ok(found)
    }
}
