//! Opens a log from the files in its directory.
//!
//! After a clean shutdown nothing is scanned: indexes are loaded and checked. Otherwise, every segment from the one that holds
//! the recovery point on is read batch by batch:
//! - The first batch that is cut off, corrupt or out of order ends the log. Its file is truncated there, and later segments are
//!   removed. This loses no batch that was acknowledged as durable: those were synced with everything before them, or the
//!   [journal](crate::journal) has them.
//! - Damage below the recovery point isn't a torn write, since that data was synced once. Nothing after it is removed.
//! - A whole batch of an unknown format isn't a torn write either. The log refuses to open, and keeps it.
//! - Recovery may itself be interrupted at any point. The next one starts from the same bytes, or fewer torn ones.
//!
//! A gap between two segments isn't a reason to delete anything. Compaction leaves gaps when it removes the last batches of a
//! segment, and the topic's current `cleanup.policy` doesn't tell whether compaction ever ran. Deletion leaves no gaps, see
//! [`crate::RemovedSegments::remove`]. So only one kind of gap means lost batches: one above the recovery point, in segments that this
//! software wrote. Example with recovery point 40:
//!
//! | segments hold | meaning |
//! |---|---|
//! | 0–19, 30–49 | compacted: everything below 40 was synced, so nothing was lost there |
//! | 0–49, 60–79 | batches 50–59 weren't synced before the power cut; 60–79 weren't either, so they are removed; the journal has those that were acknowledged |
//!
//! A follower copies the leader's gaps. They lie inside its segments, or are recorded: see [`crate::segment::gap`].

pub(crate) mod cuts;
mod faults;
mod listing;
pub(crate) mod replay;
pub(crate) mod scrub;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mainstem_protocol::batch::BatchError;

use crate::LogConfig;
use crate::batch::mark::Mark;
use crate::batch::marker::is_marker;
use crate::batch::scan::{Found, HeaderScan};
use crate::batch::timestamps::max_timestamp;
use crate::disk::Disk;
use crate::disk::unsynced::Unsynced;
use crate::log::Log;
use crate::log::expiry::Expiry;
use crate::log::leader_epochs::LeaderEpochs;
use crate::producers::transactions::{Sources, Transactions};
use crate::producers::{Landmarks, Producers};
use crate::recovery::cuts::TruncatedTail;
use crate::segment::gap;
use crate::segment::segments::Segments;
use crate::segment::{Segment, paths, remove_files};
use faults::{
    MAGIC, damaged, has_sound_batch, is_misplaced, is_padding, lies_within, unknown_format,
    whole_batch_magic,
};

/// What is known about a log before it is opened.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OpenMode {
    /// The last shutdown was clean.
    pub clean: bool,
    /// The whole file system was synced after the last run, and none of its syncs had failed.
    pub is_synced: bool,
    /// Everything below this offset is known to be valid.
    pub recovery_point: i64,
    /// First offset to keep.
    pub log_start: i64,
    /// Everything below this offset was compacted.
    pub compacted_to: i64,
    /// Apache Kafka may have compacted segments above the recovery point, so a gap there doesn't mean that batches were lost.
    pub compacted_by_kafka: bool,
    /// Fail instead of truncating the log if a valid batch follows a corrupt one, because that isn't a torn write.
    pub refuse_damage: bool,
    /// For a log that other replicas can replace: keep what is cut, see [`crate::TruncatedTail`], and also cut at a batch that is out of place.
    pub keeps_cuts: bool,
}

impl OpenMode {
    /// The log may have lost its end.
    fn compacted_within(&self, log_end: i64) -> i64 {
        match self.compacted_to > log_end {
            true => 0,
            false => self.compacted_to,
        }
    }

    /// What the first sync must cover besides the segments.
    fn unsynced_names(&self, is_new: bool) -> Unsynced {
        match self.clean || (self.is_synced && !is_new) {
            true => Unsynced::default(),
            false => Unsynced::with_names(),
        }
    }

    /// Whether files of the segment before `next` may never have been synced. Right after a roll, the recovery point can be the
    /// base offset of the new segment while the indexes of the closed one still wait for their sync.
    fn may_be_unsynced(&self, next: Option<i64>) -> bool {
        next.is_none_or(|next| next >= self.recovery_point)
    }
}

/// What was repaired while opening a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveryRepair {
    pub dir: PathBuf,
    pub cut_bytes: u64,
    /// The log end after the cut.
    pub at_offset: i64,
    /// What was wrong with the first batch that was cut.
    pub what: String,
}

