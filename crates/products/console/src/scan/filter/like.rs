//! SQL's `LIKE`: `%` is any text, `_` is one character, and a backslash makes the next character literal.

/// Only the last `%` is ever tried again, so the cost is at most the product of the lengths.
pub(super) fn matches(text: &str, pattern: &str, ignores_case: bool) -> bool {
    let is_same =
        |a: char, b: char| a == b || (ignores_case && a.to_lowercase().eq(b.to_lowercase()));
    let (mut text, mut pattern) = (text.chars(), pattern.chars());
    let mut last_wildcard = None;
    loop {
        let fits = match pattern.next() {
            Some('%') => {
                last_wildcard = Some((text.clone(), pattern.clone()));
                true
            }
            Some('_') => text.next().is_some(),
            Some(sign) => {
                let escaped = (sign == '\\').then(|| pattern.next()).flatten();
                text.next()
                    .is_some_and(|found| is_same(found, escaped.unwrap_or(sign)))
            }
            None if text.as_str().is_empty() => return true,
            None => false,
        };
        if !fits {
            let Some((skipped, after)) = &mut last_wildcard else {
                return false;
            };
            if skipped.next().is_none() {
                return false;
            }
            (text, pattern) = (skipped.clone(), after.clone());
        }
    }
}
