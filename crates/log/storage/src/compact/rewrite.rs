//! The second phase of a pass: copies segments without obsolete records. Several small segments become one.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;

use mainstem_protocol::batch::BatchHeader;

use super::open_transactions::OpenTransactions;
use super::reader::{Reader, Source};
use super::retain::Retained;
use super::swap::{Replacement, Suffix};
use super::{CompactionError, CompactionStep, Pass};
use crate::LogConfig;
use crate::batch::scan::to_u64;
use crate::limits::{COMPACTION_SYNC_BYTES, SEGMENT_BYTES_MAX};
use crate::producers::transactions::AbortedIndex;
use crate::segment::Segment;

#[derive(Debug)]
pub(super) struct Rewriting {
    left: VecDeque<Source>,
    group: Option<Group>,
    /// Base offset of the copy that isn't complete, if there is one.
    unfinished: Option<i64>,
    transactions: OpenTransactions,
}

/// Segments that become one.
#[derive(Debug)]
struct Group {
    reader: Reader,
    left: VecDeque<Source>,
    /// Base offsets of the segments.
    bases: Vec<i64>,
    copy: Segment,
    /// The aborted transactions whose markers are in the copy, except those without data.
    aborted: AbortedIndex,
    /// Bytes of the copy that are synced.
    synced: u64,
}

impl Rewriting {
    pub(super) fn new(sources: VecDeque<Source>) -> Self {
        Self {
            left: sources,
            group: None,
            unfinished: None,
            transactions: OpenTransactions::default(),
        }
    }

    /// Copies the next piece.
    pub(super) fn step(&mut self, pass: &mut Pass) -> Result<CompactionStep, CompactionError> {
        let group = match &mut self.group {
            Some(group) => group,
            None => match next_group(&mut self.left, &pass.config) {
                Some(sources) => {
                    self.unfinished = sources.front().map(|source| source.view.base_offset);
                    let group = Group::begin(sources, pass, &mut self.transactions)?;
                    self.group.insert(group)
                }
                None => return Ok(CompactionStep::Done(pass.mapped_end)),
            },
        };
        if !group.reader.is_done() {
            let bytes = group.copy_more(pass, &mut self.transactions)?;
            return Ok(CompactionStep::Worked(bytes));
        }
        if let Some(next) = group.left.pop_front() {
            group.reader = Reader::begin(next, &mut self.transactions)?;
            return Ok(CompactionStep::Worked(0));
        }
        let Some(mut group) = self.group.take() else {
            return Ok(CompactionStep::Worked(0));
        };
        let source = &group.reader.source;
        group.copy.store_indexes()?;
        group.copy.close();
        group
            .aborted
            .store(&*pass.disk, &group.aborted_path(pass))?;
        group.copy.set_modified_ms(source.modified_ms)?;
        let replacement = Replacement {
            disk: pass.disk.clone(),
            dir: pass.dir.clone(),
            truncations: pass.truncations,
            segment: group.copy,
            replaced: group.bases,
            end: source.end,
            aborted: group.aborted,
        };
        replacement.complete()?;
        self.unfinished = None;
        pass.stats.bytes_after += replacement.segment.size();
        Ok(CompactionStep::Swap(Box::new(replacement)))
    }

    pub(super) fn discard(&self, pass: &Pass) -> io::Result<()> {
        match self.unfinished {
            Some(base) => Suffix::Cleaned.remove(&*pass.disk, &pass.dir, base),
            None => Ok(()),
        }
    }
}

/// Takes as many segments as fit in one.
fn next_group(left: &mut VecDeque<Source>, config: &LogConfig) -> Option<VecDeque<Source>> {
    let first = left.pop_front()?;
    let base = first.view.base_offset;
    let (mut bytes, mut index_bytes) = (first.view.size, first.index_bytes);
    let mut group = VecDeque::from([first]);
    while let Some(next) = left.pop_front_if(|next| {
        bytes += next.view.size;
        index_bytes += next.index_bytes;
        bytes <= config.segment_bytes
            && index_bytes <= config.segment_index_bytes
            && next.end - base <= i64::from(i32::MAX)
    }) {
        group.push_back(next);
    }
    Some(group)
}

impl Group {
    fn begin(
        mut sources: VecDeque<Source>,
        pass: &Pass,
        transactions: &mut OpenTransactions,
    ) -> io::Result<Self> {
        let bases: Vec<i64> = sources
            .iter()
            .map(|source| source.view.base_offset)
            .collect();
        let first = sources.pop_front();
        let first = first.ok_or_else(|| io::Error::other("a group has no segment"))?;
        let base = first.view.base_offset;
        let paths: [PathBuf; 4] = Suffix::Cleaned.paths(&pass.dir, base);
        let [log, index, time_index, _] = &paths;
        Ok(Self {
            copy: Segment::create_at(
                &*pass.disk,
                [log, index, time_index],
                base,
                pass.rules.now_ms,
            )?,
            reader: Reader::begin(first, transactions)?,
            left: sources,
            bases,
            aborted: AbortedIndex::default(),
            synced: 0,
        })
    }

    /// The path of the copy's transaction index.
    fn aborted_path(&self, pass: &Pass) -> PathBuf {
        let [.., path] = Suffix::Cleaned.paths(&pass.dir, self.copy.base_offset());
        path
    }

    /// Copies the next piece of a segment. Returns the number of bytes read and written.
    fn copy_more(
        &mut self,
        pass: &mut Pass,
        transactions: &mut OpenTransactions,
    ) -> Result<u64, CompactionError> {
        let batches = self.reader.read(pass.read_bytes)?;
        let ends_here = self.reader.is_done() && self.left.iter().all(|next| next.view.size == 0);
        let last = batches.last().map(|(position, ..)| *position);
        let (mut headers, mut out, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (position, header, batch) in &batches {
            bytes += to_u64(batch.len());
            let is_last = ends_here && last == Some(*position);
            let known = (&pass.map, pass.mapped_end);
            let kept = pass
                .rules
                .retain((header, batch), is_last, transactions, known);
            let bad = |what| CompactionError::bad(&self.reader.source.view, *position, what);
            match kept.map_err(bad)? {
                Retained::Nothing => {}
                Retained::Whole => {
                    headers.push(*header);
                    out.extend_from_slice(batch);
                }
                Retained::Part(part) => {
                    let header = BatchHeader::parse(&part).map_err(|what| bad(what.into()))?;
                    headers.push(header);
                    out.extend_from_slice(&part);
                }
            }
        }
        let expiries = headers.iter().filter_map(|it| pass.rules.expires_ms(it));
        pass.tombstones_expire_ms = expiries.fold(pass.tombstones_expire_ms, i64::min);
        let ended = transactions.take_with_data().into_iter();
        ended.for_each(|transaction| self.aborted.push(transaction));
        if self.aborted.is_full() {
            self.aborted.write(&*pass.disk, &self.aborted_path(pass))?;
        }
        pass.stats.bytes_before += bytes;
        if self.copy.size() + to_u64(out.len()) > SEGMENT_BYTES_MAX {
            let segment = self.copy.base_offset();
            return Err(CompactionError::TooLarge { segment });
        }
        if !out.is_empty() {
            let interval = pass.config.index_interval_bytes;
            self.copy.append_all(&headers, &out, interval)?;
        }
        // The topic can't be deleted during a sync, so each should be short.
        if self.copy.size() - self.synced > COMPACTION_SYNC_BYTES {
            self.copy.file().sync()?;
            self.synced = self.copy.size();
        }
        Ok(bytes + to_u64(out.len()))
    }
}
