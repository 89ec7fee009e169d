//! Reads and writes numbers with units, such as `1.5h` and `85%`.

use mainstem_stdx::units::{DECIMAL_SIZES, SIZES, Suffix, TIMES};

use super::RuleError;
use crate::Unit;

/// The suffixes of a unit and their factors, smallest first.
fn scale(unit: Unit) -> &'static [Suffix] {
    match unit {
        Unit::Count => &[],
        Unit::PerSecond => &[("/h", 1.0 / 3600.0), ("/min", 1.0 / 60.0), ("/s", 1.0)],
        Unit::Seconds => TIMES,
        Unit::Bytes => SIZES,
        Unit::Share => &[("%", 0.01)],
    }
}

/// Valid thresholds, for hints.
pub fn threshold_examples(unit: Unit) -> &'static str {
    match unit {
        Unit::Count => "a number such as 100",
        Unit::PerSecond => "100/s, 5/min or 1/h",
        Unit::Seconds => "30s, 5m or 2h",
        Unit::Bytes => "500MiB or 10GiB",
        Unit::Share => "85% or 0.85",
    }
}

/// Reads a number with one of the unit's suffixes. Decimal sizes are read, but never written.
pub fn parse(text: &str, unit: Unit) -> Result<f64, RuleError> {
    let (number, suffix) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit() && c != '.')
            .unwrap_or(text.len()),
    );
    let factor = scale(unit)
        .iter()
        .chain(DECIMAL_SIZES.iter().filter(|_| unit == Unit::Bytes))
        .chain(&[("", 1.0)])
        .find(|(name, _)| *name == suffix.trim());
    let value = number
        .parse::<f64>()
        .ok()
        .zip(factor)
        .map(|(number, (_, factor))| number * factor);
    // A share of 85 would never be reached.
    let value = value.filter(|value| value.is_finite() && (unit != Unit::Share || *value <= 1.0));
    value.ok_or_else(|| RuleError::Quantity {
        text: text.to_owned(),
        examples: threshold_examples(unit),
    })
}

pub(super) fn show(value: f64, unit: Unit) -> String {
    let fitting = scale(unit)
        .iter()
        .rfind(|(_, factor)| value >= *factor || (value == 0.0 && *factor == 1.0));
    let (suffix, factor) = fitting.or(scale(unit).first()).unwrap_or(&("", 1.0));
    let number = value / factor;
    let rounded = if number < 10.0 {
        (number * 10.0).round() / 10.0
    } else {
        number.round()
    };
    let space = if suffix.starts_with(char::is_alphabetic) {
        " "
    } else {
        ""
    };
    format!("{rounded}{space}{suffix}")
}
