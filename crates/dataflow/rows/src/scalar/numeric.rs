//! The spelling of a number with any number of digits.

use bigdecimal::BigDecimal;

use crate::limits::NUMERIC_EXPONENT_MAX;

/// A number without an exponent. It keeps its zeros after the point.
pub fn numeric(text: &str) -> Option<String> {
    let text = text.trim();
    match &*text.to_ascii_lowercase() {
        "nan" => return Some("NaN".to_owned()),
        "infinity" | "+infinity" | "inf" => return Some("Infinity".to_owned()),
        "-infinity" | "-inf" => return Some("-Infinity".to_owned()),
        _ => {}
    }
    let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (exponent, unsigned) = (
        exponent.parse::<i64>().ok()?,
        digits.strip_prefix(['-', '+']).unwrap_or(digits),
    );
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let mut all = whole.bytes().chain(fraction.bytes()).peekable();
    if all.peek().is_none() || !all.clone().all(|it| it.is_ascii_digit()) {
        return None;
    }
    if exponent != 0 {
        let is_short = exponent.unsigned_abs().max(text.len() as u64) <= NUMERIC_EXPONENT_MAX;
        let number = is_short.then(|| text.parse::<BigDecimal>().ok())??;
        return numeric(&number.to_plain_string());
    }
    let is_negative = digits.starts_with('-') && all.any(|it| it != b'0');
    Some(format!(
        "{}{:0>1}{}{fraction}",
        if is_negative { "-" } else { "" },
        whole.trim_start_matches('0'),
        if fraction.is_empty() { "" } else { "." }
    ))
}
