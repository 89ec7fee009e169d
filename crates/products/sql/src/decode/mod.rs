//! Converts records to rows. A record that doesn't fit is broken, and [`Cause`] says why. A value that only loses a detail raises a doubt.

mod cause;
mod computer;
mod csv;
mod debezium;
mod direct;
mod doubts;
mod envelope;
mod field;
mod guess;
mod json;
mod keys;
mod loss;
mod mapping;
mod meaning;
mod nested;
mod record_keys;
mod writers;

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use mainstem_client::Record;
use mainstem_registry::{Registry, RegistryError};
use mainstem_schema::{SchemaType, wire};
use mainstem_sinks::Changes;

use crate::limits::{EVENT_AHEAD_MAX, EVENT_TIME_END};
use crate::scalar::{ColumnBuilder, Value, number, time, value};
use crate::schema::{Format, SYSTEM_COLUMNS, TopicSchema};
pub use cause::Cause;
use computer::Computer;
pub(crate) use csv::{DELIMITERS, split as csv_fields};
use debezium::Change;
use direct::Direct;
use doubts::Doubts;
use envelope::InlineSchemas;
pub(crate) use guess::{guess_changes, guess_rows, is_change_event, key_fields};
use keys::Follower;
pub(crate) use keys::names as key_names;
use mapping::{Mapping, Origin};
pub(crate) use mapping::{avro_row, without_null};
pub(crate) use meaning::Meaning;
use record_keys::KeyWatch;
pub(crate) use record_keys::RecordKey;
use value::Scalar;
pub(crate) use writers::Part;
use writers::Writers;

type Row<'a> = Vec<Value<'a>>;

/// Gathers rows into batches.
#[derive(Debug)]
pub struct Decoder {
    /// Without the computed columns, like `builders`.
    schema: TopicSchema,
    computer: Option<Box<Computer>>,
    arrow: SchemaRef,
    builders: Vec<ColumnBuilder>,
    deleted: Vec<bool>,
    bytes: usize,
    /// The mapping for records without a schema.
    by_name: Mapping,
    writers: Writers,
    inline: InlineSchemas,
    /// Whether the row is the payload of a value that is an envelope.
    opens_envelopes: bool,
    direct: Direct,
    doubts: Doubts,
    follower: Follower,
    watch: KeyWatch,
    /// Room for a key and a value as JSON.
    buffers: [Vec<u8>; 2],
    watermark: Option<i64>,
}

