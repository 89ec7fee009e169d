//! Guesses the fields of JSON records, for a proposed statement or an undeclared topic.

use mainstem_rows::guess::{InferredColumn, Strings, TypeInference};
use mainstem_rows::schema::{ColumnType, Domain};
use serde_json::Value;

use super::debezium::{self, Change};
use super::envelope;
use super::growth::grow_for_decimals;
use super::json::Fields;
use super::logical_type::LogicalType;
use super::mapping::connect_fields;

/// The first type of a `numeric` without a precision. It can grow to the 20 fractional digits of a quotient in PostgreSQL.
pub const UNCONSTRAINED_NUMERIC: ColumnType = ColumnType::Decimal(27, 9);

/// Continues a survey with some values. Those that aren't objects don't count.
fn guess_fields(values: &[&[u8]], mut survey: TypeInference) -> Vec<InferredColumn> {
    for value in values {
        survey.add(value, Strings::Plain, None);
    }
    survey.fields()
}

/// The same for values that may be in envelopes.
pub fn guess_rows(values: &[impl AsRef<[u8]>], survey: TypeInference) -> Vec<InferredColumn> {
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
        if is_bare {
            survey
        } else {
            TypeInference::default()
        },
    )
}

/// The same for the rows in Debezium's events.
pub fn guess_changes(events: &[impl AsRef<[u8]>]) -> Vec<InferredColumn> {
    let changes = events.iter().map(|event| debezium::change(event.as_ref()));
    let rows = changes.flatten().map(|(change, schema)| match change {
        Change::Row(row)
        | Change::Update { after: row, .. }
        | Change::Flattened(row)
        | Change::Deleted(row)
        | Change::Tombstone(row) => (row, schema),
    });
    with_schemas(rows, true, TypeInference::default())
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
    rows: impl Iterator<Item = (&'a [u8], Option<impl AsRef<str>>)>,
    is_debezium: bool,
    survey: TypeInference,
) -> Vec<InferredColumn> {
    let (rows, schemas): (Vec<_>, Vec<_>) = rows.unzip();
    let schema = schemas.into_iter().flatten().next_back();
    let schema: Value = schema
        .and_then(|text| serde_json::from_str(text.as_ref()).ok())
        .unwrap_or_default();
    let mut fields = guess_fields(&rows, survey);
    for InferredColumn {
        field: name,
        column_type,
        ..
    } in &mut fields
    {
        let mut declared = connect_fields(&schema, is_debezium).iter();
        if let Some(field) = declared.find(|field| field["field"] == **name) {
            *column_type = connect_type(field).unwrap_or(ColumnType::Text);
            for row in &rows {
                grow_for_decimals(column_type, row, field);
            }
        }
    }
    fields
}

/// The names of the fields in the record key of one of Debezium's events.
pub fn key_fields(key: &[u8]) -> Vec<String> {
    let fields = guess_fields(&[envelope::open(key).0], TypeInference::default()).into_iter();
    fields.map(|it| it.field).collect()
}

/// `None` if only TEXT holds the field exactly.
pub(super) fn connect_type(field: &Value) -> Option<ColumnType> {
    Some(
        match (LogicalType::of_connect(field), field["type"].as_str()) {
            (Some(LogicalType::Decimal(scale)), _) => {
                let precision = field["parameters"]["connect.decimal.precision"].as_str();
                let precision = precision.unwrap_or("38");
                ColumnType::decimal(precision.parse().ok()?, scale.into())
                    .unwrap_or(Domain::Numeric.into())
            }
            (Some(LogicalType::VariableDecimal), _) => UNCONSTRAINED_NUMERIC,
            (Some(LogicalType::Date), _) => ColumnType::Date,
            (Some(LogicalType::Timestamp(_) | LogicalType::ZonedTimestamp), _) => {
                ColumnType::Timestamp
            }
            (None, Some("boolean")) => ColumnType::Boolean,
            (None, Some("int8" | "int16" | "int32")) => ColumnType::Int,
            (None | Some(LogicalType::Duration(_)), Some("int64")) => ColumnType::BigInt,
            (None, Some("float" | "double")) => ColumnType::Double,
            _ => return None,
        },
    )
}
