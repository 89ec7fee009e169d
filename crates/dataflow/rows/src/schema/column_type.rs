//! The types that a column can be declared with, and their forms in Arrow.

use arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use serde::{Deserialize, Serialize};

use super::{Domain, identifier};
use crate::limits::{FIELD_NAME_BYTES_MAX, NESTING_MAX, TYPE_PARTS_MAX};
use crate::shape::{KEY, VALUE, map_parts};

/// The entry of a field's metadata that has its type, if Arrow's doesn't say all.
const TYPE_KEY: &str = "mainstem.type";

/// The type of a declared column.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnType {
    /// `BOOLEAN`
    Boolean,
    /// `INT`
    Int,
    /// `BIGINT`
    BigInt,
    /// `DOUBLE`
    Double,
    /// `DECIMAL(precision, scale)`
    Decimal(u8, i8),
    /// `TEXT`
    Text,
    /// `TIMESTAMP`: microseconds in UTC
    Timestamp,
    /// `DATE`
    Date,
    /// `TIME`: microseconds since midnight
    Time,
    /// `INTERVAL`: months, days and a time
    Interval,
    Domain(Domain),
    /// `ARRAY<element>`
    Array(Box<Self>),
    /// `ROW<name type, ...>`
    Row(Vec<(String, Self)>),
    /// `MAP<key, value>`. The key is TEXT, INT or BIGINT.
    Map(Box<Self>, Box<Self>),
}

