//! Removes the end of a segment. The work depends on how much goes, not on how much stays.

use std::io;

use super::Segment;
use crate::batch::scan::{Found, HeaderScan};
use crate::batch::timestamps::max_timestamp;

impl Segment {
    /// The next offset after the last batch that lies wholly below `offset`.
    pub(crate) fn end_before(&self, offset: i64) -> io::Result<i64> {
        // The first position may be that of the batch which holds `offset`.
        for position in [self.position_before(offset - 1).position()?, 0] {
            let (mut scan, mut end) = (self.scan_from(position), None);
            while let Found::Batch(_, header) = scan.next()?
                && header.last_offset() < offset
            {
                end = Some(header.next_offset());
            }
            if let Some(end) = end {
                return Ok(end);
            }
        }
        Ok(self.base_offset)
    }

    /// Removes the batch that holds `offset` and everything after it. Returns the segment's new next offset.
    pub(crate) fn cut(&mut self, offset: i64, index_interval_bytes: u64) -> io::Result<i64> {
        let (file, size) = (self.file.clone(), self.size);
        self.rewind(offset)?;
        let mut scan = HeaderScan::new(&*file, self.size, size);
        let mut end = self.base_offset;
        while let Found::Batch(position, header) = scan.next()?
            && header.last_offset() < offset
        {
            let highest = max_timestamp(&header, || scan.batch(position, &header))?;
            self.make_room()?;
            self.note(&header, highest, index_interval_bytes);
            end = header.next_offset();
        }
        self.cut_torn_end()?;
        Ok(end)
    }

    /// Goes back to before the last indexed batch below `offset`, or to the start. The `.log` file stays as it is.
    fn rewind(&mut self, offset: i64) -> io::Result<()> {
        let relative = self.relative(offset);
        self.offsets.cut(|it| it.offset < relative)?;
        // An index is only a hint, so the batch must confirm it.
        if let Some(last) = self.offsets.last()
            && let Found::Batch(position, header) = self.scan_from(last.position.into()).next()?
            && header.last_offset() < offset
        {
            self.times.cut(|it| it.offset <= last.offset)?;
            self.size = position;
        } else {
            self.offsets.clear()?;
            self.times.clear()?;
            (self.size, self.first_timestamp) = (0, None);
        }
        // Both indexes get their entries together, so this one covers all earlier batches.
        (self.max_timestamp, self.max_timestamp_offset) = match self.times.last() {
            Some(last) => (last.timestamp, self.base_offset + i64::from(last.offset)),
            None => (-1, -1),
        };
        self.recent.clear();
        self.bytes_since_entry = 0;
        Ok(())
    }
}
