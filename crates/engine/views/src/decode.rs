//! Converts records to rows. A record that doesn't fit is broken, and [`DecodeErrorCause`] says why. A value that only loses a detail raises a doubt.

mod block;
mod cause;
mod computer;
mod csv;
mod debezium;
mod description;
mod direct;
mod envelope;
mod field;
mod growth;
mod guess;
mod json;
mod keys;
mod logical_type;
mod loss;
mod mapping;
mod nested;
mod parallel;
mod plain;
mod record_keys;
mod renames;
pub(crate) mod schema_types;
mod warnings;
mod writers;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use mainstem_client::{BorrowedRecord, Record};
use mainstem_registry::{Registry, RegistryError};
use mainstem_schema::wire;
use mainstem_sinks::Changes;
use mainstem_stdx::text::hex;

use crate::limits::{EVENT_AHEAD_MAX, EVENT_TIME_END};
pub use block::{Block, BlockInput, Findings};
pub use cause::DecodeErrorCause;
use computer::Computer;
pub use csv::split as csv_fields;
pub use description::{DescribedTable, described};
use direct::{Direct, Layout};
use envelope::InlineSchemas;
pub use growth::{SchemaWidening, guessed_row, widen};
pub use guess::{UNCONSTRAINED_NUMERIC, guess_changes, guess_rows, is_change_event, key_fields};
use keys::Follower;
pub use keys::names as key_names;
use logical_type::LogicalType;
use mainstem_rows::scalar::{ColumnBuilder, ScalarValue, number, time, value};
use mainstem_rows::schema::{ColumnType, Format, SYSTEM_COLUMNS, TopicSchema};
use mainstem_schema::SchemaType;
use mapping::{Mapping, Origin};
use record_keys::KeyWatch;
pub use record_keys::RecordKey;
use value::Scalar;
use warnings::DecodeWarnings;
pub use writers::RecordPart;
use writers::{AnyRecords, Writers};

type Row<'a> = Vec<ScalarValue<'a>>;

/// Whether the change events of a table have a column.
pub(crate) struct ColumnPresence<'a> {
    pub(crate) name: &'a str,
    pub(crate) was_seen: bool,
    /// The timestamp of the newest event, if its schema lacks the column.
    pub(crate) absent_at: Option<i64>,
}

/// Gathers rows into batches.
#[derive(Debug)]
pub struct RowDecoder {
    /// Without the computed columns, like `builders`.
    schema: TopicSchema,
    computer: Option<Box<Computer>>,
    arrow: SchemaRef,
    builders: Vec<ColumnBuilder>,
    /// The columns that nobody reads. A change event may leave out their values.
    unused: Vec<usize>,
    deleted: Vec<bool>,
    bytes: usize,
    /// The mapping for records without a schema.
    by_name: Mapping,
    writers: Writers,
    /// A Protobuf message that was read, although the columns are those of another one.
    other_message: Option<String>,
    inline: InlineSchemas,
    /// Whether the row is the payload of a value that is an envelope.
    opens_envelopes: bool,
    direct: Direct,
    layout: Layout,
    doubts: DecodeWarnings,
    follower: Follower,
    watch: KeyWatch,
    /// The decoders of other threads, while those don't use them.
    helpers: Mutex<Vec<Self>>,
    /// Room for a key and a value as JSON.
    buffers: [Vec<u8>; 2],
    watermark: Option<i64>,
    /// True if the event time is a declared column, and not the record's timestamp.
    has_own_time: bool,
    /// True if the columns were guessed from other records than these.
    pub is_guessed: bool,
    /// Set if the columns may still become wider.
    pub outgrowth: Option<SchemaWidening>,
    /// True if a key with a NUL character counts as text, because a view has stored it so.
    pub has_raw_keys: bool,
    /// True if the topic has one partition. Only then does a truncate event have a place among the changes of all rows.
    pub is_ordered: bool,
}

