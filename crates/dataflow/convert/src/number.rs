//! Numbers that Connect has no type for: unsigned ones of 64 bits, and those of JSON that have more digits than a double.
//!
//! Plugins match on [`Value`], so it can't gain a variant. A long number is a struct without a schema, which nothing else is. Its one item is its text.

use mainstem_plugin::{Schema, Value};
use mainstem_stdx::float::significant_digits;

/// The schema parameter that names a type of Protobuf, such as `fixed64`.
pub(crate) const PROTOBUF_TYPE: &str = "io.confluent.connect.protobuf.Type";

/// A JSON number without a schema. It keeps all its digits.
pub(crate) fn read(text: &str) -> Option<Value> {
    if let Ok(number) = text.parse() {
        return Some(Value::Int(number));
    }
    let number: f64 = text.parse().ok()?;
    let is_double = text.contains(['.', 'e', 'E']) && is_shortest(text, number);
    Some(match is_double {
        true => Value::Float(number),
        false => Value::Struct(vec![text.into()]),
    })
}

/// The text of a JSON number that neither an `i64` nor a double keeps.
pub fn long<'a>(schema: Option<&Schema>, value: &'a Value) -> Option<&'a str> {
    match (schema, value) {
        (None, Value::Struct(items)) if items.len() == 1 => items[0].as_str(),
        _ => None,
    }
}

/// True for Protobuf's `uint64` and `fixed64`. Their values from 2^63 on are negative in Connect.
pub fn is_unsigned(schema: &Schema) -> bool {
    matches!(schema.parameter(PROTOBUF_TYPE), Some("uint64" | "fixed64"))
}

/// The number that an integer stands for.
#[inline]
pub fn widen(schema: Option<&Schema>, number: i64) -> i128 {
    match number < 0 && schema.is_some_and(is_unsigned) {
        true => number.cast_unsigned().into(),
        false => number.into(),
    }
}

/// True if the double is printed with the digits of the text.
fn is_shortest(text: &str, number: f64) -> bool {
    if number.is_normal() && text.len() <= f64::DIGITS as usize + 1 && text.contains('.') {
        return true;
    }
    let mut printed = [0; 32];
    number.is_finite()
        && serde_json::to_writer(&mut printed[..], &number).is_ok()
        && significant_digits(&printed).eq(significant_digits(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use mainstem_stdx::float::parse_exact;

    use super::*;

    #[test]
    fn a_number_is_a_double_only_if_it_keeps_its_digits() {
        // The text, whether it is read as a long number, and whether a double has its digits.
        let cases = [
            ("-9223372036854775808", false, true),
            ("9007199254740993", false, false),
            ("0.30000000000000004", false, true),
            ("1.2500000000000000000e3", false, true),
            ("-0.0", false, true),
            ("5e-324", false, true),
            ("0.10000000000000001", true, true),
            ("100000000000000000000", true, true),
            ("18446744073709551615", true, false),
            ("9007199254740993.0", true, false),
            ("0.1234567890123456789", true, false),
            ("1.0e999", true, false),
            ("1.0e-999", true, false),
        ];
        for (text, is_long, is_double) in cases {
            let value = read(text).unwrap();
            assert_eq!(long(None, &value), is_long.then_some(text), "{text}");
            assert_eq!(parse_exact::<f64>(text).is_some(), is_double, "{text}");
        }
    }
}
