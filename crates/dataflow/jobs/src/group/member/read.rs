//! How a member reads the records of its turn: from the group's cache, or else from the log.

use std::collections::BTreeMap;
use std::ops::Range;

use mainstem_client::RecordList;

use super::Member;
use crate::group::{Board, ExpectedState};
use crate::limits::{IDLE_WAIT, STEP_BYTES};
use crate::log::{JobLog, LogError, PartitionOffsets, TopicPartition};

/// Whether the views that write a job's tables will compute further rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableSupply {
    Continues,
    /// A replacement stops one of them.
    Ends,
    /// It also stops the view that writes a stream. The job can't leave any of those events to its successor, whose input is another topic.
    EndsWithStream,
}

/// Records from the cache.
pub(super) struct Cached {
    records: RecordList,
    spans: Vec<Span>,
}

/// The offsets that were read of one chunk.
struct Span {
    place: TopicPartition,
    offsets: Range<i64>,
    epoch: Option<i32>,
}

impl<L: JobLog> Member<'_, L> {
    /// The next records of the turn. Those from the cache are about `bytes` at most. Cancel-safe.
    pub(crate) async fn read(&mut self, bytes: usize) -> Result<RecordList, LogError> {
        let (ahead, reading) = (
            self.ahead.take(),
            self.reading.as_ref().expect("it has joined"),
        );
        let is_due = |span: &Span| {
            let next = reading.assigned.get(&span.place);
            next.is_some_and(|next| *next <= span.offsets.start)
                && reading.goal.get(&span.place) >= Some(&span.offsets.end)
        };
        let Cached { records, spans } = match ahead.filter(|it| it.spans.iter().all(is_due)) {
            Some(ahead) => ahead,
            None => self.change(|board| take_chunks(board, reading.unread(), bytes))?,
        };
        if spans.is_empty() {
            return self.read_log().await;
        }
        let reading = self.reading.as_mut().expect("it has joined");
        for span in &spans {
            reading.advance(&span.place, span.offsets.end, span.epoch);
        }
        Ok(records)
    }

    /// Like [`Self::read`], but only of the job's tables. `None` once they are at the goal.
    pub(crate) async fn read_tables(
        &mut self,
        bytes: usize,
    ) -> Result<Option<RecordList>, LogError> {
        let reading = self.reading.as_mut().expect("it has joined");
        let streams = (reading.assigned.keys()).filter(|it| !self.job.tables.contains(&it.0));
        let paused = std::mem::replace(&mut reading.paused, streams.cloned().collect());
        let records = match self.has_unread() {
            true => self.read(bytes).await.map(Some),
            false => Ok(None),
        };
        self.reading.as_mut().expect("it has joined").paused = paused;
        records
    }

    /// Fails if this start of the job has ended.
    pub(crate) fn table_supply(&self) -> Result<TableSupply, LogError> {
        self.change(|board| {
            let expected = |topic| {
                board
                    .schedule
                    .expected(topic)
                    .unwrap_or(ExpectedState::Runs)
            };
            if self
                .job
                .tables
                .iter()
                .all(|it| expected(it) == ExpectedState::Runs)
            {
                TableSupply::Continues
            } else if (self.job.streams.iter())
                .any(|it| matches!(expected(it), ExpectedState::Ends(_)))
            {
                TableSupply::EndsWithStream
            } else {
                TableSupply::Ends
            }
        })
    }

    /// Moves the goal of the turn to those of these ends that are after its cut. Returns their partitions, which are read again from the cut's end.
    pub(crate) fn extend_turn(&mut self, mut ends: PartitionOffsets) -> Vec<TopicPartition> {
        let reading = self.reading.as_mut().expect("it has joined");
        let positions = reading.positions();
        ends.retain(|place, end| {
            reading.goal.get(place) <= Some(end) && reading.ends.get(place) < Some(end)
        });
        for (place, end) in &ends {
            reading.advance(place, positions[place], reading.epochs.get(place).copied());
            reading.beyond.remove(place);
            reading.ends.insert(place.clone(), *end);
            reading.goal.insert(place.clone(), *end);
        }
        ends.into_keys().collect()
    }

    /// Returns the records of the next turn and the positions after them, if they are cached before the commit that ends this turn is complete.
    ///
    /// No position moves. The next [`Self::read`] returns the same list, unless the turn has changed.
    pub(crate) async fn read_ahead(
        &mut self,
    ) -> Result<Option<(RecordList, PartitionOffsets)>, LogError> {
        let job = &self.job.name;
        self.await_group(&|board| {
            !board.has_submission(job) || board.schedule.next_turn(job).is_some()
        })
        .await?;
        let reading = self.reading.as_ref().expect("it has joined");
        let found = self.change(|board| {
            let next = board.schedule.next_turn(job);
            let goal = next.filter(|_| board.has_submission(job))?.goal.clone();
            let is_cached = |(place, range): (&TopicPartition, Range<i64>)| {
                let last = board.cache.find(place, range.clone()).last();
                last.is_some_and(|it| it.range.end >= range.end)
            };
            let is_whole = reading.unread_until(&goal).all(is_cached);
            is_whole.then(|| take_chunks(board, reading.unread_until(&goal), STEP_BYTES))
        })?;
        self.ahead = found.filter(|it| !it.spans.is_empty());
        Ok(self.ahead.as_ref().map(|Cached { records, spans }| {
            let mut positions = reading.all.clone();
            positions.extend(spans.iter().map(|it| (it.place.clone(), it.offsets.end)));
            (records.clone(), positions)
        }))
    }

    async fn read_log(&mut self) -> Result<RecordList, LogError> {
        let mut records = RecordList::default();
        let (Some(reading), Some(turn)) = (&mut self.reading, &mut self.turn) else {
            return Ok(records);
        };
        let wanted = reading
            .unread()
            .map(|(place, range)| (place.clone(), range.start));
        let wanted = wanted.collect::<BTreeMap<_, _>>();
        turn.reads_log = true;
        self.own.assign(&reading.topics, &wanted);
        for run in self.own.poll_list(IDLE_WAIT).await?.runs() {
            records.push_offsets(run, i64::MIN..reading.goal[run.place()]);
        }
        let epochs = self.own.epochs();
        for (place, next) in self.own.positions() {
            let end = reading.goal[place];
            if *next > wanted[place] {
                reading.advance(place, end.min(*next), epochs.get(place).copied());
            }
        }
        Ok(records)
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
    wanted: impl Iterator<Item = (&'a TopicPartition, Range<i64>)>,
    bytes: usize,
) -> Cached {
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
    let (mut records, mut spans) = (RecordList::default(), Vec::new());
    for (place, range, chunk) in chunks {
        let offsets = chunk.range.start.max(range.start)..chunk.range.end.min(range.end);
        if board.schedule.count_readers(&place.0) == 1 && !board.schedule.has_beyond(place) {
            board.cache.drop_before(place, offsets.end);
        }
        spans.push(Span {
            place: place.clone(),
            offsets,
            epoch: chunk.epoch,
        });
        for run in chunk.records.runs() {
            records.push_offsets(run, range.clone());
        }
    }
    Cached { records, spans }
}
