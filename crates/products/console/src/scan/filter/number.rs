//! Compares decimal numbers by their digits, so none is rounded.

use std::cmp::Ordering;

/// The value is `0.DIGITS` times ten to the `exponent`. The order of the fields is the order of positive numbers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Magnitude {
    exponent: i64,
    /// Without zeros at either end.
    digits: String,
}

pub(super) struct Number {
    /// How it compares with zero.
    sign: Ordering,
    magnitude: Magnitude,
}

impl Number {
    /// Reads a finite number such as `-1.50`, `.5` or `2E+3`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let (all, exponent) = ([whole, fraction].concat(), exponent.parse::<i32>().ok()?);
        if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let digits = all.trim_start_matches('0');
        let places = i64::try_from(digits.len()).ok()? - i64::try_from(fraction.len()).ok()?;
        let (sign, exponent) = match (digits.is_empty(), text.starts_with('-')) {
            (true, _) => (Ordering::Equal, 0),
            (false, true) => (Ordering::Less, places + i64::from(exponent)),
            (false, false) => (Ordering::Greater, places + i64::from(exponent)),
        };
        let digits = digits.trim_end_matches('0').to_owned();
        let magnitude = Magnitude { exponent, digits };
        Some(Self { sign, magnitude })
    }

    /// How a text compares with this number. `None` if it is no number, or NaN.
    pub(super) fn place_of(&self, text: &str) -> Option<Ordering> {
        let Some(found) = Self::parse(text) else {
            // Infinite doubles are decoded as these words.
            return match text {
                "Infinity" => Some(Ordering::Greater),
                "-Infinity" => Some(Ordering::Less),
                _ => None,
            };
        };
        Some(found.sign.cmp(&self.sign).then_with(|| match self.sign {
            Ordering::Less => self.magnitude.cmp(&found.magnitude),
            _ => found.magnitude.cmp(&self.magnitude),
        }))
    }
}
