//! Searches by timestamp without the log's lock, as [`crate::span`] reads without it.

use std::io;

use mainstem_protocol::batch::{BatchHeader, RecordRef, records};

use crate::batch::scan::HeaderScan;
use crate::batch::timestamps::{lacks_max_timestamp, max_timestamp};
use crate::batch::validate::unpack_limit;
use crate::log::Log;
use crate::read::span::SegmentView;
use crate::read::{InSegment, ReadError, TimestampedOffset};
use crate::segment::Segment;
use crate::segment::start_position::{Highest, StartPosition};

/// Called before each batch. If it returns false, the search stops, for example because the client no longer waits for the result.
/// Without it, headers with timestamps that no record has could make a search unpack the whole log.
pub type KeepSearching<'a> = &'a dyn Fn() -> bool;

fn check(keep_searching: KeepSearching<'_>) -> Result<(), ReadError> {
    match keep_searching() {
        true => Ok(()),
        false => Err(ReadError::Abandoned),
    }
}

/// Whether the batch may have a record at or after `timestamp`.
fn may_reach(header: &BatchHeader, timestamp: i64) -> bool {
    header.max_timestamp >= timestamp || lacks_max_timestamp(header)
}

/// The segment that may have the first record at or after a timestamp.
#[derive(Debug)]
pub struct TimeSpan {
    view: SegmentView,
    start: StartPosition,
    timestamp: i64,
    log_start: i64,
    next_segment: Option<i64>,
}

/// The segments that may have the highest timestamp below a limit: the best of those completely in range, and those that are only
/// partly in range.
#[derive(Debug)]
pub struct MaxTimestampSpan {
    parts: Vec<Part>,
    limit: i64,
    log_start: i64,
}

/// A segment to search.
#[derive(Debug)]
struct Part {
    view: SegmentView,
    /// Highest timestamp in memory or in the index.
    known: Highest,
    /// Headers between here and the limit may have a higher timestamp.
    scan_from: Option<StartPosition>,
    /// A position at or before the log start, if the log start is inside this segment. Earlier records don't count.
    log_start_at: Option<StartPosition>,
}

impl Log {
    /// The first segment that may have a record at or after `timestamp`. Segments before the one that holds `from_offset` are
    /// skipped.
    pub fn find_time(&self, timestamp: i64, from_offset: i64, limit: i64) -> Option<TimeSpan> {
        let mut segments = self.segments.iter_from(from_offset);
        let (segment, end) = segments.find(|(segment, _)| segment.max_timestamp() >= timestamp)?;
        (segment.base_offset() < limit).then(|| TimeSpan {
            view: self.view(segment),
            start: segment.position_before_time(timestamp),
            timestamp,
            log_start: self.log_start,
            next_segment: (end < self.log_end()).then_some(end),
        })
    }

    /// Finds the segments to search for the highest timestamp below `limit`.
    ///
    /// For a segment below the limit, the highest timestamp is in memory. For the segment that holds the limit it isn't, because
    /// batches above the limit must not count. The index has the highest timestamp up to its last entry below the limit. The
    /// headers after that entry, an index interval at most, are scanned.
    pub fn find_max_timestamp(&self, limit: i64) -> MaxTimestampSpan {
        let mut best: Option<&Segment> = None;
        let mut parts = Vec::new();
        for (segment, end) in self.segments.iter() {
            if segment.base_offset() >= limit || segment.size() == 0 {
                continue;
            }
            let holds_log_start = segment.base_offset() < self.log_start;
            if end > limit || holds_log_start {
                parts.push(self.part(segment, (end > limit).then_some(limit)));
            } else if best.is_none_or(|best| segment.max_timestamp() > best.max_timestamp()) {
                best = Some(segment);
            }
        }
        parts.extend(best.map(|segment| self.part(segment, None)));
        parts.sort_by_key(|part| part.view.base_offset);
        MaxTimestampSpan {
            parts,
            limit,
            log_start: self.log_start,
        }
    }

    fn part(&self, segment: &Segment, limit: Option<i64>) -> Part {
        let (known, scan_from) = match limit {
            None => {
                let highest = segment.max_timestamp();
                let start = segment.position_before_time(highest);
                (Highest::Known(highest, start), None)
            }
            Some(limit) => (
                segment.highest_below(limit),
                Some(segment.indexed_position_below(limit)),
            ),
        };
        Part {
            view: self.view(segment),
            known,
            scan_from,
            log_start_at: (segment.base_offset() < self.log_start)
                .then(|| segment.position_before(self.log_start)),
        }
    }
}

