//! JSON in the format of Apache's `JsonConverter`: plain, or in an envelope `{"schema":…,"payload":…}`.
//!
//! The schema is most of an envelope, and it rarely changes. So the converter prints and parses each schema once.

pub mod compact;
pub(crate) mod error;
pub(crate) mod read;
pub(crate) mod scanner;
mod schema;
pub(crate) mod write;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use mainstem_plugin::{
    BadRecord, Config, ConvertError, Converter, Datum, InvalidOption, OptionDef, OptionType, Part,
    Plugin, Schema, Value,
};

use self::error::JsonError;
use self::read::Reader;
use self::scanner::Scanner;
use self::write::Writer;
pub use self::write::{DecimalFormat, write_string};
use crate::cache::SchemaCache;
use crate::limits::{CACHE_ENTRIES_MAX, SCHEMA_TEXT_BYTES_MAX};

pub(crate) const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "org.apache.kafka.connect.json.JsonConverter",
    summary: "JSON, with or without its schema in every record.",
    has_parts: false,
    options: &[
        OptionDef::new(
            "schemas.enable",
            OptionType::Boolean,
            "true",
            "Each record is an object with the fields `schema` and `payload`.",
        ),
        OptionDef::new(
            "schemas.compact",
            OptionType::Boolean,
            "false",
            "Only in Mainstem: a change event names its types in a few bytes, and has no envelope. Both forms can be read.",
        ),
        OptionDef::optional(
            "schema.content",
            OptionType::String,
            "A schema for reading records that hold only the payload. It needs `schemas.enable`.",
        ),
        OptionDef::new(
            "decimal.format",
            OptionType::Choice(&["BASE64", "NUMERIC"]),
            "BASE64",
            "How decimals are written. Both forms can be read.",
        ),
        OptionDef::new(
            "replace.null.with.default",
            OptionType::Boolean,
            "false",
            "A null becomes the default of its field.",
        ),
        OptionDef::optional(
            "schemas.cache.size",
            OptionType::Int(0, i64::MAX),
            "Has no effect: the cache sizes itself.",
        ),
    ],
    new,
};

/// Appends a value without an envelope. An optional null stays null, even if its field has a default.
pub fn write_plain(
    schema: Option<&Schema>,
    value: &Value,
    decimals: DecimalFormat,
    out: &mut Vec<u8>,
) -> Result<(), BadRecord> {
    let writer = Writer {
        decimals,
        replaces_null: false,
        writes_unfit: true,
    };
    writer.value(schema, value, out).map_err(BadRecord::new)
}

/// Reads JSON without a schema. Objects become maps.
pub fn read_plain(json: &[u8]) -> Result<Value, BadRecord> {
    Scanner::whole(json, read::schemaless).map_err(BadRecord::new)
}

/// Reads what [`write_plain`] has written with this schema.
pub fn read_typed(schema: &Schema, json: &[u8]) -> Result<Value, BadRecord> {
    let reader = Reader {
        replaces_null: false,
    };
    let text = || {
        Scanner::whole(json, |json| {
            json.string().map(|it| Value::String(it.into()))
        })
    };
    match Scanner::whole(json, |json| reader.value(schema, json)) {
        Err(_) if crate::unfit::is_allowed(schema) && json.starts_with(b"\"") => text(),
        read => read,
    }
    .map_err(BadRecord::new)
}

struct JsonConverter {
    is_key: bool,
    has_envelope: bool,
    is_compact: bool,
    fixed_schema: Option<Arc<Schema>>,
    writer: Writer,
    printed: SchemaCache<Vec<u8>>,
    /// Schemas by their text.
    parsed: BTreeMap<Box<[u8]>, Arc<Schema>>,
    parsed_bytes: usize,
    /// For each topic, the start of its last compact event, and its schema.
    last_compact: BTreeMap<String, (Vec<u8>, Arc<Schema>)>,
}

fn new(config: &Config, part: Part) -> Result<Box<dyn Converter>, InvalidOption> {
    let has_envelope = config.boolean("schemas.enable");
    let replaces_null = config.boolean("replace.null.with.default");
    let decimals = match config.text("decimal.format") {
        "NUMERIC" => DecimalFormat::Numeric,
        _ => DecimalFormat::Base64,
    };
    let content = config
        .get("schema.content")
        .filter(|text| has_envelope && !text.is_empty());
    let fixed_schema = content.map(|text| Scanner::whole(text.as_bytes(), schema::read));
    let fixed_schema = fixed_schema
        .transpose()
        .map_err(|cause| InvalidOption::new("schema.content", cause.to_string()))?;
    let is_key = matches!(part, Part::Key);
    let is_compact = has_envelope && config.boolean("schemas.compact");
    Ok(Box::new(JsonConverter {
        is_key,
        has_envelope,
        is_compact,
        fixed_schema,
        writer: Writer {
            decimals,
            replaces_null,
            writes_unfit: is_key && is_compact,
        },
        printed: SchemaCache::default(),
        parsed: BTreeMap::new(),
        parsed_bytes: 0,
        last_compact: BTreeMap::new(),
    }))
}

