//! Converts records to rows. The conversion is exact. A record that can't be converted exactly is broken, and [`Cause`] says why.

mod cause;
mod column;
mod debezium;
mod guess;
mod json;
mod mapping;
mod meaning;
mod number;
mod value;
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
use crate::schema::{Column, ColumnType, Format, SYSTEM_COLUMNS, TopicSchema};
pub use cause::Cause;
use column::ColumnBuilder;
use debezium::{Change, InlineSchemas};
pub(crate) use guess::{guess_changes, guess_fields, key_fields};
pub use mapping::named;
use mapping::{Mapping, Origin};
pub(crate) use mapping::{avro_row, without_null};
pub(crate) use meaning::Meaning;
use number::Number;
use value::{Scalar, Value, convert};
use writers::Writers;

/// Gathers rows into batches.
#[derive(Debug)]
pub struct Decoder {
    schema: TopicSchema,
    arrow: SchemaRef,
    builders: Vec<ColumnBuilder>,
    deleted: Vec<bool>,
    bytes: usize,
    /// The mapping for records without a schema.
    by_name: Mapping,
    writers: Writers,
    inline: InlineSchemas,
    /// Room for a key and a value as JSON.
    buffers: [Vec<u8>; 2],
    watermark: Option<i64>,
}

impl Decoder {
    /// A decoder for a topic.
    pub fn new(schema: TopicSchema) -> Self {
        let declared = schema.columns.iter().map(|column| column.column_type);
        let system = SYSTEM_COLUMNS.iter().map(|(_, column_type)| *column_type);
        let builders = declared.chain(system).map(ColumnBuilder::new).collect();
        // A deleted row has only its key, so any column may be null.
        let fields = schema
            .arrow()
            .fields()
            .iter()
            .map(|field| field.as_ref().clone().with_nullable(true))
            .collect::<Vec<_>>();
        Self {
            arrow: Arc::new(Schema::new(fields)),
            by_name: mapping::by_name(&schema),
            writers: Writers::default(),
            inline: InlineSchemas::default(),
            buffers: Default::default(),
            schema,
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
        decoder.builders.truncate(count);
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

    /// Adds a record. A broken one adds nothing. A record of a TABLE without a value deletes the row of its key.
    pub fn push(&mut self, record: &Record) -> Result<(), Cause> {
        let mut buffers = std::mem::take(&mut self.buffers);
        let pushed = self.push_with(record, &mut buffers);
        self.buffers = buffers;
        pushed.map_err(|cause| {
            let header = record.value.as_deref().map(wire::split);
            match (&cause, header, self.schema.format.schema_type()) {
                (
                    Cause::NotText | Cause::NotJson | Cause::NotObject | Cause::NotChange,
                    Some(Ok((1.., _))),
                    None,
                ) => Cause::HasSchemaId,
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
        let mut values = match change {
            Change::Row(row) => self.row(row, record, &mapping)?,
            Change::Deleted(key) => self.key(key, mapping.origins())?,
        };
        self.watermark = self.watermark_of(&values, record)?;
        if values.len() < self.builders.len() {
            let key = record.key.as_deref();
            values.push(key.map_or(Value::Null, |key| Value::Text(self.key_text(key, key_json))));
            values.push(Value::Int(record.partition));
            values.push(Value::BigInt(record.offset));
            values.push(Value::Timestamp(record.timestamp.saturating_mul(1000)));
        }
        for (builder, value) in self.builders.iter_mut().zip(values) {
            builder.push(value);
        }
        self.deleted.push(matches!(change, Change::Deleted(_)));
        self.bytes += record.size();
        Ok(())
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
        match (0..EVENT_TIME_END).contains(&time) && time - EVENT_AHEAD_MAX <= written {
            true => Ok(Some(time.saturating_sub(watermark.delay))),
            false => Err(Cause::EventTime),
        }
    }

    fn change<'a>(
        &mut self,
        record: &'a Record,
        json: &'a mut Vec<u8>,
    ) -> Result<(Change<'a>, Mapping), Cause> {
        let format = self.schema.format;
        let key = record.key.as_deref().filter(|_| self.schema.is_table());
        let bytes = record.value.as_deref().or(key).ok_or(Cause::NoValue)?;
        let is_deletion = record.value.is_none();
        // Keys are often plain text, and a contract accepts plain JSON for a JSON Schema.
        let may_be_plain = is_deletion || format == Format::Registry(SchemaType::Json);
        let (bytes, mapping) = match format.schema_type().map(|_| self.writers.read(bytes, json)) {
            Some(Err(Cause::NoSchemaId)) if may_be_plain => (bytes, self.by_name.clone()),
            Some(read) => read?,
            None => (bytes, self.by_name.clone()),
        };
        let (change, inline) = match is_deletion {
            true if format == Format::Debezium => debezium::deletion(bytes),
            true => (Change::Deleted(bytes), None),
            false if format.is_debezium() => debezium::change(bytes)?,
            false => (Change::Row(bytes), None),
        };
        match inline {
            Some(schema) => Ok((change, self.inline.mapping(&self.schema, schema)?)),
            None => Ok((change, mapping)),
        }
    }

    /// The column `_key`. A key with a schema id is decoded.
    fn key_text<'a>(&self, key: &'a [u8], json: &'a mut Vec<u8>) -> Cow<'a, str> {
        match self
            .writers
            .read(key, json)
            .and_then(|(json, _)| json::text(json))
        {
            Ok(Scalar::Text(text)) => text,
            _ => readable(key),
        }
    }

    fn row<'a>(
        &self,
        value: &'a [u8],
        record: &'a Record,
        mapping: &'a Mapping,
    ) -> Result<Vec<Value<'a>>, Cause> {
        let scalars = scalars(&self.schema, value, mapping)?;
        let columns = self
            .schema
            .columns
            .iter()
            .zip(mapping.origins())
            .zip(scalars);
        columns
            .map(|((column, origin), scalar)| match scalar {
                Scalar::Null => self.value(column, origin, stand_in(origin, record)?),
                scalar => self.value(column, origin, scalar),
            })
            .collect()
    }

    fn value<'a>(
        &self,
        column: &Column,
        origin: &Origin,
        scalar: Scalar<'a>,
    ) -> Result<Value<'a>, Cause> {
        let (is_debezium, time_unit) = (self.schema.format.is_debezium(), self.schema.time_unit);
        if is_debezium && debezium::is_unsent(&scalar) {
            let column = column.name.clone();
            return Err(Cause::Unsent { column });
        }
        let value = match (origin.meaning, column.column_type, scalar) {
            (Some(meaning), column_type, scalar) => meaning.convert(scalar, column_type, time_unit),
            (None, ColumnType::Date, Scalar::Number(days)) if is_debezium => value::day(&days),
            (None, column_type, scalar) => convert(scalar, column_type, time_unit),
        };
        match value {
            Some(Value::Null) if !column.nullable => Err(Cause::Missing {
                column: column.name.clone(),
            }),
            Some(value) => Ok(value),
            None => Err(Cause::Type {
                column: column.name.clone(),
                column_type: with_article(column.column_type),
            }),
        }
    }

