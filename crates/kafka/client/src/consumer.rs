//! The consumer: reads the partitions that it is told to read. It doesn't know groups.
//!
//! A [`fetcher`] task fills a queue that is bounded in bytes. `poll` and `next` take records from it, so the caller can stop waiting at any
//! point without losing any. A partition's position moves only with records that are handed out.

mod batches;
mod boundary;
mod chunk;
pub(crate) mod epochs;
mod error;
mod fetcher;
mod list;
mod packed;
mod peek;
mod record;
mod state;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use mainstem_protocol::Str;
use mainstem_stdx::lock;
use tokio::sync::Notify;

use crate::connection::pool::Connections;
use crate::limits::{METADATA_LAG, POLL_BYTES, UNPACK_BYTES_MAX};
use crate::{ClientError, Cluster, OffsetSpec};
use boundary::Boundary;
pub(crate) use chunk::Chunk;
use state::{State, Taken};

pub use batches::FetchedBatches;
pub use error::ReadError;
pub use list::{RecordList, RecordRun};
pub use packed::PackedRecords;
pub use peek::UnreadRecords;
pub use record::{BorrowedRecord, Record};

/// A partition of a topic.
pub(crate) type Place = (Str, i32);

/// Which records of transactions are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(i8)]
pub enum Isolation {
    /// All records, also of transactions that are open or aborted.
    #[default]
    ReadUncommitted = 0,
    /// Only records of committed transactions, and those outside of transactions. Reading ends at the last stable offset: before the first
    /// record of an open transaction.
    ReadCommitted = 1,
}

/// How to read.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerOptions {
    /// How long a broker may wait for new records.
    pub max_wait: Duration,
    /// The same after a fetch that found nothing. If the partitions change meanwhile, the consumer reconnects. `None`: always `max_wait`.
    pub idle_wait: Option<Duration>,
    /// Bytes of one partition in a response.
    pub partition_max_bytes: i32,
    /// Bytes that are fetched before the caller asks for them.
    pub buffer_bytes: usize,
    /// The limit for a batch after decompression, and for the list of its records and headers. A larger batch is an error.
    pub unpack_bytes_max: usize,
    /// Which records of transactions are read.
    pub isolation: Isolation,
    /// Where to continue if a partition doesn't have the next offset any more. By default that is an error.
    pub reset: Option<StartOffset>,
    /// Treat the next offset as out of range if the log has lost batches that were read. That costs a request for each new leader epoch.
    pub checks_epochs: bool,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            max_wait: Duration::from_millis(500),
            idle_wait: None,
            partition_max_bytes: 1024 * 1024,
            buffer_bytes: 16 * 1024 * 1024,
            unpack_bytes_max: UNPACK_BYTES_MAX,
            isolation: Isolation::ReadUncommitted,
            reset: None,
            checks_epochs: false,
        }
    }
}

/// Where to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartOffset {
    /// At the first record.
    Earliest,
    /// After the last record.
    Latest,
    /// At an offset.
    Offset(i64),
    /// At the first record with this time, in milliseconds, or a later one. After the last record if there is none.
    Time(i64),
}

/// What the consumer and its task share.
#[derive(Debug)]
struct Shared {
    cluster: Cluster,
    connections: Arc<Connections>,
    options: ConsumerOptions,
    state: Mutex<State>,
    closed: AtomicBool,
    /// Tells the task that partitions or room have changed.
    wanted: Notify,
    /// Tells the caller that something has arrived.
    arrived: Notify,
    /// See [`Consumer::blocked`].
    blocked: Notify,
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }
}

/// Records of one partition that are decoded, but not handed out yet.
#[derive(Debug)]
struct Ready {
    records: PackedRecords,
    /// Those that `next` has returned.
    taken: usize,
    /// The position after them.
    next: i64,
    /// The leader epoch of their last batch.
    epoch: Option<i32>,
}

/// A consumer of partitions.
#[derive(Debug)]
pub struct Consumer {
    shared: Arc<Shared>,
    positions: BTreeMap<Place, i64>,
    epochs: BTreeMap<Place, i32>,
    boundaries: BTreeMap<Place, Boundary>,
    gaps: BTreeMap<Place, i64>,
    transactional_ends: BTreeMap<Place, i64>,
    ready: VecDeque<Ready>,
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Release);
        self.shared.wanted.notify_one();
    }
}

