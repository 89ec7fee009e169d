//! Merges the matches of all partitions into one page, by time. Pure: the caller reads the windows.
//!
//! Invariant: each partition keeps the order of its offsets, even if its timestamps are out of order. So one range per partition describes
//! what is left, and paging neither skips nor repeats a record.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use schemars::JsonSchema;
use serde::Deserialize;

use super::Spans;
use crate::limits::{WINDOW_BYTES, WINDOW_OFFSETS_FIRST, WINDOW_OFFSETS_MAX};

/// Which records come first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RecordOrder {
    #[default]
    Newest,
    Oldest,
}

impl RecordOrder {
    /// Maps a time to a number that grows along the page.
    fn rank(self, value: i64) -> i64 {
        match self {
            Self::Newest => value.saturating_neg(),
            Self::Oldest => value,
        }
    }

    /// Removes the start of a span, in this order, up to and including `done`.
    fn pass(self, span: &mut Range<i64>, done: Range<i64>) {
        match self {
            Self::Newest => span.end = done.start.max(span.start),
            Self::Oldest => span.start = done.end.min(span.end),
        }
    }
}

struct Match<T> {
    partition: i32,
    offset: i64,
    rank: i64,
    item: T,
}

/// The result of reading a range of one partition.
pub(super) struct Window<T> {
    partition: i32,
    pub(super) offsets: Range<i64>,
    /// At most a page, in the page's order.
    matches: VecDeque<Match<T>>,
    /// Includes the matches that didn't fit.
    match_count: usize,
    /// The rank of the record that is last in the page's order.
    last_rank: Option<i64>,
    pub(super) bytes: usize,
}

impl<T> Window<T> {
    pub(super) fn new(partition: i32, offsets: Range<i64>) -> Self {
        Self {
            partition,
            offsets,
            matches: VecDeque::new(),
            match_count: 0,
            last_rank: None,
            bytes: 0,
        }
    }
}

struct Lane {
    unread: Range<i64>,
    /// Where the next page continues.
    rest: Range<i64>,
    /// Matches that were read but not taken.
    pending: usize,
    /// No unread record gets a lower rank.
    rank: i64,
    window_offsets: i64,
}

pub(crate) struct Merge<T> {
    order: RecordOrder,
    lanes: BTreeMap<i32, Lane>,
    /// The best matches that aren't taken yet, by rank.
    best: Vec<Match<T>>,
    room: usize,
}

impl<T> Merge<T> {
    pub(super) fn new(spans: Spans, order: RecordOrder, limit: usize) -> Self {
        let lane = |span: Range<i64>| Lane {
            unread: span.clone(),
            rest: span,
            pending: 0,
            rank: i64::MIN,
            window_offsets: WINDOW_OFFSETS_FIRST,
        };
        let lanes = spans
            .0
            .into_iter()
            .map(|(partition, span)| (partition, lane(span)));
        Self {
            order,
            lanes: lanes.collect(),
            best: Vec::new(),
            room: limit,
        }
    }

    /// The range to read next. `None` once no unread record can enter the page.
    pub(super) fn next_window(&self) -> Option<(i32, Range<i64>)> {
        let (partition, lane) = self.next_lane().filter(|_| self.settled() < self.room)?;
        let Range { start, end } = lane.unread;
        let length = lane.window_offsets.min(end - start);
        Some(match self.order {
            RecordOrder::Newest => (*partition, end - length..end),
            RecordOrder::Oldest => (*partition, start..start + length),
        })
    }

    /// Adds a record to its window. Offsets must ascend. `found` is set for a match.
    pub(super) fn note(
        &self,
        window: &mut Window<T>,
        (offset, timestamp): (i64, i64),
        found: Option<impl FnOnce() -> T>,
    ) {
        let (partition, rank) = (window.partition, self.order.rank(timestamp));
        if self.order == RecordOrder::Oldest || window.last_rank.is_none() {
            window.last_rank = Some(rank);
        }
        let Some(found) = found else { return };
        let entry = || Match {
            partition,
            offset,
            rank,
            item: found(),
        };
        window.match_count += 1;
        match self.order {
            RecordOrder::Newest => window.matches.push_front(entry()),
            RecordOrder::Oldest if window.matches.len() < self.room => {
                window.matches.push_back(entry());
            }
            RecordOrder::Oldest => {}
        }
        window.matches.truncate(self.room);
    }

    pub(super) fn add(&mut self, window: Window<T>) {
        let Some(lane) = self.lanes.get_mut(&window.partition) else {
            return;
        };
        if lane.pending == 0 {
            lane.rest = lane.unread.clone();
        }
        lane.pending += window.match_count;
        self.order.pass(&mut lane.unread, window.offsets);
        for found in window.matches {
            lane.rank = lane.rank.max(found.rank);
            self.best.push(Match {
                rank: lane.rank,
                ..found
            });
        }
        lane.rank = lane.rank.max(window.last_rank.unwrap_or(i64::MIN));
        lane.window_offsets = match window.bytes < WINDOW_BYTES {
            true => (lane.window_offsets * 2).min(WINDOW_OFFSETS_MAX),
            false => (lane.window_offsets / 2).max(1),
        };
        // The sort is stable, so equal ranks keep the order of their offsets.
        self.best.sort_by_key(|found| found.rank);
        self.best.truncate(self.room);
    }

    /// Takes the matches whose place on the page is final.
    pub(crate) fn take_settled(&mut self) -> Vec<T> {
        self.take(self.settled())
    }

    /// Takes all matches, for a caller that stops early.
    pub(crate) fn take_all(&mut self) -> Vec<T> {
        self.take(self.best.len())
    }

    /// The ranges that hold every match that wasn't taken.
    pub(crate) fn rest(&self) -> Spans {
        let rest = self
            .lanes
            .iter()
            .map(|(partition, lane)| match lane.pending {
                0 => (*partition, lane.unread.clone()),
                _ => (*partition, lane.rest.clone()),
            });
        Spans(rest.filter(|(_, span)| !span.is_empty()).collect())
    }

    fn take(&mut self, count: usize) -> Vec<T> {
        self.room -= count;
        let taken = self.best.drain(..count).map(|found| {
            if let Some(lane) = self.lanes.get_mut(&found.partition) {
                lane.pending -= 1;
                self.order
                    .pass(&mut lane.rest, found.offset..found.offset + 1);
            }
            found.item
        });
        taken.collect()
    }

    fn next_lane(&self) -> Option<(&i32, &Lane)> {
        let open = self
            .lanes
            .iter()
            .filter(|(_, lane)| !lane.unread.is_empty());
        open.min_by_key(|(_, lane)| lane.rank)
    }

    fn settled(&self) -> usize {
        let horizon = self.next_lane().map_or(i64::MAX, |(_, lane)| lane.rank);
        self.best.partition_point(|found| found.rank <= horizon)
    }
}
