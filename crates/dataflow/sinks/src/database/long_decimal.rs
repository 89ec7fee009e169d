//! Decimals in SQLite that may have more digits than its numbers.
//!
//! A column of text would sort 9.50 above 100, and a plain column of numbers would round without an error. So in a column such as `DECIMAL(38,2)`, a
//! value is a number if SQLite keeps all its digits, as it does for 9.50. Any other value is a BLOB of its exact text, which SQLite never converts.
//!
//! A quotient such as 10 / 3 fills all its places, and is rounded already. So a column with that many places gets the nearest number instead.

use std::borrow::Cow;

use mainstem_stdx::float::parse_exact;

use super::cell::{DatabaseValue, Double};
use crate::limits::{SQLITE_DIGITS_MAX, SQLITE_ROUNDED_PLACES};

/// The type of a column that keeps every digit of any decimal.
pub const SQLITE_EXACT_DECIMAL: &str = "DECIMAL(1000)";

/// A column of SQLite that is declared with more digits than a double has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LongDecimal {
    is_rounded: bool,
}

impl LongDecimal {
    pub(super) fn of(data_type: &str) -> Option<Self> {
        let limits = data_type.strip_prefix("DECIMAL(")?.strip_suffix(')')?;
        let (digits, places) = limits.split_once(',').unwrap_or((limits, "0"));
        let is_rounded = places.trim().parse::<i32>().ok()? >= SQLITE_ROUNDED_PLACES;
        let is_long = digits.parse::<u32>().ok()? > SQLITE_DIGITS_MAX.into();
        is_long.then_some(Self { is_rounded })
    }

    /// `None` if the cell isn't a finite decimal.
    fn convert(self, cell: &DatabaseValue<'_>) -> Option<DatabaseValue<'static>> {
        let (DatabaseValue::Decimal { .. } | DatabaseValue::Text(_)) = cell else {
            return None;
        };
        let text = cell.to_string();
        let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
        let mut digits = whole
            .trim_start_matches('-')
            .bytes()
            .chain(fraction.bytes());
        if !digits.all(|it| it.is_ascii_digit()) {
            return None;
        }
        let nearest = text.parse::<f64>().ok()?;
        let integer = whole
            .parse()
            .ok()
            .filter(|_| fraction.bytes().all(|it| it == b'0'));
        // SQLite turns a whole double into an integer, which would show digits that the decimal doesn't have.
        let has_fraction = nearest.fract() != 0.0;
        let is_exact = has_fraction && parse_exact::<f64>(&text).is_some();
        Some(match integer {
            Some(integer) => DatabaseValue::Int(integer),
            None if is_exact || self.is_rounded => DatabaseValue::Double(Double(nearest)),
            None => DatabaseValue::Bytes(text.into_bytes().into()),
        })
    }
}

/// The value that a column of SQLite gets for a cell.
pub(super) fn stored<'a, 'b>(
    column: Option<LongDecimal>,
    cell: &'a DatabaseValue<'b>,
) -> Cow<'a, DatabaseValue<'b>> {
    match column.and_then(|it| it.convert(cell)) {
        Some(converted) => Cow::Owned(converted),
        None => Cow::Borrowed(cell),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_decimal_is_a_number_or_its_exact_text() {
        let double = |it| DatabaseValue::Double(Double(it));
        let blob = |it: &'static str| DatabaseValue::Bytes(it.as_bytes().into());
        #[rustfmt::skip]
        let cases = [
            ("DECIMAL(38,2)", "9.50", double(9.5)),
            ("DECIMAL(38,2)", "-9007199254740993.00", DatabaseValue::Int(-9_007_199_254_740_993)),
            ("DECIMAL(38,2)", "9007199254740993.01", blob("9007199254740993.01")),
            ("DECIMAL(38,18)", "1.000000000000000001", blob("1.000000000000000001")),
            ("DECIMAL(1000)", "18446744073709551615", blob("18446744073709551615")),
            ("DECIMAL(1000)", "NaN", "NaN".into()),
            ("DECIMAL(38,20)", "3.33333333333333333333", double(10.0 / 3.0)),
            ("DECIMAL(15,2)", "9.50", "9.50".into()),
            ("TEXT", "9.50", "9.50".into()),
        ];
        for (column, text, expected) in cases {
            assert_eq!(*stored(LongDecimal::of(column), &text.into()), expected);
        }
    }
}