impl RowDecoder {
    /// A decoder for a topic.
    pub fn new(schema: TopicSchema) -> Self {
        let has_own_time = schema
            .watermark
            .is_some_and(|it| it.column < schema.columns.len());
        let (all, computer) = (schema.arrow(), Computer::new(&schema));
        let schema = if computer.is_some() {
            schema.stored()
        } else {
            schema
        };
        let declared = schema.columns.iter().map(|column| &column.column_type);
        let system = SYSTEM_COLUMNS.map(|(_, column_type)| column_type);
        let builders = declared.chain(&system).map(ColumnBuilder::new).collect();
        // A deleted row has only its key, so any column may be null.
        let fields = all
            .fields()
            .iter()
            .map(|field| field.as_ref().clone().with_nullable(true))
            .collect::<Vec<_>>();
        Self {
            arrow: Arc::new(Schema::new(fields)),
            by_name: mapping::by_name(&schema),
            writers: Writers::default(),
            other_message: None,
            inline: InlineSchemas::default(),
            opens_envelopes: schema.format == Format::Json && !envelope::is_declared(&schema),
            direct: Direct::default(),
            layout: Layout::default(),
            doubts: DecodeWarnings::new(schema.columns.len()),
            follower: Follower::default(),
            watch: KeyWatch::default(),
            helpers: Mutex::default(),
            buffers: Default::default(),
            schema,
            computer,
            builders,
            unused: Vec::new(),
            deleted: Vec::new(),
            bytes: 0,
            watermark: None,
            has_own_time,
            is_guessed: false,
            outgrowth: None,
            has_raw_keys: false,
            is_ordered: false,
        }
    }

    /// A decoder without the system columns.
    pub fn declared(schema: TopicSchema) -> Self {
        let count = schema.columns.len();
        let mut decoder = Self::new(schema);
        decoder.builders.truncate(decoder.schema.columns.len());
        let fields = decoder.arrow.fields().iter().take(count).cloned();
        decoder.arrow = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        decoder
    }

    /// Leaves all other declared columns and `_key` null, except for the primary key and the event time. A wrong value in them still breaks
    /// its record.
    pub fn reading(mut self, used: &[usize]) -> Self {
        self.set_used(used);
        for at in &self.unused {
            self.builders[*at] =
                ColumnBuilder::Unread(self.schema.columns[*at].column_type.arrow(), 0);
        }
        if let Some(keys) = self.builders.get_mut(self.schema.columns.len())
            && !used.contains(&(self.arrow.fields().len() - SYSTEM_COLUMNS.len()))
        {
            *keys = ColumnBuilder::Unread(ColumnType::Text.arrow(), 0);
        }
        self
    }

    /// Accepts a change event that lacks the unchanged value of any other column. That column is null then.
    pub fn set_used(&mut self, used: &[usize]) {
        let inputs = self.computer.as_ref().map(|it| it.inputs(used));
        let time = self.schema.watermark.map(|it| it.column);
        let used = inputs.as_deref().unwrap_or(used).iter();
        let mut read = BTreeSet::<usize>::new();
        read.extend(used.chain(&self.schema.primary_key).chain(&time));
        let all = 0..self.schema.columns.len();
        self.unused = all.filter(|at| !read.contains(at)).collect();
    }

    /// True if a number has filled this column, or a part of it, as TEXT.
    pub fn has_number_as_text(&self, column: usize) -> bool {
        self.doubts.knows_loss(column, loss::Loss::Order)
    }

    /// Rows since the last batch.
    pub fn rows(&self) -> usize {
        self.deleted.len()
    }

    /// Bytes of the records since the last batch.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The event time of the last row minus the delay. `None` if the source has no watermark.
    pub fn watermark(&self) -> Option<i64> {
        self.watermark
    }

    /// Loads the schemas of records. Call it before they are pushed.
    pub async fn prepare(
        &mut self,
        registry: &Registry,
        records: &[Record],
    ) -> Result<(), RegistryError> {
        self.prepare_any(registry, &records).await
    }

    pub(crate) async fn prepare_any(
        &mut self,
        registry: &Registry,
        records: &dyn AnyRecords,
    ) -> Result<(), RegistryError> {
        self.writers.load(&self.schema, registry, records).await?;
        let is_protobuf = self.schema.format.schema_type() == Some(SchemaType::Protobuf);
        if is_protobuf && self.other_message.is_none() {
            self.other_message = self.writers.other_message(&self.schema, records);
        }
        Ok(())
    }

    /// Why the rows so far may be wrong, for the declared columns in `used`. `is_from_start` if the decoder began with the topic's first record.
    pub fn doubts(&self, used: &[usize], is_from_start: bool) -> Vec<String> {
        let inputs = self.computer.as_ref().map(|it| it.inputs(used));
        let used = inputs.as_deref().unwrap_or(used);
        let mut doubts = self
            .doubts
            .report(&self.schema, used, (is_from_start, self.is_guessed));
        doubts.extend(self.follower.doubt(&self.schema));
        doubts.extend(self.watch.doubts(&self.schema));
        if let Some(message) = &self.other_message {
            doubts.push(format!(
                "topic {} also has the Protobuf message {message:?}, whose rows have NULL in the columns that it lacks; declare a column for each of its fields",
                self.schema.topic
            ));
        }
        doubts
    }

