//! The partitions of a consumer, and what was fetched of them.
//!
//! Pure: no I/O and no clock. Invariants:
//! - A partition is fetched only while it has few chunks in the queue, and while the queue has room. Chunks of paused partitions take no
//!   room, because nobody can make room by taking them.
//! - A response that belongs to an earlier assignment or seek is dropped. So is the second response for one offset: after an election,
//!   the old leader and the new one may both have a Fetch in flight.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainstem_protocol::batch::{BatchError, BatchHeader, batches};
use mainstem_protocol::messages::fetch_response::PartitionData;
use mainstem_protocol::{ErrorCode, RecordBatches};

use super::chunk::Chunk;
use super::{ConsumerOptions, Place, ReadError};
use crate::ClientError;
use crate::connection::pauses::Pauses;
use crate::error::RequestSubject;
use crate::limits::{CHUNKS_QUEUED, REPAIR_WAIT};

/// A partition to fetch, and from where.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Want {
    pub(super) place: Place,
    pub(super) version: u64,
    pub(super) offset: i64,
    /// The leader epoch of the batch before the offset, if it is to be checked.
    pub(super) epoch: Option<i32>,
}

/// What to do now.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) wants: Vec<Want>,
    /// Partitions that have enough in the queue. Nothing is fetched from their leaders: a Fetch without them could wait for records of the
    /// others, and they couldn't be fetched meanwhile.
    pub(super) full: Vec<Place>,
    /// Bytes that all responses together may have.
    pub(super) room: usize,
    /// When to look again.
    pub(super) next: Option<Instant>,
}

#[derive(Debug)]
struct Partition {
    version: u64,
    /// The next offset to fetch.
    next: i64,
    epoch: Option<i32>,
    is_paused: bool,
    /// True if the last Fetch found only records that an open transaction hides.
    is_blocked: bool,
    /// Chunks in the queue.
    queued: usize,
    retry_at: Option<Instant>,
    backoff: Pauses,
    failing_since: Option<Instant>,
    /// For the caller. It stays until the caller seeks if the consumer can't go on by itself.
    error: Option<ReadError>,
    /// True if the caller knows the error.
    is_reported: bool,
}

#[derive(Debug)]
pub(super) struct State {
    options: ConsumerOptions,
    /// How long to keep trying before the caller is told.
    max_wait: Duration,
    /// The same for an unknown topic. A leader may learn of a new topic later than the consumer does.
    pub(super) metadata_lag: Duration,
    partitions: BTreeMap<Place, Partition>,
    queue: VecDeque<Chunk>,
    versions: u64,
    /// Nothing is fetched before the caller reads, so that the first request names all partitions.
    has_started: bool,
}

/// What the caller gets.
#[derive(Debug)]
pub(super) enum Taken {
    Chunk(Chunk),
    Error(ReadError),
    Nothing,
}

impl State {
    pub(super) fn new(options: ConsumerOptions, max_wait: Duration) -> Self {
        Self {
            options,
            max_wait,
            metadata_lag: Duration::ZERO,
            partitions: BTreeMap::new(),
            queue: VecDeque::new(),
            versions: 0,
            has_started: false,
        }
    }

    /// Reads a partition from an offset on. Drops what was fetched of it before.
    pub(super) fn seek(&mut self, place: &Place, offset: i64) {
        self.seek_after(place, offset, None);
    }

    pub(super) fn seek_after(&mut self, place: &Place, offset: i64, epoch: Option<i32>) {
        let is_paused = self.partitions.get(place).is_some_and(|old| old.is_paused);
        self.remove(place);
        self.versions += 1;
        let partition = Partition {
            version: self.versions,
            next: offset,
            epoch,
            is_paused,
            is_blocked: false,
            queued: 0,
            retry_at: None,
            backoff: Pauses::new(),
            failing_since: None,
            error: None,
            is_reported: false,
        };
        self.partitions.insert(place.clone(), partition);
    }

    pub(super) fn remove(&mut self, place: &Place) {
        self.partitions.remove(place);
        self.queue.retain(|chunk| chunk.place != *place);
    }

    pub(super) fn clear(&mut self) {
        self.partitions.clear();
        self.queue.clear();
    }

    pub(super) fn pause(&mut self, place: &Place, is_paused: bool) {
        if let Some(partition) = self.partitions.get_mut(place) {
            partition.is_paused = is_paused;
        }
    }

