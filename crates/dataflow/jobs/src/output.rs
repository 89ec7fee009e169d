//! What a step writes: records, and dead letters for what it couldn't process.

use bytes::Bytes;
use mainstem_client::{NewRecord, Record};
use mainstem_protocol::Str;

use crate::limits::OUTPUT_BYTES;

/// A record for a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRecord {
    pub topic: Str,
    /// `None`: the hash of the key decides.
    pub partition: Option<i32>,
    /// In milliseconds.
    pub timestamp: i64,
    pub key: Option<Bytes>,
    /// `None` deletes the key.
    pub value: Option<Bytes>,
}

/// Something that a job couldn't process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// A record that was read.
    Record { record: Record, cause: String },
    /// A row of the result that can't be computed, such as after a division by zero.
    Row { key: Bytes, cause: String },
}

/// The records that a step has written, and their memory.
#[derive(Debug, Default)]
pub(crate) struct Results {
    /// In order. Each thread of a step has written some, and joining them would copy every record.
    pub(crate) pieces: Vec<Vec<OutputRecord>>,
    pub(crate) bytes: usize,
}

/// The output of a step. It becomes visible together with the step's state and positions, or not at all.
#[derive(Debug)]
pub struct Output {
    /// The records before `records`.
    pieces: Vec<Vec<OutputRecord>>,
    records: Vec<OutputRecord>,
    rejected: Vec<Rejected>,
    late: Vec<Record>,
    warnings: Vec<String>,
    /// Why the job's results may be wrong. Unlike a warning, it ends with the first step that doesn't set it.
    pub doubt: Option<String>,
    /// For some input topics, the part of the doubt that must outlast a restart. Other topics keep theirs.
    pub stored_doubts: Vec<(String, Option<String>)>,
    /// Rows for which a lookup join has found no row.
    pub unmatched: usize,
    /// Bytes that may still be written.
    room: usize,
    written: usize,
    is_full: bool,
    asks_for_step: bool,
}

impl Default for Output {
    fn default() -> Self {
        Self::with_room(OUTPUT_BYTES)
    }
}

impl From<Vec<Rejected>> for Output {
    fn from(rejected: Vec<Rejected>) -> Self {
        Self {
            rejected,
            ..Self::default()
        }
    }
}

impl Output {
    /// An output for a limited number of bytes.
    pub fn with_room(bytes: usize) -> Self {
        Self {
            pieces: Vec::new(),
            records: Vec::new(),
            rejected: Vec::new(),
            late: Vec::new(),
            warnings: Vec::new(),
            doubt: None,
            stored_doubts: Vec::new(),
            unmatched: 0,
            room: bytes,
            written: 0,
            is_full: false,
            asks_for_step: false,
        }
    }

    /// Bytes that may still be written.
    pub fn room(&self) -> usize {
        self.room
    }

    /// True if a record didn't fit. The step can't be committed then, so it should end.
    pub fn is_full(&self) -> bool {
        self.is_full
    }

    /// Prepares for so many more records.
    pub fn reserve(&mut self, records: usize) {
        self.records
            .reserve(records.min(self.room / size_of::<OutputRecord>()));
    }

    /// Writes a record, unless the output is full.
    #[inline]
    pub fn write(&mut self, record: OutputRecord) {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let size = size_of::<OutputRecord>() + length(&record.key) + length(&record.value);
        match self.room.checked_sub(size) {
            Some(room) if !self.is_full => {
                (self.room, self.written) = (room, self.written + size);
                self.records.push(record);
            }
            _ => self.is_full = true,
        }
    }

    /// Adds what was written to another output, and what was rejected there.
    pub fn append(&mut self, other: Self) {
        match self.room.checked_sub(other.written) {
            Some(room) if !self.is_full => {
                (self.room, self.written) = (room, self.written + other.written);
                self.pieces
                    .push(std::mem::replace(&mut self.records, other.records));
                self.pieces.extend(other.pieces);
            }
            _ => self.is_full = true,
        }
        self.rejected.extend(other.rejected);
    }

    /// Reports a problem that doesn't stop the job.
    pub fn warn(&mut self, problem: String) {
        self.warnings.push(problem);
    }

    /// Puts a record into the topic for dead letters.
    pub fn reject(&mut self, record: &Record, cause: impl ToString) {
        let (record, cause) = (record.clone(), cause.to_string());
        self.rejected.push(Rejected::Record { record, cause });
    }

    /// Reports a row that can't be computed.
    pub fn reject_row(&mut self, key: Bytes, cause: impl ToString) {
        let cause = cause.to_string();
        self.rejected.push(Rejected::Row { key, cause });
    }

    /// Puts a record, unchanged, into the topic for late records.
    pub fn set_aside(&mut self, record: &Record) {
        self.late.push(record.clone());
    }

    /// Asks for a step without records after this one, because more has closed than fits into one transaction.
    pub fn ask_for_step(&mut self) {
        self.asks_for_step = true;
    }

    /// True after [`Self::ask_for_step`].
    pub fn asks_for_step(&self) -> bool {
        self.asks_for_step
    }

    /// The late records, in order.
    pub fn late(&self) -> &[Record] {
        &self.late
    }

    /// What was written, in order.
    pub fn records(&self) -> impl Iterator<Item = &OutputRecord> {
        self.pieces.iter().flatten().chain(&self.records)
    }

    /// How many records were written.
    pub fn count(&self) -> usize {
        self.pieces.iter().map(Vec::len).sum::<usize>() + self.records.len()
    }

    pub(crate) fn take_results(&mut self) -> Results {
        self.pieces.push(std::mem::take(&mut self.records));
        Results {
            pieces: std::mem::take(&mut self.pieces),
            bytes: self.written,
        }
    }

    /// Problems that don't stop the job.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// What was rejected, in order.
    pub fn rejected(&self) -> &[Rejected] {
        &self.rejected
    }
}

impl<'a> From<&'a OutputRecord> for NewRecord<'a> {
    #[inline]
    fn from(record: &'a OutputRecord) -> Self {
        Self {
            topic: &record.topic,
            partition: record.partition,
            timestamp: record.timestamp,
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            headers: &[],
        }
    }
}

impl Rejected {
    pub fn cause(&self) -> &str {
        match self {
            Self::Record { cause, .. } | Self::Row { cause, .. } => cause,
        }
    }
}
