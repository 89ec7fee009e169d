//! What the text of a table's cell stands for. `produce` and SQL's type inference share these rules, so a column means the same to both.

/// Every integer up to this one fits a double exactly.
const EXACT_MAX: u64 = 1 << f64::MANTISSA_DIGITS;

/// True for what R, pandas, Excel, SAS, databases and people write for "no value". Letter case doesn't matter.
pub fn is_marker(cell: &str) -> bool {
    const MARKERS: [&str; 18] = [
        "NA", "N/A", "N.A.", "<NA>", "#N/A", "NaN", "null", "(null)", "None", "nil", "\\N",
        "missing", "-", "--", "–", "?", ".", "..",
    ];
    MARKERS.iter().any(|it| it.eq_ignore_ascii_case(cell))
}

/// True for a number in JSON's syntax: no plus, no leading zeros, and digits on both sides of the point. So `01067` keeps its zero.
pub fn is_number(cell: &str) -> bool {
    let unsigned = cell.strip_prefix('-').unwrap_or(cell);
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

/// True for an integer beyond 2^53. A double may round it, and it is usually an identifier.
pub fn is_long_integer(cell: &str) -> bool {
    let digits = cell.strip_prefix(['+', '-']).unwrap_or(cell);
    is_digits(digits) && !digits.parse().is_ok_and(|it: u64| it <= EXACT_MAX)
}

pub fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