impl Consumer {
    /// A consumer without partitions.
    pub fn new(cluster: &Cluster, options: ConsumerOptions) -> Self {
        let mut state = State::new(options, cluster.timeout());
        if !cluster.is_lone() {
            state.metadata_lag = METADATA_LAG;
        }
        let shared = Arc::new(Shared {
            cluster: cluster.clone(),
            connections: cluster.own_connections(),
            options,
            state: Mutex::new(state),
            closed: AtomicBool::new(false),
            wanted: Notify::new(),
            arrived: Notify::new(),
            blocked: Notify::new(),
        });
        cluster.runtime().spawn(fetcher::run(shared.clone()));
        Self {
            shared,
            positions: BTreeMap::new(),
            epochs: BTreeMap::new(),
            boundaries: BTreeMap::new(),
            gaps: BTreeMap::new(),
            transactional_ends: BTreeMap::new(),
            ready: VecDeque::new(),
        }
    }

    /// Continues on other connections, with the same positions and pauses.
    pub fn move_to(&mut self, cluster: &Cluster) {
        let mut fresh = Self::new(cluster, self.shared.options);
        let (old, mut new) = (self.shared.state(), fresh.shared.state());
        for (place, position) in &self.positions {
            let decoded = self.ready.iter().rfind(|it| it.records.place == *place);
            let (next, epoch) = match decoded {
                Some(ready) => (ready.next, ready.epoch),
                None => (*position, self.epochs.get(place).copied()),
            };
            new.seek_after(place, next, epoch);
            new.pause(place, old.is_paused(place));
        }
        drop((old, new));
        // Dropping `fresh` ends the old fetcher.
        std::mem::swap(&mut self.shared, &mut fresh.shared);
        self.shared.wanted.notify_one();
    }

    /// Reads a partition from `start` on, whether or not it was read before.
    pub async fn assign(
        &mut self,
        topic: &Str,
        partition: i32,
        start: StartOffset,
    ) -> Result<(), ClientError> {
        self.assign_all(&[(topic.clone(), partition)], start).await
    }

    /// Reads several partitions from `start` on. Either all are assigned or none.
    pub async fn assign_all(
        &mut self,
        partitions: &[(Str, i32)],
        start: StartOffset,
    ) -> Result<(), ClientError> {
        let (cluster, isolation) = (&self.shared.cluster, self.shared.options.isolation);
        let offsets = resolve(cluster, partitions, start, isolation).await?;
        for ((topic, partition), offset) in offsets {
            self.seek(&topic, partition, offset);
        }
        Ok(())
    }

    /// Reads a partition from an offset on. It is assigned if it wasn't.
    pub fn seek(&mut self, topic: &Str, partition: i32, offset: i64) {
        self.seek_after((topic.clone(), partition), offset, None);
    }

    /// Like [`Self::seek`], for an offset that follows a batch of this leader epoch. See [`ConsumerOptions::checks_epochs`].
    pub fn seek_after(&mut self, place: (Str, i32), offset: i64, epoch: Option<i32>) {
        self.forget(&place);
        self.shared.state().seek_after(&place, offset, epoch);
        match epoch {
            Some(epoch) => self.epochs.insert(place.clone(), epoch),
            None => self.epochs.remove(&place),
        };
        self.boundaries.insert(place.clone(), Boundary::new(offset));
        self.positions.insert(place, offset);
        self.shared.wanted.notify_one();
    }

    /// Stops reading a partition.
    pub fn unassign(&mut self, topic: &Str, partition: i32) {
        let place = (topic.clone(), partition);
        self.forget(&place);
        self.shared.state().remove(&place);
        self.positions.remove(&place);
        self.epochs.remove(&place);
        self.boundaries.remove(&place);
        self.transactional_ends.remove(&place);
    }

    /// Drops what is decoded of a partition.
    fn forget(&mut self, place: &Place) {
        self.ready.retain(|ready| ready.records.place != *place);
    }