/// Why a log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{}: {cause}", dir.display())]
    Disk { dir: PathBuf, cause: io::Error },
}

/// A segment, its next offset, and what was cut: number of bytes and reason.
type Scanned = (Segment, i64, Option<(u64, BatchError)>);

impl Log {
    /// Opens the log in `dir`, or creates it. `RecoveryRepair` describes what had to be cut.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        config: LogConfig,
        mode: OpenMode,
        now_ms: i64,
    ) -> Result<(Self, Option<RecoveryRepair>), OpenError> {
        Self::open_inner(disk, &dir, config, mode, now_ms)
            .map_err(|cause| OpenError::Disk { dir, cause })
    }

    fn open_inner(
        disk: Arc<dyn Disk>,
        dir: &Path,
        config: LogConfig,
        mode: OpenMode,
        now_ms: i64,
    ) -> io::Result<(Self, Option<RecoveryRepair>)> {
        let dir: Arc<Path> = dir.into();
        let listing = listing::list(&*disk, &dir)?;
        let mut recovery = Recovery {
            epochs: LeaderEpochs::load(&*disk, &dir)?,
            disk: disk.clone(),
            dir: dir.clone(),
            mode,
            index_interval_bytes: config.index_interval_bytes,
            now_ms,
            segments: Vec::new(),
            scanned: BTreeMap::new(),
            end: mode.log_start,
            unsynced: mode.unsynced_names(listing.segments.is_empty()),
            repair: None,
            bases: listing.segments.clone(),
            damaged_at: None,
        };
        recovery.load_segments(&listing.segments)?;
        let (scanned, damaged_at) = (std::mem::take(&mut recovery.scanned), recovery.damaged_at);
        let (segments, mut epochs, repair) = recovery.finish()?;
        let cut_at = repair.as_ref().map(|it| it.at_offset);
        if repair.is_some() {
            // Otherwise the next power cut could bring back removed segments, after new batches have taken their offsets.
            disk.sync_dir(&dir)?;
        }
        let (log_start, log_end) = (mode.log_start.max(segments.first_base()), segments.end());
        epochs.cut_end(log_end);
        epochs.cut_start(log_start);
        let transactions = Transactions::load(&Sources {
            disk: &*disk,
            dir: &dir,
            segments: &segments,
            snapshots: &listing.snapshots,
            indexed: &listing.transactions,
            scanned: &scanned,
        })?;
        // Data after the recovery point may exist only in the page cache, so it isn't durable yet.
        let has_changes = segments.unsynced().has_files() || epochs.is_unsaved();
        let offset = match mode.clean || !has_changes {
            true => log_end,
            false => mode.recovery_point.clamp(log_start, log_end),
        };
        let mut log = Self {
            log_start,
            durable: Mark { offset, bytes: 0 },
            flushed_end: offset,
            appended_bytes: 0,
            ticketed_bytes: 0,
            journal: None,
            heat: None,
            has_bypassed: false,
            transactions,
            landmarks: Landmarks::default(),
            producers: Producers::load(&*disk, &dir, &segments, &listing.snapshots)?,
            dir,
            config,
            segments,
            epochs,
            compacted_to: mode.compacted_within(log_end),
            tombstones_expire_ms: 0,
            expiry: Expiry::ALONE,
            cut_at: cut_at.or(listing.cut.map(|(offset, _)| offset)),
            damaged_at,
            truncations: Arc::default(),
            taken: Vec::new(),
            failure: None,
            disk,
        };
        log.on_committed(offset);
        Ok((log, repair))
    }
}

/// Loads the segments of a log one after the other, and repairs the log end if necessary.
struct Recovery {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    mode: OpenMode,
    index_interval_bytes: u64,
    now_ms: i64,
    segments: Vec<Segment>,
    /// Base offsets of the scanned segments, and whether they have markers of transactions.
    scanned: BTreeMap<i64, bool>,
    /// Next offset after the loaded segments.
    end: i64,
    epochs: LeaderEpochs,
    unsynced: Unsynced,
    /// Set once something was cut. Every later segment is removed.
    repair: Option<RecoveryRepair>,
    /// Base offsets of all segments.
    bases: Vec<i64>,
    damaged_at: Option<i64>,
}

