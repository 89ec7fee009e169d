//! Derives the types of columns from schemas, or from values that have no schema. Every column is nullable.

use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef, Fields, SchemaRef, TimeUnit};
use mainstem_plugin::{Datum, Kind, Schema, Value};
use mainstem_schema::compact::POSTGRES_TYPE;
use mainstem_sinks::is_promotion;
use mainstem_stdx::float::parse_exact;

use super::limits::{DEPTH_MAX, DIGITS_MAX, FIELDS_MAX};
use super::{LogicalType, Typed, is_instant};

/// The columns of all rows, in the order in which they appear. A field without a schema gets no column while it is null or empty.
pub(crate) fn schema(rows: &[&Datum]) -> SchemaRef {
    let mut fields = Fields::empty();
    let mut previous = None;
    for row in rows {
        let schema = row
            .schema
            .as_ref()
            .filter(|schema| matches!(schema.kind, Kind::Struct(_)))
            .map(Arc::as_ptr);
        let is_known = schema.is_some() && schema == previous;
        if is_known && matches!(row.value, Value::Struct(_)) {
            continue;
        }
        // A map can have fields that its schema doesn't declare.
        let unknown = Typed::of(row)
            .fields()
            .filter(|(_, field)| !is_known || field.schema.is_none());
        if let Some(wider) = widen_fields(&fields, unknown, 0) {
            fields = wider;
        }
        previous = schema;
    }
    Arc::new(arrow_schema::Schema::new(fields))
}

/// The columns after one more row. `None` if a row without a schema needs no others.
pub(crate) fn widen_schema(
    known: &arrow_schema::Schema,
    row: &Datum,
) -> Option<arrow_schema::Schema> {
    widen_fields(known.fields(), Typed::of(row).fields(), 0).map(arrow_schema::Schema::new)
}

/// The type of a column for a value. `None` if the value doesn't show it.
pub(crate) fn data_type(typed: Typed<'_>) -> Option<DataType> {
    widen(None, typed, 0)
}

/// Returns a type that also holds the value, or `None` if `known` stays. So the usual row allocates nothing.
fn widen(known: Option<&DataType>, typed: Typed<'_>, depth: usize) -> Option<DataType> {
    if let Some(schema) = typed.schema {
        let new = declared(schema, depth);
        return Some(known.map_or(new.clone(), |known| union(known, &new)));
    }
    if let Some(text) = typed.long_number() {
        return matches!(known, None | Some(DataType::Int64)).then(|| long_number(text));
    }
    match (known, typed.value) {
        (_, Value::Null) => None,
        (None, Value::Boolean(_)) => Some(DataType::Boolean),
        (None, Value::Int(_)) => Some(DataType::Int64),
        (None | Some(DataType::Int64), Value::Float(_)) => Some(DataType::Float64),
        (None, Value::Bytes(_)) => Some(DataType::Binary),
        (None, Value::Array(_)) if depth < DEPTH_MAX => widen_items(None, typed, depth),
        (Some(DataType::List(item)), _) => widen_items(Some(item.data_type()), typed, depth),
        (None, Value::Map(_)) if depth < DEPTH_MAX => {
            widen_fields(&Fields::empty(), typed.fields(), depth).map(DataType::Struct)
        }
        (Some(DataType::Struct(known)), _) => {
            widen_fields(known, typed.fields(), depth).map(DataType::Struct)
        }
        (None, _) => Some(DataType::Utf8),
        _ => None,
    }
}

/// A type that keeps all digits. A table can't change the scale of a decimal, so a long fraction is text.
fn long_number(text: &str) -> DataType {
    let digits = text.trim_start_matches('-');
    match digits.bytes().all(|byte| byte.is_ascii_digit()) {
        true if digits.len() <= DIGITS_MAX.into() => DataType::Decimal128(DIGITS_MAX, 0),
        false if parse_exact::<f64>(text).is_some() => DataType::Float64,
        _ => DataType::Utf8,
    }
}

fn widen_items(known: Option<&DataType>, array: Typed<'_>, depth: usize) -> Option<DataType> {
    let mut wider = None;
    for item in array.items() {
        wider = widen(wider.as_ref().or(known), item, depth + 1).or(wider);
    }
    wider.map(list)
}

