//! Maps the types of MySQL and MariaDB to Debezium's schemas and values.
//!
//! The binlog, a `SELECT` and a column's default each give a [`Cell`]. One [`Mapping`] converts all three.

mod charset;
mod json;
mod layout;
mod numbers;
mod sql_types;
mod strings;
#[cfg(test)]
mod tests;
mod time;

use std::borrow::Cow;

use mainstem_plugin::{Config, Schema, Value};
use mysql_async::Value as Selected;

pub use self::charset::decode_text;
pub use self::layout::Layout;
pub use self::sql_types::described;
use self::time::{Civil, clock};
use super::ddl::{ColumnDef, Family, Literal, quote};

/// A value other than null.
pub enum Cell<'a> {
    /// As the server prints it.
    Text(String),
    /// As the server stores it.
    Bytes(Cow<'a, [u8]>),
    /// An unsigned number may have wrapped. Also the microseconds of a `TIME`, the index of an `ENUM` and the bits of a `SET`.
    Int(i64),
    Float(f64),
    /// In Connect's form.
    Decimal(Vec<u8>),
    Civil(Civil),
}

/// What Debezium's form can't hold of a value, and the remedy.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
pub enum Loss {
    #[error("a number of 2^63 or more becomes negative. Set bigint.unsigned.handling.mode=precise")]
    Sign,
    #[error("a number other than 0 or 1 becomes true. Declare the column as TINYINT")]
    Boolean,
    #[error("a year before 100 becomes one from 1970 to 2069. Set enable.time.adjuster=false")]
    Century,
    #[error(
        "a date such as 0000-00-00 becomes null, or in a NOT NULL column its default or 1970-01-01. Store NULL or a real date"
    )]
    NoDate,
    #[error(
        "a time outside the range of its field becomes null. Set time.precision.mode=adaptive_time_microseconds"
    )]
    Range,
}

type Converter = Box<dyn Fn(Cell, &mut Option<Loss>) -> Option<Value>>;

/// How the values of a column become those of a field. All options are resolved when it is built.
pub struct Mapping {
    pub schema: Schema,
    /// True if a date outside the calendar stays its text.
    pub sends_unfit: bool,
    converter: Converter,
}

impl Mapping {
    pub fn new(config: &Config, column: &ColumnDef) -> Self {
        let length = column.length.unwrap_or(0);
        let mut mapping = match column.family {
            Family::Boolean => numbers::boolean(),
            Family::Integer(size) => numbers::integer(config, size, column.is_unsigned()),
            Family::Float | Family::Double => numbers::float(column),
            Family::Decimal => numbers::fixed(config, column),
            Family::Bit => numbers::bits(length),
            Family::Year => time::year(),
            Family::Date => time::date(config),
            Family::Time => time::time(config),
            Family::Datetime => time::datetime(config, length),
            Family::Timestamp => time::timestamp(config, length),
            Family::Char | Family::Varchar | Family::Text if column.is_binary() => {
                strings::bytes(config, column)
            }
            Family::Char | Family::Varchar | Family::Text => strings::text(column),
            Family::Enum => strings::enumeration(column),
            Family::Set => strings::set(column),
            Family::Json => strings::json(),
            Family::Point | Family::Geometry => strings::geometry(column.family == Family::Point),
            Family::Vector => strings::vector(),
            Family::Uuid => strings::uuid(),
            Family::Inet4 => strings::inet4(),
            Family::Inet6 => strings::inet6(),
        };
        mapping.schema.is_optional |= !column.is_required;
        let default = Cell::default_of(column).and_then(|cell| mapping.convert(cell, &mut None));
        mapping.schema.default =
            default.filter(|value| !matches!(value, Value::Null | Value::Struct(_)));
        mapping
    }