impl TimeSpan {
    /// Finds the record. `None` if this segment has none.
    pub fn search(
        &self,
        keep_searching: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        self.view.find_record(
            (self.view.position(&self.start)?, keep_searching),
            |header| may_reach(header, self.timestamp) && header.last_offset() >= self.log_start,
            |record| record.timestamp >= self.timestamp && record.offset >= self.log_start,
        )
    }
}

impl InSegment for TimeSpan {
    fn next_segment(&self) -> Option<i64> {
        self.next_segment
    }
}

impl MaxTimestampSpan {
    /// The first record with the highest timestamp.
    pub fn search(
        &self,
        keep_searching: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        let mut best: Option<TimestampedOffset> = None;
        for part in &self.parts {
            let known = part.known.look_up();
            let known = known.map_err(|error| part.view.disk_error(&error))?;
            let mut found = self.peak(part, known, part.scan_from.as_ref(), keep_searching)?;
            if found.is_none() && part.log_start_at.is_some() {
                // The indexed timestamp is from before the log start, so scan the headers after the log start.
                found = self.peak(part, (-1, 0), part.log_start_at.as_ref(), keep_searching)?;
            }
            if let Some(found) = found
                && best.is_none_or(|best| found.timestamp > best.timestamp)
            {
                best = Some(found);
            }
        }
        Ok(best)
    }

    /// The first record with the highest timestamp of a part. `known` is the highest timestamp in the index, at or after position
    /// `start`. Headers from `scan_from` on may have a higher one.
    fn peak(
        &self,
        part: &Part,
        (known, start): (i64, u64),
        scan_from: Option<&StartPosition>,
        keep_searching: KeepSearching<'_>,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        let (mut highest, mut start) = (known, start);
        if let Some(from) = scan_from {
            let view = &part.view;
            let mut scan = HeaderScan::new(&*view.file, view.position(from)?, view.size);
            while let Some((position, header)) = view.batch(scan.next())? {
                check(keep_searching)?;
                if header.last_offset() >= self.limit {
                    break;
                }
                let own = max_timestamp(&header, || scan.batch(position, &header));
                let own = own.map_err(|error| view.disk_error(&error))?;
                let is_higher = own > highest && header.record_count > 0;
                if is_higher && header.last_offset() >= self.log_start {
                    (highest, start) = (own, position);
                }
            }
        }
        if highest < 0 {
            return Ok(None);
        }
        part.view.find_record(
            (start, keep_searching),
            |header| may_reach(header, highest) && header.last_offset() < self.limit,
            |record| record.timestamp >= highest && record.offset >= self.log_start,
        )
    }
}

impl SegmentView {
    fn position(&self, start: &StartPosition) -> Result<u64, ReadError> {
        start.position().map_err(|error| self.disk_error(&error))
    }

    /// The first record at or after position `start` that satisfies `wanted`. Unpacks only batches whose header satisfies
    /// `candidate`.
    fn find_record(
        &self,
        (start, keep_searching): (u64, KeepSearching<'_>),
        candidate: impl Fn(&BatchHeader) -> bool,
        wanted: impl Fn(&RecordRef<'_>) -> bool,
    ) -> Result<Option<TimestampedOffset>, ReadError> {
        let mut scan = HeaderScan::new(&*self.file, start, self.size);
        while let Some((position, header)) = self.batch(scan.next())? {
            check(keep_searching)?;
            if !candidate(&header) {
                continue;
            }
            let disk_error = |error: io::Error| self.disk_error(&error);
            let batch = scan.batch(position, &header).map_err(disk_error)?;
            let corrupt = |what| self.corrupt(position, what);
            header.check_crc(&batch).map_err(corrupt)?;
            let unpacked = records(&header, &batch, unpack_limit(&batch)).map_err(corrupt)?;
            for record in unpacked.iter() {
                let record = record.map_err(corrupt)?;
                if wanted(&record) {
                    return Ok(Some(TimestampedOffset {
                        timestamp: record.timestamp,
                        offset: record.offset,
                        leader_epoch: header.leader_epoch,
                    }));
                }
            }
        }
        Ok(None)
    }
}
