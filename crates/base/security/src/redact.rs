//! Decides what a secret looks like, and keeps secrets out of texts.
//!
//! There are two levels. [`heuristics`] is for what is shown: a wrong match only hides a value. [`sure`] is for what is refused.

pub mod heuristics;
pub mod sure;

use mainstem_stdx::{HIDDEN, hide_secrets};

/// Secrets, each with the text to show instead.
#[derive(Clone, Default)]
pub struct Secrets(Vec<(String, String)>);

impl Secrets {
    pub fn add(&mut self, secret: &str, shown: &str) {
        let secret = secret.trim();
        if !secret.is_empty() {
            // Longest first, because one secret may contain another.
            let at = self
                .0
                .partition_point(|(other, _)| other.len() >= secret.len());
            self.0.insert(at, (secret.to_owned(), shown.to_owned()));
        }
    }

    /// Only those that are shown as their placeholder.
    pub fn provided(&self) -> Self {
        let provided = self.0.iter().filter(|(_, shown)| shown != HIDDEN);
        Self(provided.cloned().collect())
    }

    /// Returns the text without secrets, cut after `chars_max` characters.
    pub fn hide(&self, text: &str, chars_max: usize) -> String {
        let secrets = self.0.iter().map(|(secret, shown)| (&**secret, &**shown));
        hide_secrets(text, secrets, chars_max)
    }
}

/// Replaces the passwords of URLs in a text by as many stars, so that it can be shown. References stay.
pub fn hide_passwords(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("://") {
        let is_end = |character: char| character.is_whitespace() || matches!(character, '\'' | '"');
        let (url, after) = after.split_at(after.find(is_end).unwrap_or(after.len()));
        shown.push_str(before);
        shown.push_str("://");
        // A password may contain unescaped characters, so it ends at the last @.
        let (login, place) = url.split_at(url.rfind('@').unwrap_or_default());
        match login.split_once(':') {
            Some((user, password)) => shown.extend([user, ":", &stars(password)]),
            None => shown.push_str(login),
        }
        let mut parameters = place.split_inclusive("password=");
        shown.push_str(parameters.next().unwrap_or_default());
        for parameter in parameters {
            let end = parameter.find('&').unwrap_or(parameter.len());
            let (password, others) = parameter.split_at(end);
            shown.extend([&stars(password), others]);
        }
        rest = after;
    }
    shown + rest
}

fn stars(password: &str) -> String {
    match password.starts_with("${") && password.ends_with('}') {
        true => password.to_owned(),
        false => "*".repeat(password.chars().count()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden() {
        for (text, wanted) in [
            (
                "url = 'postgres://app:s3cret@db/app', table = 'x'",
                "url = 'postgres://app:******@db/app', table = 'x'",
            ),
            (
                "postgres://app:a@b:c/d@db a@b",
                "postgres://app:*******@db a@b",
            ),
            (
                "postgres://app:${env:PGPASSWORD}@db/app",
                "postgres://app:${env:PGPASSWORD}@db/app",
            ),
            (
                "postgres://app@db, http://x:1/",
                "postgres://app@db, http://x:1/",
            ),
            (
                "postgres://db/app?user=app&password=s3cret&port=1",
                "postgres://db/app?user=app&password=******&port=1",
            ),
            ("SELECT 'ä:b@c', password=b", "SELECT 'ä:b@c', password=b"),
        ] {
            assert_eq!(hide_passwords(text), wanted);
        }
    }

    #[test]
    fn a_doubtful_value_is_hidden_but_not_refused() {
        for (option, value, is_hidden, is_refused) in [
            ("database.password", "s3cr3t", true, true),
            ("dsn", "host=db password=s3cr3t", true, true),
            ("url", "redis://app:s3cr3t@db", true, true),
            ("http.api.url", "https://a/hook/abc", true, false),
            ("http.api.url", "https://a/${file:/b/c:d}/", false, false),
            ("token.url", "https://login", true, false),
            ("connection.sslkey", "s3cr3t", true, false),
            ("password", "${env:PASSWORD}", false, false),
            ("topics", "orders", false, false),
        ] {
            let shown = heuristics::show(option, value, false, &mut Secrets::default());
            assert_eq!(shown != value, is_hidden, "{option}");
            assert_eq!(sure::is_secret(option, value), is_refused, "{option}");
        }
    }
}
