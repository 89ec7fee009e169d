//! Reads PostgreSQL's text for an array with one dimension, such as `{1,NULL,"a \"b\""}`.

use crate::limits::SPLIT_PARTS_MAX;

/// The elements, with `None` for NULL. Returns `None` if the text is no such array, or has more than [`SPLIT_PARTS_MAX`] elements.
pub fn array_elements(text: &str) -> Option<Vec<Option<String>>> {
    let inner = text.trim_ascii().strip_prefix('{')?.strip_suffix('}')?;
    let (mut rest, mut all) = (inner.trim_ascii_start(), Vec::new());
    while !rest.is_empty() {
        if !all.is_empty() {
            let next = rest
                .strip_prefix(',')
                .filter(|_| all.len() < SPLIT_PARTS_MAX);
            rest = next?.trim_ascii_start();
        }
        let (element, after) = match rest.strip_prefix('"') {
            Some(inside) => {
                let (element, after) = unescaped(inside, "\"")?;
                (Some(element), after.strip_prefix('"')?)
            }
            None => {
                let (element, after) = unescaped(rest, ",{}\"")?;
                match rest[..rest.len() - after.len()].trim_ascii() {
                    "" => return None,
                    word if word.eq_ignore_ascii_case("null") => (None, after),
                    _ => (Some(element.trim_ascii_end().to_owned()), after),
                }
            }
        };
        all.push(element);
        rest = after.trim_ascii_start();
    }
    Some(all)
}

/// The text up to one of `ends` without its backslashes, and the rest.
fn unescaped<'a>(text: &'a str, ends: &str) -> Option<(String, &'a str)> {
    let (mut characters, mut element) = (text.chars(), String::new());
    loop {
        let rest = characters.as_str();
        match characters.next().filter(|it| !ends.contains(*it)) {
            None => return Some((element, rest)),
            Some('\\') => element.push(characters.next()?),
            Some(other) => element.push(other),
        }
    }
}
