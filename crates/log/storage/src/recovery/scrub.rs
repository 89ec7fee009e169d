//! Checks every batch of a segment, and repairs corrupt bytes in place with the batches of another replica.
//!
//! Replicas have the same bytes for the same offsets, unless compaction has changed them. So the other replica's batches are written only
//! if they fit: they begin at a boundary before the damage, and end at the boundary of a sound batch after it.
//!
//! Invariant: a repair moves no batch. So the indexes stay valid, and a crash in the middle leaves damage in the same range at worst.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchHeader, batches};

use crate::batch::scan::{Found, HeaderScan, read_exact, to_u64, to_usize};
use crate::batch::timestamps::{lacks_max_timestamp, max_timestamp};
use crate::disk::{DiskFile, is_unreadable};
use crate::limits::SCRUB_BYTES;
use crate::log::Log;
use crate::read::ReadError;
use crate::read::span::SegmentView;
use crate::segment::time_repair::FoundTimes;

/// A pass over one segment, as far as it reached when the pass began. It reads without the log's lock.
#[derive(Debug)]
pub struct Scrub {
    view: SegmentView,
    /// The offset after the segment.
    end: i64,
    truncations: u64,
    /// The leader epochs in the segment, each with its first offset.
    epochs: Vec<(i32, i64)>,
    /// The next batch.
    next: Boundary,
    /// The batch before it. No checksum covers a base offset, so a wrong one may show only in the next batch.
    previous: Boundary,
    times: FoundTimes,
}