impl ColumnType {
    /// The column type for an Arrow type.
    pub fn of(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Boolean => Self::Boolean,
            DataType::Int32 => Self::Int,
            DataType::Int64 => Self::BigInt,
            DataType::Float64 => Self::Double,
            DataType::Decimal128(precision, scale) if *scale >= 0 => {
                Self::Decimal(*precision, *scale)
            }
            DataType::Utf8 => Self::Text,
            DataType::Timestamp(TimeUnit::Microsecond, None) => Self::Timestamp,
            DataType::Date32 => Self::Date,
            DataType::Time64(TimeUnit::Microsecond) => Self::Time,
            DataType::Interval(IntervalUnit::MonthDayNano) => Self::Interval,
            DataType::List(element) => match map_parts(data_type) {
                Some((key, value)) => Self::Map(Self::of(key)?.into(), Self::of(value)?.into()),
                None => Self::Array(Self::of(element.data_type())?.into()),
            },
            DataType::Struct(fields) => {
                let fields = fields
                    .iter()
                    .map(|it| Some((it.name().clone(), Self::of(it.data_type())?)));
                Self::Row(fields.collect::<Option<_>>()?)
            }
            _ => return None,
        })
    }

    /// The type that [`Self::label`] has given a field.
    pub fn of_label(field: &Field) -> Option<Self> {
        serde_json::from_str(field.metadata().get(TYPE_KEY)?).ok()
    }

    /// Notes this type in a field of a result, for those who show or store it. No field inside a plan has such a label.
    pub fn label(&self, field: Field) -> Field {
        field.with_metadata([(TYPE_KEY.to_owned(), serde_json::json!(self).to_string())].into())
    }

    pub fn domain(&self) -> Option<&Domain> {
        match self {
            Self::Domain(domain) => Some(domain),
            _ => None,
        }
    }

    /// The same type with `each` in place of every part that isn't nested.
    fn map(&self, each: fn(&Self) -> &Self) -> Self {
        match self {
            Self::Array(element) => Self::Array(element.map(each).into()),
            Self::Map(key, value) => Self::Map(key.clone(), value.map(each).into()),
            Self::Row(fields) => {
                let fields = fields.iter().map(|(name, it)| (name.clone(), it.map(each)));
                Self::Row(fields.collect())
            }
            plain => each(plain).clone(),
        }
    }

    /// The type without its domains.
    pub fn base(&self) -> Self {
        self.map(|it| it.domain().map_or(it, |domain| domain.base()))
    }

    /// The same for a system that has no TIME and no INTERVAL either. It gets their texts.
    pub fn portable(&self) -> Self {
        self.map(|it| match it {
            Self::Domain(domain) => domain.base(),
            Self::Time | Self::Interval => &Self::Text,
            plain => plain,
        })
    }

    /// The plain type that reads the same values from a record.
    #[inline(always)]
    pub fn as_read(&self) -> &Self {
        match self {
            Self::Domain(domain) if domain.is_verbatim() => domain.base(),
            same => same,
        }
    }

    /// True for ARRAY, ROW and MAP.
    pub fn is_nested(&self) -> bool {
        matches!(self, Self::Array(_) | Self::Row(_) | Self::Map(..))
    }

    /// True if a column of this type may get the other one, and keep its rows. Only numbers with more than 18 whole digits may not fit.
    pub fn widens_to(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Int, Self::BigInt)
            | (Self::Int | Self::BigInt, Self::Double | Self::Decimal(..))
            | (Self::Decimal(..), Self::Domain(Domain::Numeric))
            | (Self::Date, Self::Timestamp) => true,
            (Self::Decimal(digits, scale), Self::Decimal(more, finer)) => {
                let whole = |digits: &u8, scale: &i8| i16::from(*digits) - i16::from(*scale);
                // The sum of a column has the most digits, so it gives up whole ones when that column gets a finer scale.
                let least = match *more {
                    38 if finer > scale => whole(digits, scale).min(18),
                    _ => whole(digits, scale),
                };
                finer >= scale && whole(more, finer) >= least
            }
            (Self::Map(keys, one), Self::Map(same, other)) => keys == same && one.widens_to(other),
            (Self::Array(one), Self::Array(other)) => one.widens_to(other),
            (Self::Row(one), Self::Row(other)) if one.len() == other.len() => {
                let mut pairs = one.iter().zip(other);
                pairs.all(|(one, other)| one.0 == other.0 && one.1.widens_to(&other.1))
            }
            _ => self.as_read() == other.as_read(),
        }
    }

    /// TEXT in place of a nested type. It holds the value as JSON.
    pub fn flat(&self) -> Self {
        if self.is_nested() {
            Self::Text
        } else {
            self.clone()
        }
    }

    /// The types in all its levels. Example: 4 for `ARRAY<ROW<a INT, b INT>>`.
    pub fn parts(&self) -> usize {
        1 + match self {
            Self::Array(inner) | Self::Map(_, inner) => inner.parts(),
            Self::Row(fields) => fields.iter().map(|(_, it)| it.parts()).sum(),
            _ => 0,
        }
    }

    /// Fails if no column may have this type.
    pub fn check(&self) -> Result<(), TypeError> {
        match self.parts() > TYPE_PARTS_MAX {
            true => Err(TypeError::Parts),
            false => self.check_at(0),
        }
    }

    fn check_at(&self, depth: usize) -> Result<(), TypeError> {
        match self {
            _ if depth > NESTING_MAX => Err(TypeError::Depth),
            Self::Map(key, _) if !matches!(**key, Self::Text | Self::Int | Self::BigInt) => {
                Err(TypeError::Key)
            }
            Self::Array(inner) | Self::Map(_, inner) => inner.check_at(depth + 1),
            Self::Row(fields) if fields.is_empty() => Err(TypeError::Empty),
            Self::Row(fields) => fields
                .iter()
                .enumerate()
                .try_for_each(|(at, (name, inner))| {
                    if !(1..=FIELD_NAME_BYTES_MAX).contains(&name.len()) || name == KEY {
                        return Err(TypeError::Name);
                    }
                    match fields[..at].iter().any(|(other, _)| other == name) {
                        true => Err(TypeError::Twice(name.clone())),
                        false => inner.check_at(depth + 1),
                    }
                }),
            _ => Ok(()),
        }
    }

    /// `None` unless `0 <= scale <= precision <= 38`.
    pub fn decimal(precision: u64, scale: i64) -> Option<Self> {
        let (precision, scale) = (u8::try_from(precision).ok()?, i8::try_from(scale).ok()?);
        let fits = (1..=38).contains(&precision) && scale >= 0 && scale.unsigned_abs() <= precision;
        fits.then_some(Self::Decimal(precision, scale))
    }

    /// The Arrow type that stores it.
    pub fn arrow(&self) -> DataType {
        let field = |name: &str, of: &Self| Field::new(name, of.arrow(), true);
        match self {
            Self::Boolean => DataType::Boolean,
            Self::Int => DataType::Int32,
            Self::BigInt => DataType::Int64,
            Self::Double => DataType::Float64,
            Self::Decimal(precision, scale) => DataType::Decimal128(*precision, *scale),
            Self::Text => DataType::Utf8,
            Self::Timestamp => DataType::Timestamp(TimeUnit::Microsecond, None),
            Self::Date => DataType::Date32,
            Self::Time => DataType::Time64(TimeUnit::Microsecond),
            Self::Interval => DataType::Interval(IntervalUnit::MonthDayNano),
            Self::Domain(domain) => domain.base().arrow(),
            Self::Array(element) => DataType::new_list(element.arrow(), true),
            Self::Row(fields) => {
                DataType::Struct(fields.iter().map(|(name, of)| field(name, of)).collect())
            }
            Self::Map(key, value) => {
                let entry = vec![field(KEY, key), field(VALUE, value)];
                DataType::new_list(DataType::Struct(entry.into()), true)
            }
        }
    }
}