    pub(super) fn is_paused(&self, place: &Place) -> bool {
        let partition = self.partitions.get(place);
        partition.is_none_or(|partition| partition.is_paused)
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.partitions.values().any(|it| it.is_blocked)
    }

    /// Decides what to fetch.
    pub(super) fn plan(&self, now: Instant) -> Plan {
        let queued = self
            .queue
            .iter()
            .filter(|chunk| !self.is_paused(&chunk.place));
        let queued_bytes: usize = queued.map(Chunk::len).sum();
        let room = self.options.buffer_bytes.saturating_sub(queued_bytes);
        let mut plan = Plan {
            room,
            ..Plan::default()
        };
        if !self.has_started || room == 0 {
            return plan;
        }
        for (place, partition) in &self.partitions {
            let is_stuck = partition
                .error
                .as_ref()
                .is_some_and(|error| !error.is_retriable());
            if partition.is_paused || is_stuck {
                continue;
            }
            if partition.queued >= CHUNKS_QUEUED {
                plan.full.push(place.clone());
                continue;
            }
            match partition.retry_at.filter(|at| *at > now) {
                Some(at) => plan.next = Some(plan.next.map_or(at, |next| next.min(at))),
                None => plan.wants.push(Want {
                    place: place.clone(),
                    version: partition.version,
                    offset: partition.next,
                    epoch: partition.epoch.filter(|_| self.options.checks_epochs),
                }),
            }
        }
        plan
    }

    fn current(&mut self, want: &Want) -> Option<&mut Partition> {
        let partition = self.partitions.get_mut(&want.place)?;
        (partition.version == want.version && partition.next == want.offset).then_some(partition)
    }

    /// Takes the response for a partition. Returns true if its offset has to be reset.
    pub(super) fn fetched(
        &mut self,
        want: &Want,
        data: PartitionData,
        times: (Instant, u64),
    ) -> bool {
        let (isolation, has_reset) = (self.options.isolation, self.options.reset.is_some());
        let Some(partition) = self.current(want) else {
            return false;
        };
        let code = ErrorCode::from_code(data.error_code);
        match code {
            ErrorCode::None => {}
            ErrorCode::OffsetOutOfRange if has_reset => {
                // The next offset may be out of range, too.
                partition.retry_at = Some(times.0 + partition.backoff.next(times.1));
                return true;
            }
            ErrorCode::OffsetOutOfRange => {
                partition.fail(ReadError::OutOfRange {
                    topic: want.place.0.clone(),
                    partition: want.place.1,
                    offset: want.offset,
                });
                return false;
            }
            code => {
                let what = RequestSubject::partition(&want.place.0, want.place.1);
                self.failed(want, ClientError::refused(what, code, None), times);
                return false;
            }
        }
        partition.failing_since = None;
        partition.backoff = Pauses::new();
        partition.error = None;
        let bytes = data.records.and_then(RecordBatches::into_memory);
        let bytes = bytes.filter(|bytes| !bytes.is_empty());
        partition.is_blocked =
            bytes.is_none() && (0..data.high_watermark).contains(&data.last_stable_offset);
        let Some(bytes) = bytes else {
            return false;
        };
        let (bytes, last) = whole_batches(bytes);
        if let Some(last) = last {
            partition.next = partition.next.max(last.next_offset());
            partition.epoch = Some(last.leader_epoch).filter(|epoch| *epoch >= 0);
        }
        partition.queued += 1;
        let chunk = Chunk::new(
            want.place.clone(),
            want.offset,
            bytes,
            data.aborted_transactions.unwrap_or_default(),
            isolation,
        );
        self.queue.push_back(chunk);
        false
    }

    /// Continues at another offset, as the caller's options say. The empty chunk moves the caller's position.
    pub(super) fn reset(&mut self, want: &Want, offset: i64) {
        let isolation = self.options.isolation;
        let Some(partition) = self.current(want) else {
            return;
        };
        (partition.next, partition.epoch) = (offset, None);
        partition.queued += 1;
        let place = want.place.clone();
        let chunk = Chunk::new(place, offset, Bytes::new(), Vec::new(), isolation);
        self.queue.push_back(chunk);
    }