#[derive(Clone, Copy, Debug)]
struct Boundary {
    position: u64,
    /// The batch there has no lower offset.
    offset: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scrubbed {
    /// The bytes so far are sound, and more follow.
    Sound,
    /// The whole segment is sound.
    Done,
    Damaged(Corruption),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Corruption {
    /// The first offset that can't be read.
    pub offset: i64,
    /// [`Scrub::fit`] needs the batches from this offset on.
    pub wanted: i64,
    /// The file, the position and the fault.
    pub what: String,
}

/// Sound bytes for a place in a segment.
#[derive(Debug)]
pub struct Patch {
    position: u64,
    bytes: Bytes,
}

impl Log {
    /// A pass over the segment that holds `offset`. `None` from the log end on.
    pub fn scrub(&self, offset: i64) -> Option<Scrub> {
        let offset = Some(offset.max(self.log_start)).filter(|it| *it < self.log_end())?;
        let (segment, end) = self.segments.iter_from(offset).next()?;
        let first = Boundary {
            position: 0,
            offset: segment.base_offset(),
        };
        Some(Scrub {
            view: self.view(segment),
            end,
            truncations: self.truncations(),
            epochs: self.epochs.below(end).to_vec(),
            next: first,
            previous: first,
            times: FoundTimes::new(segment),
        })
    }

    /// False if the segment of a pass was cut, removed or replaced since it began. Then its findings mean nothing.
    pub fn has_segment_of(&self, scrub: &Scrub) -> bool {
        let found = self.segments.iter_from(scrub.view.base_offset).next();
        scrub.truncations == self.truncations()
            && found.is_some_and(|(segment, _)| Arc::ptr_eq(segment.tailed(), &scrub.view.file))
    }

    /// Adds the timestamps that a pass has found to the time index of its segment. Returns true if any were missing. This waits for the disk.
    pub fn repair_time_index(&mut self, scrub: &Scrub) -> io::Result<bool> {
        if self.failure.is_some() || !self.has_segment_of(scrub) {
            return Ok(false);
        }
        self.segments
            .add_times(scrub.view.base_offset, &scrub.times)
    }
}

impl Scrub {
    /// The first offset of the segment.
    pub fn base_offset(&self) -> i64 {
        self.view.base_offset
    }

    /// The offset after the segment.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// True if the pass has found timestamps for [`Log::repair_time_index`].
    pub fn has_timestamps(&self) -> bool {
        !self.times.is_empty()
    }

    /// The bytes that are checked.
    pub fn position(&self) -> u64 {
        self.next.position
    }

    /// Checks about [`SCRUB_BYTES`]. A part of the file that can't be read counts as damage, because writing it often cures a disk.
    pub fn step(&mut self) -> Result<Scrubbed, ReadError> {
        let (view, start) = (self.view.clone(), self.next.position);
        let mut scan = HeaderScan::with_window(&*view.file, start, view.size, SCRUB_BYTES);
        while self.next.position - start < to_u64(SCRUB_BYTES) {
            let what = match self.check_next(&mut scan, self.next.offset) {
                Ok(None) => return Ok(Scrubbed::Done),
                Ok(Some(Ok(header))) => {
                    if lacks_max_timestamp(&header) {
                        max_timestamp(&header, || scan.batch(self.next.position, &header))
                            .and_then(|highest| self.times.add(&header, highest))
                            .map_err(|error| view.disk_error(&error))?;
                    }
                    let after = Boundary {
                        position: self.next.position + to_u64(header.size_in_bytes()),
                        offset: header.next_offset(),
                    };
                    self.previous = std::mem::replace(&mut self.next, after);
                    continue;
                }
                Ok(Some(Err(what))) => what,
                Err(error) if is_unreadable(&error) => error.to_string(),
                Err(error) => return Err(view.disk_error(&error)),
            };
            view.distrust();
            let (dir, position) = (view.dir.display(), self.next.position);
            return Ok(Scrubbed::Damaged(Corruption {
                offset: self.next.offset,
                wanted: self.previous.offset,
                what: format!(
                    "{dir}, segment {}, byte {position}: {what}",
                    view.base_offset
                ),
            }));
        }
        Ok(Scrubbed::Sound)
    }

    /// `None` at the end. The batch must have no offset below `offset`.
    fn check_next(
        &self,
        scan: &mut HeaderScan<'_>,
        offset: i64,
    ) -> io::Result<Option<Result<BatchHeader, String>>> {
        let (position, header) = match scan.next()? {
            Found::End => return Ok(None),
            Found::Bad(_, what) => return Ok(Some(Err(what.to_string()))),
            Found::Batch(position, header) => (position, header),
        };
        let (base, epoch) = (header.base_offset, header.leader_epoch);
        let known = self.epochs.iter().rfind(|(_, start)| *start <= base);
        Ok(Some(
            match header.check_crc(&scan.batch(position, &header)?) {
                Err(what) => Err(what.to_string()),
                Ok(())
                    if !(offset..self.end).contains(&base) || header.last_offset() >= self.end =>
                {
                    Err(format!("a batch has the offset {base}"))
                }
                Ok(()) if known.is_some_and(|(known, _)| *known != epoch) => {
                    Err(format!("a batch has the leader epoch {epoch}"))
                }
                Ok(()) => Ok(header),
            },
        ))
    }

    /// After [`Scrubbed::Damaged`]: the part of another replica's batches that replaces the damage. `None` if they don't fit.
    pub fn fit(&self, theirs: &Bytes) -> Option<Patch> {
        let (start, mut length, mut offset) = (self.previous.position, 0, self.previous.offset);
        let mut all = batches(theirs).map_while(Result::ok).peekable();
        while let Some((header, batch)) = all.next() {
            if header.base_offset < offset || header.check_crc(&batch).is_err() {
                return None;
            }
            (length, offset) = (length + batch.len(), header.next_offset());
            let end = start + to_u64(length);
            if end > self.view.size || offset > self.end {
                return None;
            }
            let mut scan = HeaderScan::new(&*self.view.file, end, self.view.size);
            let next_offset = all.peek().map_or(offset, |(next, _)| next.base_offset);
            let is_boundary = end > self.next.position
                && match self.check_next(&mut scan, offset) {
                    Ok(None) => offset == self.end,
                    Ok(Some(Ok(own))) => own.base_offset == next_offset,
                    Ok(Some(Err(_))) | Err(_) => false,
                };
            if is_boundary {
                let bytes = theirs.slice(..length);
                // Equal bytes would repair nothing.
                let own = read_exact(&*self.view.file, start, to_usize(end - start));
                let position = start;
                return (own.ok() != Some(bytes.clone())).then_some(Patch { position, bytes });
            }
        }
        None
    }

    /// Writes a patch, and goes back to check it. The caller holds the log's lock, and has asked [`Log::has_segment_of`].
    pub fn repair(&mut self, patch: &Patch) -> io::Result<()> {
        self.next = self.previous;
        self.view.file.write_at(patch.position, &patch.bytes, &[])
    }

    /// Makes a repair durable.
    pub fn sync(&self) -> io::Result<()> {
        self.view.file.sync()
    }
}
