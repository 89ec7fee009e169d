//! Text that must not reach a log or a response by accident.

use std::fmt;
use std::sync::Arc;

/// What is shown instead of a secret.
pub const HIDDEN: &str = "[hidden]";
/// A shorter secret is hidden only where it is a whole word. Otherwise the secret `1` would ruin every number.
pub const DISTINCT_SECRET_BYTES: usize = 6;

/// A password, key or token. It has no `Display`, and `Debug` hides it.
#[derive(Clone, Default)]
pub struct Secret(Arc<str>);

impl Secret {
    pub fn new(text: impl Into<Arc<str>>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(HIDDEN)
    }
}

/// Replaces each secret in `text` by the text that is paired with it. Stops after `chars_max` characters; a replacement counts as one.
///
/// The longest secret must come first, because it may contain another.
pub fn hide_secrets<'a>(
    text: &'a str,
    secrets: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    chars_max: usize,
) -> String {
    let (mut shown, mut rest) = (String::new(), text);
    for _ in 0..chars_max {
        let Some(first) = rest.chars().next() else {
            break;
        };
        let found = secrets.clone().find_map(|(secret, instead)| {
            let after = rest.strip_prefix(secret).filter(|_| !secret.is_empty())?;
            let is_word = !shown.ends_with(char::is_alphanumeric)
                && !after.starts_with(char::is_alphanumeric);
            (is_word || secret.len() >= DISTINCT_SECRET_BYTES).then_some((instead, after))
        });
        let (next, after) = found.unwrap_or(rest.split_at(first.len_utf8()));
        shown.push_str(next);
        rest = after;
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_secrets_are_hidden_everywhere_and_short_ones_as_words() {
        let secrets = [("s3cr3t-too", "B"), ("s3cr3t", "A"), ("1", "N"), ("", "E")];
        for (text, chars_max, expected) in [
            ("xs3cr3tx s3cr3t-too", 99, "xAx B"),
            ("1, 10, 21", 99, "N, 10, 21"),
            ("äs3cr3töü", 3, "äAö"),
        ] {
            assert_eq!(hide_secrets(text, secrets.into_iter(), chars_max), expected);
        }
    }
}
