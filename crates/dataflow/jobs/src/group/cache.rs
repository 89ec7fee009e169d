//! The newest records of the partitions that a group reads. A member reads older records from the log.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use mainstem_client::RecordList;
use mainstem_protocol::Str;

use crate::limits::GROUP_CACHE_BYTES;
use crate::log::TopicPartition;

/// All visible records of a partition in a range of offsets.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) range: Range<i64>,
    pub(super) records: RecordList,
    /// No record has a later leader epoch. `None` before they are committed.
    pub(super) epoch: Option<i32>,
    pub(super) bytes: usize,
    /// Unique. It orders the chunks of all partitions by their arrival.
    pub(super) serial: u64,
}

impl Chunk {
    pub(super) fn new(range: Range<i64>, records: RecordList, epoch: Option<i32>) -> Self {
        static SERIALS: AtomicU64 = AtomicU64::new(0);
        Self {
            range,
            bytes: size_of::<Self>() + records.memory(),
            records,
            epoch,
            serial: SERIALS.fetch_add(1, Ordering::Relaxed),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// Each in the order of its offsets.
    chunks: BTreeMap<TopicPartition, VecDeque<Chunk>>,
    by_topic: BTreeMap<Str, usize>,
    bytes: usize,
}

impl Cache {
    /// Adds a chunk, and drops the oldest ones that no longer fit.
    pub(super) fn push(&mut self, place: TopicPartition, chunk: Chunk) {
        self.bytes += chunk.bytes;
        *self.by_topic.entry(place.0.clone()).or_default() += chunk.bytes;
        self.chunks.entry(place).or_default().push_back(chunk);
        while self.bytes > GROUP_CACHE_BYTES {
            let firsts = self
                .chunks
                .iter()
                .filter_map(|(place, all)| Some((place, all.front()?)));
            let Some((place, oldest)) = firsts.min_by_key(|(_, chunk)| chunk.serial) else {
                break;
            };
            let (place, end) = (place.clone(), oldest.range.end);
            self.drop_before(&place, end);
        }
    }

    /// The consecutive chunks from the start of a range on, as far as they overlap it.
    pub(super) fn find(
        &self,
        place: &TopicPartition,
        wanted: Range<i64>,
    ) -> impl Iterator<Item = &Chunk> {
        let mut next = wanted.start;
        let chunks = self.chunks.get(place).into_iter().flat_map(move |all| {
            all.range(all.partition_point(|it| it.range.end <= wanted.start)..)
        });
        chunks.take_while(move |chunk| {
            let start = std::mem::replace(&mut next, chunk.range.end);
            chunk.range.start <= start && start < wanted.end
        })
    }

    /// Drops the chunks that end no later than this offset.
    pub(super) fn drop_before(&mut self, place: &TopicPartition, offset: i64) {
        let Some(all) = self.chunks.get_mut(place) else {
            return;
        };
        while let Some(chunk) = all.pop_front_if(|it| it.range.end <= offset) {
            self.bytes -= chunk.bytes;
            *self.by_topic.entry(place.0.clone()).or_default() -= chunk.bytes;
        }
        if all.is_empty() {
            self.chunks.remove(place);
        }
    }

    /// Drops what no reader needs. `slowest` is the lowest position of a partition's readers.
    pub(super) fn trim(&mut self, slowest: impl Fn(&TopicPartition) -> i64) {
        for place in Vec::from_iter(self.chunks.keys().cloned()) {
            self.drop_before(&place, slowest(&place));
        }
        self.by_topic.retain(|_, bytes| *bytes > 0);
    }

    pub(super) fn bytes_of(&self, topic: &str) -> usize {
        self.by_topic.get(topic).copied().unwrap_or(0)
    }
}