impl std::fmt::Display for ColumnType {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Boolean => out.write_str("BOOLEAN"),
            Self::Int => out.write_str("INT"),
            Self::BigInt => out.write_str("BIGINT"),
            Self::Double => out.write_str("DOUBLE"),
            Self::Decimal(precision, scale) => write!(out, "DECIMAL({precision},{scale})"),
            Self::Text => out.write_str("TEXT"),
            Self::Timestamp => out.write_str("TIMESTAMP"),
            Self::Date => out.write_str("DATE"),
            Self::Time => out.write_str("TIME"),
            Self::Interval => out.write_str("INTERVAL"),
            Self::Domain(domain) => domain.fmt(out),
            Self::Array(element) => write!(out, "ARRAY<{element}>"),
            Self::Map(key, value) => write!(out, "MAP<{key}, {value}>"),
            Self::Row(fields) => {
                let fields = fields
                    .iter()
                    .map(|(name, of)| format!("{} {of}", identifier(name)));
                write!(out, "ROW<{}>", Vec::from_iter(fields).join(", "))
            }
        }
    }
}

/// Why no column may have a nested type.
#[derive(Debug, thiserror::Error)]
pub enum TypeError {
    #[error("a type has at most {NESTING_MAX} levels of ARRAY, ROW and MAP")]
    Depth,
    #[error("a type has at most {TYPE_PARTS_MAX} parts")]
    Parts,
    #[error("the key of a MAP must be TEXT, INT or BIGINT")]
    Key,
    #[error("a ROW needs a field")]
    Empty,
    #[error("the name of a field has 1 to {FIELD_NAME_BYTES_MAX} bytes, and isn't {KEY}")]
    Name,
    #[error("field \"{0}\" appears twice")]
    Twice(String),
}

/// SQL's name for a type, in a message.
pub fn type_name(data_type: &DataType) -> String {
    match data_type {
        DataType::Null => "NULL".to_owned(),
        DataType::Int8 => "TINYINT".to_owned(),
        DataType::Int16 => "SMALLINT".to_owned(),
        DataType::Float32 => "REAL".to_owned(),
        _ => {
            let stored = storage_type(data_type);
            let found = ColumnType::of(stored.as_ref().unwrap_or(data_type));
            found.map_or_else(|| data_type.to_string(), |it| it.to_string())
        }
    }
}

/// The variant of a type that topics can store. `None` if it needs no cast.
pub fn storage_type(found: &DataType) -> Option<DataType> {
    let stored =
        |part: &Field| storage_type(part.data_type()).unwrap_or_else(|| part.data_type().clone());
    match found {
        DataType::List(element) => {
            Some(DataType::new_list(stored(element), true)).filter(|it| it != found)
        }
        DataType::Struct(fields) => {
            let fields = fields
                .iter()
                .map(|it| Field::new(it.name(), stored(it), true));
            Some(DataType::Struct(fields.collect())).filter(|it| it != found)
        }
        DataType::Timestamp(unit, None) if *unit != TimeUnit::Microsecond => {
            Some(DataType::Timestamp(TimeUnit::Microsecond, None))
        }
        DataType::Utf8View | DataType::LargeUtf8 => Some(DataType::Utf8),
        DataType::Int8 | DataType::Int16 | DataType::UInt8 | DataType::UInt16 => {
            Some(DataType::Int32)
        }
        // row_number() and rank()
        DataType::UInt32 | DataType::UInt64 => Some(DataType::Int64),
        DataType::Float32 => Some(DataType::Float64),
        DataType::Time32(_) | DataType::Time64(TimeUnit::Nanosecond) => {
            Some(ColumnType::Time.arrow())
        }
        DataType::Duration(_)
        | DataType::Interval(IntervalUnit::YearMonth | IntervalUnit::DayTime) => {
            Some(ColumnType::Interval.arrow())
        }
        _ => None,
    }
}
