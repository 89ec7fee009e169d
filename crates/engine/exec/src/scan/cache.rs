//! Keeps the blocks that scans have decoded, for all sessions of a process.
//!
//! Invariant: a block has what a new read of its range would give. So the blocks of a partition belong to one declaration, and to one version
//! of its log. Compaction, truncation, a new leader and a new topic all change that version. Callers check the right to read the topic.
//!
//! If it is full, the blocks that queries have needed least recently lose their columns. Their bounds and counts are small, and go last.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Instant;

use datafusion::arrow::array::Array;
use mainstem_dialect::memory;
use mainstem_protocol::Str;
use mainstem_rows::schema::TopicSchema;
use mainstem_stdx::lock;
use mainstem_views::decode::{Block, DecodeErrorCause};

use super::Bounds;
use crate::limits::{SCAN_CACHE_IDLE, SMALL_BLOCK_BYTES, SMALL_BLOCK_OFFSETS};
use crate::shared;

#[derive(Debug)]
pub(super) struct Cache {
    limit: usize,
    bytes: Arc<AtomicUsize>,
    sources: Mutex<Vec<Source>>,
}

#[derive(Debug)]
struct Source {
    schema: Arc<TopicSchema>,
    /// By index.
    partitions: Vec<Option<Arc<CachedPartition>>>,
}

#[derive(Debug)]
pub(super) struct CachedPartition {
    version: Str,
    /// In the order of their offsets. They don't overlap.
    entries: Mutex<Vec<Entry>>,
}

#[derive(Debug)]
pub(super) struct CachedBlock {
    /// It has no columns once they are evicted.
    pub(super) block: Block,
    pub(super) bounds: Bounds,
    /// False if `_key` is null in all rows, because nobody has read it.
    pub(super) has_keys: bool,
}

/// Its bytes count until it is dropped.
#[derive(Debug)]
struct Entry {
    cached: Arc<CachedBlock>,
    /// The start of the last scan whose range had it.
    used: Instant,
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Relaxed);
    }
}

/// What the cache has at the start of a range.
pub(super) enum Found {
    Block(Arc<CachedBlock>),
    /// Nothing that is of use, up to this offset.
    GapUntil(i64),
}

impl Cache {
    pub(super) fn new(limit: usize) -> Self {
        Self {
            limit,
            bytes: Arc::default(),
            sources: Mutex::default(),
        }
    }

    pub(super) fn of_process() -> &'static Self {
        static CACHE: LazyLock<Cache> = LazyLock::new(|| {
            let expire = async {
                loop {
                    tokio::time::sleep(SCAN_CACHE_IDLE / 4).await;
                    CACHE.retain(&mut |it| it.used.elapsed() < SCAN_CACHE_IDLE);
                }
            };
            // Without the task, only the limit bounds the cache.
            drop(shared::runtime().map(|it| it.spawn(expire)));
            Cache::new(memory::for_scan_cache())
        });
        &CACHE
    }

    /// The partitions of a source, by index. It drops the blocks of other versions. A partition without a version isn't cached.
    pub(super) fn open(
        &self,
        schema: &Arc<TopicSchema>,
        versions: Vec<Option<Str>>,
    ) -> Vec<Option<Arc<CachedPartition>>> {
        let mut sources = lock(&self.sources);
        let known = sources.iter().position(|it| it.schema == *schema);
        let mut old = known.map_or_else(Vec::new, |at| sources.swap_remove(at).partitions);
        let mut partitions = Vec::new();
        for (index, version) in versions.into_iter().enumerate() {
            let old = old.get_mut(index).and_then(Option::take);
            partitions.push(version.map(|version| {
                old.filter(|it| it.version == version).unwrap_or_else(|| {
                    let entries = Mutex::default();
                    Arc::new(CachedPartition { version, entries })
                })
            }));
        }
        sources.push(Source {
            schema: schema.clone(),
            partitions: partitions.clone(),
        });
        partitions
    }

    /// It replaces the blocks that it overlaps.
    pub(super) fn insert(
        &self,
        partition: &CachedPartition,
        cached: Arc<CachedBlock>,
        used: Instant,
    ) {
        // A scan can outlive its partition's version, and no eviction reaches those blocks.
        if self.bytes.load(Relaxed) <= self.limit {
            let (range, mut entries) = (cached.block.range.clone(), lock(&partition.entries));
            let first = entries.partition_point(|it| it.range().end <= range.start);
            let end = entries.partition_point(|it| it.range().start < range.end);
            entries.drain(first..end);
            entries.insert(first, self.entry(cached, used));
        }
        if self.bytes.load(Relaxed) > self.limit {
            self.evict();
        }
    }

    fn entry(&self, cached: Arc<CachedBlock>, used: Instant) -> Entry {
        let bytes = cached.column_bytes() + cached.other_bytes();
        self.bytes.fetch_add(bytes, Relaxed);
        Entry {
            cached,
            used,
            bytes,
            total: self.bytes.clone(),
        }
    }

    /// Frees an eighth, so that it seldom runs. Among the blocks of one scan, the lowest offsets go first. So a topic that doesn't fit keeps its
    /// newest columns, although each scan begins with the oldest.
    fn evict(&self) {
        let mut all = Vec::new();
        self.retain(&mut |it| {
            let columns = it.cached.column_bytes();
            all.push((it.rank(), columns, it.bytes - columns));
            true
        });
        all.sort_by_key(|it| std::cmp::Reverse(it.0));
        let (mut for_others, mut for_columns) = (self.limit / 8, self.limit / 8 * 7);
        let fits = |room: &mut usize, bytes| room.checked_sub(bytes).map(|it| *room = it).is_some();
        let dropped = all
            .iter()
            .find(|it| !fits(&mut for_others, it.2))
            .map(|it| it.0);
        for_columns -= self.limit / 8 - for_others;
        let stripped = all
            .iter()
            .find(|it| !fits(&mut for_columns, it.1))
            .map(|it| it.0);
        self.retain(&mut |it| {
            if Some(it.rank()) <= stripped && !it.cached.block.columns.is_empty() {
                *it = self.entry(Arc::new(it.cached.without_columns()), it.used);
            }
            Some(it.rank()) > dropped
        });
    }

    fn retain(&self, keep: &mut dyn FnMut(&mut Entry) -> bool) {
        lock(&self.sources).retain(|source| {
            let mut is_needed = false;
            for partition in source.partitions.iter().flatten() {
                let mut entries = lock(&partition.entries);
                entries.retain_mut(&mut *keep);
                is_needed |= !entries.is_empty() || Arc::strong_count(partition) > 1;
            }
            is_needed
        });
    }
}

