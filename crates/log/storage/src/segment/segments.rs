//! The segments of a log.
//!
//! Invariants:
//! - Segments are in ascending order of base offset. The last one is active: batches are appended to it. The others are closed.
//! - `end` is the next offset to write. A new segment starts there, except after a gap that no index can span.
//! - Everything that changed, except for the bytes of the active segment, is in `unsynced` until [`Segments::take_unsynced`].

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mainstem_protocol::batch::BatchHeader;

use crate::LogConfig;
use crate::disk::unsynced::Unsynced;
use crate::disk::{Disk, DiskFile, remove_if_there};
use crate::segment::gap;
use crate::segment::successor::{Files, Successor};
use crate::segment::time_repair::FoundTimes;
use crate::segment::{Segment, file_name, parse_name, remove_files};

#[derive(Debug)]
pub(crate) struct Segments {
    disk: Arc<dyn Disk>,
    dir: Arc<Path>,
    closed: Vec<Segment>,
    active: Segment,
    end: i64,
    unsynced: Unsynced,
    /// True while a roll is incomplete. Some files of the new segment may exist already, because they are prepared, or the
    /// process ran out of descriptors half-way.
    roll_begun: bool,
    successor: Option<Arc<Successor>>,
    /// Together with a segment's base offset, it decides the segment's share of `segment.jitter.ms`.
    jitter_seed: u32,
    /// How often compaction has replaced some.
    pub(crate) replacements: u64,
}