    /// The topic, and its doubt about lost fields. `None` unless the decoder has read a change event.
    pub(crate) fn absent_fields(
        &self,
        used: &[usize],
        is_from_start: bool,
    ) -> Option<(String, Option<String>)> {
        if !self.schema.format.is_debezium() || self.doubts.newest().is_empty() {
            return None;
        }
        let inputs = self.computer.as_ref().map(|it| it.inputs(used));
        let used = inputs.as_deref().unwrap_or(used);
        let doubt = self.doubts.of_absent(&self.schema, used, is_from_start);
        Some((self.schema.topic.clone(), doubt))
    }

    /// What the change events so far say about the columns in `used`.
    pub(crate) fn presence(&self, used: &[usize]) -> Vec<ColumnPresence<'_>> {
        if !self.schema.format.is_debezium() {
            return Vec::new();
        }
        let inputs = self.computer.as_ref().map(|it| it.inputs(used));
        let found = inputs.as_deref().unwrap_or(used).iter().filter_map(|at| {
            let origin = self
                .doubts
                .newest()
                .get(*at)
                .filter(|it| it.header.is_none())?;
            Some(ColumnPresence {
                name: &self.schema.columns[*at].name,
                was_seen: self.doubts.is_seen(*at),
                absent_at: self.doubts.newest_at().filter(|_| origin.is_absent),
            })
        });
        found.collect()
    }

    /// [`Self::doubts`] for all columns.
    pub fn all_doubts(&self, is_from_start: bool) -> Vec<String> {
        self.doubts(&Vec::from_iter(0..self.arrow.fields().len()), is_from_start)
    }

    /// Adds a record. A broken one adds nothing. A record of a TABLE without a value deletes the row of its key.
    ///
    /// Most records add one row. An event that changes the primary key adds two, and a tombstone that repeats its event may add none.
    pub fn push(&mut self, record: &Record) -> Result<(), DecodeErrorCause> {
        self.push_borrowed(&record.borrowed())
    }

    fn push_borrowed(&mut self, record: &BorrowedRecord<'_>) -> Result<(), DecodeErrorCause> {
        if let Some(pushed) = self.push_directly(record) {
            return pushed;
        }
        let pushed = self.push_plainly(record);
        if matches!(pushed, Err(DecodeErrorCause::Type { .. }))
            || self.doubts.has_loss(loss::Loss::Hours)
        {
            self.note_misfit(record);
        }
        pushed
    }

    fn wants_key(&self, record: &BorrowedRecord<'_>) -> bool {
        self.schema.is_table()
            && self.watch.wants_key()
            && record.key.is_some()
            && record.value.is_some()
    }

    fn add(
        &mut self,
        values: &[ScalarValue<'_>],
        record: &BorrowedRecord<'_>,
    ) -> Result<(), DecodeErrorCause> {
        self.watch_row(values, record);
        self.compute(values, record)?;
        self.follower.note_row(record);
        self.append(values, record);
        self.deleted.push(false);
        self.computer.iter_mut().for_each(|it| it.append(false));
        Ok(())
    }

    /// Finds the watermark and the computed values of a row. It adds nothing to the batch.
    fn compute(
        &mut self,
        values: &[ScalarValue<'_>],
        record: &BorrowedRecord<'_>,
    ) -> Result<(), DecodeErrorCause> {
        self.watermark = self.watermark_of(values, record)?;
        let Some(reads_key) = self.computer.as_ref().map(|it| it.reads_key()) else {
            return Ok(());
        };
        let mut json = Vec::new();
        let key = reads_key.then(|| RecordPart::key(record)).flatten();
        let system = system_values(key.map(|key| self.key_text(key, &mut json)), record);
        if let Some(computer) = &mut self.computer {
            self.watermark = computer
                .compute(values, &system, record)?
                .or(self.watermark);
        }
        Ok(())
    }

    fn watch_row(&mut self, values: &[ScalarValue<'_>], record: &BorrowedRecord<'_>) {
        // For another key, the follower has a doubt of its own.
        if self.schema.is_table() && !self.follower.has_other_key() {
            self.watch.note_row(&self.schema, values, record);
        }
    }

    fn append(&mut self, values: &[ScalarValue<'_>], record: &BorrowedRecord<'_>) {
        for (builder, value) in self.builders.iter_mut().zip(values) {
            builder.push(value);
        }
        if values.len() < self.builders.len() {
            let mut json = Vec::new();
            let is_read = !matches!(self.builders[values.len()], ColumnBuilder::Unread(..));
            let key = RecordPart::key(record).filter(|_| is_read);
            let key = key.map(|key| self.key_text(key, &mut json));
            let system = system_values(key, record);
            for (builder, value) in self.builders[values.len()..].iter_mut().zip(&system) {
                builder.push(value);
            }
        }
    }

    fn watermark_of(
        &self,
        row: &[ScalarValue<'_>],
        record: &BorrowedRecord<'_>,
    ) -> Result<Option<i64>, DecodeErrorCause> {
        let Some(watermark) = self.schema.watermark else {
            return Ok(None);
        };
        let written = record.timestamp.saturating_mul(1000);
        let time = match self.schema.columns.iter().zip(row).nth(watermark.column) {
            Some((_, ScalarValue::Timestamp(time))) => *time,
            Some((column, _)) => {
                let column = column.name.clone();
                return Err(DecodeErrorCause::Missing { column });
            }
            None => written, // `_time`
        };
        watermark_at(time, watermark.delay, record.timestamp)
    }

    /// The column `_key`. A key with a schema id is decoded.
    fn key_text<'a>(&self, key: RecordPart<'a>, json: &'a mut Vec<u8>) -> Cow<'a, str> {
        let read = self.writers.read(key, json);
        let decoded = match read.and_then(|(json, _)| json::text(json)) {
            Ok(Scalar::Text(text)) => Some(text),
            _ => None,
        };
        key_as_text(key.bytes, decoded, self.has_raw_keys)
    }

    /// The rows since the last batch.
    pub fn finish(&mut self) -> Result<Changes, ArrowError> {
        self.check_width()?;
        self.bytes = 0;
        let columns = self.builders.iter_mut().map(ColumnBuilder::finish);
        let mut columns = columns.collect::<Result<Vec<_>, _>>()?;
        if let Some(computer) = &mut self.computer {
            computer.finish(&mut columns)?;
        }
        Ok(Changes {
            rows: RecordBatch::try_new(self.arrow.clone(), columns)?,
            deleted: std::mem::take(&mut self.deleted).into(),
        })
    }
}

fn system_values<'a>(
    key: Option<Cow<'a, str>>,
    record: &BorrowedRecord<'_>,
) -> [ScalarValue<'a>; SYSTEM_COLUMNS.len()] {
    [
        key.map_or(ScalarValue::Null, ScalarValue::Text),
        ScalarValue::Int(record.partition),
        ScalarValue::BigInt(record.offset),
        ScalarValue::Timestamp(record.timestamp.saturating_mul(1000)),
    ]
}

fn key_as_text<'a>(key: &'a [u8], decoded: Option<Cow<'a, str>>, is_raw: bool) -> Cow<'a, str> {
    let text = decoded.unwrap_or_else(|| readable(key));
    // A small binary number is valid UTF-8 by accident, and must look like a larger one.
    match text.contains('\0') && !is_raw {
        true => hexadecimal(key).into(),
        false => text,
    }
}

/// `timestamp` is that of the record.
fn watermark_at(time: i64, delay: i64, timestamp: i64) -> Result<Option<i64>, DecodeErrorCause> {
    let written = timestamp.saturating_mul(1000);
    match (0..EVENT_TIME_END).contains(&time) && time - EVENT_AHEAD_MAX <= written {
        true => Ok(Some(time.saturating_sub(delay))),
        false => Err(DecodeErrorCause::EventTime),
    }
}

/// The value of a column whose field is null or missing.
fn stand_in<'a>(
    origin: &'a Origin,
    record: &'a BorrowedRecord<'a>,
) -> Result<Option<Scalar<'a>>, DecodeErrorCause> {
    let header = origin.header.as_ref();
    let header = header.and_then(|name| wire::header(record.headers, name));
    match (header, &origin.default) {
        (Some(text), _) => Ok(Some(Scalar::Text(readable(text)))),
        (None, default) => default.as_deref().map(json::scalar).transpose(),
    }
}

/// A key or header as text. Bytes that aren't UTF-8 are shown in hexadecimal.
fn readable(key: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(key).map_or_else(|_| hexadecimal(key).into(), Cow::Borrowed)
}

/// Bytes as PostgreSQL shows them.
pub fn hexadecimal(bytes: &[u8]) -> String {
    format!("\\x{}", hex(bytes))
}

#[cfg(test)]
pub mod tests;
