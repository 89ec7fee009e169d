//! What a step writes: records, and dead letters for what it couldn't process.

use bytes::Bytes;
use mainstem_client::{BorrowedRecord, NewRecord, Record};
use mainstem_plugin::BadRecord;

use crate::body::write_buffer::{WriteBuffer, content_bytes};
use crate::limits::{OUTPUT_BYTES, OUTPUT_RECORD_OVERHEAD};

/// Something that a job couldn't process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rejected {
    /// A record that was read.
    Record { record: Record, cause: BadRecord },
    /// A row of the result that can't be computed, such as after a division by zero.
    Row { key: Bytes, cause: String },
}

/// The output of a step. It becomes visible together with the step's state and positions, or not at all.
#[derive(Debug)]
pub struct Output {
    records: WriteBuffer,
    rejected: Vec<Rejected>,
    late: Vec<Record>,
    warnings: Vec<String>,
    /// Why the job's results may be wrong. Unlike a warning, each ends with the first step that doesn't set it.
    pub doubts: Vec<String>,
    /// For some input topics, the doubt that must outlast a restart. Other topics keep theirs.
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
            records: WriteBuffer::default(),
            rejected: Vec::new(),
            late: Vec::new(),
            warnings: Vec::new(),
            doubts: Vec::new(),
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

    /// Writes a record without headers, unless the output is full.
    #[inline]
    pub fn write(&mut self, record: &NewRecord<'_>) {
        debug_assert!(record.headers.is_empty(), "results share their headers");
        let size = OUTPUT_RECORD_OVERHEAD + content_bytes(record);
        match self.room.checked_sub(size) {
            Some(room) if !self.is_full => {
                (self.room, self.written) = (room, self.written + size);
                self.records.push(record);
            }
            _ => self.is_full = true,
        }
    }

    /// Gives every record these headers.
    pub fn set_headers(&mut self, headers: mainstem_client::HeaderSlices<'static>) {
        self.records.headers = headers;
    }

    /// Adds what was written to another output, and what was rejected there.
    pub fn append(&mut self, other: Self) {
        match self.room.checked_sub(other.written) {
            Some(room) if !self.is_full => {
                (self.room, self.written) = (room, self.written + other.written);
                self.records.append(other.records);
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
    pub fn reject(&mut self, record: &BorrowedRecord<'_>, cause: BadRecord) {
        let record = record.to_record();
        self.rejected.push(Rejected::Record { record, cause });
    }

    /// Reports a row that can't be computed.
    pub fn reject_row(&mut self, key: Bytes, cause: impl ToString) {
        let cause = cause.to_string();
        self.rejected.push(Rejected::Row { key, cause });
    }

    /// Puts a record, unchanged, into the topic for late records.
    pub fn set_aside(&mut self, record: &BorrowedRecord<'_>) {
        self.late.push(record.to_record());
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
    pub fn records(&self) -> impl Iterator<Item = NewRecord<'_>> {
        self.records.iter()
    }

    /// How many records were written.
    pub fn count(&self) -> usize {
        self.records.count()
    }

    pub(crate) fn take_results(&mut self) -> WriteBuffer {
        std::mem::take(&mut self.records)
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

impl Rejected {
    pub fn cause(&self) -> &str {
        match self {
            Self::Record { cause, .. } => &cause.cause,
            Self::Row { cause, .. } => cause,
        }
    }
}
