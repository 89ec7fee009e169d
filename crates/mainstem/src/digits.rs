//! Numbers as people read them.

/// Separates thousands: `104,221`.
pub(crate) fn thousands(number: i64) -> String {
    let digits = number.unsigned_abs().to_string();
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    if number < 0 { format!("-{out}") } else { out }
}

#[cfg(test)]
mod tests {
    use super::thousands;

    #[test]
    fn thousands_are_separated() {
        assert_eq!(
            [
                thousands(0),
                thousands(999),
                thousands(104_221),
                thousands(-1_000)
            ],
            ["0", "999", "104,221", "-1,000"]
        );
    }
}