impl Decoder {
    /// A decoder for a topic.
    pub fn new(schema: TopicSchema) -> Self {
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
            inline: InlineSchemas::default(),
            opens_envelopes: schema.format == Format::Json && !envelope::is_declared(&schema),
            direct: Direct::default(),
            doubts: Doubts::new(schema.columns.len()),
            follower: Follower::default(),
            watch: KeyWatch::default(),
            buffers: Default::default(),
            schema,
            computer,
            builders,
            deleted: Vec::new(),
            bytes: 0,
            watermark: None,
        }
    }

    /// A decoder without the system columns.
    pub(crate) fn declared(schema: TopicSchema) -> Self {
        let count = schema.columns.len();
        let mut decoder = Self::new(schema);
        decoder.builders.truncate(decoder.schema.columns.len());
        let fields = decoder.arrow.fields().iter().take(count).cloned();
        decoder.arrow = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        decoder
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
    pub(crate) fn watermark(&self) -> Option<i64> {
        self.watermark
    }

    /// Loads the schemas of records. Call it before they are pushed.
    pub(crate) async fn prepare(
        &mut self,
        registry: &Registry,
        records: &[Record],
    ) -> Result<(), RegistryError> {
        self.writers.load(&self.schema, registry, records).await
    }

    /// Why the rows so far may be wrong, for the declared columns in `used`. `is_from_start` if the decoder began with the topic's first record.
    pub(crate) fn doubts(&self, used: &[usize], is_from_start: bool) -> Vec<String> {
        let inputs = self.computer.as_ref().map(|it| it.inputs(used));
        let used = inputs.as_deref().unwrap_or(used);
        let mut doubts = self.doubts.report(&self.schema, used, is_from_start);
        doubts.extend(self.follower.doubt(&self.schema));
        doubts.extend(self.watch.doubts(&self.schema));
        doubts
    }

    /// The same for all columns.
    pub(crate) fn all_doubts(&self, is_from_start: bool) -> Vec<String> {
        self.doubts(&Vec::from_iter(0..self.arrow.fields().len()), is_from_start)
    }

    /// Adds a record. A broken one adds nothing. A record of a TABLE without a value deletes the row of its key.
    ///
    /// Most records add one row. An event that changes the primary key adds two, and a tombstone that repeats its event may add none.
    pub fn push(&mut self, record: &Record) -> Result<(), Cause> {
        match self.push_directly(record) {
            Some(pushed) => pushed,
            None => self.push_plainly(record),
        }
    }

    fn wants_key(&self, record: &Record) -> bool {
        self.schema.is_table()
            && self.watch.wants_key()
            && record.key.is_some()
            && record.value.is_some()
    }

    /// The plain path. It handles every record.
    #[inline(never)]
    pub(crate) fn push_plainly(&mut self, record: &Record) -> Result<(), Cause> {
        if self.wants_key(record) {
            let key = self.record_key(record);
            self.watch.note_key(key.as_ref());
        }
        let mut buffers = std::mem::take(&mut self.buffers);
        let pushed = self.push_with(record, &mut buffers);
        self.buffers = buffers;
        pushed.map_err(|cause| {
            let id = Part::value(record).and_then(Part::schema_id);
            match (&cause, id, self.schema.format.schema_type()) {
                (
                    Cause::NotText | Cause::NotJson | Cause::NotObject | Cause::NotChange,
                    Some(id),
                    None,
                ) if id.is_possible() => Cause::HasSchemaId,
                _ => cause,
            }
        })
    }

    fn push_with(
        &mut self,
        record: &Record,
        [key_json, json]: &mut [Vec<u8>; 2],
    ) -> Result<(), Cause> {
        let (change, mapping) = self.change(record, json)?;
        if self.schema.format.is_debezium()
            && !self.follower.is_known()
            && let Some(key) = Part::key(record)
        {
            let read = self.writers.read(key, key_json);
            let key = read.map_or_else(|_| envelope::open(key.bytes).0, |(json, _)| json);
            self.follower.learn(&self.schema, key, &mapping);
        }
        let (deleted, added) = match change {
            Change::Row(row) => (None, Some(self.row(row, record, &mapping)?)),
            Change::Update { before, after } => self.update((before, after), record, &mapping)?,
            Change::Flattened(after) => self.update((None, after), record, &mapping)?,
            Change::Deleted(before) => {
                let old = self
                    .follower
                    .deleted(&self.schema, (before, record), &mapping);
                (Some(old?), None)
            }
            Change::Tombstone(_) if self.follower.is_done(record) => (None, None),
            Change::Tombstone(key) => {
                let old = keys::row(&self.schema, key, &mapping)?;
                self.watch.note_tombstone();
                (Some(old), None)
            }
        };
        // A deletion has no event time. A broken row must not delete the one that it replaces.
        self.watermark = added
            .as_ref()
            .map_or(Ok(None), |row| self.watermark_of(row, record))?;
        // A broken record must not delete the row of its old key.
        if let (Some(_), Some(values)) = (&deleted, &added) {
            self.compute(values, record)?;
        }
        if let Some(values) = deleted {
            self.watch_row(&values, record);
            self.append(&values, record);
            self.deleted.push(true);
            self.computer.iter_mut().for_each(|it| it.append(true));
        }
        if let Some(values) = added {
            self.add(&values, record)?;
        }
        self.bytes += record.size();
        Ok(())
    }

    fn add(&mut self, values: &[Value<'_>], record: &Record) -> Result<(), Cause> {
        self.watch_row(values, record);
        self.compute(values, record)?;
        self.follower.note_row(record);
        self.append(values, record);
        self.deleted.push(false);
        self.computer.iter_mut().for_each(|it| it.append(false));
        Ok(())
    }

    /// Finds the watermark and the computed values of a row. It adds nothing to the batch.
    fn compute(&mut self, values: &[Value<'_>], record: &Record) -> Result<(), Cause> {
        self.watermark = self.watermark_of(values, record)?;
        let Some(reads_key) = self.computer.as_ref().map(|it| it.reads_key()) else {
            return Ok(());
        };
        let mut json = Vec::new();
        let key = reads_key.then(|| Part::key(record)).flatten();
        let system = system_values(key.map(|key| self.key_text(key, &mut json)), record);
        if let Some(computer) = &mut self.computer {
            self.watermark = computer
                .compute(values, &system, record)?
                .or(self.watermark);
        }
        Ok(())
    }

    fn watch_row(&mut self, values: &[Value<'_>], record: &Record) {
        // For another key, the follower has a doubt of its own.
        if self.schema.is_table() && !self.follower.has_other_key() {
            self.watch.note_row(&self.schema, values, record.partition);
        }
    }

    /// `None` if the record doesn't write a row, or is an event of a database.
    pub(crate) fn record_key(&mut self, record: &Record) -> Option<RecordKey> {
        if self.schema.format.is_debezium() {
            return None;
        }
        let (mut json, mut key_json) = (Vec::new(), Vec::new());
        let (Change::Row(value), mapping) = self.change(record, &mut json).ok()? else {
            return None;
        };
        let row = self.row(value, record, &mapping).ok()?;
        match self.tombstone(record, &mut key_json) {
            Ok((Change::Tombstone(key), mapping)) => {
                Some(RecordKey::of(&self.schema, (key, &mapping), &row))
            }
            _ => record.key.is_none().then_some(RecordKey::Other),
        }
    }

    /// The row that an update deletes, if any, and the one that it writes.
    fn update<'a>(
        &mut self,
        (before, after): (Option<&'a [u8]>, &'a [u8]),
        record: &'a Record,
        mapping: &'a Mapping,
    ) -> Result<(Option<Row<'a>>, Option<Row<'a>>), Cause> {
        let new = self.row(after, record, mapping)?;
        let old = self
            .follower
            .replaced(&self.schema, (before, &new), mapping);
        Ok((old, Some(new)))
    }

    fn append(&mut self, values: &[Value<'_>], record: &Record) {
        for (builder, value) in self.builders.iter_mut().zip(values) {
            builder.push(value);
        }
        if values.len() < self.builders.len() {
            let mut json = Vec::new();
            let key = Part::key(record).map(|key| self.key_text(key, &mut json));
            let system = system_values(key, record);
            for (builder, value) in self.builders[values.len()..].iter_mut().zip(&system) {
                builder.push(value);
            }
        }
    }

    fn watermark_of(&self, row: &[Value<'_>], record: &Record) -> Result<Option<i64>, Cause> {
        let Some(watermark) = self.schema.watermark else {
            return Ok(None);
        };
        let written = record.timestamp.saturating_mul(1000);
        let time = match self.schema.columns.iter().zip(row).nth(watermark.column) {
            Some((_, Value::Timestamp(time))) => *time,
            Some((column, _)) => {
                let column = column.name.clone();
                return Err(Cause::Missing { column });
            }
            None => written, // `_time`
        };
        watermark_at(time, watermark.delay, record)
    }

    fn change<'a>(
        &mut self,
        record: &'a Record,
        json: &'a mut Vec<u8>,
    ) -> Result<(Change<'a>, Mapping), Cause> {
        let format = self.schema.format;
        let has_envelopes = self.opens_envelopes || format == Format::Debezium;
        let value =
            Part::value(record).filter(|value| !(has_envelopes && envelope::is_null(value.bytes)));
        let Some(value) = value else {
            return self.tombstone(record, json);
        };
        // A contract accepts plain JSON for a JSON Schema.
        let may_be_plain = format == Format::Registry(SchemaType::Json);
        let (bytes, mapping) = match format.schema_type().map(|_| self.writers.read(value, json)) {
            Some(Err(Cause::NoSchemaId)) if may_be_plain => (value.bytes, self.by_name.clone()),
            Some(read) => read?,
            None => (value.bytes, self.by_name.clone()),
        };
        let (change, inline) = match format.is_debezium() {
            true => debezium::change(bytes)?,
            false if self.opens_envelopes => {
                let (row, inline) = envelope::open(bytes);
                (Change::Row(row), inline)
            }
            false => (Change::Row(bytes), None),
        };
        match inline {
            Some(schema) => Ok((change, self.inline.mapping(&self.schema, schema)?)),
            None => Ok((change, mapping)),
        }
    }

    fn tombstone<'a>(
        &mut self,
        record: &'a Record,
        json: &'a mut Vec<u8>,
    ) -> Result<(Change<'a>, Mapping), Cause> {
        let key = Part::key(record).filter(|_| self.schema.is_table());
        let key = key.ok_or(Cause::NoValue)?;
        let read = self
            .schema
            .format
            .schema_type()
            .map(|_| self.writers.read(key, json));
        let (key, mapping) = match read {
            // A key can have another format than its value.
            None | Some(Err(Cause::NoSchemaId)) => match envelope::open(key.bytes) {
                _ if envelope::is_declared(&self.schema) => (key.bytes, self.by_name.clone()),
                (key, Some(schema)) => (key, self.inline.mapping(&self.schema, schema)?),
                (key, None) => (key, self.by_name.clone()),
            },
            Some(read) => read?,
        };
        Ok((Change::Tombstone(key), mapping))
    }

    /// The column `_key`. A key with a schema id is decoded.
    fn key_text<'a>(&self, key: Part<'a>, json: &'a mut Vec<u8>) -> Cow<'a, str> {
        match self
            .writers
            .read(key, json)
            .and_then(|(json, _)| json::text(json))
        {
            Ok(Scalar::Text(text)) => text,
            _ => readable(key.bytes),
        }
    }

    fn row<'a>(
        &mut self,
        value: &'a [u8],
        record: &'a Record,
        mapping: &'a Mapping,
    ) -> Result<Row<'a>, Cause> {
        let mut scalars = self.scalars(value, mapping)?;
        // Before any conversion fails, so that no later column counts as missing.
        for (at, (scalar, origin)) in scalars.iter_mut().zip(mapping.origins()).enumerate() {
            if matches!(scalar, None | Some(Scalar::Null))
                && let Some(other) = stand_in(origin, record)?
            {
                *scalar = Some(other);
            }
            if scalar.is_some() {
                self.doubts.note_seen(at);
            }
        }
        let columns = self.schema.columns.iter().zip(mapping.origins());
        let mut row = Vec::with_capacity(scalars.len());
        for ((column, origin), scalar) in columns.zip(scalars) {
            let scalar = scalar.unwrap_or(Scalar::Null);
            let is_count = field::is_count(column, origin, &scalar);
            let note = |loss| self.doubts.note_loss(row.len(), loss);
            let value = field::value(&self.schema, column, origin, scalar, note)?;
            if let (true, Value::Timestamp(micros)) = (is_count, &value) {
                self.doubts.note_count(row.len(), *micros);
            }
            row.push(value);
        }
        Ok(row)
    }

    /// The field of each column, if the value has one.
    fn scalars<'a>(
        &mut self,
        value: &'a [u8],
        mapping: &Mapping,
    ) -> Result<Vec<Option<Scalar<'a>>>, Cause> {
        match self.schema.format {
            Format::Json | Format::Debezium | Format::Registry(_) | Format::DebeziumAvro => {
                let fields = json::Fields::parse(value)?;
                let scalars = fields.find(mapping.names())?;
                self.doubts.sample(&fields, mapping);
                Ok(scalars)
            }
            Format::Text => Ok(vec![Some(Scalar::Text(json::text_of(value)?.into()))]),
            Format::Csv { delimiter } => csv::line(
                json::text_of(value)?,
                delimiter.into(),
                &self.schema.columns,
            ),
        }
    }

    /// The rows since the last batch.
    pub fn finish(&mut self) -> Result<Changes, ArrowError> {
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
    record: &Record,
) -> [Value<'a>; SYSTEM_COLUMNS.len()] {
    [
        key.map_or(Value::Null, Value::Text),
        Value::Int(record.partition),
        Value::BigInt(record.offset),
        Value::Timestamp(record.timestamp.saturating_mul(1000)),
    ]
}