impl Segments {
    /// The indexes of the `closed` segments must be stored already.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        dir: Arc<Path>,
        (closed, active): (Vec<Segment>, Segment),
        end: i64,
        unsynced: Unsynced,
    ) -> Self {
        Self {
            jitter_seed: jitter_seed(&dir),
            disk,
            dir,
            closed,
            active,
            end,
            unsynced,
            roll_begun: false,
            successor: None,
            replacements: 0,
        }
    }

    /// Next offset to write.
    pub(crate) fn end(&self) -> i64 {
        self.end
    }

    /// Base offset of the first segment.
    pub(crate) fn first_base(&self) -> i64 {
        self.closed.first().unwrap_or(&self.active).base_offset()
    }

    pub(crate) fn count(&self) -> usize {
        self.closed.len() + 1
    }

    pub(crate) fn size_bytes(&self) -> u64 {
        self.iter().map(|(segment, _)| segment.size()).sum()
    }

    pub(crate) fn active(&self) -> &Segment {
        &self.active
    }

    /// All segments, each with the offset after it.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Segment, i64)> {
        self.iter_from(i64::MIN)
    }

    /// Like [`Self::iter`], from the segment that holds `offset` on, or from the first one if `offset` is lower.
    pub(crate) fn iter_from(&self, offset: i64) -> impl Iterator<Item = (&Segment, i64)> {
        let is_before = |segment: &Segment| segment.base_offset() <= offset;
        let first = match is_before(&self.active) {
            true => self.closed.len(),
            false => self.closed.partition_point(is_before).saturating_sub(1),
        };
        let closed = self.closed.get(first..).unwrap_or_default();
        let segments = closed.iter().chain([&self.active]);
        let ends = segments.clone().skip(1).map(Segment::base_offset);
        segments.zip(ends.chain([self.end]))
    }

    /// True if the batch of `header` must go into a new segment.
    pub(crate) fn must_roll_for(
        &self,
        header: &BatchHeader,
        config: &LogConfig,
        now_ms: i64,
    ) -> bool {
        let seed = self.jitter_seed;
        self.roll_begun || self.active.is_full_for(header, config, now_ms, seed)
    }

    /// True if a gap puts the batch of `header` out of reach for the index of the segment that would get it.
    pub(crate) fn must_jump_for(&self, header: &BatchHeader) -> bool {
        let base = match self.active.size() {
            0 => self.active.base_offset(),
            _ => self.end,
        };
        header.base_offset > self.end && header.last_offset() - base > i64::from(i32::MAX)
    }

    /// Like [`Self::roll`], but the new segment starts at `base`, after a gap. A failed jump is undone.
    pub(crate) fn jump(
        &mut self,
        base: i64,
        producers: &[u8],
        aborted: Option<Arc<dyn DiskFile>>,
        now_ms: i64,
    ) -> io::Result<()> {
        self.undo_roll()?;
        let end = std::mem::replace(&mut self.end, base);
        let jumped = gap::record(&*self.disk, &self.dir, end..base).and_then(|file| {
            self.unsynced.add_files([file]);
            self.roll(producers, aborted, now_ms)
        });
        if jumped.is_err() {
            let undone = self.undo_roll();
            self.end = end;
            undone?;
            gap::remove(&*self.disk, &self.dir, base)?;
        }
        jumped
    }

    /// Appends a batch that consists of `head` and `tail` to the active segment. Returns true if that ends the log's tail.
    pub(crate) fn append(
        &mut self,
        header: &BatchHeader,
        (head, tail): (&[u8], &[u8]),
        index_interval_bytes: u64,
        now_ms: i64,
    ) -> io::Result<bool> {
        let appended = (self.active).append(header, head, tail, index_interval_bytes, now_ms);
        appended.inspect(|_| self.end = header.next_offset())
    }

    /// Closes the active segment and starts a new one, with a snapshot of the producers. `aborted` is the closed segment's `.txnindex`
    /// file, if it has one.
    ///
    /// A roll can stop half-way when no file descriptor is left. It is repeated before the next append, so each step can safely
    /// run twice.
    pub(crate) fn roll(
        &mut self,
        producers: &[u8],
        aborted: Option<Arc<dyn DiskFile>>,
        now_ms: i64,
    ) -> io::Result<()> {
        self.store_active(aborted)?;
        self.start_segment(producers, now_ms)
    }

    fn store_active(&mut self, aborted: Option<Arc<dyn DiskFile>>) -> io::Result<()> {
        self.roll_begun = true;
        self.active.store_indexes()?;
        self.unsynced.add_files(aborted);
        Ok(())
    }

    /// The first half of [`Self::roll`]. It leaves the new files to the [`Self::successor`].
    pub(crate) fn begin_roll(
        &mut self,
        producers: Vec<u8>,
        aborted: Option<Arc<dyn DiskFile>>,
    ) -> io::Result<()> {
        self.store_active(aborted)?;
        let (disk, dir) = (self.disk.clone(), self.dir.clone());
        self.successor = Some(Arc::new(Successor::new(disk, dir, self.end, producers)));
        Ok(())
    }

    pub(crate) fn successor(&self) -> Option<Arc<Successor>> {
        self.successor.clone()
    }

    /// The second half. It does nothing, and returns false, unless the files are prepared.
    pub(crate) fn complete_roll(&mut self) -> bool {
        let files = self.take_prepared();
        files
            .map(|it| self.activate(it.segment, Some(it.snapshot)))
            .is_some()
    }

    fn take_prepared(&mut self) -> Option<Files> {
        self.successor.take()?.take()
    }

    /// Starts a segment without storing the indexes of the previous one, which must be removed soon.
    pub(crate) fn start_segment(&mut self, producers: &[u8], now_ms: i64) -> io::Result<()> {
        self.take_prepared();
        self.roll_begun = true;
        let files = Files::create(&*self.disk, &self.dir, self.end, producers, now_ms)?;
        self.activate(files.segment, Some(files.snapshot));
        Ok(())
    }

    /// Like [`Self::start_segment`], but without a producer snapshot. This takes disk space only for the file names.
    pub(crate) fn start_bare_segment(&mut self, now_ms: i64) -> io::Result<()> {
        self.take_prepared();
        self.roll_begun = true;
        let segment = Segment::create(&*self.disk, &self.dir, self.end, now_ms)?;
        self.activate(segment, None);
        Ok(())
    }

    fn activate(&mut self, segment: Segment, snapshot: Option<Arc<dyn DiskFile>>) {
        let mut closed = std::mem::replace(&mut self.active, segment);
        self.unsynced
            .add_files(closed.files().into_iter().chain(snapshot));
        self.unsynced.note_names();
        closed.close();
        self.closed.push(closed);
        self.roll_begun = false;
    }

    /// Removes what a write to a full disk left: the files of an incomplete new segment, and the torn end of the active one.
    pub(crate) fn undo_write(&mut self) -> io::Result<()> {
        self.undo_roll()?;
        self.active.cut_torn_end()
    }

    fn undo_roll(&mut self) -> io::Result<()> {
        self.take_prepared();
        if self.roll_begun {
            remove_files(&*self.disk, &self.dir, self.end)?;
            remove_if_there(&*self.disk, &self.snapshot_path())?;
            self.unsynced.note_names();
            self.roll_begun = false;
        }
        Ok(())
    }

    /// The producer snapshot that belongs to the log end.
    pub(crate) fn snapshot_path(&self) -> PathBuf {
        self.dir.join(file_name(self.end, "snapshot"))
    }

    /// Drops the `count` oldest segments, but never the active one. The caller removes their files.
    pub(crate) fn drop_oldest(&mut self, count: usize) {
        self.closed.drain(..count.min(self.closed.len()));
        self.unsynced.note_names();
    }

    /// Whether closed segments with these base offsets follow each other in the log.
    pub(crate) fn has_closed(&self, bases: &[i64]) -> bool {
        self.closed_range(bases).is_some()
    }

    fn closed_range(&self, bases: &[i64]) -> Option<Range<usize>> {
        let first = bases.first()?;
        let bases_here = self.closed.iter().map(Segment::base_offset);
        let start = bases_here.clone().position(|base| base == *first)?;
        let is_same = bases_here
            .skip(start)
            .take(bases.len())
            .eq(bases.iter().copied());
        is_same.then_some(start..start + bases.len())
    }

    /// Replaces closed segments by one, and returns them. `None` if they aren't there.
    pub(crate) fn replace(&mut self, bases: &[i64], copy: Segment) -> Option<Vec<Segment>> {
        let range = self.closed_range(bases)?;
        self.replacements += 1;
        Some(self.closed.splice(range, [copy]).collect())
    }

    /// See [`Segment::add_times`]. The segment with this base offset must exist.
    pub(crate) fn add_times(&mut self, base: i64, found: &FoundTimes) -> io::Result<bool> {
        let place = (&*self.disk, &*self.dir);
        match self.closed.iter_mut().find(|it| it.base_offset() == base) {
            Some(closed) => closed.add_times(place, found, false),
            None => self.active.add_times(place, found, true),
        }
    }

    /// Removes the batch that holds `offset`, and everything after it. The end stays at or above `log_start`.
    pub(crate) fn truncate(
        &mut self,
        offset: i64,
        log_start: i64,
        index_interval_bytes: u64,
    ) -> io::Result<()> {
        self.undo_roll()?;
        while self.active.base_offset() >= offset
            && let Some(previous) = self.closed.pop()
        {
            let removed = std::mem::replace(&mut self.active, previous);
            removed.files().iter().for_each(|file| file.retire());
            self.remove_newest(removed.base_offset())?;
        }
        let end = self.active.cut(offset, index_interval_bytes)?;
        self.end = end.max(log_start);
        self.unsynced.note_names();
        Ok(())
    }

    /// Removes the files of the newest segment durably, so that a power cut leaves a prefix of the log.
    fn remove_newest(&self, base: i64) -> io::Result<()> {
        remove_files(&*self.disk, &self.dir, base)?;
        gap::remove(&*self.disk, &self.dir, base)?;
        self.disk.sync_dir(&self.dir)
    }

    /// Removes all batches from the disk, newest first. Only an empty `.log` file stays; returns its base offset.
    /// [`Self::restart`] must follow.
    pub(crate) fn remove_all(&mut self) -> io::Result<i64> {
        self.undo_roll()?;
        for (segment, _) in self.iter() {
            segment.files().iter().for_each(|file| file.retire());
        }
        // The directory may still have segments that retention dropped.
        let mut bases = self.offsets_of("log")?.into_iter();
        let first = bases.next().unwrap_or(self.first_base());
        bases.rev().try_for_each(|base| self.remove_newest(base))?;
        // Replace the file instead of cutting it: readers may hold it, and must not see later batches in it.
        let empty = self.dir.join(file_name(first, "log.tmp"));
        self.disk.open(&empty, true)?.sync()?;
        let log = self.dir.join(file_name(first, "log"));
        self.disk.rename(&empty, &log)?;
        self.disk.sync_dir(&self.dir)?;
        for extension in ["index", "timeindex", "txnindex", "snapshot", gap::EXTENSION] {
            for base in self.offsets_of(extension)? {
                remove_if_there(&*self.disk, &self.dir.join(file_name(base, extension)))?;
            }
        }
        Ok(first)
    }

    /// Makes the empty file at `first` the only segment, which spans `offsets`. One rename switches from the old log to the new.
    pub(crate) fn restart(
        &mut self,
        first: i64,
        offsets: Range<i64>,
        now_ms: i64,
    ) -> io::Result<()> {
        self.disk.sync_dir(&self.dir)?;
        if first != offsets.start {
            let path = |base| self.dir.join(file_name(base, "log"));
            self.disk.rename(&path(first), &path(offsets.start))?;
        }
        self.active = Segment::create(&*self.disk, &self.dir, offsets.start, now_ms)?;
        self.closed.clear();
        self.end = offsets.end;
        self.unsynced.take_files();
        self.disk.sync_dir(&self.dir)
    }

    /// The offsets in the names of the files with this extension, in ascending order.
    pub(crate) fn offsets_of(&self, extension: &str) -> io::Result<Vec<i64>> {
        let entries = self.disk.list(&self.dir)?;
        let names = entries.iter().filter_map(|entry| parse_name(&entry.name));
        let wanted = names.filter(|(_, found)| *found == extension);
        let mut offsets = Vec::from_iter(wanted.map(|(offset, _)| offset));
        offsets.sort_unstable();
        Ok(offsets)
    }

    /// Takes back the work of a ticket that won't be synced.
    pub(crate) fn take_back(&mut self, taken: &Unsynced) {
        self.unsynced.include(taken);
    }

    /// Writes the indexes of the active segment, which gets no more batches.
    pub(crate) fn store_indexes(&mut self) -> io::Result<()> {
        self.undo_roll()?;
        self.active.store_indexes()
    }

    /// Stores the indexes and syncs all files, but no names. `aborted` is the active segment's `.txnindex` file, if it has one.
    pub(crate) fn sync_all(&mut self, aborted: Option<Arc<dyn DiskFile>>) -> io::Result<()> {
        self.store_indexes()?;
        self.active.tailed().want_tail(None);
        let files = self.active.files().into_iter();
        files
            .chain(aborted)
            .chain(self.unsynced.take_files())
            .try_for_each(|file| file.sync())
    }

    /// What the next sync must cover, besides the active segment.
    pub(crate) fn unsynced(&self) -> &Unsynced {
        &self.unsynced
    }

    /// What a sync must cover now, with the active segment. The caller must sync it.
    pub(crate) fn take_unsynced(&mut self) -> Unsynced {
        let mut unsynced = std::mem::take(&mut self.unsynced);
        unsynced.add_files([self.active.file()]);
        unsynced
    }
}

/// The log's seed for `segment.jitter.ms`. It comes from the directory's name, so it is the same after every restart.
fn jitter_seed(dir: &Path) -> u32 {
    let bytes = dir.as_os_str().as_encoded_bytes().iter();
    bytes.fold(17, |seed: u32, byte| {
        seed.wrapping_mul(31).wrapping_add(u32::from(*byte))
    })
}
