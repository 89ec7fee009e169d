//! The partitions of a table.

use arrow_array::RecordBatch;
use iceberg::spec::{PartitionSpec, Schema, TableMetadata, Transform};

use crate::database::cell::{Cell, is_supported};
use crate::limits::{PARTITION_DAYS_MAX, PARTITION_TEXT_BYTES};
use crate::{RefusedRow, SinkError};

/// A column, and how its values become partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionField {
    column: String,
    transform: Transform,
    /// Follows the column's name in the name of the field.
    suffix: &'static str,
}

impl PartitionField {
    /// Reads a list such as `region, day(at), bucket(id, 16)`.
    pub fn parse_list(text: &str) -> Option<Vec<Self>> {
        let mut is_inside = false;
        let items = text.split(|symbol| {
            is_inside = symbol == '(' || (is_inside && symbol != ')');
            symbol == ',' && !is_inside
        });
        items
            .map(str::trim)
            .filter(|item| !item.is_empty())
            .map(Self::parse)
            .collect()
    }

    fn parse(text: &str) -> Option<Self> {
        let (function, arguments) = match text.split_once('(') {
            Some((function, rest)) => (function.trim(), rest.strip_suffix(')')?),
            None => ("identity", text),
        };
        let (column, size) = match arguments.split_once(',') {
            Some((column, size)) => (column, Some(size.trim().parse::<i32>().ok()?)),
            None => (arguments, None),
        };
        let (transform, suffix) = match (function, size) {
            ("identity", None) => (Transform::Identity, ""),
            ("year" | "years", None) => (Transform::Year, "_year"),
            ("month" | "months", None) => (Transform::Month, "_month"),
            ("day" | "days", None) => (Transform::Day, "_day"),
            ("hour" | "hours", None) => (Transform::Hour, "_hour"),
            ("bucket", Some(size @ 1..)) => (Transform::Bucket(size.unsigned_abs()), "_bucket"),
            ("truncate", Some(size @ 1..)) => (Transform::Truncate(size.unsigned_abs()), "_trunc"),
            _ => return None,
        };
        let column = column.trim().to_owned();
        Some(Self {
            column,
            transform,
            suffix,
        })
    }

    /// The column, if it must be a date or a timestamp.
    pub fn time_column(&self) -> Option<&str> {
        use Transform::{Day, Hour, Month, Year};
        matches!(self.transform, Year | Month | Day | Hour).then_some(&self.column)
    }
}

pub(super) fn spec(schema: &Schema, fields: &[PartitionField]) -> iceberg::Result<PartitionSpec> {
    let mut spec = PartitionSpec::builder(schema.clone());
    for field in fields {
        // The name also appears in Avro schemas, which allow only letters, digits and `_`.
        let is_other = |letter: char| !letter.is_ascii_alphanumeric();
        let name = field.column.replace(is_other, "_") + field.suffix;
        spec = spec.add_partition_field(&field.column, name, field.transform)?;
    }
    spec.build()
}

/// Refuses the rows whose values can't be the name of a folder.
pub(super) fn check(table: &TableMetadata, rows: &RecordBatch) -> Result<(), SinkError> {
    for field in table.default_partition_spec().fields() {
        let name = table.current_schema().name_by_field_id(field.source_id);
        let column = name.and_then(|name| rows.column_by_name(name));
        let Some(column) = column.filter(|column| is_supported(column.data_type())) else {
            continue;
        };
        let refused = (0..rows.num_rows()).filter_map(|row| {
            let cell = Cell::at(column, row);
            let why = "it is too large to name a partition";
            (!fits(&cell, field.transform)).then(|| {
                let value = format!("{:.40}", cell.to_string());
                RefusedRow::new(row, &SinkError::Value { value, why })
            })
        });
        SinkError::refuse(refused.collect())?;
    }
    Ok(())
}

fn fits(cell: &Cell<'_>, transform: Transform) -> bool {
    match (cell, transform) {
        (_, Transform::Bucket(_) | Transform::Void) => true,
        (Cell::Date(days), _) => i64::from(*days).abs() <= PARTITION_DAYS_MAX,
        (Cell::Timestamp(micros), _) => (micros / 86_400_000_000).abs() <= PARTITION_DAYS_MAX,
        (Cell::Text(text), Transform::Identity) => {
            let encoded = |byte: u8| if byte.is_ascii_alphanumeric() { 1 } else { 3 };
            text.bytes().map(encoded).sum::<usize>() <= PARTITION_TEXT_BYTES
        }
        _ => true,
    }
}
