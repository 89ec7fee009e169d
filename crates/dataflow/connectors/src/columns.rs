//! Turns records into columns, for the sinks that write tables.
//!
//! [`LogicalType`] reads the logical types of Kafka Connect and Debezium. [`schema`] derives Arrow columns from records, and [`batch`] fills columns
//! with records. The two are separate, because a table that exists has its own columns.

mod arrays;
mod derive;
mod encoded;
mod events;
mod limits;
mod logical_type;
pub(crate) mod scalars;
mod time_warnings;

use mainstem_plugin::{BadRecord, Datum, Schema, Value};

pub(crate) use arrays::{Filled, Patch, Types, batch, patched_batch};
pub(crate) use derive::{data_type, schema, widen_schema};
pub(crate) use events::{UNORDERED_TRUNCATE, operation, unwrap_envelope};
pub(crate) use logical_type::{LogicalType, Unit, is_instant};
pub(crate) use mainstem_convert::Placeholder;
pub(crate) use time_warnings::{TimeWarning, TimeWarnings};

/// The parameter of a decimal's schema that has its number of digits.
pub const PRECISION: &str = "connect.decimal.precision";
/// Why rows are refused if [`schema`] finds no column.
pub(crate) const NO_TYPES: &str = "all fields are null or empty, so their types are unknown";

/// A value inside a record, with its schema.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Typed<'a> {
    pub(crate) schema: Option<&'a Schema>,
    pub(crate) value: &'a Value,
}

impl<'a> Typed<'a> {
    pub(crate) const NULL: Self = Self {
        schema: None,
        value: &Value::Null,
    };

    pub(crate) fn of(datum: &'a Datum) -> Self {
        Self {
            schema: datum.schema.as_deref(),
            value: &datum.value,
        }
    }

    pub(crate) fn has_fields(self) -> bool {
        matches!(self.value, Value::Struct(_) | Value::Map(_)) && self.long_number().is_none()
    }

    /// The text of a JSON number that has more digits than an `i64` or a double.
    pub(crate) fn long_number(self) -> Option<&'a str> {
        mainstem_convert::number::long(self.schema, self.value)
    }

    /// The name and value of a field of a struct, or of an entry of a map.
    pub(crate) fn at(self, index: usize) -> Option<(&'a str, Self)> {
        match self.value {
            Value::Struct(values) => {
                let field = self.schema?.fields().get(index)?;
                let (schema, value) = (Some(&*field.schema), values.get(index)?);
                Some((&field.name, Self { schema, value }))
            }
            Value::Map(entries) => {
                let (key, value) = entries.get(index)?;
                let name = key.as_str()?;
                // A row without a schema can have some declared columns, such as the record's time.
                let mut declared = self.schema.into_iter().flat_map(Schema::fields);
                let declared = declared.find(|field| field.name == name);
                let schema = declared.map(|field| &*field.schema).or(self.item_schema());
                Some((name, Self { schema, value }))
            }
            _ => None,
        }
    }

    pub(crate) fn fields(self) -> impl Iterator<Item = (&'a str, Self)> {
        (0..).map_while(move |index| self.at(index))
    }

    pub(crate) fn field(self, name: &str) -> Option<Self> {
        let found = self.fields().find(|(other, _)| *other == name);
        found.map(|(_, field)| field)
    }

    /// The items of an array.
    pub(crate) fn items(self) -> impl Iterator<Item = Self> {
        let items = match self.value {
            Value::Array(items) => items.as_slice(),
            _ => &[],
        };
        let schema = self.item_schema();
        items.iter().map(move |value| Self { schema, value })
    }

    /// The schema of an array's items, or of a map's values.
    fn item_schema(self) -> Option<&'a Schema> {
        use mainstem_plugin::Kind::{Array, Map};
        match &self.schema?.kind {
            Array(item) | Map(_, item) => Some(item),
            _ => None,
        }
    }
}

/// Checks that a value can be a row.
pub(crate) fn check_row(datum: &Datum) -> Result<(), BadRecord> {
    let row = Typed::of(datum);
    if !row.has_fields() {
        return Err(BadRecord::new(
            "the value has no fields, so it can't be a row; check value.converter, or wrap it with the transform HoistField",
        ));
    }
    match row.at(limits::FIELDS_MAX) {
        Some(_) => Err(BadRecord::new(format!(
            "the value has more than {} fields; drop some with the transform ReplaceField",
            limits::FIELDS_MAX
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
