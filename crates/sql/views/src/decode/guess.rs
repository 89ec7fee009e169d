//! Guesses the fields of JSON records, for a proposed statement or an undeclared topic.

use mainstem_rows::limits::NESTING_MAX;
use mainstem_rows::schema::{ColumnType, TimestampUnit};
use serde_json::Value;
use serde_json::value::RawValue;

use super::debezium::{self, Change};
use super::envelope;
use super::json::{Fields, scalar};
use super::mapping::connect_fields;
use super::meaning::Meaning;
use super::value::{Scalar, convert};
use crate::limits::{GUESSED_FIELDS_MAX, PROPOSED_COLUMNS_MAX};

/// The type that holds the values so far.
enum Guess {
    /// They were all null.
    Unknown,
    Plain(ColumnType),
    Array(Box<Self>),
    Row(Vec<(String, Self)>),
}

impl Guess {
    fn add(&mut self, json: &str, depth: usize) {
        let Some(plain) = scalar(json).ok().and_then(|value| narrowest(&value)) else {
            return;
        };
        if let Self::Unknown = self {
            *self = match json.as_bytes() {
                [b'[', ..] if depth < NESTING_MAX => Self::Array(Self::Unknown.into()),
                [b'{', ..] if depth < NESTING_MAX => Self::Row(Vec::new()),
                _ => Self::Plain(plain.clone()),
            };
        }
        let fits = match self {
            Self::Unknown => false,
            Self::Plain(known) => {
                *known = wider(known.clone(), plain);
                true
            }
            Self::Array(element) => serde_json::from_str::<Vec<&RawValue>>(json).is_ok_and(|all| {
                for raw in all {
                    element.add(raw.get(), depth + 1);
                }
                true
            }),
            Self::Row(known) => Fields::parse(json.as_bytes()).is_ok_and(|fields| {
                add_fields(known, fields, depth + 1);
                known.len() <= GUESSED_FIELDS_MAX
            }),
        };
        if !fits {
            *self = Self::Plain(ColumnType::Text);
        }
    }

    fn finish(self) -> ColumnType {
        // A missing field would take the value of one that differs only in case.
        let is_clear = |fields: &[(String, Self)]| {
            (1..fields.len()).all(|at| {
                !fields[..at]
                    .iter()
                    .any(|it| it.0.eq_ignore_ascii_case(&fields[at].0))
            })
        };
        let found = match self {
            Self::Plain(plain) => plain,
            Self::Array(element) => ColumnType::Array(element.finish().into()),
            Self::Row(fields) if is_clear(&fields) => ColumnType::Row(finish_fields(fields)),
            Self::Row(_) | Self::Unknown => ColumnType::Text,
        };
        found.check().map_or(ColumnType::Text, |()| found)
    }
}

fn add_fields(known: &mut Vec<(String, Guess)>, fields: Fields<'_>, depth: usize) {
    for (name, raw) in fields.0 {
        let at = known
            .iter()
            .position(|(known, _)| *known == name)
            .unwrap_or(known.len());
        if at == known.len() && at < PROPOSED_COLUMNS_MAX {
            known.push((name.into_owned(), Guess::Unknown));
        }
        if let Some((_, guess)) = known.get_mut(at) {
            guess.add(raw.get(), depth);
        }
    }
}

fn finish_fields(fields: Vec<(String, Guess)>) -> Vec<(String, ColumnType)> {
    fields
        .into_iter()
        .map(|(name, guess)| (name, guess.finish()))
        .collect()
}

/// The fields in the order of their appearance, each with a type that holds all its values. Ignores values that aren't objects.
fn guess_fields(values: &[impl AsRef<[u8]>]) -> Vec<(String, ColumnType)> {
    let mut found = Vec::new();
    let objects = values
        .iter()
        .map(|value| serde_json::from_slice(value.as_ref()));
    for fields in objects.flatten() {
        add_fields(&mut found, fields, 0);
    }
    finish_fields(found)
}

/// The same for values that may be in envelopes.
pub fn guess_rows(values: &[impl AsRef<[u8]>]) -> Vec<(String, ColumnType)> {
    let rows = values
        .iter()
        .map(|value| match envelope::open(value.as_ref()) {
            opened @ ([b'{', ..], _) => opened,
            _ => (value.as_ref(), None),
        });
    with_schemas(rows, false)
}

