//! Tokens and string literals of Protobuf's language.

/// Splits source into words, quoted strings and punctuation. It skips comments and accepts any input.
pub fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        loop {
            rest = rest.trim_start();
            let (comment, end) = match rest.strip_prefix("/*") {
                Some(comment) => (comment, "*/"),
                None if rest.starts_with("//") || rest.starts_with('#') => (rest, "\n"),
                None => break,
            };
            rest = comment.split_once(end)?.1;
        }
        let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-' | '+');
        let length = match rest.chars().next()? {
            quote @ ('"' | '\'') => string_length(rest, quote),
            first if is_word(first) => rest.find(|c| !is_word(c)),
            first => Some(first.len_utf8()),
        };
        let token;
        (token, rest) = rest.split_at(length.unwrap_or(rest.len()));
        Some(token)
    })
}

fn string_length(text: &str, quote: char) -> Option<usize> {
    let mut chars = text.char_indices().skip(1);
    loop {
        match chars.next()? {
            (_, '\\') => drop(chars.next()),
            (index, found) if found == quote => return Some(index + 1),
            _ => {}
        }
    }
}

pub fn quote(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match u8::try_from(letter) {
                Ok(byte) if byte.is_ascii() => text.extend(byte.escape_ascii().map(char::from)),
                _ => text.push(letter),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text + "\""
}

/// The inverse of [`quote`]. The parser uses the same escapes inside an option's braces.
pub fn unquote(token: &str) -> Vec<u8> {
    let mut bytes = token.bytes().skip(1).take(token.len().saturating_sub(2));
    std::iter::from_fn(|| match bytes.next()? {
        b'\\' => match bytes.next()? {
            b'n' => Some(b'\n'),
            b'r' => Some(b'\r'),
            b't' => Some(b'\t'),
            b'x' => {
                u8::from_str_radix(str::from_utf8(&[bytes.next()?, bytes.next()?]).ok()?, 16).ok()
            }
            other => Some(other),
        },
        other => Some(other),
    })
    .collect()
}
