//! Reads the number in a cell, which may have a decimal comma.

use std::borrow::Cow;

use mainstem_stdx::cell::{is_digits, is_number};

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
