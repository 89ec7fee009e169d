//! Log compaction: keeps the last record of each key, and removes the others.
//!
//! A pass has two phases. The first one reads the dirty part of the log and remembers the last offset of each key (`key_map`). The
//! second one copies all segments up to there, without the records that the map makes obsolete (`retain`), and swaps the copies in
//! (`swap`). If the map gets full, the pass ends earlier, and another one continues there.
//!
//! The caller drives a pass with [`Compaction::step`], so it decides about threads, pace and locks:
//!
//! | step | the log's lock | while files are used by name |
//! |---|---|---|
//! | [`Log::dirt`], [`Log::begin_compaction`] | held | |
//! | [`Compaction::step`] | not held | must be prevented from being renamed or removed |
//! | [`Replacement::commit`], [`ReplacedSegments::remove`] | not held | the same, and retention must wait, too |
//! | [`Log::replace`] | held | the same |
//!
//! Invariants:
//! - Segments are swapped in ascending order. So a crash, or an error at any point, leaves a log in which every removed record is
//!   followed by a later one of its key, or by its tombstone.
//! - Only durable records are compacted, and a swap is durable before the next begins.
//! - A truncation or restart ends a pass: its key map may point at records that are gone.

mod dirt;
mod key_map;
mod mapping;
mod open_transactions;
mod reader;
mod retain;
mod rewrite;
mod swap;

use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use mainstem_protocol::batch::HEADER_BYTES;

pub use dirt::Dirt;
pub use retain::BadBatch;
pub(crate) use swap::finish_swaps;
pub use swap::{ReplacedSegments, Replacement};

use crate::LogConfig;
use crate::disk::Disk;
use crate::log::Log;
use crate::read::span::SegmentView;
use key_map::KeyMap;
use mapping::Mapping;
use reader::Source;
use retain::Rules;
use rewrite::Rewriting;

/// How much memory a pass may use.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct CompactionLimits {
    /// Size of the key map.
    pub key_map_bytes: usize,
    /// The share of the key map that is filled, from 0 to 1.
    pub load_factor: f64,
    /// Bytes to read at a time. A batch may be larger.
    pub read_bytes: usize,
}

/// Why a pass failed. Segments that were swapped in before stay compacted.
#[derive(Debug, thiserror::Error)]
pub enum CompactionError {
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// A batch is corrupt, or has an old format.
    #[error("segment {segment}, byte {position}: {what}")]
    Batch {
        /// Base offset of the segment.
        segment: i64,
        /// Position in the `.log` file.
        position: u64,
        what: BadBatch,
    },
    /// Rewritten batches can get larger, for example if another compressor made them.
    #[error("segment {segment} would be larger than a segment can be")]
    TooLarge {
        /// Base offset of the segment.
        segment: i64,
    },
}

impl CompactionError {
    fn bad(view: &SegmentView, position: u64, what: BadBatch) -> Self {
        Self::Batch {
            segment: view.base_offset,
            position,
            what,
        }
    }

    /// Base offset of the segment where every further pass would fail, too. `None` if another pass may succeed.
    pub fn bad_segment(&self) -> Option<i64> {
        match self {
            Self::Disk(_) => None,
            Self::Batch { segment, .. } | Self::TooLarge { segment } => Some(*segment),
        }
    }
}

/// The result of [`Compaction::step`].
#[derive(Debug)]
pub enum CompactionStep {
    /// This many bytes were read and written.
    Worked(u64),
    /// A rewritten segment is ready. Swap it in before the next step.
    Swap(Box<Replacement>),
    /// The pass is done. Everything below this offset is clean.
    Done(i64),
}

/// Counters of a pass.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct CompactionStats {
    /// Bytes of the rewritten segments before and after.
    pub bytes_before: u64,
    pub bytes_after: u64,
    /// How full the key map was, from 0 to 1.
    pub map_utilization: f64,
}

/// One pass over a log.
#[derive(Debug)]
pub struct Compaction {
    /// Base offset of the first segment.
    first: i64,
    /// The log's current number of truncations.
    truncations: Arc<AtomicU64>,
    pass: Pass,
    phase: Phase,
    /// What the second phase reads.
    sources: VecDeque<Source>,
}

