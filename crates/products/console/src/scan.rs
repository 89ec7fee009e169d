//! Searches ranges of a topic, one window of one partition at a time.
//!
//! Invariant: between two steps a scan holds at most a page of truncated records. Whole records exist only during a step, which borrows
//! one of the few [`Readers`]. So a client that stops reading holds little memory and delays nobody.

mod filter;
mod merge;
mod readers;
mod spans;

use crate::error::ApiError;
use crate::limits::{LIST_VIEW, UNJUDGED_AHEAD_MAX};
use crate::record::{Decoder, RecordView};
use merge::{Merge, Window};

pub(crate) use filter::{Filter, Verdict};
pub(crate) use merge::RecordOrder;
pub(crate) use readers::{Readers, Source};
pub(crate) use spans::Spans;

/// A topic, and the records to look for in it.
pub(crate) struct Search {
    pub(crate) source: Source,
    pub(crate) decoder: Decoder,
    pub(crate) filter: Filter,
}

/// Collects one page of a search.
pub(crate) struct Scan {
    pub(crate) page: Merge<RecordView>,
    pub(crate) records_read: u64,
    pub(crate) bytes_read: usize,
    /// Records that the filter couldn't judge.
    unjudged: u64,
    /// Partition and offset of those among them that the next page may read again.
    unjudged_ahead: Vec<(i32, i64)>,
}

impl Scan {
    pub(crate) fn new(spans: Spans, order: RecordOrder, limit: usize) -> Self {
        Self {
            page: Merge::new(spans, order, limit),
            records_read: 0,
            bytes_read: 0,
            unjudged: 0,
            unjudged_ahead: Vec::new(),
        }
    }

    /// Reads one window. Returns false if the page is complete.
    pub(crate) async fn step(&mut self, search: &mut Search) -> Result<bool, ApiError> {
        let Some((partition, offsets)) = self.page.next_window() else {
            return Ok(false);
        };
        self.settle_unjudged();
        let mut window = Window::new(partition, offsets.clone());
        let mut reading = search.source.read(partition, offsets).await?;
        while let Some(record) = reading.next().await? {
            let decoded = search.decoder.decode(&record).await;
            let verdict = search.filter.judge(&decoded);
            let found = (verdict == Verdict::Yes).then_some(|| decoded.view(LIST_VIEW));
            self.page
                .note(&mut window, (record.offset, record.timestamp), found);
            window.bytes += record.size();
            self.records_read += 1;
            if verdict == Verdict::Unknown {
                self.unjudged += 1;
                if self.unjudged_ahead.len() < UNJUDGED_AHEAD_MAX {
                    self.unjudged_ahead.push((partition, record.offset));
                }
            }
        }
        if window.bytes == 0 {
            window.offsets = search.source.with_seal(partition, window.offsets).await;
        }
        self.bytes_read += window.bytes;
        self.page.add(window);
        Ok(true)
    }

    /// Counts the records before the cursor that the filter couldn't judge. So the counts of several pages add up.
    pub(crate) fn settle_unjudged(&mut self) -> u64 {
        if !self.unjudged_ahead.is_empty() {
            let Spans(rest) = self.page.rest();
            self.unjudged_ahead.retain(|(partition, offset)| {
                rest.get(partition)
                    .is_some_and(|span| span.contains(offset))
            });
        }
        self.unjudged - self.unjudged_ahead.len() as u64
    }
}