fn widen_fields<'a>(
    known: &Fields,
    row: impl Iterator<Item = (&'a str, Typed<'a>)>,
    depth: usize,
) -> Option<Fields> {
    let mut wider: Option<Vec<FieldRef>> = None;
    for (index, (name, value)) in row.enumerate() {
        let fields = wider.as_deref().unwrap_or(known);
        let at = match fields.get(index) {
            Some(field) if field.name() == name => Some(index),
            _ => fields.iter().position(|field| field.name() == name),
        };
        // There is no room for another column. `batch` refuses the row.
        if at.is_none() && fields.len() >= FIELDS_MAX {
            break;
        }
        if let Some(new) = widen(at.map(|at| fields[at].data_type()), value, depth + 1) {
            let fields = wider.get_or_insert_with(|| known.to_vec());
            match at {
                Some(at) => fields[at] = column(name, new),
                None => fields.push(column(name, new)),
            }
        }
    }
    wider.map(Fields::from)
}

/// A type for the values of two versions of a schema. If there is none, the old one stays.
fn union(old: &DataType, new: &DataType) -> DataType {
    use DataType::{Float64, Int32, List, Struct};
    match (old, new) {
        (Int32, Float64) => new.clone(),
        _ if is_promotion(old, new) => new.clone(),
        (List(old), List(new)) => list(union(old.data_type(), new.data_type())),
        (Struct(old), Struct(new)) => {
            let kept = old.iter().map(|old| match new.find(old.name()) {
                Some((_, new)) => column(old.name(), union(old.data_type(), new.data_type())),
                None => old.clone(),
            });
            let added = new.iter().filter(|new| old.find(new.name()).is_none());
            Struct(kept.chain(added.cloned()).collect())
        }
        _ => old.clone(),
    }
}

fn declared(schema: &Schema, depth: usize) -> DataType {
    let instant = || DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into()));
    let inner = |schema: &Schema| declared(schema, depth + 1);
    match (LogicalType::of(Some(schema)), &schema.kind) {
        (LogicalType::Decimal { scale }, _) => decimal(schema, scale).unwrap_or(DataType::Utf8),
        (LogicalType::Unsigned, _) => DataType::Decimal128(20, 0),
        (meaning, _) if meaning.is_finer_than_columns(Some(schema)) => DataType::Int64,
        (LogicalType::BigDecimal | LogicalType::Period | LogicalType::Uuid, _) => DataType::Utf8,
        (LogicalType::Date, _) => DataType::Date32,
        // No file has a time beyond a day.
        (LogicalType::Time(_), _) if schema.parameter(POSTGRES_TYPE).is_some() => DataType::Utf8,
        (LogicalType::Time(_), _) => DataType::Time64(TimeUnit::Microsecond),
        (LogicalType::ZonedTimestamp, _) => instant(),
        (LogicalType::Timestamp(_), _) if is_instant(schema) => instant(),
        (LogicalType::Timestamp(_), _) => DataType::Timestamp(TimeUnit::Microsecond, None),
        (LogicalType::VariableDecimal, _) | (_, Kind::String) => DataType::Utf8,
        (_, Kind::Boolean) => DataType::Boolean,
        (_, Kind::Int8 | Kind::Int16 | Kind::Int32) => DataType::Int32,
        (_, Kind::Int64) => DataType::Int64,
        (_, Kind::Float32) => DataType::Float32,
        (_, Kind::Float64) => DataType::Float64,
        (_, Kind::Bytes) => DataType::Binary,
        _ if depth >= DEPTH_MAX => DataType::Utf8,
        (_, Kind::Array(item)) => list(inner(item)),
        (_, Kind::Map(key, value)) => {
            let key = Arc::new(Field::new("key", inner(key), false));
            let entry = [key, column("value", inner(value))];
            DataType::Map(
                Arc::new(Field::new_struct("key_value", entry, false)),
                false,
            )
        }
        // Parquet has no empty structs.
        (_, Kind::Struct(fields)) if fields.is_empty() => DataType::Utf8,
        (_, Kind::Struct(fields)) => {
            let fields = fields.iter();
            DataType::Struct(
                fields
                    .map(|field| column(&field.name, inner(&field.schema)))
                    .collect(),
            )
        }
    }
}

fn decimal(schema: &Schema, scale: i32) -> Option<DataType> {
    let precision = match schema.parameter(super::PRECISION) {
        Some(digits) => digits.parse().ok()?,
        None => DIGITS_MAX,
    };
    let scale = u8::try_from(scale).ok()?;
    let fits = (scale.max(1)..=DIGITS_MAX).contains(&precision);
    fits.then_some(DataType::Decimal128(precision, scale.cast_signed()))
}

fn list(item: DataType) -> DataType {
    DataType::List(column("element", item))
}

fn column(name: &str, data_type: DataType) -> FieldRef {
    Arc::new(Field::new(name, data_type, true))
}
