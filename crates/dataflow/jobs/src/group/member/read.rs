//! How a member reads the records of its turn: from the group's cache, or else from the log.

use std::ops::Range;
use std::sync::Arc;

use mainstem_client::Record;
use mainstem_stdx::{CollectMap, lock};

use super::Member;
use crate::group::Board;
use crate::group::cache::{Chunk, Part};
use crate::intake::size;
use crate::limits::{IDLE_WAIT, STEP_BYTES};
use crate::log::{Log, LogError, Offsets, Place};

/// Records from the cache.
pub(super) struct Cached {
    records: Arc<Vec<Record>>,
    spans: Vec<Span>,
}

/// The offsets that were read of one chunk.
struct Span {
    place: Place,
    offsets: Range<i64>,
    epoch: Option<i32>,
    /// The memory of its records.
    bytes: usize,
}

impl<L: Log> Member<'_, L> {
    /// Appends the next records of the turn, and returns their memory. Cancel-safe.
    ///
    /// From the cache, it takes about `bytes`. It takes up to twice as much if that is all, because an epoch should be one step.
    pub(crate) async fn read(
        &mut self,
        bytes: usize,
        records: &mut Arc<Vec<Record>>,
    ) -> Result<usize, LogError> {
        let (ahead, reading) = (
            self.ahead.take(),
            self.reading.as_ref().expect("it has joined"),
        );
        let is_due = |span: &Span| {
            let next = reading.assigned.get(&span.place);
            next.is_some_and(|next| *next <= span.offsets.start)
                && reading.goal.get(&span.place) >= Some(&span.offsets.end)
        };
        let spans = match ahead.filter(|it| records.is_empty() && it.spans.iter().all(is_due)) {
            Some(ahead) => {
                *records = ahead.records;
                ahead.spans
            }
            None => {
                let (parts, spans) =
                    self.change(|board| take_chunks(board, reading.unread(), bytes))?;
                if parts.is_empty() {
                    return self.read_log(Arc::make_mut(records)).await;
                }
                match records.is_empty() {
                    true => *records = lock(&self.group.0.batches).merge(parts),
                    false => Chunk::copy_all(parts, Arc::make_mut(records)),
                }
                spans
            }
        };
        let reading = self.reading.as_mut().expect("it has joined");
        for span in &spans {
            reading.advance(&span.place, span.offsets.end, span.epoch);
        }
        Ok(spans.iter().map(|it| it.bytes).sum())
    }

    /// Returns the records of the next turn and the positions after them, if they are cached before the commit that ends this turn is complete.
    ///
    /// No position moves. The next [`Self::read`] returns the same list, unless the turn has changed.
    pub(crate) async fn read_ahead(
        &mut self,
    ) -> Result<Option<(Arc<Vec<Record>>, Offsets)>, LogError> {
        let job = &self.job.name;
        self.wait_until(|board| {
            !board.has_submission(job) || board.schedule.next_turn(job).is_some()
        })
        .await?;
        let reading = self.reading.as_ref().expect("it has joined");
        let found = self.change(|board| {
            let next = board.schedule.next_turn(job);
            let goal = next.filter(|_| board.has_submission(job))?.goal.clone();
            let is_cached = |(place, range): (&Place, Range<i64>)| {
                let last = board.cache.find(place, range.clone()).last();
                last.is_some_and(|it| it.range.end >= range.end)
            };
            let is_whole = reading.unread_until(&goal).all(is_cached);
            is_whole.then(|| take_chunks(board, reading.unread_until(&goal), STEP_BYTES))
        })?;
        let Some((parts, spans)) = found.filter(|(parts, _)| !parts.is_empty()) else {
            return Ok(None);
        };
        let mut positions = reading.all.clone();
        positions.extend(spans.iter().map(|it| (it.place.clone(), it.offsets.end)));
        let records = lock(&self.group.0.batches).merge(parts);
        self.ahead = Some(Cached {
            records: records.clone(),
            spans,
        });
        Ok(Some((records, positions)))
    }

    async fn read_log(&mut self, records: &mut Vec<Record>) -> Result<usize, LogError> {
        let (Some(reading), Some(turn)) = (&mut self.reading, &mut self.turn) else {
            return Ok(0);
        };
        let wanted = reading
            .unread()
            .map(|(place, range)| (place.clone(), range.start));
        let wanted = wanted.collect_map();
        turn.reads_log = true;
        self.own.assign(&reading.topics, &wanted);
        let mut more = self.own.poll(IDLE_WAIT).await?;
        let epochs = self.own.epochs();
        for (place, next) in self.own.positions() {
            let end = reading.goal[place];
            if *next > end {
                more.retain(|it| it.offset < end || it.partition != place.1 || it.topic != place.0);
            }
            if *next > wanted[place] {
                reading.advance(place, end.min(*next), epochs.get(place).copied());
            }
        }
        let added = more.iter().map(size).sum();
        match records.is_empty() {
            true => *records = more,
            false => records.append(&mut more),
        }
        Ok(added)
    }

    /// Call it once the turn has nothing left to read. Compaction may have removed records that only later ones replace.
    pub(crate) async fn check_gaps(&mut self) -> Result<(), LogError> {
        let (Some(reading), Some(turn)) = (&self.reading, &mut self.turn) else {
            return Ok(());
        };
        let places = self
            .own
            .gaps()
            .keys()
            .filter(|it| reading.goal.contains_key(it));
        let places = Vec::from_iter(places.cloned());
        if !places.is_empty() {
            let mut ends = self.own.stable_ends(&places).await?;
            ends.retain(|place, end| *end > reading.goal[place]);
            turn.least = Some(ends).filter(|it| !it.is_empty());
        }
        Ok(())
    }
}

/// Finds about `bytes` of the wanted records. Those that no other view reads leave the cache.
fn take_chunks<'a>(
    board: &mut Board,
    wanted: impl Iterator<Item = (&'a Place, Range<i64>)>,
    bytes: usize,
) -> (Vec<Part>, Vec<Span>) {
    let mut chunks = Vec::new();
    for (place, range) in wanted {
        let found = board.cache.find(place, range.clone());
        chunks.extend(found.map(|it| (place, range.clone(), it.clone())));
    }
    // In the order of their arrival, no partition gets far ahead of the others.
    chunks.sort_by_key(|(.., chunk)| chunk.serial);
    if chunks.iter().map(|(.., it)| it.bytes).sum::<usize>() > 2 * bytes {
        let mut taken = 0;
        chunks.retain(|(.., it)| {
            taken += it.bytes;
            taken - it.bytes < bytes
        });
    }
    let (mut parts, mut spans) = (Vec::new(), Vec::new());
    for (place, range, chunk) in chunks {
        let offsets = chunk.range.start.max(range.start)..chunk.range.end.min(range.end);
        if board.schedule.count_readers(&place.0) == 1 {
            board.cache.drop_before(place, offsets.end);
        }
        spans.push(Span {
            place: place.clone(),
            offsets,
            epoch: chunk.epoch,
            bytes: chunk.bytes_in(&range),
        });
        parts.push((chunk, range));
    }
    (parts, spans)
}