impl Entry {
    fn range(&self) -> &Range<i64> {
        &self.cached.block.range
    }

    fn rank(&self) -> (Instant, i64) {
        (self.used, self.range().start)
    }
}

impl CachedPartition {
    /// Call it when a scan of this range begins. It drops the blocks that retention has reached.
    pub(super) fn touch(&self, log_start: i64, range: &Range<i64>, now: Instant) {
        let mut entries = lock(&self.entries);
        let expired = entries.partition_point(|it| it.range().start < log_start);
        entries.drain(..expired);
        let first = entries.partition_point(|it| it.range().end <= range.start);
        let wanted = entries[first..].iter_mut();
        for entry in wanted.take_while(|it| it.range().start < range.end) {
            entry.used = now;
        }
    }

    pub(super) fn find(
        &self,
        range: &Range<i64>,
        is_usable: &dyn Fn(&CachedBlock) -> bool,
    ) -> Found {
        let entries = lock(&self.entries);
        let first = entries.partition_point(|it| it.range().end <= range.start);
        for (at, entry) in entries.iter().enumerate().skip(first) {
            let Range { start, end } = *entry.range();
            if start >= range.end {
                break;
            }
            let is_small = end - start < SMALL_BLOCK_OFFSETS
                && entry.cached.block.record_bytes < SMALL_BLOCK_BYTES;
            let precedes_gap =
                end < range.end && entries.get(at + 1).is_none_or(|it| it.range().start > end);
            if !(is_small && precedes_gap) && is_usable(&entry.cached) {
                return match start <= range.start {
                    true => Found::Block(entry.cached.clone()),
                    false => Found::GapUntil(start),
                };
            }
        }
        Found::GapUntil(range.end)
    }
}

impl CachedBlock {
    pub(super) fn new(mut block: Block, has_keys: bool) -> Self {
        for column in &mut block.columns {
            if column.get_buffer_memory_size() > memory::column_bytes(column) / 4 * 5 {
                column.shrink_to_fit();
            }
        }
        Self {
            bounds: Bounds::of(&block.columns),
            block,
            has_keys,
        }
    }

    fn without_columns(&self) -> Self {
        let mut block = self.block.clone();
        block.columns = Vec::new();
        Self {
            block,
            bounds: self.bounds.clone(),
            has_keys: false,
        }
    }

    fn column_bytes(&self) -> usize {
        let columns = self.block.columns.iter();
        columns.map(|it| it.get_array_memory_size()).sum()
    }

    fn other_bytes(&self) -> usize {
        // The texts of a cause name a column, and may quote a part of its field.
        let broken = self.block.broken.capacity() * (size_of::<DecodeErrorCause>() + 256);
        let bounds = size_of_val(self.bounds.columns());
        size_of::<(Entry, Self)>() + bounds + broken + self.block.findings.bytes()
    }
}

#[cfg(test)]
mod tests;
