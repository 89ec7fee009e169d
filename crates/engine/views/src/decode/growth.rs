//! Notices a record that needs wider columns than those that were guessed. The job stops before it, so that it doesn't become a dead letter.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::error::ArrowError;
use mainstem_client::BorrowedRecord;
use mainstem_rows::guess::{grow, grow_for_number, grow_to};
use mainstem_rows::json;
use mainstem_rows::scalar::array;
use mainstem_rows::schema::{ColumnType, Format, TimestampUnit, TopicSchema};
use serde_json::Value;

use super::debezium::{self, Change};
use super::guess::connect_type;
use super::json::Fields;
use super::logical_type::LogicalType;
use super::mapping::connect_fields;
use super::schema_types::row_fields;
use super::value::{Scalar, ScalarValue};
use super::{RecordPart, RowDecoder, envelope};

/// Gets the rows that a decoder has, and those that it needs.
pub type SchemaWidening = Arc<OnceLock<(TopicSchema, TopicSchema)>>;

/// The JSON object with the row of a record, and the schema of its envelope.
pub fn guessed_row<'a>(
    format: Format,
    record: &BorrowedRecord<'a>,
) -> Option<(&'a [u8], Option<Cow<'a, str>>)> {
    let value = record.value?;
    match format {
        Format::Json => {
            let (row, schema) = envelope::open(value);
            Some((row, schema.map(Cow::from)))
        }
        Format::Debezium => match debezium::change(value).ok()? {
            (
                Change::Row(row) | Change::Update { after: row, .. } | Change::Flattened(row),
                schema,
            ) => Some((row, schema)),
            _ => None,
        },
        _ => None,
    }
}

/// Widens the columns for the types of a record's schema, or else for its values. Returns true if one has changed.
pub fn widen(rows: &mut TopicSchema, record: &BorrowedRecord<'_>) -> bool {
    let (row, schema) = match guessed_row(rows.format, record) {
        Some((row, Some(schema))) => (row, schema),
        Some((row, None)) => return grow(rows, row),
        None => return false,
    };
    let schema = serde_json::from_str(&schema).unwrap_or_default();
    let mut has_grown = false;
    for field in connect_fields(&schema, rows.format.is_debezium()) {
        let name = field["field"].as_str().unwrap_or_default();
        if LogicalType::of_connect(field) != Some(LogicalType::VariableDecimal) {
            has_grown |= connect_type(field).is_some_and(|own| grow_to(rows, name, own));
        }
        let mut columns = rows.columns.iter_mut();
        if let Some(column) = columns.find(|it| it.name.eq_ignore_ascii_case(name)) {
            has_grown |= grow_for_decimals(&mut column.column_type, row, field);
        }
    }
    has_grown
}

/// Widens a column for the decimals that the schema of their field doesn't limit: those without a precision, and NaN.
pub(super) fn grow_for_decimals(known: &mut ColumnType, row: &[u8], field: &Value) -> bool {
    let (known, of_items) = match known {
        ColumnType::Array(items) => (&mut **items, &field["items"]),
        other => (other, field),
    };
    let Some(meaning @ (LogicalType::VariableDecimal | LogicalType::Decimal(_))) =
        LogicalType::of_connect(of_items)
    else {
        return false;
    };
    let has_nan = || str::from_utf8(row).is_ok_and(|it| it.contains("NaN"));
    if meaning != LogicalType::VariableDecimal && !has_nan() {
        return false;
    }
    let fields = Fields::parse(row).ok();
    let raw = fields
        .as_ref()
        .and_then(|it| it.get(field["field"].as_str()?));
    let values = match raw.and_then(json::scalar) {
        Some(Scalar::Nested(list)) if list.starts_with('[') => {
            let items = json::elements(list).into_iter().flatten();
            Vec::from_iter(items.filter_map(|it| json::scalar(it.get())))
        }
        Some(Scalar::Text(text)) if text.ends_with('}') => {
            let items = array::items(&text, ',').into_iter().flatten().flatten();
            Vec::from_iter(items.map(|it| Scalar::Number(it.into_owned().into())))
        }
        value => Vec::from_iter(value),
    };
    let mut has_grown = false;
    for value in values {
        if let Some(ScalarValue::Text(number)) =
            meaning.convert(value, &ColumnType::Text, TimestampUnit::Milliseconds)
            && (meaning == LogicalType::VariableDecimal || number == "NaN")
        {
            has_grown |= grow_for_number(known, &number);
        }
    }
    has_grown
}

impl RowDecoder {
    /// Called for a record with a field that may not fit its column.
    #[cold]
    pub(super) fn note_misfit(&self, record: &BorrowedRecord<'_>) {
        if let Some(outgrowth) = &self.outgrowth {
            let mut wider = self.schema.clone();
            let mut has_grown = widen(&mut wider, record);
            if let Some(((writer, mapping), _)) =
                RecordPart::value(record).and_then(|it| self.writers.find(it))
            {
                for (name, own) in row_fields(writer, wider.format.is_debezium()) {
                    // The field may have been renamed.
                    let column = mapping.names().like(&name).next();
                    let column = column.map_or(&name, |(_, at)| &self.schema.columns[*at].name);
                    has_grown |= grow_to(&mut wider, column, own);
                }
            }
            if has_grown {
                outgrowth.get_or_init(|| (self.schema.clone(), wider));
            }
        }
    }

    /// Fails once a record has outgrown the columns.
    pub fn check_width(&self) -> Result<(), ArrowError> {
        match self.outgrowth.as_ref().and_then(|it| it.get()) {
            Some((rows, _)) => Err(ArrowError::SchemaError(format!(
                "a record of topic {} needs wider columns",
                rows.topic
            ))),
            None => Ok(()),
        }
    }
}
