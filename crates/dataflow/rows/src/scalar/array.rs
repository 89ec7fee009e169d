//! PostgreSQL's text of arrays and of `hstore`.

use std::borrow::Cow;

/// The items of an array, in all its dimensions. Bounds may come first: `[0:1]={4,5}`.
pub fn items(text: &str, delimiter: char) -> Option<Vec<Option<Cow<'_, str>>>> {
    split(text.split_once('{')?.1, &['{', '}', delimiter])
}

/// True if a list of its items would lose its dimensions or its bounds.
pub fn has_shape(text: &str) -> bool {
    text.starts_with('[') || text.starts_with("{{")
}

/// The items between punctuation. They may have quotes and backslashes. A bare `NULL` is `None`.
pub fn split<'a>(mut text: &'a str, punctuation: &[char]) -> Option<Vec<Option<Cow<'a, str>>>> {
    let mut items = Vec::new();
    loop {
        text = text.trim_start_matches(punctuation);
        let mut characters = text.chars();
        match characters.next() {
            None => return Some(items),
            Some('"') => {
                let mut item = String::new();
                loop {
                    match characters.next()? {
                        '"' => break,
                        '\\' => item.push(characters.next()?),
                        other => item.push(other),
                    }
                }
                items.push(Some(item.into()));
                text = characters.as_str();
            }
            Some(_) => {
                let (item, rest) = text.split_once(punctuation).unwrap_or((text, ""));
                items.push((item != "NULL").then(|| item.into()));
                text = rest;
            }
        }
    }
}
