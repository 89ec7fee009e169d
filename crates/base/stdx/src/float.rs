//! Tells whether a floating-point type can hold a decimal number.

use std::fmt::LowerExp;
use std::str::FromStr;

/// The exact value of a double has at most this many digits.
const DIGITS_MAX: usize = 767;

/// The nearest number, unless a digit would change. `0.1` and `0.10000000000000001` name the same double, and `9007199254740993` names none.
pub fn parse_exact<T: FromStr + LowerExp>(text: &str) -> Option<T> {
    let number: T = text.parse().ok()?;
    let wanted = || significant_digits(text.as_bytes());
    let is_same = |printed: String| significant_digits(printed.as_bytes()).eq(wanted());
    let places = wanted().count().saturating_sub(1).min(DIGITS_MAX);
    (is_same(format!("{number:e}")) || is_same(format!("{number:.places$e}"))).then_some(number)
}

/// Example: `-0.01250e3` has `125`. Zero, `inf` and `NaN` have none.
pub fn significant_digits(text: &[u8]) -> impl Iterator<Item = &u8> {
    let mantissa = text.split(|byte| matches!(byte, b'e' | b'E')).next();
    let mantissa = mantissa.unwrap_or_default();
    let counts = |byte: &u8| matches!(byte, b'1'..=b'9');
    let start = mantissa.iter().position(counts).unwrap_or(0);
    let end = mantissa.iter().rposition(counts).map_or(0, |last| last + 1);
    mantissa[start..end].iter().filter(|byte| **byte != b'.')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_keeps_its_digits_or_is_refused() {
        // The text, and whether an `f32` and an `f64` have its digits.
        let cases = [
            ("-0.0", true, true),
            ("0.1", true, true),
            ("-inf", true, true),
            ("0.10000000149011612", true, true),
            ("0.10000000000000001", false, true),
            ("16777217", false, true),
            ("1e39", false, true),
            ("5e-324", false, true),
            ("9007199254740993", false, false),
            ("1e999", false, false),
            ("1e-999", false, false),
            ("x", false, false),
        ];
        for (text, is_real, is_double) in cases {
            assert_eq!(parse_exact::<f32>(text).is_some(), is_real, "{text}");
            assert_eq!(parse_exact::<f64>(text).is_some(), is_double, "{text}");
        }
    }
}
