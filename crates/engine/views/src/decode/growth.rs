//! Notices a record that needs wider columns than those that were guessed. The job stops before it, so that it doesn't become a dead letter.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::error::ArrowError;
use mainstem_client::BorrowedRecord;
use mainstem_rows::guess::{grow, grow_for_number, grow_to};
use mainstem_rows::schema::{ColumnType, Format, TimestampUnit, TopicSchema};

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
        has_grown |= match LogicalType::of_connect(field) {
            Some(LogicalType::VariableDecimal) => {
                let own = variable_decimal(row, name);
                let mut columns = rows.columns.iter_mut();
                let column = columns.find(|it| it.name.eq_ignore_ascii_case(name));
                own.zip(column)
                    .is_some_and(|(own, it)| grow_for_number(&mut it.column_type, &own))
            }
            _ => connect_type(field).is_some_and(|own| grow_to(rows, name, own)),
        };
    }
    has_grown
}

/// The digits of such a field. Its schema has no precision, so its value decides.
pub(super) fn variable_decimal(row: &[u8], name: &str) -> Option<String> {
    let fields = Fields::parse(row).ok()?;
    let object = match fields.get(name)? {
        "null" => return None,
        object if object.starts_with('{') => Scalar::Nested(object),
        number => return Some(number.to_owned()),
    };
    match LogicalType::VariableDecimal.convert(
        object,
        &ColumnType::Text,
        TimestampUnit::Milliseconds,
    )? {
        ScalarValue::Text(number) => Some(number.into_owned()),
        _ => None,
    }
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