impl Recovery {
    fn load_segments(&mut self, bases: &[i64]) -> io::Result<()> {
        let mut bases = bases.iter().copied().peekable();
        while let Some(base) = bases.next() {
            if self.repair.is_none() && self.has_lost_batches_before(base)? {
                let what = format!("the batches before offset {base} are missing");
                self.keep(self.end, base, 0);
                self.note_repair(0, self.end, what);
            }
            if let Some(repair) = &mut self.repair {
                let [log, ..] = paths(&self.dir, base);
                repair.cut_bytes += self.disk.open(&log, false)?.length()?;
                remove_files(&*self.disk, &self.dir, base)?;
                gap::remove(&*self.disk, &self.dir, base)?;
                continue;
            }
            let next = bases.peek().copied();
            let has_gap = base > self.end && !self.segments.is_empty();
            let (segment, end, cut) = self.load_segment(base, next)?;
            // A corrupt batch may claim to end before its segment starts.
            self.end = end.max(base).max(self.end);
            if !self.mode.clean && self.mode.may_be_unsynced(next) {
                // This segment may exist only in the page cache, which the next power cut takes. The first sync must cover all
                // such segments. Every sync covers the active one, whose indexes count only once it is closed.
                if next.is_some() {
                    self.unsynced.add_files(segment.files());
                }
                if has_gap {
                    self.unsynced
                        .add_files(gap::open(&*self.disk, &self.dir, base)?);
                }
            }
            if let Some((cut_bytes, what)) = cut {
                self.note_repair(cut_bytes, end, what.to_string());
            }
            if let Some(closed) = self.segments.last_mut() {
                closed.close();
            }
            self.segments.push(segment);
        }
        Ok(())
    }

    /// Whether a power cut took batches between the loaded segments and the one at `base`. See the module documentation.
    fn has_lost_batches_before(&self, base: i64) -> io::Result<bool> {
        let has_gap = base > self.end && !self.segments.is_empty();
        let may_be_lost = !self.mode.clean && !self.mode.compacted_by_kafka;
        let is_suspect = has_gap && may_be_lost && base > self.mode.recovery_point;
        Ok(is_suspect && !gap::is_recorded(&*self.disk, &self.dir, self.end..base)?)
    }

    /// Keeps everything from a position in the segment `base` on. The log must open even if that fails, for example on a full disk.
    fn keep(&self, offset: i64, base: i64, position: u64) {
        if !self.mode.keeps_cuts {
            return;
        }
        let later = self.bases.iter().filter(|it| **it >= base);
        let parts = later.map_while(|&it| {
            let [path, ..] = paths(&self.dir, it);
            let file = self.disk.open(&path, false).ok()?;
            let range = if it == base { position } else { 0 }..file.length().ok()?;
            Some((file, range))
        });
        let ending = TruncatedTail {
            disk: self.disk.clone(),
            dir: self.dir.clone(),
            offset,
            parts: parts.collect(),
        };
        let _ = ending.keep(self.now_ms);
    }

    fn note_repair(&mut self, cut_bytes: u64, at_offset: i64, what: String) {
        self.repair = Some(RecoveryRepair {
            dir: self.dir.to_path_buf(),
            cut_bytes,
            at_offset,
            what,
        });
    }

    /// The loaded segments, or a new one if there are none.
    fn finish(mut self) -> io::Result<(Segments, LeaderEpochs, Option<RecoveryRepair>)> {
        let active = match self.segments.pop() {
            Some(active) => active,
            None => Segment::create(&*self.disk, &self.dir, self.end, self.now_ms)?,
        };
        let all = (self.segments, active);
        let segments = Segments::new(self.disk, self.dir, all, self.end, self.unsynced);
        Ok((segments, self.epochs, self.repair))
    }

    /// Opens a segment, or scans it if necessary.
    fn load_segment(&mut self, base: i64, next: Option<i64>) -> io::Result<Scanned> {
        let (disk, mode) = (&*self.disk, self.mode);
        if (mode.clean || !mode.may_be_unsynced(next))
            && let Some(segment) = Segment::open(disk, &self.dir, base, self.now_ms)?
        {
            match (end_of(&segment)?, next) {
                (Some(end), _) => return Ok((segment, end, None)),
                // Keep a corrupt segment that isn't the last one, so that nothing before or after the damage is removed. Reading
                // the corrupt batch returns an error.
                (None, Some(next)) => {
                    self.damaged_at = Some(base);
                    return Ok((segment, next, None));
                }
                (None, None) => {}
            }
        }
        self.scan_segment(base, next)
    }

