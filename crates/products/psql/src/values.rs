//! PostgreSQL's type for each of ours.

pub(crate) mod numeric;
pub(crate) mod read;
pub(crate) mod time;
pub(crate) mod write;

use datafusion::arrow::datatypes::{DataType, Field};
use mainstem_sql::{ColumnType, Domain};
use pgwire::api::Type;

/// A type, its array, its name in SQL, and its size or -1.
static TYPES: [(Type, Type, &str, i16); 18] = [
    (Type::BOOL, Type::BOOL_ARRAY, "boolean", 1),
    (Type::INT2, Type::INT2_ARRAY, "smallint", 2),
    (Type::INT4, Type::INT4_ARRAY, "integer", 4),
    (Type::INT8, Type::INT8_ARRAY, "bigint", 8),
    (Type::OID, Type::OID_ARRAY, "oid", 4),
    (Type::FLOAT4, Type::FLOAT4_ARRAY, "real", 4),
    (Type::FLOAT8, Type::FLOAT8_ARRAY, "double precision", 8),
    (Type::NUMERIC, Type::NUMERIC_ARRAY, "numeric", -1),
    (Type::TEXT, Type::TEXT_ARRAY, "text", -1),
    (Type::VARCHAR, Type::VARCHAR_ARRAY, "character varying", -1),
    (Type::NAME, Type::NAME_ARRAY, "name", 64),
    (Type::UUID, Type::UUID_ARRAY, "uuid", 16),
    (Type::BYTEA, Type::BYTEA_ARRAY, "bytea", -1),
    (Type::DATE, Type::DATE_ARRAY, "date", 4),
    (Type::TIME, Type::TIME_ARRAY, "time without time zone", 8),
    (
        Type::TIMESTAMP,
        Type::TIMESTAMP_ARRAY,
        "timestamp without time zone",
        8,
    ),
    (
        Type::TIMESTAMPTZ,
        Type::TIMESTAMPTZ_ARRAY,
        "timestamp with time zone",
        8,
    ),
    (Type::INTERVAL, Type::INTERVAL_ARRAY, "interval", 16),
];

/// The type of a column of a result. The elements of an array have no domain, unless they are local times.
pub(crate) fn type_of_field(field: &Field) -> Type {
    let own = ColumnType::of_label(field);
    if matches!(&own, Some(ColumnType::Array(it)) if it.domain() == Some(&Domain::LocalTimestamp)) {
        return Type::TIMESTAMP_ARRAY;
    }
    match own.as_ref().and_then(ColumnType::domain) {
        Some(Domain::Json) => Type::JSON,
        Some(Domain::Jsonb) => Type::JSONB,
        Some(Domain::Uuid) => Type::UUID,
        Some(Domain::Bytea) => Type::BYTEA,
        Some(Domain::Numeric) => Type::NUMERIC,
        Some(Domain::Real) => Type::FLOAT4,
        Some(Domain::LocalTimestamp) => Type::TIMESTAMP,
        _ => type_of(field.data_type()),
    }
}

pub(crate) fn type_of(data_type: &DataType) -> Type {
    match data_type {
        DataType::Boolean => Type::BOOL,
        DataType::Int8 | DataType::Int16 | DataType::UInt8 => Type::INT2,
        DataType::Int32 | DataType::UInt16 => Type::INT4,
        // `UInt64` is the type of `row_number()`.
        DataType::Int64 | DataType::UInt32 | DataType::UInt64 => Type::INT8,
        DataType::Float16 | DataType::Float32 => Type::FLOAT4,
        DataType::Float64 => Type::FLOAT8,
        DataType::Decimal32(..)
        | DataType::Decimal64(..)
        | DataType::Decimal128(..)
        | DataType::Decimal256(..) => Type::NUMERIC,
        DataType::Binary
        | DataType::FixedSizeBinary(_)
        | DataType::LargeBinary
        | DataType::BinaryView => Type::BYTEA,
        DataType::Date32 | DataType::Date64 => Type::DATE,
        DataType::Time32(_) | DataType::Time64(_) => Type::TIME,
        // Ours are instants. Drivers would read a plain `timestamp` in their own time zone.
        DataType::Timestamp(..) => Type::TIMESTAMPTZ,
        DataType::Interval(_) | DataType::Duration(_) => Type::INTERVAL,
        DataType::Dictionary(_, values) => type_of(values),
        DataType::List(element) => array_of(&type_of(element.data_type())),
        nested if nested.is_nested() => Type::JSON,
        _ => Type::TEXT,
    }
}

/// An array of rows or of arrays is JSON. PostgreSQL's arrays must be rectangular, and its rows carry no names.
pub(crate) fn array_of(element: &Type) -> Type {
    TYPES
        .iter()
        .find(|it| it.0 == *element)
        .map_or(Type::JSON, |it| it.1.clone())
}

pub(crate) fn element_of(array: &Type) -> Option<Type> {
    TYPES
        .iter()
        .find(|it| it.1 == *array)
        .map(|it| it.0.clone())
}

pub(crate) fn size(sent: &Type) -> i16 {
    TYPES.iter().find(|it| it.0 == *sent).map_or(-1, |it| it.3)
}

/// PostgreSQL's code for the digits of a `numeric`.
pub(crate) fn modifier(data_type: &DataType) -> i32 {
    match data_type {
        DataType::Decimal128(precision, scale @ 0..) => {
            (i32::from(*precision) << 16) + i32::from(*scale) + 4
        }
        DataType::List(element) if !element.data_type().is_nested() => {
            modifier(element.data_type())
        }
        _ => -1,
    }
}

/// One of our types, by its name in `pg_type`.
pub(crate) fn named(name: &str) -> Option<Type> {
    Some(TYPES.iter().find(|it| it.0.name() == name)?.0.clone())
}

/// As PostgreSQL's `format_type`.
pub(crate) fn name(sent: &Type, modifier: i32) -> String {
    let element = sent.name().strip_prefix('_');
    let plain = match (element.unwrap_or(sent.name()), modifier) {
        ("numeric", 4..) => format!("numeric({},{})", modifier >> 16, (modifier - 4) & 0xffff),
        ("varchar", 4..) => format!("character varying({})", modifier - 4),
        ("bpchar", 4..) => format!("character({})", modifier - 4),
        ("bpchar", _) => "character".to_owned(),
        ("char", _) => "\"char\"".to_owned(),
        ("timetz", _) => "time with time zone".to_owned(),
        ("varbit", _) => "bit varying".to_owned(),
        (name, _) => {
            let found = TYPES.iter().find(|it| it.0.name() == name);
            found.map_or(name, |it| it.2).to_owned()
        }
    };
    plain + element.map_or("", |_| "[]")
}