    /// `None` if the cell is no value of the type.
    pub fn convert(&self, cell: Cell, loss: &mut Option<Loss>) -> Option<Value> {
        let value = (self.converter)(cell, loss);
        if *loss != Some(Loss::NoDate) {
            return value;
        }
        if self.sends_unfit {
            *loss = None;
            return value;
        }
        match (self.schema.is_optional, &self.schema.default) {
            (true, _) => Some(Value::Null),
            (false, Some(default)) => Some(default.clone()),
            (false, None) => (self.converter)(Cell::Civil(Civil::EPOCH), &mut None),
        }
    }

    fn of(
        schema: Schema,
        converter: impl Fn(Cell, &mut Option<Loss>) -> Option<Value> + 'static,
    ) -> Self {
        Self {
            schema,
            sends_unfit: false,
            converter: Box::new(converter),
        }
    }
}

/// The expression that selects a column for [`Cell::selected`].
pub fn selection(column: &ColumnDef) -> String {
    let name = quote(&column.name);
    match column.family {
        // The server prints only six digits of a `FLOAT`, and only the declared ones of a `DOUBLE(m,d)`.
        Family::Float | Family::Double => format!("{name} * 1e0"),
        Family::Year if column.length == Some(2) => format!("YEAR({name})"),
        Family::Vector => format!("CAST({name} AS BINARY)"),
        _ => name,
    }
}

impl<'a> Cell<'a> {
    /// From either protocol, in a session with UTC and UTF-8.
    pub fn selected(value: Selected, column: &ColumnDef) -> Option<Self> {
        let is_stored_form = match column.family {
            Family::Bit | Family::Point | Family::Geometry | Family::Vector => true,
            Family::Char | Family::Varchar | Family::Text => column.is_binary(),
            _ => false,
        };
        let time = |parts: [u8; 3], micros: u32| clock(parts.map(i64::from)) + i64::from(micros);
        Some(match value {
            Selected::NULL => return None,
            Selected::Bytes(bytes) if is_stored_form => Self::Bytes(bytes.into()),
            Selected::Bytes(bytes) => Self::Text(String::from_utf8(bytes).ok()?),
            Selected::Int(number) => Self::Int(number),
            Selected::UInt(number) => Self::Int(number.cast_signed()),
            Selected::Float(number) => Self::Float(number.into()),
            Selected::Double(number) => Self::Float(number),
            Selected::Date(year, month, day, hour, minute, second, micros) => Self::Civil(Civil {
                date: [year.into(), month.into(), day.into()],
                micros: time([hour, minute, second], micros),
            }),
            Selected::Time(is_negative, days, hours, minutes, seconds, micros) => {
                let micros = clock([24 * i64::from(u8::try_from(days).ok()?), 0, 0])
                    + time([hours, minutes, seconds], micros);
                Self::Int(if is_negative { -micros } else { micros })
            }
        })
    }

    fn default_of(column: &'a ColumnDef) -> Option<Self> {
        Some(match (column.default.as_ref()?, column.family) {
            (Literal::Now, Family::Timestamp) => Self::Civil(Civil::default()),
            (Literal::Now, _) => Self::Civil(Civil::EPOCH),
            (Literal::Number(index), Family::Enum | Family::Set) => Self::Int(index.parse().ok()?),
            (Literal::Text(text) | Literal::Number(text), _) => Self::Text(text.clone()),
            (Literal::Bytes(bytes), _) => Self::Bytes(bytes.into()),
        })
    }

    fn text(&self) -> Option<&str> {
        match self {
            Self::Text(text) => Some(text),
            _ => None,
        }
    }

    fn bytes(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Text(text) => Some(text.into_bytes().into()),
            Self::Bytes(bytes) => Some(bytes),
            _ => None,
        }
    }

    fn int(&self) -> Option<i64> {
        match self {
            Self::Int(number) => Some(*number),
            Self::Text(text) => text
                .parse()
                .or_else(|_| text.parse().map(u64::cast_signed))
                .ok(),
            Self::Bytes(bytes) => Some(big_endian(bytes).cast_signed()),
            _ => None,
        }
    }
}

pub fn big_endian(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .fold(0, |number, &byte| (number << 8) | u64::from(byte))
}

fn little_endian(bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .rfold(0, |number, &byte| (number << 8) | u64::from(byte))
}
