//! Cuts each partition into spans: runs of records that are uploaded together, as one file per directory.
//!
//! Invariants: the end of a span depends only on its records and the next one, unless an option uses the clock. The committed position is never
//! inside a span. So a replay builds the same files with the same names, however many of them were uploaded before the crash.
//!
//! Example with `flush.size=4` and the directories a and b: the records `0a 1b 2a 3b 4a` give the files a/0 and b/1, and the position 4.
//! If a/0 had ended alone, the position would be 1, and a replay would write record 2 again, as a/2.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Config, Datum, InvalidOption, Origin, Partition, Position, Record, Schema,
};

use super::error::S3Error;
use super::format::{Content, Encoder};
use super::limits::{SPAN_BYTES_MAX, SPAN_FILES_MAX};
use super::partitioner::Partitioner;
use crate::columns::{TimeWarning, TimeWarnings};

/// A file that isn't uploaded yet.
pub struct File {
    pub partition: Arc<Partition>,
    pub base_offset: i64,
    pub last_offset: i64,
    /// The offsets between its first and last record that no file of its span has. Compaction adds some.
    pub gaps: i64,
    /// The gaps of its span before its first record.
    earlier_gaps: i64,
    /// Before compression.
    pub bytes: usize,
    pub content: Box<dyn Content>,
}

struct Span {
    base_offset: i64,
    schema: Option<Arc<Schema>>,
    /// A record of this time or later starts the next span.
    end_time: Option<i64>,
    /// When the clock ends the span.
    deadline: Option<i64>,
    records: usize,
    bytes: usize,
    /// By directory.
    files: BTreeMap<String, File>,
    /// It has no name, so the system removes it after a crash.
    disk: Option<Arc<std::fs::File>>,
}

pub struct Spans {
    pub partitioner: Partitioner,
    pub encoder: Encoder,
    pub doubts: TimeWarnings,
    flush_size: usize,
    interval: Option<i64>,
    schedule: Option<i64>,
    ignores_tombstones: bool,
    open: BTreeMap<Arc<Partition>, Span>,
    /// The files of ended spans, with their directories.
    complete: Vec<(String, File)>,
    /// Of the current record. They are fields only to reuse their memory.
    directory: String,
    encoded: Vec<u8>,
}

impl Spans {
    pub fn new(config: &Config) -> Result<Self, InvalidOption> {
        let millis = |option| Some(config.number(option)).filter(|millis| *millis > 0);
        Ok(Self {
            partitioner: Partitioner::new(config)?,
            encoder: Encoder::new(config)?,
            doubts: TimeWarnings::default(),
            flush_size: config.number("flush.size"),
            interval: millis("rotate.interval.ms"),
            schedule: millis("rotate.schedule.interval.ms"),
            ignores_tombstones: config.text("behavior.on.null.values") == "ignore",
            open: BTreeMap::new(),
            complete: Vec::new(),
            directory: String::new(),
            encoded: Vec::new(),
        })
    }

    pub fn put(&mut self, origin: &Origin, record: Record, now: i64) -> Result<(), BadRecord> {
        if record.value.value.is_null() {
            return match self.ignores_tombstones {
                true => Ok(()),
                false => Err(BadRecord::new(
                    "the value is null; set behavior.on.null.values=ignore",
                )),
            };
        }
        let Origin { partition, offset } = origin;
        let time = self.partitioner.time(&record, now)?;
        if let (Some(doubt), Some(field)) =
            (TimeWarning::of_millis(time), self.partitioner.time_field())
        {
            self.doubts.note(doubt, field);
        }
        self.partitioner
            .directory(&record, partition.index, time, &mut self.directory)?;
        let bytes = self.encoder.encode(&record.value, &mut self.encoded)?;

        let span = match self
            .open
            .get_mut(partition)
            .filter(|span| span.takes(&record.value, time))
        {
            Some(span) => span,
            None => {
                let span = self.begin(*offset, &record.value, time, now);
                self.end(partition);
                self.open.entry(partition.clone()).or_insert(span)
            }
        };
        let gaps = offset - span.base_offset - span.records as i64;
        let file = match span.files.get_mut(&self.directory) {
            Some(file) => file,
            None => span.files.entry(self.directory.clone()).or_insert(File {
                partition: partition.clone(),
                base_offset: *offset,
                last_offset: *offset,
                gaps: 0,
                earlier_gaps: gaps,
                bytes: 0,
                content: self.encoder.open(&record.value)?,
            }),
        };
        file.content.push(*offset, record.value, &self.encoded);
        file.last_offset = *offset;
        file.gaps = gaps - file.earlier_gaps;
        file.bytes += bytes;
        span.bytes += bytes;
        span.records += 1;
        if span.records >= self.flush_size
            || span.bytes >= SPAN_BYTES_MAX
            || span.files.len() >= SPAN_FILES_MAX
        {
            self.end(partition);
        }
        Ok(())
    }

