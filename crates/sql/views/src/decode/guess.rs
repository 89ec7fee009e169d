//! Guesses the fields of JSON records, for a proposed statement or an undeclared topic.

use mainstem_rows::guess::{Guessed, Strings, Survey};
use mainstem_rows::schema::ColumnType;
use serde_json::Value;

use super::debezium::{self, Change};
use super::envelope;
use super::json::Fields;
use super::mapping::connect_fields;
use super::meaning::Meaning;

/// Continues a survey with some values. Those that aren't objects don't count.
fn guess_fields(values: &[&[u8]], mut survey: Survey) -> Vec<Guessed> {
    for value in values {
        survey.add(value, Strings::Plain, None);
    }
    survey.fields()
}

/// The same for values that may be in envelopes.
pub fn guess_rows(values: &[impl AsRef<[u8]>], survey: Survey) -> Vec<Guessed> {
    let rows = values
        .iter()
        .map(|value| match envelope::open(value.as_ref()) {
            opened @ ([b'{', ..], _) => opened,
            _ => (value.as_ref(), None),
        });
    // A survey of envelopes has their fields, and not those of the rows.
    let mut both = values.iter().zip(rows.clone());
    let is_bare = both.all(|(value, (row, _))| value.as_ref().len() == row.len());
    with_schemas(
        rows,
        false,
        if is_bare { survey } else { Survey::default() },
    )
}

/// The same for the rows in Debezium's events.
pub fn guess_changes(events: &[impl AsRef<[u8]>]) -> Vec<Guessed> {
    let changes = events.iter().map(|event| debezium::change(event.as_ref()));
    let rows = changes.flatten().map(|(change, schema)| match change {
        Change::Row(row)
        | Change::Update { after: row, .. }
        | Change::Flattened(row)
        | Change::Deleted(row)
        | Change::Tombstone(row) => (row, schema),
    });
    with_schemas(rows, true, Survey::default())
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
    survey: Survey,
) -> Vec<Guessed> {
    let (rows, schemas): (Vec<_>, Vec<_>) = rows.unzip();
    let schema = schemas.into_iter().flatten().next_back();
    let schema: Value = schema
        .and_then(|text| serde_json::from_str(text).ok())
        .unwrap_or_default();
    let mut fields = guess_fields(&rows, survey);
    for Guessed {
        field: name,
        column_type,
        ..
    } in &mut fields
    {
        let mut declared = connect_fields(&schema, is_debezium).iter();
        if let Some(field) = declared.find(|field| field["field"] == **name) {
            *column_type = connect_type(field).unwrap_or(ColumnType::Text);
        }
    }
    fields
}

/// The names of the fields in the record key of one of Debezium's events.
pub fn key_fields(key: &[u8]) -> Vec<String> {
    let fields = guess_fields(&[envelope::open(key).0], Survey::default()).into_iter();
    fields.map(|it| it.field).collect()
}

/// `None` if only TEXT holds the field exactly.
pub(super) fn connect_type(field: &Value) -> Option<ColumnType> {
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
