//! Turns rows into the records that connectors take. No value loses a digit.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::datatypes::{
    Date32Type, Decimal128Type, Float64Type, Int32Type, Int64Type, TimestampMicrosecondType,
};
use mainstem_connectors::{DATE_TEXT, PRECISION};
use mainstem_convert::decimal;
use mainstem_convert::json::{DecimalFormat, write_plain};
use mainstem_plugin::{BadRecord, Datum, Field, Kind, Record, Schema, Value, logical};
use mainstem_rows::encode::time_text;
use mainstem_rows::schema::{ColumnType, SYSTEM_COLUMNS, TopicSchema};
use mainstem_rows::shape::{elements, key_text};
use mainstem_sinks::{Changes, DatabaseValue};

/// The column of a history that marks deleted rows.
pub(super) const DELETED: &str = "_deleted";

/// What a target can store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// It has types for dates and timestamps.
    Columns,
    /// It would show them as numbers, so it gets ISO 8601.
    Text,
    /// The same, and the whole row is one line of JSON.
    Line,
}

/// The schemas of a sink's records.
pub(super) struct Records {
    table: Arc<str>,
    form: Form,
    /// True if each change is a row. Otherwise a row replaces the one with its key.
    is_history: bool,
    columns: Vec<ColumnType>,
    primary_key: Vec<usize>,
    key: Arc<Schema>,
    value: Arc<Schema>,
    /// What it adds to `_offset` in a history.
    first_offset: i64,
}

impl Records {
    pub(super) fn new(table: &str, rows: &TopicSchema, form: Form, is_history: bool) -> Self {
        let declared = rows.columns.iter();
        let mut columns: Vec<_> = declared
            .map(|it| (&*it.name, it.column_type.clone()))
            .collect();
        if is_history {
            columns.extend(SYSTEM_COLUMNS);
        }
        let field = |(name, column_type): &(&str, ColumnType)| {
            Field::new(*name, schema(column_type, form).optional())
        };
        let primary_key = match is_history {
            true => Vec::new(),
            false => rows.primary_key.clone(),
        };
        let key = primary_key.iter().map(|at| field(&columns[*at])).collect();
        let deleted = is_history.then(|| Field::new(DELETED, Schema::new(Kind::Boolean)));
        let fields = columns.iter().map(field).chain(deleted).collect();
        Self {
            table: table.into(),
            form,
            is_history,
            columns: columns.iter().map(|(_, it)| it.clone()).collect(),
            primary_key,
            key: Schema::new(Kind::Struct(key)).into(),
            value: Schema::new(Kind::Struct(fields)).named("Row").into(),
            first_offset: 0,
        }
    }

    pub(super) fn with_offsets_from(self, first_offset: i64) -> Self {
        Self {
            first_offset,
            ..self
        }
    }

    /// Each row also gets a NULL for these columns.
    pub(super) fn with_nulls<'a>(mut self, names: impl IntoIterator<Item = &'a str>) -> Self {
        let null = |name| Field::new(name, Schema::new(Kind::String).optional());
        let own = self.value.fields().iter().cloned();
        let fields = own.chain(names.into_iter().map(null)).collect();
        self.value = Schema::new(Kind::Struct(fields)).named("Row").into();
        self
    }

    /// See [`mainstem_plugin::RowReplacement::shape`].
    pub(super) fn shape(&self) -> Record {
        let nulls = |of: &Arc<Schema>| {
            Datum::new(
                of.clone(),
                Value::Struct(vec![Value::Null; of.fields().len()]),
            )
        };
        Record {
            topic: self.table.clone(),
            key: nulls(&self.key),
            value: nulls(&self.value),
            ..Record::default()
        }
    }

    /// A row of the decoder, as a record without an origin.
    pub(super) fn record(&self, changes: &Changes, row: usize) -> Result<Record, BadRecord> {
        let cell = |at: usize| value(changes.rows.column(at), row, &self.columns[at], self.form);
        let is_deleted = changes.deleted.value(row);
        let mut record = Record {
            topic: self.table.clone(),
            ..Record::default()
        };
        if !self.primary_key.is_empty() {
            let key = self.primary_key.iter().copied().map(cell);
            record.key = Datum::new(self.key.clone(), Value::Struct(key.collect()));
        }
        if is_deleted && !self.is_history {
            return Ok(record);
        }
        let deleted = self.is_history.then_some(Value::Boolean(is_deleted));
        let mut cells = Vec::from_iter((0..self.columns.len()).map(cell).chain(deleted));
        cells.resize(self.value.fields().len(), Value::Null);
        if self.first_offset > 0 {
            for (cell, field) in cells.iter_mut().zip(self.value.fields()) {
                if let (Value::Int(offset), "_offset") = (cell, &*field.name) {
                    *offset += self.first_offset;
                }
            }
        }
        let cells = Value::Struct(cells);
        record.value = match self.form {
            Form::Columns | Form::Text => Datum::new(self.value.clone(), cells),
            Form::Line => {
                let mut line = Vec::new();
                write_plain(Some(&self.value), &cells, DecimalFormat::Numeric, &mut line)?;
                Datum::schemaless(Value::Bytes(line))
            }
        };
        Ok(record)
    }
}

