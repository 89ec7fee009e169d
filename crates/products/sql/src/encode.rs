//! Writes rows as JSON text, with all digits.

use std::fmt::Write as _;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};

/// RFC 3339 in UTC.
const TIMESTAMP: &str = "%Y-%m-%dT%H:%M:%S%.fZ";

struct Column<'a> {
    /// As in a JSON object: `"name":`.
    name: String,
    formatter: ArrayFormatter<'a>,
    values: &'a ArrayRef,
}

/// Formats the cells of a batch.
pub struct Cells<'a> {
    columns: Vec<Column<'a>>,
}

impl<'a> Cells<'a> {
    pub fn new(batch: &'a RecordBatch) -> Result<Self, ArrowError> {
        const OPTIONS: &FormatOptions<'static> =
            &FormatOptions::new().with_timestamp_format(Some(TIMESTAMP));
        let schema = batch.schema();
        let columns = schema.fields().iter().zip(batch.columns());
        let columns = columns.map(|(field, values)| {
            let mut name = String::new();
            text(field.name(), &mut name);
            name.push(':');
            Ok(Column {
                name,
                formatter: ArrayFormatter::try_new(values, OPTIONS)?,
                values,
            })
        });
        Ok(Self {
            columns: columns.collect::<Result<_, ArrowError>>()?,
        })
    }

    /// A row as text, cell by cell. Null is empty.
    pub fn row(&self, row: usize) -> Result<Vec<String>, ArrowError> {
        self.columns
            .iter()
            .map(|column| column.formatter.value(row).try_to_string())
            .collect()
    }

    /// A row as a JSON object.
    pub fn json(&self, row: usize) -> Result<String, ArrowError> {
        let mut out = String::with_capacity(16 + 24 * self.columns.len());
        for (at, column) in self.columns.iter().enumerate() {
            out.push(if at == 0 { '{' } else { ',' });
            out.push_str(&column.name);
            column.write(row, &mut out)?;
        }
        if self.columns.is_empty() {
            out.push('{');
        }
        out.push('}');
        Ok(out)
    }
}

impl Column<'_> {
    fn write(&self, row: usize, out: &mut String) -> Result<(), ArrowError> {
        if self.values.is_null(row) || *self.values.data_type() == DataType::Null {
            out.push_str("null");
            return Ok(());
        }
        match self.values.data_type() {
            DataType::Utf8 => text(self.values.as_string::<i32>().value(row), out),
            DataType::Int64 => {
                let value = self.values.as_primitive::<Int64Type>().value(row);
                // Writing to a string can't fail.
                let _ = write!(out, "{value}");
            }
            data_type => {
                let shown = self.formatter.value(row).try_to_string()?;
                // JSON has no infinity and no NaN, so they are written as strings.
                let is_number = data_type.is_numeric() && !shown.contains(['N', 'n']);
                match *data_type == DataType::Boolean || is_number {
                    true => out.push_str(&shown),
                    false => text(&shown, out),
                }
            }
        }
        Ok(())
    }
}

/// Appends a JSON string.
fn text(text: &str, out: &mut String) {
    if text
        .bytes()
        .any(|byte| byte < b' ' || matches!(byte, b'"' | b'\\'))
    {
        out.push_str(&serde_json::Value::from(text).to_string());
        return;
    }
    out.push('"');
    out.push_str(text);
    out.push('"');
}