    /// Stops reading all partitions.
    pub fn clear(&mut self) {
        self.ready.clear();
        self.shared.state().clear();
        self.positions.clear();
        self.epochs.clear();
        self.boundaries.clear();
        self.transactional_ends.clear();
    }

    /// Hands out nothing of a partition until it is resumed. What was fetched is kept.
    pub fn pause(&mut self, topic: &Str, partition: i32) {
        let place = (topic.clone(), partition);
        // Decoded records would be handed out, so they are fetched again.
        if self.ready.iter().any(|ready| ready.records.place == place)
            && let Some(position) = self.positions.get(&place).copied()
        {
            let epoch = self.epochs.get(&place).copied();
            self.seek_after(place.clone(), position, epoch);
        }
        self.shared.state().pause(&place, true);
    }

    /// Ends a pause.
    pub fn resume(&mut self, topic: &Str, partition: i32) {
        let place = (topic.clone(), partition);
        self.shared.state().pause(&place, false);
        self.shared.wanted.notify_one();
        self.shared.arrived.notify_one();
    }

    /// The next offset of every partition that is read.
    pub fn positions(&self) -> &BTreeMap<(Str, i32), i64> {
        &self.positions
    }

    /// True if the last Fetch of a partition has stopped at an open transaction.
    pub fn is_blocked(&self) -> bool {
        self.shared.state().is_blocked()
    }

    /// Waits for the next response after which [`Self::is_blocked`] is true.
    pub fn blocked(&self) -> impl Future<Output = ()> + use<> {
        let shared = self.shared.clone();
        async move { shared.blocked.notified().await }
    }

    /// The leader epoch of the last batch that `poll` has returned of each partition. Only with [`ConsumerOptions::checks_epochs`].
    pub fn epochs(&self) -> &BTreeMap<(Str, i32), i32> {
        &self.epochs
    }

    /// The offset after the last batch of each partition in or before which offsets were missing. Compaction leaves such gaps.
    pub fn gaps(&self) -> &BTreeMap<(Str, i32), i64> {
        &self.gaps
    }

    /// The offset after the last batch or marker of a transaction, for each partition in which `poll` has passed one.
    pub fn transactional_ends(&self) -> &BTreeMap<(Str, i32), i64> {
        &self.transactional_ends
    }

    /// How far `poll` has returned whole transactions of a partition, since the last `seek`. Later records may belong to a transaction
    /// whose end comes with another call.
    pub(crate) fn boundary(&self, place: &(Str, i32)) -> Option<i64> {
        self.boundaries.get(place).map(Boundary::offset)
    }

    /// The next records, in the order of each partition. Returns without records if none come within `wait`, and after positions moved
    /// past something that isn't handed out, such as a transaction marker.
    ///
    /// Cancel-safe: records that aren't returned come with the next call.
    pub async fn poll(&mut self, wait: Duration) -> Result<Vec<Record>, ReadError> {
        Ok(self.poll_list(wait).await?.to_vec())
    }

    /// The same, for a reader that only borrows its records.
    pub async fn poll_list(&mut self, wait: Duration) -> Result<RecordList, ReadError> {
        let filled = tokio::time::timeout(wait, self.fill()).await;
        filled.unwrap_or(Ok(()))?;
        Ok(self.take_ready())
    }

    fn take_ready(&mut self) -> RecordList {
        let mut all = RecordList::default();
        for ready in self.ready.drain(..) {
            let (place, rest) = (&ready.records.place, ready.taken..ready.records.count());
            if let Some(epoch) = ready.epoch {
                self.epochs.insert(place.clone(), epoch);
            }
            self.positions.insert(place.clone(), ready.next);
            all.push(&Arc::new(ready.records), rest);
        }
        all
    }

    /// The next record.
    ///
    /// Cancel-safe: a record that isn't returned comes with the next call.
    pub async fn next(&mut self) -> Result<Record, ReadError> {
        loop {
            while let Some(first) = self.ready.front_mut() {
                let count = first.records.count();
                let record = (first.taken < count).then(|| first.records.share(first.taken));
                first.taken += 1;
                let is_last = first.taken >= count;
                let next = match &record {
                    Some(record) if !is_last => record.offset + 1,
                    _ => first.next,
                };
                self.positions.insert(first.records.place.clone(), next);
                if is_last {
                    self.ready.pop_front();
                }
                if let Some(record) = record {
                    return Ok(record);
                }
            }
            self.fill().await?;
        }
    }