    /// A request for a partition failed. The caller is told at once if trying again is of no use, soon if the topic is unknown, and
    /// otherwise after a while.
    pub(super) fn failed(
        &mut self,
        want: &Want,
        error: ClientError,
        (now, chance): (Instant, u64),
    ) {
        let max_wait = match error.code() {
            Some(ErrorCode::UnknownTopicOrPartition) => self.metadata_lag,
            Some(ErrorCode::CorruptMessage) => self.max_wait.min(REPAIR_WAIT),
            _ => self.max_wait,
        };
        let Some(partition) = self.current(want) else {
            return;
        };
        partition.retry_at = Some(now + partition.backoff.next(chance));
        let since = *partition.failing_since.get_or_insert(now);
        if !error.is_retriable() || now - since >= max_wait {
            partition.failing_since = None;
            partition.fail(match error.code() {
                Some(ErrorCode::CorruptMessage) => ReadError::Damaged {
                    topic: want.place.0.clone(),
                    partition: want.place.1,
                    offset: want.offset,
                    cause: BatchError::Withheld,
                },
                _ => ReadError::Request(error),
            });
        }
    }

    /// False if the caller would get nothing, so it can sleep on.
    pub(super) fn has_news(&self) -> bool {
        let mut partitions = self.partitions.values();
        !self.queue.is_empty() || partitions.any(|partition| partition.error.is_some())
    }

    /// Takes the next chunk of a partition that isn't paused, or an error if the caller takes them.
    ///
    /// An error comes after the records before it. One that stays is repeated only while there is nothing else to take, so that the other
    /// partitions can be read.
    pub(super) fn take(&mut self, with_errors: bool) -> Taken {
        self.has_started = true;
        let error = if with_errors {
            self.take_error(false)
        } else {
            None
        };
        if let Some(error) = error {
            return Taken::Error(error);
        }
        if let Some(chunk) = self.take_chunk() {
            return Taken::Chunk(chunk);
        }
        let error = if with_errors {
            self.take_error(true)
        } else {
            None
        };
        error.map_or(Taken::Nothing, Taken::Error)
    }

    fn take_error(&mut self, again: bool) -> Option<ReadError> {
        let mut partitions = self.partitions.values_mut();
        let failed = partitions.find(|partition| {
            let is_next = partition.queued == 0 && !partition.is_paused;
            is_next && partition.error.is_some() && (again || !partition.is_reported)
        })?;
        failed.is_reported = true;
        match &failed.error {
            Some(error) if error.is_retriable() => failed.error.take(),
            error => error.clone(),
        }
    }

    fn take_chunk(&mut self) -> Option<Chunk> {
        let next = self
            .queue
            .iter()
            .position(|chunk| !self.is_paused(&chunk.place));
        let chunk = self.queue.remove(next?)?;
        if let Some(partition) = self.partitions.get_mut(&chunk.place) {
            partition.queued -= 1;
        }
        Some(chunk)
    }

    /// Puts the rest of a chunk back.
    pub(super) fn put_back(&mut self, chunk: Chunk) {
        if chunk.len() > 0
            && let Some(partition) = self.partitions.get_mut(&chunk.place)
        {
            partition.queued += 1;
            self.queue.push_front(chunk);
        }
    }

    /// A batch can't be decoded: stop reading the partition there, and drop what was fetched after it.
    pub(super) fn damaged(&mut self, chunk: &Chunk, cause: BatchError) {
        self.seek(&chunk.place, chunk.position);
        if let Some(partition) = self.partitions.get_mut(&chunk.place) {
            partition.fail(ReadError::Damaged {
                topic: chunk.place.0.clone(),
                partition: chunk.place.1,
                offset: chunk.position,
                cause,
            });
        }
    }
}

impl Partition {
    fn fail(&mut self, error: ReadError) {
        self.error = Some(error);
        self.is_reported = false;
    }
}

/// Cuts off an incomplete batch at the end, which comes again with the next fetch. Also returns the header of the last batch. Anything
/// else that is wrong is found when the batch is decoded.
fn whole_batches(bytes: Bytes) -> (Bytes, Option<BatchHeader>) {
    let (mut end, mut last) = (0, None);
    for batch in batches(&bytes) {
        match batch {
            Ok((header, batch)) => {
                end += batch.len();
                last = Some(header);
            }
            Err(BatchError::Truncated { .. }) if end > 0 => return (bytes.slice(..end), last),
            Err(_) => break,
        }
    }
    (bytes, last)
}

#[cfg(test)]
mod tests;