    /// Reads a segment batch by batch and rebuilds its indexes. Truncates it at the first bad batch. Returns the next offset
    /// after the last good batch, and what was cut.
    fn scan_segment(&mut self, base: i64, next: Option<i64>) -> io::Result<Scanned> {
        let (mode, interval) = (self.mode, self.index_interval_bytes);
        self.scanned.insert(base, false);
        let (mut segment, length) = Segment::open_bare(&*self.disk, &self.dir, base, self.now_ms)?;
        let (file, mut end, mut last) = (segment.file(), base, (base, -1));
        let mut scan = HeaderScan::new(&*file, 0, length);
        let bad = loop {
            let (position, what, is_whole) = match scan.next()? {
                Found::End => break None,
                Found::Bad(position, what) => (position, what, false),
                Found::Batch(position, header) => {
                    let batch = scan.batch(position, &header)?;
                    match header.check_crc(&batch) {
                        Err(what) => (position, what, false),
                        Ok(()) if !lies_within(&header, end..next.unwrap_or(i64::MAX)) => {
                            let length = header.last_offset_delta;
                            // The checksum doesn't cover the base offset, so the batch may be whole.
                            let is_whole = header.base_offset < end || length >= 0;
                            (position, BatchError::Length { length }, is_whole)
                        }
                        Ok(())
                            if mode.keeps_cuts
                                && is_misplaced(&*file, position..length, &header, last)? =>
                        {
                            let length = header.last_offset_delta;
                            (position, BatchError::Length { length }, true)
                        }
                        Ok(()) => {
                            last = (header.next_offset(), header.leader_epoch);
                            self.epochs.follow(&header);
                            *self.scanned.entry(base).or_default() |= is_marker(&header);
                            segment.make_room()?;
                            segment.note(&header, max_timestamp(&header, || Ok(batch))?, interval);
                            end = header.next_offset();
                            continue;
                        }
                    }
                }
            };
            let was_synced = mode.clean || end < mode.recovery_point;
            if let (Some(next), true) = (next, was_synced && !mode.refuse_damage) {
                // Keep the segment, as in `load_segment`. Reading the corrupt batch returns an error.
                segment.keep_damaged(length);
                self.damaged_at = Some(base);
                self.store_rebuilt_indexes(&mut segment)?;
                return Ok((segment, next, None));
            }
            // The recovery point lags, so a newer batch after it may be synced too. Only a lower magic can be a torn write: its zeros.
            if let Some(magic) = whole_batch_magic(&*file, position..length, end)?
                && (magic > MAGIC || (magic < MAGIC && was_synced))
                // No checksum covers the magic. Before a sound batch of our format, it is more likely corrupt, and the cut is kept.
                && !(mode.keeps_cuts && has_sound_batch(&*file, position, length, end)?)
            {
                return Err(unknown_format(base, position, magic));
            }
            let refuse = mode.refuse_damage || was_synced;
            if refuse && (is_whole || has_sound_batch(&*file, position, length, end)?) {
                return Err(damaged(base, position, &what));
            }
            break Some(what);
        };
        let may_be_padded = next.is_none() && !mode.clean && end >= mode.recovery_point;
        let mut cut = None;
        if let Some(what) = bad {
            if !(may_be_padded && is_padding(&segment, length)?) {
                self.keep(end, base, segment.size());
                cut = Some((length - segment.size(), what));
            }
            segment.cut_torn_end()?;
            file.sync()?;
        }
        // The indexes of the active segment are written when it closes. Writing them now would cost a sync for each partition.
        if next.is_some() {
            self.store_rebuilt_indexes(&mut segment)?;
        }
        Ok((segment, end, cut))
    }

    /// Stores the indexes. The next sync covers them, wherever the recovery point is.
    fn store_rebuilt_indexes(&mut self, segment: &mut Segment) -> io::Result<()> {
        segment.store_indexes()?;
        let [_, offsets, times] = segment.files();
        self.unsynced.add_files([offsets, times]);
        Ok(())
    }
}

/// Next offset after the last batch of a segment. `None` if the segment doesn't end with a whole batch.
fn end_of(segment: &Segment) -> io::Result<Option<i64>> {
    let mut scan = segment.scan_from(segment.position_before(i64::MAX).position()?);
    let mut end = segment.base_offset();
    loop {
        match scan.next()? {
            Found::Batch(_, header) => end = header.next_offset(),
            Found::End => return Ok(Some(end)),
            Found::Bad(..) => return Ok(None),
        }
    }
}
