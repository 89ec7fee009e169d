//! Keeps the secrets of a connector's configuration out of what people see.
//!
//! Connect returns passwords in plain text, and Java's errors quote them. In doubt, a value is hidden.

use std::collections::BTreeMap;

use mainstem_stdx::{DISTINCT_SECRET_BYTES, HIDDEN, hide_secrets};
use percent_encoding::percent_decode_str;
use serde_json::Value;

/// Parts of the names of secret options, and of secret parameters inside a value.
const SECRET_WORDS: &str = "passw pwd passphrase secret token credential jaas user.info authorization apikey api.key api_key private accountkey keystore.key keyfile";
/// Options with these beginnings can't send a secret elsewhere, or weaken its transport.
const HARMLESS: &str = "tasks.max topic errors. transforms predicates batch. flush. linger. poll. rotate. retry. max. table. column. insert. pk. auto. delete. snapshot. behavior.";
/// A longer segment in the path of an HTTP URL is taken for a token, as in Slack's webhooks.
const SEGMENT_BYTES_MAX: usize = 19;

pub type Properties = BTreeMap<String, String>;

#[derive(Debug, PartialEq, thiserror::Error)]
pub enum KeepError {
    #[error("Enter {option} in full: a hidden part is kept only if the value is unchanged.")]
    Edited { option: String },
    #[error(
        "Enter {option} again: {changed} has changed, so the secret could reach another system."
    )]
    Redirected { option: String, changed: String },
}

/// A configuration with secrets.
#[derive(Default)]
pub struct SecretConfig {
    plain: Properties,
    shown: Properties,
    /// Longest first, because one secret may contain another.
    secrets: Vec<String>,
}

impl SecretConfig {
    /// `passwords` are the options that the class declares as secret.
    pub fn new(config: &Value, passwords: &[String]) -> Self {
        let mut this = Self::default();
        for (option, value) in config.as_object().into_iter().flatten() {
            let Some(value) = value.as_str() else {
                continue;
            };
            let mut shown = mask_urls(value, &mut this.secrets);
            let is_secret =
                passwords.contains(option) || is_secret_option(option) || assigns_secret(&shown);
            if is_secret && !value.is_empty() && !is_placeholder(value) {
                // An error may quote only a part, such as the token of `Authorization: Bearer TOKEN`.
                let parts = value
                    .split([' ', ':', '=', ';', ',', '"', '\''])
                    .filter(|part| part.len() >= DISTINCT_SECRET_BYTES && !has_secret_word(part));
                this.secrets.extend(
                    parts
                        .filter(|_| !value.contains("://"))
                        .chain([value.trim()])
                        .map(str::to_owned),
                );
                HIDDEN.clone_into(&mut shown);
            }
            this.plain.insert(option.clone(), value.to_owned());
            this.shown.insert(option.clone(), shown);
        }
        this.secrets.retain(|secret| !secret.is_empty());
        this.secrets
            .sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        this
    }

    pub fn shown(&self) -> &Properties {
        &self.shown
    }

    /// The system that an option names. A secret URL shows only its scheme and host.
    pub(super) fn place(&self, option: &str) -> Option<String> {
        let shown = self.shown.get(option).filter(|shown| !shown.is_empty())?;
        if shown != HIDDEN {
            return Some(shown.clone());
        }
        let masked = mask_urls(self.plain.get(option)?, &mut Vec::new());
        let url = reqwest::Url::parse(masked.trim_start_matches("jdbc:")).ok()?;
        Some(format!("{}://{}", url.scheme(), url.host_str()?))
    }

    /// Removes the secrets from a message.
    pub fn hide(&self, text: &str) -> String {
        let secrets = self.secrets.iter().map(|secret| (secret.as_str(), HIDDEN));
        hide_secrets(text, secrets, usize::MAX)
    }

    /// Puts the secrets back into an edited copy of [`Self::shown`].
    pub fn keep(&self, edited: &Properties) -> Result<Properties, KeepError> {
        let changed = edited.keys().chain(self.shown.keys()).find(|option| {
            let new = edited.get(*option);
            new != self.shown.get(*option)
                && !HARMLESS.split(' ').any(|start| option.starts_with(start))
        });
        let restore = |(option, value): (&String, &String)| {
            let option = option.clone();
            if !value.contains(HIDDEN) {
                return Ok((option, value.clone()));
            }
            let stored = self
                .plain
                .get(&option)
                .filter(|_| self.shown.get(&option) == Some(value));
            // A transform may have a secret and a host of its own.
            let family = option.split('.').next().unwrap_or_default();
            let sibling = edited.keys().chain(self.shown.keys()).find(|other| {
                other.starts_with(family) && edited.get(*other) != self.shown.get(*other)
            });
            match (stored, changed.or(sibling)) {
                (None, _) => Err(KeepError::Edited { option }),
                (_, Some(changed)) => Err(KeepError::Redirected {
                    option,
                    changed: changed.clone(),
                }),
                (Some(plain), None) => Ok((option, plain.clone())),
            }
        };
        edited.iter().map(restore).collect()
    }
}

fn has_secret_word(text: &str) -> bool {
    let text = text.to_lowercase().replace('-', ".");
    SECRET_WORDS.split(' ').any(|word| text.contains(word))
}