/// The same for the rows in Debezium's events.
pub fn guess_changes(events: &[impl AsRef<[u8]>]) -> Vec<(String, ColumnType)> {
    let changes = events.iter().map(|event| debezium::change(event.as_ref()));
    let rows = changes.flatten().map(|(change, schema)| match change {
        Change::Row(row)
        | Change::Update { after: row, .. }
        | Change::Flattened(row)
        | Change::Deleted(row)
        | Change::Tombstone(row) => (row, schema),
    });
    with_schemas(rows, true)
}

/// True for a whole event of Debezium that writes or deletes a row.
pub fn is_change_event(value: &[u8]) -> bool {
    let fields = Fields::parse(envelope::open(value).0);
    let is_whole = fields.is_ok_and(|fields| {
        ["op", "source", "before", "after"]
            .iter()
            .all(|name| fields.get(name).is_some())
    });
    is_whole && debezium::change(value).is_ok()
}

/// If rows have schemas, the last one decides the types.
fn with_schemas<'a>(
    rows: impl Iterator<Item = (&'a [u8], Option<&'a str>)>,
    is_debezium: bool,
) -> Vec<(String, ColumnType)> {
    let (rows, schemas): (Vec<_>, Vec<_>) = rows.unzip();
    let schema = schemas.into_iter().flatten().next_back();
    let schema: Value = schema
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let mut fields = guess_fields(&rows);
    for (name, column_type) in &mut fields {
        let mut declared = connect_fields(&schema, is_debezium).iter();
        if let Some(field) = declared.find(|field| field["field"] == **name) {
            *column_type = connect_type(field).unwrap_or(ColumnType::Text);
        }
    }
    fields
}

/// The names of the fields in the record key of one of Debezium's events.
pub fn key_fields(key: &[u8]) -> Vec<String> {
    let fields = guess_fields(&[envelope::open(key).0]).into_iter();
    fields.map(|(name, _)| name).collect()
}

/// `None` if only TEXT holds the field exactly.
fn connect_type(field: &Value) -> Option<ColumnType> {
    Some(match (Meaning::of_connect(field), field["type"].as_str()) {
        (Some(Meaning::Decimal(scale)), _) => {
            let precision = field["parameters"]["connect.decimal.precision"].as_str();
            let precision = precision.unwrap_or("38");
            ColumnType::decimal(precision.parse().ok()?, scale.into())?
        }
        (Some(Meaning::Date), _) => ColumnType::Date,
        (Some(Meaning::Timestamp(_) | Meaning::ZonedTimestamp), _) => ColumnType::Timestamp,
        (None, Some("boolean")) => ColumnType::Boolean,
        (None, Some("int8" | "int16" | "int32")) => ColumnType::Int,
        (None, Some("int64")) => ColumnType::BigInt,
        (None, Some("float" | "double")) => ColumnType::Double,
        _ => return None,
    })
}

/// `None` for null, which fits every type.
fn narrowest(value: &Scalar<'_>) -> Option<ColumnType> {
    let guess = match value {
        Scalar::Null => return None,
        Scalar::Boolean(_) => ColumnType::Boolean,
        Scalar::Number(text) if text.contains(['.', 'e', 'E']) => ColumnType::Double,
        Scalar::Number(_) => ColumnType::BigInt,
        // 20260131 is a date too, but more often an id.
        Scalar::Text(text) if text.get(4..5) == Some("-") => match text.len() {
            ..=10 => ColumnType::Date,
            _ => ColumnType::Timestamp,
        },
        Scalar::Text(_) | Scalar::Nested(_) => ColumnType::Text,
    };
    let fits = convert(value.clone(), &guess, TimestampUnit::Milliseconds).is_some();
    Some(if fits { guess } else { ColumnType::Text })
}

fn wider(one: ColumnType, other: ColumnType) -> ColumnType {
    use ColumnType::{BigInt, Date, Double, Text, Timestamp};
    match (one, other) {
        (one, other) if one == other => one,
        (BigInt, Double) | (Double, BigInt) => Double,
        (Date, Timestamp) | (Timestamp, Date) => Timestamp,
        _ => Text,
    }
}