impl Converter for JsonConverter {
    fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        let datum = match bytes {
            None => Ok(Datum::default()),
            Some([]) if !self.has_envelope => Ok(Datum::default()),
            Some([0, _, _, _, _, ..]) => Err(JsonError::Framed),
            Some(bytes)
                if self.has_envelope
                    && let Some(schema) = self.compact_schema(topic, bytes) =>
            {
                let value =
                    Scanner::whole(bytes, |json| compact::read(self.reader(), &schema, json));
                value.map(|it| Datum::new(schema, it))
            }
            Some(bytes) if self.has_envelope && self.fixed_schema.is_none() => {
                Scanner::whole(bytes, |json| self.read_envelope(json))
            }
            Some(bytes) => Scanner::whole(bytes, |json| {
                self.reader().datum(self.fixed_schema.clone(), json)
            }),
        };
        let is_word = || {
            bytes
                .and_then(<[u8]>::first)
                .is_some_and(u8::is_ascii_alphanumeric)
        };
        let explain = |cause| match self.is_key && self.fixed_schema.is_none() && is_word() {
            true => BadRecord::new(JsonError::TextKey),
            false => BadRecord::new(cause),
        };
        Ok(datum.map_err(explain)?)
    }

    fn encode(&mut self, _: &str, datum: &Datum, out: &mut Vec<u8>) -> Result<bool, ConvertError> {
        if datum.schema.is_none() && datum.value.is_null() {
            return Ok(false);
        }
        let written = match self.has_envelope {
            true => self.write_envelope(datum, out),
            false => self
                .writer
                .value(datum.schema.as_deref(), &datum.value, out),
        };
        written.map_err(BadRecord::new)?;
        Ok(true)
    }
}

impl JsonConverter {
    fn reader(&self) -> Reader {
        Reader {
            replaces_null: self.writer.replaces_null,
        }
    }

    /// `None` unless the bytes are a compact event.
    fn compact_schema(&mut self, topic: &str, event: &[u8]) -> Option<Arc<Schema>> {
        if let Some((start, schema)) = self.last_compact.get(topic)
            && event.starts_with(start)
        {
            return Some(schema.clone());
        }
        let text = mainstem_schema::compact::schema(event)?;
        let schema = Scanner::whole(text.as_bytes(), |json| self.read_schema(json)).ok()??;
        if self.last_compact.len() >= CACHE_ENTRIES_MAX {
            self.last_compact.clear();
        }
        if let Some(start) = mainstem_schema::compact::start(text.as_bytes()) {
            self.last_compact
                .insert(topic.to_owned(), (start.to_vec(), schema.clone()));
        }
        Some(schema)
    }

    fn write_envelope(&mut self, datum: &Datum, out: &mut Vec<u8>) -> Result<(), JsonError> {
        if let Some(event) = datum
            .schema
            .as_ref()
            .filter(|it| self.is_compact && compact::is_event(it))
        {
            out.extend_from_slice(self.printed.get_or_try(event, || compact::start(event))?);
            return compact::write(event, &datum.value, out);
        }
        out.extend_from_slice(b"{\"schema\":");
        out.extend_from_slice(match &datum.schema {
            Some(key) if self.is_compact && self.is_key && !key.fields().is_empty() => self
                .printed
                .get_or_try(key, || compact::key_schema(key))?
                .as_slice(),
            Some(schema) => self
                .printed
                .get_or_try(schema, || schema::print(schema, self.writer))?
                .as_slice(),
            None => b"null",
        });
        out.extend_from_slice(b",\"payload\":");
        self.writer
            .value(datum.schema.as_deref(), &datum.value, out)?;
        out.push(b'}');
        Ok(())
    }

    fn read_envelope(&mut self, json: &mut Scanner) -> Result<Datum, JsonError> {
        if json.peek() != Some(b'{') {
            return Err(JsonError::NoEnvelope);
        }
        let (mut schema, mut early_payload, mut datum) = (None, None, None);
        json.members(|json| {
            let usual = if schema.is_none() {
                "schema"
            } else {
                "payload"
            };
            let name = match json.accept_name(usual) {
                true => usual.into(),
                false => json.name()?,
            };
            match (&*name, schema.take()) {
                ("schema", _) => schema = Some(self.read_schema(json)?),
                ("payload", Some(schema)) if self.is_key => {
                    datum = Some(self.reader().key(schema, json)?);
                }
                ("payload", Some(schema)) => datum = Some(self.reader().datum(schema, json)?),
                ("payload", None) => early_payload = Some(json.skip()?),
                _ => return Err(JsonError::NoEnvelope),
            }
            Ok(())
        })?;
        match (schema, early_payload, datum) {
            (None, None, Some(datum)) => Ok(datum),
            (Some(schema), Some(payload), None) => {
                json.revisit(payload, |json| self.reader().datum(schema, json))
            }
            _ => Err(JsonError::NoEnvelope),
        }
    }

    fn read_schema(&mut self, json: &mut Scanner) -> Result<Option<Arc<Schema>>, JsonError> {
        if json.accept(b"null") {
            return Ok(None);
        }
        if self.parsed.len() == 1
            && let Some((text, schema)) = self.parsed.first_key_value()
            && json.accept(text)
        {
            return Ok(Some(schema.clone()));
        }
        // No JSON object is a prefix of another. So if the input starts with a known text, that text sorts right before the input.
        let input = json.rest();
        let mut before = self
            .parsed
            .range::<[u8], _>((Bound::Unbounded, Bound::Included(input)));
        if let Some((text, schema)) = before.next_back()
            && json.accept(text)
        {
            return Ok(Some(schema.clone()));
        }
        let schema = schema::read(json)?;
        let text = &input[..input.len() - json.rest().len()];
        self.parsed_bytes += text.len();
        if self.parsed_bytes > SCHEMA_TEXT_BYTES_MAX || self.parsed.len() >= CACHE_ENTRIES_MAX {
            self.parsed.clear();
            self.parsed_bytes = text.len();
        }
        self.parsed.insert(text.into(), schema.clone());
        Ok(Some(schema))
    }
}

#[cfg(test)]
mod tests;