fn is_secret_option(option: &str) -> bool {
    // Connect doesn't list options with free names, which pass on to a driver or into a request.
    let is_free = [
        "connection.",
        "iceberg.catalog.header.",
        "iceberg.catalog.jdbc.",
    ]
    .iter()
    .any(|start| option.starts_with(start));
    let is_plain = [".url", ".uri", ".user", ".username", ".attempts", ".ms"]
        .iter()
        .any(|end| option.ends_with(end));
    has_secret_word(option)
        || (is_free && !is_plain)
        || (option.ends_with("headers") && !option.starts_with("transforms."))
}

/// True for `host=db password=x`, and for Oracle's `jdbc:oracle:thin:user/password@db`.
fn assigns_secret(value: &str) -> bool {
    let is_login = value.starts_with("jdbc:")
        && value
            .split("://")
            .next()
            .is_some_and(|start| start.contains('@'));
    is_login
        || value
            .rsplit_once(['=', ':'])
            .is_some_and(|(names, _)| has_secret_word(names))
}

/// True for `${env:PASSWORD}`, which only names a secret.
fn is_placeholder(value: &str) -> bool {
    value.starts_with("${") && value.contains(':') && value.find('}') == Some(value.len() - 1)
}

/// Hides the login, the parameters and tokens in the path, and collects what it hides.
fn mask_urls(value: &str, secrets: &mut Vec<String>) -> String {
    let Some((scheme, rest)) = value.split_once("://") else {
        return value.to_owned();
    };
    let mut collect = |secret: &str| {
        secrets.extend([
            secret.to_owned(),
            percent_decode_str(secret).decode_utf8_lossy().into_owned(),
        ]);
    };
    for (name, value) in rest
        .split(['?', ';', '&'])
        .skip(1)
        .filter_map(|parameter| parameter.split_once('='))
    {
        if has_secret_word(name) || (name != "user" && value.len() >= DISTINCT_SECRET_BYTES) {
            collect(value);
        }
    }
    for (login, _) in rest.split("://").filter_map(|url| url.rsplit_once('@')) {
        collect(
            login
                .split_once(':')
                .map_or(login, |(_, password)| password),
        );
    }
    let (login, place) = match rest.rsplit_once('@') {
        // The @ may belong to a parameter, or the ? to a password.
        Some((login, _)) if login.contains(['?', ';']) => return format!("{scheme}://{HIDDEN}"),
        Some((_, place)) => (format!("{HIDDEN}@"), place),
        None => (String::new(), rest),
    };
    let (place, parameters) = place.split_at(place.find(['?', ';']).unwrap_or(place.len()));
    let mut segments: Vec<_> = place.split('/').collect();
    for segment in segments
        .iter_mut()
        .skip(1)
        .filter(|segment| scheme.starts_with("http") && segment.len() > SEGMENT_BYTES_MAX)
    {
        collect(std::mem::replace(segment, HIDDEN));
    }
    let parameters = parameters
        .get(..1)
        .map(|mark| format!("{mark}{HIDDEN}"))
        .unwrap_or_default();
    format!("{scheme}://{login}{}{parameters}", segments.join("/"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_hidden_in_values_and_errors() {
        for (option, value, shown) in [
            ("declared", "s3cr3t", HIDDEN),
            ("database.password", "s3cr3t", HIDDEN),
            ("connection.sslkey", "s3cr3t", HIDDEN),
            ("headers", "X-Key: s3cr3t", HIDDEN),
            ("dsn", "host=db password=s3cr3t", HIDDEN),
            ("url", "redis://app:s3cr%33t@db/1", "redis://[hidden]@db/1"),
            ("url", "http://a:s3cr3t@x,http://b:c@y", "http://[hidden]@y"),
            ("url", "jdbc:x://db;Password=s3cr3t", "jdbc:x://db;[hidden]"),
            ("url", "x://db?user=a@b&password=s3cr3t", "x://[hidden]"),
            (
                "url",
                "https://x/01234567890123456789?k=s3cr3t",
                "https://x/[hidden]?[hidden]",
            ),
        ] {
            let config = SecretConfig::new(&json!({ option: value }), &["declared".to_owned()]);
            assert_eq!(config.shown()[option], shown);
            assert_eq!(config.hide("bad s3cr3t!"), "bad [hidden]!", "{value}");
        }
    }

    #[test]
    fn a_secret_url_names_only_its_host() {
        for url in ["jdbc:x://db/app?password=p", "x://a:p@db:1/app"] {
            let config = SecretConfig::new(&json!({ "url": url }), &["url".to_owned()]);
            assert_eq!(config.place("url").as_deref(), Some("x://db"));
        }
    }

    #[test]
    fn a_kept_secret_cannot_be_redirected() {
        let stored = SecretConfig::new(
            &json!({"url": "x://a:b@db", "password": "p", "transforms.t.token": "t"}),
            &[],
        );
        for (option, value, is_kept) in [
            ("tasks.max", "2", true),
            ("url", "x://evil", false),
            ("url", "x://[hidden]@evil", false),
            ("proxy", "evil", false),
            ("topics", HIDDEN, false),
            ("transforms.t.url", "evil", false),
        ] {
            let mut edited = stored.shown().clone();
            edited.insert(option.to_owned(), value.to_owned());
            let password = stored
                .keep(&edited)
                .ok()
                .map(|kept| kept["password"].clone());
            assert_eq!(password.as_deref(), is_kept.then_some("p"), "{option}");
        }
    }
}
