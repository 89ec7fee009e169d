//! Integers, floats, decimals and bits.

use mainstem_convert::decimal;
use mainstem_plugin::{Config, Kind, Schema, Value};

use super::{Cell, Loss, Mapping, big_endian};
use crate::cdc::forms::debezium;
use crate::mysql::ddl::{ColumnDef, Family};

/// A stored decimal has groups of this many digits, counted from its point.
const GROUP_DIGITS: u8 = 9;

pub fn boolean() -> Mapping {
    Mapping::of(Schema::new(Kind::Boolean), |cell, loss| {
        let number = cell.int()?;
        *loss = (!matches!(number, 0 | 1)).then_some(Loss::Boolean);
        Some(Value::Boolean(number != 0))
    })
}

pub fn integer(config: &Config, size: u8, is_unsigned: bool) -> Mapping {
    let kind = match size + u8::from(is_unsigned) {
        1 => Kind::Int8,
        2 => Kind::Int16,
        3 | 4 => Kind::Int32,
        9 if config.text("bigint.unsigned.handling.mode") == "precise" => {
            return Mapping::of(precise(20, 0), |cell, _| {
                Some(Value::Bytes(decimal::from_i128(
                    cell.int()?.cast_unsigned().into(),
                )))
            });
        }
        _ => Kind::Int64,
    };
    let mask = if is_unsigned {
        (u64::MAX >> (64 - 8 * size)).cast_signed()
    } else {
        -1
    };
    Mapping::of(Schema::new(kind), move |cell, loss| {
        let number = cell.int()? & mask;
        *loss = (is_unsigned && number < 0).then_some(Loss::Sign);
        Some(Value::Int(number))
    })
}

pub fn float(column: &ColumnDef) -> Mapping {
    let is_narrow = column.family == Family::Float && column.scale.is_none();
    let kind = if is_narrow {
        Kind::Float32
    } else {
        Kind::Float64
    };
    Mapping::of(Schema::new(kind), move |cell, _| {
        let number = match cell {
            Cell::Float(number) => number,
            _ => cell.text()?.parse().ok()?,
        };
        Some(Value::Float(if is_narrow {
            f64::from(number as f32)
        } else {
            number
        }))
    })
}

pub fn fixed(config: &Config, column: &ColumnDef) -> Mapping {
    let scale = column.scale.unwrap_or(0).cast_signed();
    let unscaled = move |cell: Cell| match cell {
        Cell::Decimal(bytes) => Some(bytes),
        _ => decimal::parse(cell.text()?, scale),
    };
    let text = move |cell: Cell| Some(decimal::to_text(&unscaled(cell)?, scale));
    match config.text("decimal.handling.mode") {
        "double" => Mapping::of(Schema::new(Kind::Float64), move |cell, _| {
            text(cell)?.parse().ok().map(Value::Float)
        }),
        "string" => Mapping::of(Schema::new(Kind::String), move |cell, _| {
            text(cell).map(Value::String)
        }),
        _ => Mapping::of(
            precise(column.length.unwrap_or(0), scale),
            move |cell, _| unscaled(cell).map(Value::Bytes),
        ),
    }
}

fn precise(precision: u32, scale: i32) -> Schema {
    Schema::decimal(scale).with_parameter("connect.decimal.precision", precision.to_string())
}

/// A little-endian number.
pub fn bits(length: u32) -> Mapping {
    if length <= 1 {
        return boolean();
    }
    let schema = debezium(Kind::Bytes, "data.Bits").with_parameter("length", length.to_string());
    Mapping::of(schema, move |cell, _| {
        Some(Value::Bytes(
            cell.int()?
                .to_le_bytes()
                .get(..length.div_ceil(8) as usize)?
                .to_vec(),
        ))
    })
}

/// The bytes for the digits on one side of a decimal's point.
pub fn size(digits: u8) -> u8 {
    digits / GROUP_DIGITS * 4 + (digits % GROUP_DIGITS).div_ceil(2)
}

/// Turns a stored decimal into Connect's form. Its first bit is inverted, and a negative number has all bits inverted on top of that.
pub fn unpack(mut bytes: &[u8], precision: u8, scale: u8) -> Option<Vec<u8>> {
    let whole = precision.checked_sub(scale)?;
    let full = std::iter::repeat_n(
        GROUP_DIGITS,
        usize::from(whole / GROUP_DIGITS + scale / GROUP_DIGITS),
    );
    let widths = [whole % GROUP_DIGITS]
        .into_iter()
        .chain(full)
        .chain([scale % GROUP_DIGITS]);
    let is_negative = *bytes.first()? < 0x80;
    let mut groups = widths
        .filter(|&digits| digits > 0)
        .enumerate()
        .map(|(at, digits)| {
            let bits = 8 * size(digits);
            let inverted =
                (u64::from(at == 0) << (bits - 1)) ^ (u64::from(is_negative) * ((1 << bits) - 1));
            let group = big_endian(bytes.split_off(..usize::from(size(digits)))?) ^ inverted;
            (group < 10_u64.pow(digits.into())).then_some((group, digits))
        });
    if u32::from(precision) <= i128::MAX.ilog10() {
        let number = groups.try_fold(0, |number, group| {
            group.map(|(group, digits)| number * 10_i128.pow(digits.into()) + i128::from(group))
        })?;
        return Some(decimal::from_i128(if is_negative {
            -number
        } else {
            number
        }));
    }
    let sign = String::from(if is_negative { "-" } else { "" });
    let text = groups.try_fold(sign, |text, group| {
        group.map(|(group, digits)| format!("{text}{group:0width$}", width = usize::from(digits)))
    })?;
    decimal::parse(&text, 0)
}