fn schema(column_type: &ColumnType, form: Form) -> Schema {
    let part = |of: &ColumnType| schema(of, form).optional();
    match (column_type, form) {
        (ColumnType::Array(element), _) => Schema::new(Kind::Array(part(element).into())),
        (ColumnType::Map(_, value), _) => Schema::new(Kind::Map(
            Schema::new(Kind::String).into(),
            part(value).into(),
        )),
        (ColumnType::Row(fields), _) => {
            let fields = fields
                .iter()
                .map(|(name, of)| Field::new(name.as_str(), part(of)));
            Schema::new(Kind::Struct(fields.collect()))
        }
        (ColumnType::Boolean, _) => Schema::new(Kind::Boolean),
        (ColumnType::Int, _) => Schema::new(Kind::Int32),
        (ColumnType::BigInt, _) => Schema::new(Kind::Int64),
        (ColumnType::Double, _) => Schema::new(Kind::Float64),
        (ColumnType::Decimal(precision, scale), _) => {
            Schema::decimal((*scale).into()).with_parameter(PRECISION, precision.to_string())
        }
        (ColumnType::Text | ColumnType::Time | ColumnType::Interval, _) => {
            Schema::new(Kind::String)
        }
        (ColumnType::Domain(domain), _) => schema(domain.base(), form),
        // Connect's own timestamp has only milliseconds.
        (ColumnType::Timestamp, Form::Columns) => {
            Schema::logical(Kind::Int64, "io.debezium.time.MicroTimestamp")
        }
        (ColumnType::Timestamp, _) => {
            Schema::logical(Kind::String, "io.debezium.time.ZonedTimestamp")
        }
        (ColumnType::Date, Form::Columns) => Schema::logical(Kind::Int32, logical::DATE),
        (ColumnType::Date, _) => Schema::logical(Kind::String, DATE_TEXT),
    }
}

fn value(column: &dyn Array, row: usize, column_type: &ColumnType, form: Form) -> Value {
    if column.is_null(row) {
        return Value::Null;
    }
    let time = |number: i64, cell: DatabaseValue<'_>| match form {
        Form::Columns => Value::Int(number),
        Form::Text | Form::Line => Value::String(cell.to_string()),
    };
    match column_type {
        ColumnType::Array(of) => {
            let lists = column.as_list::<i32>();
            Value::Array(
                elements(lists, row)
                    .map(|at| value(lists.values(), at, of, form))
                    .collect(),
            )
        }
        ColumnType::Map(_, of) => {
            let maps = column.as_list::<i32>();
            let parts = maps.values().as_struct().columns();
            let entry = |at| {
                (
                    Value::String(key_text(&parts[0], at)),
                    value(&parts[1], at, of, form),
                )
            };
            Value::Map(elements(maps, row).map(entry).collect())
        }
        ColumnType::Row(fields) => {
            let fields = column.as_struct().columns().iter().zip(fields);
            Value::Struct(
                fields
                    .map(|(field, (_, of))| value(field, row, of, form))
                    .collect(),
            )
        }
        ColumnType::Boolean => Value::Boolean(column.as_boolean().value(row)),
        ColumnType::Int => Value::Int(column.as_primitive::<Int32Type>().value(row).into()),
        ColumnType::BigInt => Value::Int(column.as_primitive::<Int64Type>().value(row)),
        ColumnType::Double => Value::Float(column.as_primitive::<Float64Type>().value(row)),
        ColumnType::Decimal(..) => {
            let unscaled = column.as_primitive::<Decimal128Type>().value(row);
            Value::Bytes(decimal::from_i128(unscaled))
        }
        ColumnType::Domain(domain) => value(column, row, domain.base(), form),
        ColumnType::Time | ColumnType::Interval => {
            time_text(column, row).map_or(Value::Null, Value::String)
        }
        ColumnType::Text => column.as_string::<i32>().value(row).into(),
        ColumnType::Timestamp => {
            let micros = column.as_primitive::<TimestampMicrosecondType>().value(row);
            time(micros, DatabaseValue::timestamp(micros))
        }
        ColumnType::Date => {
            let days = column.as_primitive::<Date32Type>().value(row);
            time(days.into(), DatabaseValue::date(days))
        }
    }
}
