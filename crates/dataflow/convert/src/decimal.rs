//! Decimals in Connect's form: the unscaled number in big-endian two's complement, and a scale. 12.50 is `[0x04, 0xe2]` with scale 2.
//!
//! Numbers of up to 38 digits take a fast path through `i128`.

use std::borrow::Cow;

use mainstem_plugin::{Schema, logical};
use num_bigint::BigInt;

use crate::limits::DECIMAL_DIGITS_MAX;

/// `None` unless the schema is a decimal with a valid scale.
pub fn scale_of(schema: &Schema) -> Option<i32> {
    schema
        .name
        .as_deref()
        .filter(|name| *name == logical::DECIMAL)?;
    schema.parameter("scale")?.parse().ok()
}

/// The unscaled number. `None` for more than 16 bytes.
pub fn to_i128(bytes: &[u8]) -> Option<i128> {
    let is_negative = bytes.first().is_some_and(|first| *first >= 0x80);
    let mut wide = [if is_negative { 0xff } else { 0 }; 16];
    wide[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
    Some(i128::from_be_bytes(wide))
}

/// The shortest form of an unscaled number.
pub fn from_i128(number: i128) -> Vec<u8> {
    let sign_bits = number.leading_zeros().max(number.leading_ones());
    number.to_be_bytes()[(sign_bits as usize - 1) / 8..].to_vec()
}

/// The exact number, such as `-0.050`. It has an exponent only if the scale is beyond that of any database.
pub fn to_text(bytes: &[u8], scale: i32) -> String {
    print(bytes, scale, |_| {
        scale.unsigned_abs() as usize > DECIMAL_DIGITS_MAX
    })
}

/// The exact number as Java's `BigDecimal` prints it, such as `12.50` or `1.2E-7`.
pub(crate) fn to_java_text(bytes: &[u8], scale: i32) -> String {
    print(bytes, scale, |exponent| scale < 0 || exponent < -6)
}

fn print(bytes: &[u8], scale: i32, shows_exponent: impl Fn(i64) -> bool) -> String {
    let mut text = String::with_capacity(24);
    match to_i128(bytes) {
        Some(number) => text.push_str(itoa::Buffer::new().format(number)),
        None => text = BigInt::from_signed_bytes_be(bytes).to_string(),
    }
    let first = usize::from(text.starts_with('-'));
    let digits = text.len() - first;
    let exponent = digits as i64 - 1 - i64::from(scale);
    let places = scale.unsigned_abs() as usize;
    if shows_exponent(exponent) {
        if digits > 1 {
            text.insert(first + 1, '.');
        }
        return format!("{text}E{exponent:+}");
    }
    if scale > 0 {
        if digits <= places {
            text.insert_str(first, &"0".repeat(places + 1 - digits));
        }
        text.insert(text.len() - places, '.');
    } else if text != "0" {
        text.push_str(&"0".repeat(places));
    }
    text
}

/// Reads a number such as `-12.5` or `1e3`. `None` if it isn't one, or if the scale would cut off digits other than 0.
pub fn parse(text: &str, scale: i32) -> Option<Vec<u8>> {
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
        None => (text, 0),
    };
    let sign = if mantissa.starts_with('-') { -1 } else { 1 };
    let mantissa = mantissa.strip_prefix(['-', '+']).unwrap_or(mantissa);
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let written = whole.bytes().chain(fraction.bytes());
    if whole.len() + fraction.len() == 0 || !written.clone().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let length = whole.len() as i64 + i64::from(exponent) + i64::from(scale);
    let length = usize::try_from(length).unwrap_or(0);
    if length > DECIMAL_DIGITS_MAX || written.clone().skip(length).any(|digit| digit != b'0') {
        return None;
    }
    let digits = written.chain(std::iter::repeat(b'0')).take(length);
    if length <= i128::MAX.ilog10() as usize {
        let number = digits.fold(0, |number, digit| number * 10 + i128::from(digit - b'0'));
        return Some(from_i128(sign * number));
    }
    let number = BigInt::parse_bytes(&digits.collect::<Vec<u8>>(), 10)?;
    Some((number * sign).to_signed_bytes_be())
}

/// The unscaled number for a scale of at least 0. `None` if it has too many digits.
pub(crate) fn without_negative_scale(bytes: &[u8], scale: i32) -> Option<Cow<'_, [u8]>> {
    match scale {
        0.. => Some(bytes.into()),
        _ => parse(&to_text(bytes, scale), 0).map(Cow::Owned),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_exact_or_refused() {
        let long = "-123456789012345678901234567890123456789012345.678";
        let cases = [
            ("12.5", 2, Some("12.50")),
            ("-.05", 3, Some("-0.050")),
            ("+1.2E3", 0, Some("1200")),
            ("1200", -2, Some("1200")),
            ("0", -2, Some("0")),
            ("1.500", 1, Some("1.5")),
            (long, 3, Some(long)),
            ("1.55", 1, None),
            ("1e2000000000", 0, None),
            ("NaN", 0, None),
            ("-.", 0, None),
        ];
        for (text, scale, expected) in cases {
            let printed = parse(text, scale).map(|bytes| to_text(&bytes, scale));
            assert_eq!(printed.as_deref(), expected, "{text}");
        }
        assert_eq!(to_text(&[1], i32::MIN), "1E+2147483648");
    }

    #[test]
    fn the_fast_path_agrees_with_big_integers() {
        for number in [0, -1, 127, 128, -128, -129, i128::MAX, i128::MIN] {
            assert_eq!(from_i128(number), BigInt::from(number).to_signed_bytes_be());
            assert_eq!(to_i128(&from_i128(number)), Some(number));
        }
    }
}
