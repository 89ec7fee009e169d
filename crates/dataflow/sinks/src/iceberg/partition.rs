//! The partitions of a new table.

use iceberg::spec::{PartitionSpec, Schema, TableMetadata, Transform};

/// A column, and how its values become partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionField {
    text: String,
    column: String,
    transform: Transform,
    /// Follows the column's name in the name of the field.
    suffix: &'static str,
}

impl PartitionField {
    /// Why [`Self::parse_list`] fails.
    pub const EXPECTED: &str =
        "expected columns, year(c), month(c), day(c), hour(c), bucket(c, N) or truncate(c, N)";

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
            text: text.to_owned(),
            column,
            transform,
            suffix,
        })
    }

    /// As it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// True if the table's current partitioning has this field.
    pub(super) fn is_in(&self, table: &TableMetadata) -> bool {
        let source = table.current_schema().field_id_by_name(&self.column);
        let mut fields = table.default_partition_spec().fields().iter();
        fields.any(|field| Some(field.source_id) == source && field.transform == self.transform)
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
