//! Integers, floats, `numeric` and `money`.

use std::str::FromStr;

use mainstem_convert::decimal;
use mainstem_plugin::{Config, Kind, Schema, Value};

use super::{Mapping, debezium, documented};
use crate::cdc::envelope::required;

pub fn integer(kind: Kind) -> Mapping {
    Mapping::of(Schema::new(kind), "0", |text| {
        text.parse().ok().map(Value::Int)
    })
    .with_defaults("0")
}

pub fn float<T: FromStr + Into<f64>>(kind: Kind) -> Mapping {
    let parse = |text: &str| Some(Value::Float(text.parse::<T>().ok()?.into()));
    Mapping::of(Schema::new(kind), "0", parse).with_defaults("0")
}

pub fn numeric(config: &Config, modifier: i32) -> Mapping {
    if modifier < 4 {
        return by_mode(config, 0, variable_scale());
    }
    // After an offset of 4, the high half has the precision, and the low 11 bits have the signed scale.
    let (precision, scale) = ((modifier - 4) >> 16, (modifier - 4) << 21 >> 21);
    let schema =
        Schema::decimal(scale).with_parameter("connect.decimal.precision", precision.to_string());
    by_mode(config, scale, fixed_scale(schema, scale))
}

/// Symbols and separators depend on the server's locale, so only the digits and the sign count.
pub fn money(config: &Config, locale_scale: i32) -> Mapping {
    let scale = config.number("money.fraction.digits");
    let number = by_mode(config, scale, fixed_scale(Schema::decimal(scale), scale));
    Mapping::of(number.schema.clone(), "0", move |text| {
        let units: i128 = text
            .replace(|c: char| !c.is_ascii_digit(), "")
            .parse()
            .ok()?;
        let factor = 10i128.checked_pow(scale.abs_diff(locale_scale))?;
        let rounded = match scale < locale_scale {
            true => units.checked_add(factor / 2)? / factor,
            false => units.checked_mul(factor)?,
        };
        let signed = if text.contains(['-', '(']) {
            -rounded
        } else {
            rounded
        };
        number.parse(&decimal::to_text(&signed.to_be_bytes(), scale))
    })
}

fn by_mode(config: &Config, scale: i32, precise: Mapping) -> Mapping {
    let mapping = match config.text("decimal.handling.mode") {
        "double" => float::<f64>(Kind::Float64),
        "string" => Mapping::of(Schema::new(Kind::String), "0", move |text| {
            Some(match special(text) {
                Some(name) => name.into(),
                // Only a default can lack digits.
                None if fraction_digits(text)? < scale => {
                    Value::String(decimal::to_text(&decimal::parse(text, scale)?, scale))
                }
                None => text.into(),
            })
        }),
        _ => precise.with_loss(|text| {
            special(text).map(|_| "NaN or infinity became null. Set decimal.handling.mode=string")
        }),
    };
    mapping.with_defaults("0")
}

fn fixed_scale(schema: Schema, scale: i32) -> Mapping {
    Mapping::of(schema, "0", move |text| match special(text) {
        Some(_) => Some(Value::Null),
        None => decimal::parse(text, scale).map(Value::Bytes),
    })
}

fn variable_scale() -> Mapping {
    let fields = vec![
        required("scale", Kind::Int32),
        required("value", Kind::Bytes),
    ];
    let schema = debezium(Kind::Struct(fields), "data.VariableScaleDecimal");
    Mapping::of(documented(schema, "Variable scaled decimal"), "0", |text| {
        if special(text).is_some() {
            return Some(Value::Null);
        }
        let scale = fraction_digits(text.trim_end_matches('0'))?;
        Some(Value::Struct(vec![
            Value::Int(scale.into()),
            Value::Bytes(decimal::parse(text, scale)?),
        ]))
    })
}

fn fraction_digits(text: &str) -> Option<i32> {
    text.split_once('.')
        .map_or(0, |(_, fraction)| fraction.len())
        .try_into()
        .ok()
}

fn special(text: &str) -> Option<&'static str> {
    match text {
        "NaN" => Some("NAN"),
        "Infinity" => Some("POSITIVE_INFINITY"),
        "-Infinity" => Some("NEGATIVE_INFINITY"),
        _ => None,
    }
}