#[derive(Debug)]
enum Phase {
    Map(Box<Mapping>),
    Rewrite(Box<Rewriting>),
}

/// What both phases use.
#[derive(Debug)]
struct Pass {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    /// Those of the log when the pass began.
    truncations: u64,
    config: LogConfig,
    read_bytes: usize,
    rules: Rules,
    map: KeyMap,
    /// The map has seen every record of the dirty part below this offset.
    mapped_end: i64,
    /// When the first of the tombstones and markers that were kept can go.
    tombstones_expire_ms: i64,
    stats: CompactionStats,
}

impl Log {
    /// Plans a pass over the dirty part.
    pub fn begin_compaction(
        &self,
        dirt: &Dirt,
        limits: CompactionLimits,
        now_ms: i64,
    ) -> Compaction {
        let segments = self.segments.iter();
        let segments = segments.take_while(|(segment, _)| segment.base_offset() < dirt.end);
        let sources: VecDeque<Source> = segments
            .map(|(segment, end)| Source {
                view: self.view(segment),
                end,
                index_bytes: segment.index_bytes(),
                modified_ms: segment.modified_ms(),
                aborted: self.find_aborted(segment.base_offset(), end),
            })
            .collect();
        let mut dirty = sources.clone();
        dirty.retain(|source| source.end > dirt.start);
        // The dirty part can't have more keys than offsets.
        let keys = usize::try_from(dirt.end.saturating_sub(dirt.start)).unwrap_or(0);
        Compaction {
            first: self.segments.first_base(),
            truncations: self.truncations.clone(),
            pass: Pass {
                truncations: self.truncations(),
                disk: self.disk.clone(),
                dir: self.dir.clone(),
                config: self.config.clone(),
                read_bytes: limits.read_bytes.max(HEADER_BYTES),
                rules: Rules::of(self, now_ms),
                map: KeyMap::new(keys, limits.key_map_bytes, limits.load_factor),
                mapped_end: dirt.start,
                tombstones_expire_ms: i64::MAX,
                stats: CompactionStats::default(),
            },
            phase: Phase::Map(Box::new(Mapping::new(dirt.start, dirty))),
            sources,
        }
    }

    /// True if retention, a truncation or a restart has removed segments since the pass began.
    /// Then the pass may not find files that it wants to read.
    pub fn has_lost_segments(&self, compaction: &Compaction) -> bool {
        self.segments.first_base() != compaction.first || compaction.is_outdated()
    }
}

impl Compaction {
    /// Does the next piece of work: reads about [`CompactionLimits::read_bytes`] and writes the records that stay.
    ///
    /// After a truncation or restart it fails with [`io::ErrorKind::NotFound`], and [`Log::has_lost_segments`] is true.
    pub fn step(&mut self) -> Result<CompactionStep, CompactionError> {
        if self.is_outdated() {
            let what = "the log was truncated during the pass";
            return Err(io::Error::new(io::ErrorKind::NotFound, what).into());
        }
        match &mut self.phase {
            Phase::Map(mapping) => {
                if let Some(bytes) = mapping.step(&mut self.pass)? {
                    return Ok(CompactionStep::Worked(bytes));
                }
                swap::remove_leftovers(&*self.pass.disk, &self.pass.dir)?;
                let end = self.pass.mapped_end;
                self.pass.stats.map_utilization = self.pass.map.utilization();
                let mut sources = std::mem::take(&mut self.sources);
                sources.retain(|source| source.view.base_offset < end);
                self.phase = Phase::Rewrite(Box::new(Rewriting::new(sources)));
                Ok(CompactionStep::Worked(0))
            }
            Phase::Rewrite(rewriting) => rewriting.step(&mut self.pass),
        }
    }

    /// Removes the files of an unfinished segment. Call this if the pass stops early. The next start would remove them, too.
    pub fn discard(&self) -> io::Result<()> {
        match &self.phase {
            Phase::Map(_) => Ok(()),
            Phase::Rewrite(rewriting) => rewriting.discard(&self.pass),
        }
    }

    fn is_outdated(&self) -> bool {
        self.truncations.load(Ordering::Acquire) != self.pass.truncations
    }

    pub fn stats(&self) -> CompactionStats {
        self.pass.stats
    }
}

#[cfg(test)]
mod tests;