    /// Drops and returns the records that their format can't hold. They still count for names and ends, as they will in a replay.
    pub fn settle(&mut self) -> Vec<(Origin, BadRecord)> {
        let open = self
            .open
            .values_mut()
            .flat_map(|span| span.files.values_mut());
        let mut refused = Vec::new();
        for file in self.complete.iter_mut().map(|(_, file)| file).chain(open) {
            for (offset, cause) in file.content.settle() {
                refused.push((
                    Origin {
                        partition: file.partition.clone(),
                        offset,
                    },
                    cause,
                ));
            }
        }
        refused
    }

    /// The caller must upload these files before it commits [`Self::held`].
    pub fn take_complete(&mut self, now: i64) -> Vec<(String, File)> {
        let due = self.open.extract_if(.., |_, span| {
            span.deadline.is_some_and(|deadline| deadline <= now)
        });
        self.complete.extend(due.flat_map(|(_, span)| span.files));
        std::mem::take(&mut self.complete)
    }

    pub fn held(&self) -> Vec<Position> {
        self.open
            .iter()
            .map(|(partition, span)| Position {
                partition: partition.clone(),
                next: span.base_offset,
            })
            .collect()
    }

    /// Moves the largest spans to the disk until the rest fits.
    pub fn spill(&mut self, memory_max: usize) -> Result<(), S3Error> {
        let mut spans = Vec::from_iter(self.open.values_mut().map(|span| (span.memory(), span)));
        spans.sort_by_key(|(memory, _)| *memory);
        let mut total = 0;
        for (memory, span) in spans {
            total += memory;
            if total > memory_max {
                span.spill()?;
            }
        }
        Ok(())
    }

    fn begin(&self, base_offset: i64, value: &Datum, time: i64, now: i64) -> Span {
        Span {
            base_offset,
            schema: value.schema.clone(),
            end_time: self.interval.map(|interval| time.saturating_add(interval)),
            deadline: self
                .schedule
                .map(|interval| self.partitioner.next_tick(now, interval)),
            records: 0,
            bytes: 0,
            files: BTreeMap::new(),
            disk: None,
        }
    }

    fn end(&mut self, partition: &Partition) {
        if let Some(span) = self.open.remove(partition) {
            self.complete.extend(span.files);
        }
    }
}

impl Span {
    fn takes(&self, value: &Datum, time: i64) -> bool {
        // Addresses alone won't do: they depend on the converter's cache, which differs in a replay.
        let is_shared =
            self.schema.as_ref().map(Arc::as_ptr) == value.schema.as_ref().map(Arc::as_ptr);
        (is_shared || self.schema == value.schema) && self.end_time.is_none_or(|end| time < end)
    }

    fn memory(&self) -> usize {
        self.files.values().map(|file| file.content.memory()).sum()
    }

    fn spill(&mut self) -> Result<(), S3Error> {
        let disk = match &self.disk {
            Some(disk) => disk,
            None => self.disk.insert(tempfile::tempfile()?.into()),
        };
        for file in self.files.values_mut() {
            file.content.flush()?.spill(disk)?;
        }
        Ok(())
    }
}