fn watermark_at(time: i64, delay: i64, record: &Record) -> Result<Option<i64>, Cause> {
    let written = record.timestamp.saturating_mul(1000);
    match (0..EVENT_TIME_END).contains(&time) && time - EVENT_AHEAD_MAX <= written {
        true => Ok(Some(time.saturating_sub(delay))),
        false => Err(Cause::EventTime),
    }
}

/// The value of a column whose field is null or missing.
fn stand_in<'a>(origin: &'a Origin, record: &'a Record) -> Result<Option<Scalar<'a>>, Cause> {
    let header = origin.header.as_ref();
    let header = header.and_then(|name| wire::header(&record.headers, name));
    match (header, &origin.default) {
        (Some(text), _) => Ok(Some(Scalar::Text(readable(text)))),
        (None, default) => default.as_deref().map(json::scalar).transpose(),
    }
}

/// A key or header as text. Bytes that aren't UTF-8 are shown in hexadecimal, as in PostgreSQL.
fn readable(key: &[u8]) -> Cow<'_, str> {
    use std::fmt::Write as _;
    match std::str::from_utf8(key) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(key.iter().fold("\\x".to_owned(), |mut out, byte| {
            // Writing to a string can't fail.
            let _ = write!(out, "{byte:02x}");
            out
        })),
    }
}

#[cfg(test)]
pub(crate) mod tests;