    /// A row with only its primary key, which the record key holds: as a JSON object, or as text if it is one column.
    fn key<'a>(&self, key: &'a [u8], mapping: &[Origin]) -> Result<Vec<Value<'a>>, Cause> {
        let at = self.schema.primary_key.iter();
        let columns = at.filter_map(|at| Some((*at, self.schema.columns.get(*at)?)));
        let columns: Vec<(usize, &Column)> = columns.collect();
        let names = columns.iter().map(|(_, column)| column.name.as_str());
        let fields = columns.iter().map(|(at, _)| mapping[*at].field.as_str());
        let scalars = match (json::fields(key, &json::Names::new(fields)), &columns[..]) {
            (Err(_), [_]) => json::text(key).map(|text| vec![text]),
            (fields, _) => fields,
        };
        let mut values = vec![Value::Null; self.schema.columns.len()];
        let other = || Cause::OtherKey {
            columns: names.clone().collect::<Vec<_>>().join(", "),
        };
        for ((at, column), scalar) in columns.iter().zip(scalars.map_err(|_| other())?) {
            if let Some(value) = values.get_mut(*at) {
                *value = self
                    .value(column, &mapping[*at], scalar)
                    .map_err(|_| other())?;
            }
        }
        Ok(values)
    }

    /// The rows since the last batch.
    pub fn finish(&mut self) -> Result<Changes, ArrowError> {
        self.bytes = 0;
        let columns = self.builders.iter_mut().map(ColumnBuilder::finish);
        Ok(Changes {
            rows: RecordBatch::try_new(self.arrow.clone(), columns.collect::<Result<_, _>>()?)?,
            deleted: std::mem::take(&mut self.deleted).into(),
        })
    }
}

/// The value of a column whose field is null or missing.
fn stand_in<'a>(origin: &'a Origin, record: &'a Record) -> Result<Scalar<'a>, Cause> {
    let header = origin.header.as_ref().and_then(|wanted| {
        let mut headers = record.headers.iter();
        headers.rfind(|(name, _)| name == wanted)?.1.as_deref()
    });
    match (header, &origin.default) {
        (Some(text), _) => Ok(Scalar::Text(readable(text))),
        (None, Some(default)) => json::scalar(default),
        (None, None) => Ok(Scalar::Null),
    }
}

fn with_article(column_type: ColumnType) -> String {
    let article = if column_type == ColumnType::Int {
        "an"
    } else {
        "a"
    };
    format!("{article} {column_type}")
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

fn scalars<'a>(
    schema: &TopicSchema,
    value: &'a [u8],
    mapping: &Mapping,
) -> Result<Vec<Scalar<'a>>, Cause> {
    match schema.format {
        Format::Json | Format::Debezium | Format::Registry(_) | Format::DebeziumAvro => {
            json::fields(value, mapping.names())
        }
        Format::Text => {
            let text = std::str::from_utf8(value).map_err(|_| Cause::NotText)?;
            Ok(vec![Scalar::Text(text.into())])
        }
        Format::Csv { delimiter } => line(value, delimiter, schema.columns.len()),
    }
}

/// The fields of a CSV line. An empty field is null.
fn line(value: &[u8], delimiter: u8, wanted: usize) -> Result<Vec<Scalar<'static>>, Cause> {
    let mut lines = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .from_reader(value)
        .into_records();
    let record = lines.next().unwrap_or_else(|| Ok(csv::StringRecord::new()));
    let record = record.map_err(|_| Cause::NotText)?;
    if lines.next().is_some() {
        return Err(Cause::SeveralLines);
    }
    if record.len() != wanted {
        return Err(Cause::FieldCount {
            found: record.len(),
            wanted,
        });
    }
    let fields = record.iter().map(|field| {
        let text = field.to_owned().into();
        match Number::parse(field) {
            _ if field.is_empty() => Scalar::Null,
            Some(_) => Scalar::Number(text),
            None => Scalar::Text(text),
        }
    });
    Ok(fields.collect())
}

#[cfg(test)]
mod tests;
