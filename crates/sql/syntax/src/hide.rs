//! Hides the secrets in the text of a statement or an error.

use mainstem_security::redact::{self, doubt};

/// True for the name of each option that a connector declares as secret, and for some more. Errors use it, because this crate knows no connector.
pub fn may_be_password(option: &str) -> bool {
    const WORDS: [&str; 11] = [
        "api.key",
        "password",
        "secret",
        "token",
        "credential",
        "auth.",
        "connection",
        "external",
        "header",
        "jdbc.",
        ".uri",
    ];
    // A name without a dot is probably a column.
    option.contains('.') && WORDS.iter().any(|word| option.contains(word))
}

/// Replaces the passwords in URLs and in the options of sinks by as many stars, so that a text can be shown. References stay.
///
/// The headers of a sink or a function, and the parameters of their HTTP URLs, may hold a token, so they are hidden too. So is their `password`, which is a likely mistake.
pub fn secrets(text: &str, is_password: fn(&str) -> bool) -> String {
    let (text, lower) = (passwords(text, is_password), text.to_lowercase());
    // A query may compare a column with such a name.
    let has = |words: [&str; 2]| words.iter().all(|word| lower.contains(word));
    if !has(["sink", "connector"]) && !has(["function", "language"]) {
        return text;
    }
    hide_values(&text, |name| {
        if name.ends_with("headers") || name.contains(".header.") {
            return Some(doubt::star_all);
        }
        if name == "password" {
            return Some(star_password);
        }
        (name.ends_with("url") || name.ends_with("uri")).then_some(star_http_url)
    })
}

/// Hides only the passwords.
pub fn passwords(text: &str, is_password: fn(&str) -> bool) -> String {
    hide_values(&redact::hide_passwords(text), |name| {
        // A URL has lost its password already.
        (is_password(name) && !name.ends_with(".uri")).then_some(star_password)
    })
}

fn star_password(value: &str) -> String {
    match value.contains("${") && value.ends_with('}') {
        true => value.to_owned(),
        false => "*".repeat(value.chars().count()),
    }
}

fn star_http_url(url: &str) -> String {
    match url.trim_start().to_lowercase().starts_with("http") || url.starts_with("${") {
        true => doubt::star_url(url),
        false => url.to_owned(),
    }
}

/// Returns a value as people may see it.
type Hide = fn(&str) -> String;

/// Hides the value of each `name = value` in a text, if `choose` has a way for its name.
fn hide_values(text: &str, choose: impl Fn(&str) -> Option<Hide>) -> String {
    let (mut shown, mut rest) = (String::with_capacity(text.len()), text);
    while let Some((before, after)) = rest.split_once('=') {
        let is_in_name = |it: char| it.is_alphanumeric() || "._-\"".contains(it);
        let name = before.trim_end().trim_end_matches('\'');
        let name = name.rsplit(|it| !is_in_name(it)).next().unwrap_or_default();
        let name = name.replace('"', "").to_lowercase();
        shown.extend([before, "="]);
        rest = after;
        if let Some(hide) = choose(&name) {
            let (start, value, end) = split_value(after);
            shown.extend([start, &hide(value)]);
            rest = end;
        }
    }
    shown + rest
}

/// The text before an option's value, the value without its quotes, and the rest.
fn split_value(text: &str) -> (&str, &str, &str) {
    let trimmed = text.trim_start();
    let (rest, length) = match trimmed.strip_prefix('\'') {
        Some(rest) => (rest, closing_quote(rest)),
        None => (trimmed, trimmed.find([' ', '\n', ',', ')'])),
    };
    let (value, end) = rest.split_at(length.unwrap_or(rest.len()));
    (&text[..text.len() - rest.len()], value, end)
}

/// Two quotes stand for one.
fn closing_quote(text: &str) -> Option<usize> {
    let mut at = text.find('\'')?;
    while text[at + 1..].starts_with('\'') {
        at += 2 + text[at + 2..].find('\'')?;
    }
    Some(at)
}
