//! The newest records of the partitions that a group reads. A member reads older records from the log.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use mainstem_client::Record;
use mainstem_protocol::Str;
use mainstem_stdx::OrderedMap;

use crate::limits::GROUP_CACHE_BYTES;
use crate::log::Place;

/// All visible records of a partition in a range of offsets.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) range: Range<i64>,
    pub(super) records: Arc<Vec<Record>>,
    /// No record has a later leader epoch. `None` before they are committed.
    pub(super) epoch: Option<i32>,
    pub(super) bytes: usize,
    /// Unique. It orders the chunks of all partitions by their arrival.
    pub(super) serial: u64,
}

impl Chunk {
    /// `bytes` is the memory of the records.
    pub(super) fn new(
        range: Range<i64>,
        (records, bytes): (Vec<Record>, usize),
        epoch: Option<i32>,
    ) -> Self {
        static SERIALS: AtomicU64 = AtomicU64::new(0);
        Self {
            range,
            bytes: size_of::<Self>() + bytes,
            records: Arc::new(records),
            epoch,
            serial: SERIALS.fetch_add(1, Ordering::Relaxed),
        }
    }

    /// Appends the records that the chunks have in their ranges. The last holder of a chunk moves them.
    pub(super) fn copy_all(parts: Vec<Part>, all: &mut Vec<Record>) {
        all.reserve(
            parts
                .iter()
                .map(|(it, wanted)| it.indexes(wanted).len())
                .sum(),
        );
        for (chunk, wanted) in parts {
            let wanted = chunk.indexes(&wanted);
            match Arc::try_unwrap(chunk.records) {
                Ok(mut records) => all.extend(records.drain(wanted)),
                Err(shared) => all.extend_from_slice(&shared[wanted]),
            }
        }
    }

    /// About the memory of its records in this range.
    pub(super) fn bytes_in(&self, wanted: &Range<i64>) -> usize {
        self.bytes / self.records.len().max(1) * self.indexes(wanted).len()
    }

    fn indexes(&self, wanted: &Range<i64>) -> Range<usize> {
        let index = |offset| self.records.partition_point(|it| it.offset < offset);
        index(wanted.start)..index(wanted.end)
    }
}

/// A chunk, and the offsets that a view wants of it.
pub(super) type Part = (Chunk, Range<i64>);

/// The serial of each chunk in a batch, with the indexes of its records.
type Contents = Vec<(u64, Range<usize>)>;

/// The batches that views compute now. Views at the same position share one, so 200 views don't need 200 copies.
#[derive(Debug, Default)]
pub(super) struct Batches(Vec<(Contents, Weak<Vec<Record>>)>);

impl Batches {
    pub(super) fn merge(&mut self, parts: Vec<Part>) -> Arc<Vec<Record>> {
        let contents = parts
            .iter()
            .map(|(it, wanted)| (it.serial, it.indexes(wanted)));
        let contents = Vec::from_iter(contents.filter(|(_, indexes)| !indexes.is_empty()));
        if let [(serial, indexes)] = &contents[..] {
            let is_whole = |it: &&Chunk| it.serial == *serial && it.records.len() == indexes.len();
            if let Some(chunk) = parts.iter().map(|it| &it.0).find(is_whole) {
                return chunk.records.clone();
            }
        }
        self.0.retain(|(_, batch)| batch.strong_count() > 0);
        let known = self.0.iter().find(|(other, _)| *other == contents);
        known.and_then(|(_, it)| it.upgrade()).unwrap_or_else(|| {
            let mut records = Vec::new();
            Chunk::copy_all(parts, &mut records);
            let batch = Arc::new(records);
            self.0.push((contents, Arc::downgrade(&batch)));
            batch
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Cache {
    /// Each in the order of its offsets.
    chunks: OrderedMap<Place, VecDeque<Chunk>>,
    by_topic: OrderedMap<Str, usize>,
    bytes: usize,
}

impl Cache {
    /// Adds a chunk, and drops the oldest ones that no longer fit.
    pub(super) fn push(&mut self, place: Place, chunk: Chunk) {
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
    pub(super) fn find(&self, place: &Place, wanted: Range<i64>) -> impl Iterator<Item = &Chunk> {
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
    pub(super) fn drop_before(&mut self, place: &Place, offset: i64) {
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
    pub(super) fn trim(&mut self, slowest: impl Fn(&Place) -> i64) {
        for place in Vec::from_iter(self.chunks.keys().cloned()) {
            self.drop_before(&place, slowest(&place));
        }
        self.by_topic.retain(|_, bytes| *bytes > 0);
    }

    pub(super) fn bytes_of(&self, topic: &str) -> usize {
        self.by_topic.get(topic).copied().unwrap_or(0)
    }
}
