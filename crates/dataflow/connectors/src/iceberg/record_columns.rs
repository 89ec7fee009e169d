//! Makes a row of a whole record: the fields of its value, then its key, place, time and headers.

use std::sync::Arc;

use mainstem_convert::SchemaCache;
use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_plugin::{BadRecord, Datum, Field, Kind, Record, Schema, Value, logical};

use crate::columns::Typed;

/// The column of a value that has no fields.
const VALUE: &str = "_value";

pub(super) struct RecordColumns {
    key: Arc<Schema>,
    /// The columns that each row gets.
    added: Arc<Schema>,
    /// The schemas of rows, by those of values.
    rows: SchemaCache<Arc<Schema>>,
}

impl Default for RecordColumns {
    fn default() -> Self {
        let field = |name: &str, kind| Field::new(name, Schema::new(kind).optional());
        let row = |fields| Arc::new(Schema::new(Kind::Struct(fields)));
        let header = row(vec![
            field("name", Kind::String),
            field("value", Kind::Bytes),
        ]);
        let time = Schema::logical(Kind::Int64, logical::TIMESTAMP).optional();
        let key = field("_key", Kind::Bytes);
        Self {
            key: row(vec![key.clone()]),
            added: row(vec![
                key,
                field("_partition", Kind::Int32),
                field("_offset", Kind::Int64),
                Field::new("_timestamp", time),
                field("_headers", Kind::Array(header)),
            ]),
            rows: SchemaCache::default(),
        }
    }
}

impl RecordColumns {
    /// The key becomes a struct with the one field `_key`. A tombstone stays one.
    pub(super) fn add(&mut self, mut record: Record) -> Result<Record, BadRecord> {
        let key = identity(record.key)?;
        record.key = Datum::new(self.key.clone(), Value::Struct(vec![key.clone()]));
        if record.value.value.is_null() {
            return Ok(record);
        }
        let mut headers = Vec::new();
        for header in record.headers.drain(..) {
            headers.push(Value::Struct(vec![
                Value::String(header.name),
                bytes(header.value)?,
            ]));
        }
        let number = |number: Option<i64>| number.map_or(Value::Null, Value::Int);
        let added = [
            key,
            number(record.partition.map(i64::from)),
            number(record.offset),
            number(record.timestamp),
            Value::Array(headers),
        ];
        record.value = self.row(record.value, added)?;
        Ok(record)
    }

    fn row(&mut self, datum: Datum, added: [Value; 5]) -> Result<Datum, BadRecord> {
        let (typed, columns) = (Typed::of(&datum), self.added.fields());
        let has_fields = typed.has_fields();
        if let Some((name, _)) = typed
            .fields()
            .find(|(name, _)| name.starts_with('_') && self.added.index_of(name).is_some())
        {
            return Err(BadRecord::new(format!(
                "the value has a field {name}, but that column describes the record; rename it with the transform ReplaceField"
            )));
        }
        let mut entries = match (datum.schema, datum.value) {
            (Some(schema), Value::Struct(mut values)) => {
                let extend = || {
                    let fields = [schema.fields(), columns].concat();
                    Ok::<_, BadRecord>(Arc::new(Schema::new(Kind::Struct(fields))))
                };
                let schema = self.rows.get_or_try(&schema, extend)?.clone();
                values.extend(added);
                return Ok(Datum::new(schema, Value::Struct(values)));
            }
            (None, Value::Map(entries)) if has_fields => entries,
            (schema, value) => vec![(VALUE.into(), bytes(Datum { schema, value })?)],
        };
        let names = columns
            .iter()
            .map(|column| Value::from(column.name.as_str()));
        entries.extend(names.zip(added));
        Ok(Datum::new(self.added.clone(), Value::Map(entries)))
    }
}

/// A struct gives a JSON array of its values. So a row keeps its identity when a key column is renamed.
fn identity(key: Datum) -> Result<Value, BadRecord> {
    if !matches!(key.value, Value::Struct(_)) {
        return bytes(key);
    }
    let mut json = vec![b'['];
    for (at, (_, field)) in Typed::of(&key).fields().enumerate() {
        json.extend((at > 0).then_some(b','));
        write_plain(field.schema, field.value, DecimalFormat::Numeric, &mut json)?;
    }
    json.push(b']');
    Ok(Value::Bytes(json))
}

/// Bytes and text stay as they are. Any other value becomes JSON.
fn bytes(Datum { schema, value }: Datum) -> Result<Value, BadRecord> {
    let is_logical = schema.as_ref().is_some_and(|schema| schema.name.is_some());
    Ok(match value {
        Value::Null => value,
        Value::Bytes(_) if !is_logical => value,
        Value::String(text) => Value::Bytes(text.into_bytes()),
        _ => {
            let mut json = Vec::new();
            write_plain(schema.as_deref(), &value, DecimalFormat::Numeric, &mut json)?;
            Value::Bytes(json)
        }
    })
}