    /// Waits until something is ready.
    pub(crate) async fn fill(&mut self) -> Result<(), ReadError> {
        while self.ready.is_empty() {
            if self.decode()? {
                break;
            }
            self.shared.arrived.notified().await;
        }
        Ok(())
    }

    /// Decodes what has arrived. Returns false if nothing has.
    fn decode(&mut self) -> Result<bool, ReadError> {
        let mut bytes = 0;
        while bytes < POLL_BYTES {
            // Errors come after everything that is good.
            let taken = self.shared.state().take(self.ready.is_empty());
            match taken {
                Taken::Chunk(chunk) => bytes += self.unpack(chunk),
                Taken::Error(error) => return Err(error),
                Taken::Nothing => break,
            }
        }
        self.shared.wanted.notify_one();
        Ok(!self.ready.is_empty())
    }

    /// Decodes a chunk as far as the limit allows, and puts the rest back. Returns the size of the records.
    fn unpack(&mut self, mut chunk: Chunk) -> usize {
        let count = chunk.count_records().min(POLL_BYTES / size_of::<Record>());
        let (mut records, mut bytes) =
            (PackedRecords::with_capacity(chunk.place.clone(), count), 0);
        let (mut boundary, mut epoch) = (self.boundaries.get_mut(&chunk.place), -1);
        let mut transactional_end = None;
        let fault = loop {
            if bytes >= POLL_BYTES {
                break None;
            }
            let (memory, left, position) = (records.memory, chunk.len(), chunk.position);
            match chunk.next_batch(&mut records, self.shared.options.unpack_bytes_max) {
                Ok(Some(header)) => {
                    epoch = header.leader_epoch;
                    if header.base_offset > position
                        || header.record_count <= header.last_offset_delta
                    {
                        self.gaps.insert(chunk.place.clone(), header.next_offset());
                    }
                    if header.attributes.is_transactional() {
                        transactional_end = Some(header.next_offset());
                    }
                    if let Some(boundary) = &mut boundary {
                        boundary.pass(&header, records.memory > memory);
                    }
                    bytes += (records.memory - memory).max(left - chunk.len());
                }
                Ok(None) => break None,
                Err(cause) => break Some(cause),
            }
        };
        (self.transactional_ends).extend(transactional_end.map(|end| (chunk.place.clone(), end)));
        self.ready.push_back(Ready {
            records,
            taken: 0,
            next: chunk.position,
            epoch: (self.shared.options.checks_epochs && epoch >= 0).then_some(epoch),
        });
        match fault {
            Some(cause) => self.shared.state().damaged(&chunk, cause),
            None => self.shared.state().put_back(chunk),
        }
        bytes
    }
}

/// Finds out where partitions start.
pub(crate) async fn resolve(
    cluster: &Cluster,
    partitions: &[Place],
    start: StartOffset,
    isolation: Isolation,
) -> Result<BTreeMap<Place, i64>, ClientError> {
    let end = match isolation {
        Isolation::ReadUncommitted => OffsetSpec::Latest,
        Isolation::ReadCommitted => OffsetSpec::LastStable,
    };
    let spec = match start {
        StartOffset::Offset(offset) => {
            let partitions = partitions.iter().cloned();
            return Ok(partitions.map(|place| (place, offset)).collect());
        }
        StartOffset::Earliest => OffsetSpec::Earliest,
        StartOffset::Latest => end,
        StartOffset::Time(timestamp) => OffsetSpec::Time(timestamp),
    };
    let mut offsets = cluster.offsets(partitions, spec).await?;
    let missing = partitions
        .iter()
        .filter(|place| !offsets.contains_key(place));
    let missing: Vec<Place> = missing.cloned().collect();
    if !missing.is_empty() {
        offsets.extend(cluster.offsets(&missing, end).await?);
    }
    Ok(offsets)
}
