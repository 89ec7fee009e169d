//! Which CSV cells are numbers.

use std::borrow::Cow;

/// The largest integer that every JSON reader can represent exactly: 2^53.
const EXACT_MAX: u64 = 1 << 53;

/// The JSON number in a cell that has no spaces around it. With a decimal comma, `1.234,5` is `1234.5`.
pub(super) fn number(cell: &str, has_decimal_comma: bool) -> Option<Cow<'_, str>> {
    if !has_decimal_comma {
        return is_number(cell).then_some(Cow::Borrowed(cell));
    }
    let (whole, fraction) = cell.split_at(cell.find(',').unwrap_or(cell.len()));
    let mut groups = whole.split(['.', ' ', '\u{a0}', '\u{202f}']);
    let mut number = groups.next()?.to_owned();
    let is_short = (1..=3).contains(&number.trim_start_matches('-').len());
    for group in groups {
        if !is_short || group.len() != 3 || !is_digits(group) {
            return None;
        }
        number.push_str(group);
    }
    number.push_str(&fraction.replacen(',', ".", 1));
    is_number(&number).then_some(Cow::Owned(number))
}

/// Whether every JSON reader keeps this number exactly. Longer integers are usually identifiers.
pub(super) fn is_exact(number: &str) -> bool {
    let digits = number.strip_prefix('-').unwrap_or(number);
    !is_digits(digits)
        || digits
            .parse::<u64>()
            .is_ok_and(|number| number <= EXACT_MAX)
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|at| at.is_ascii_digit())
}

/// Whether a cell is a valid JSON number that can be copied unchanged: no plus, no leading zeros, and digits on both sides of the point.
fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (number, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((number, exponent)) => (number, Some(exponent)),
        None => (unsigned, None),
    };
    let (whole, fraction) = match number.split_once('.') {
        Some((whole, fraction)) => (whole, Some(fraction)),
        None => (number, None),
    };
    let exponent = exponent.map(|text| text.strip_prefix(['+', '-']).unwrap_or(text));
    is_digits(whole)
        && (whole == "0" || !whole.starts_with('0'))
        && fraction.is_none_or(is_digits)
        && exponent.is_none_or(is_digits)
}
