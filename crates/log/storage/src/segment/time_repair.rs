//! Repairs a time index that was built from headers that [lack](crate::batch::timestamps) their highest timestamp.
//!
//! A scrub collects the timestamps of those batches. It keeps the highest between two entries of the offset index, because both indexes get their
//! entries together. They are then merged with the stored entries, which cover all other batches. The batches themselves never change.
//!
//! Example, as (timestamp, offset): the index has (10, 3) and (30, 9), and the scrub finds (40, 6). The new index has (10, 3) and (40, 6).

use std::cmp::Reverse;
use std::io;
use std::path::Path;

use mainstem_protocol::batch::BatchHeader;

use super::{Segment, file_name};
use crate::disk::{Disk, remove_if_there};
use crate::segment::index::{Entries, Entry};
use crate::segment::offset_index::OffsetEntry;
use crate::segment::time_index::{TimeEntry, TimeIndex};

/// The timestamps that only the records of a segment have.
#[derive(Debug)]
pub(crate) struct FoundTimes {
    base_offset: i64,
    offset_index: Entries<OffsetEntry>,
    /// The entries of `offset_index`. Most segments never need them.
    indexed: Option<Vec<OffsetEntry>>,
    entries: Vec<TimeEntry>,
}

impl FoundTimes {
    pub(crate) fn new(segment: &Segment) -> Self {
        Self {
            base_offset: segment.base_offset,
            offset_index: segment.offsets.entries(),
            indexed: None,
            entries: Vec::new(),
        }
    }

    /// Adds the next batch whose header lacks its highest `timestamp`.
    pub(crate) fn add(&mut self, header: &BatchHeader, timestamp: i64) -> io::Result<()> {
        if timestamp <= self.entries.last().map_or(-1, |it| it.timestamp) {
            return Ok(());
        }
        let indexed = match &mut self.indexed {
            Some(indexed) => indexed,
            unread => unread.insert(self.offset_index.read()?),
        };
        let offset = u32::try_from(header.last_offset() - self.base_offset).unwrap_or(u32::MAX);
        let interval_of = |offset| indexed.partition_point(|it| it.offset < offset);
        self.entries
            .pop_if(|last| interval_of(last.offset) == interval_of(offset));
        self.entries.push(TimeEntry { timestamp, offset });
        Ok(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

impl Segment {
    /// Adds the timestamps to the time index. Returns false if it had them. A rename replaces the file, so a crash leaves the old or the new one.
    pub(crate) fn add_times(
        &mut self,
        (disk, dir): (&dyn Disk, &Path),
        found: &FoundTimes,
        is_active: bool,
    ) -> io::Result<bool> {
        let stored = self.times.entries().read()?;
        let mut merged = [&stored[..], &found.entries].concat();
        merged.sort_by_key(|it| (it.offset, Reverse(it.timestamp)));
        merged.dedup_by(|next, last| !next.follows(*last));
        let Some(&highest) = merged.last().filter(|_| merged != stored) else {
            return Ok(false);
        };
        let [copy, path] =
            ["timeindex.tmp", "timeindex"].map(|it| dir.join(file_name(self.base_offset, it)));
        let written = TimeIndex::create(disk, &copy).and_then(|mut index| {
            for entry in merged {
                index.make_room()?;
                index.push(entry);
            }
            index.store()?;
            index.file.sync()?;
            index.file.rename(disk, &copy, &path).map(|()| index)
        });
        let index = written.inspect_err(|_| drop(remove_if_there(disk, &copy)))?;
        std::mem::replace(&mut self.times, index).file.retire();
        if !is_active {
            self.times.close();
        }
        if highest.timestamp >= self.max_timestamp {
            self.max_timestamp = highest.timestamp;
            self.max_timestamp_offset = self.base_offset + i64::from(highest.offset);
        }
        Ok(true)
    }
}
