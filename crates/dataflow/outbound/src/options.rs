//! The options that the HTTP sink and functions share: headers, retries, timeouts, logins and TLS.

use mainstem_plugin::OptionType::{self, Choice, Int, List, Password};
use mainstem_plugin::{Config, InvalidOption, OptionDef};
use reqwest::header::{CONTENT_LENGTH, HeaderMap, HeaderName, HeaderValue, TRANSFER_ENCODING};

const TEXT: OptionType = OptionType::String;
pub(crate) const TOKEN_URL: &str = "oauth2.token.url";

/// See [`crate::tls::connector`].
pub(crate) const STORES: [&str; 5] = [
    "https.ssl.truststore.location",
    "https.ssl.truststore.password",
    "https.ssl.keystore.location",
    "https.ssl.keystore.password",
    "https.ssl.key.password",
];

pub const SHARED: &[OptionDef] = &[
    OptionDef::optional(
        "headers",
        TEXT,
        "Headers for each request, as `NAME:VALUE`.",
    ),
    OptionDef::optional(
        "sensitive.headers",
        Password,
        "More headers, which are secret.",
    ),
    OptionDef::optional(
        "header.separator",
        TEXT,
        "The text between two headers. By default, a vertical bar.",
    ),
    OptionDef::new(
        "retry.on.status.codes",
        List,
        "408,409,425,429,500-",
        "The statuses that are retried until they pass, as numbers and ranges.",
    ),
    OptionDef::new(
        "max.retries",
        Int(0, 1000),
        "5",
        "Retries before the status shows the error. Retries continue after that.",
    ),
    OptionDef::new(
        "retry.backoff.ms",
        Int(0, 86_400_000),
        "200",
        "The pause before the first retry. It doubles up to 10 seconds.",
    ),
    OptionDef::new(
        "http.connect.timeout.ms",
        Int(1, 600_000),
        "30000",
        "How long to wait for a connection.",
    ),
    OptionDef::new(
        "http.request.timeout.ms",
        Int(1, 600_000),
        "30000",
        "How long a request may take.",
    ),
    OptionDef::new(
        "auth.type",
        Choice(&["NONE", "BASIC", "OAUTH2"]),
        "NONE",
        "How to log in. `OAUTH2` uses client credentials.",
    ),
    OptionDef::optional("connection.user", TEXT, "The user for `BASIC`."),
    OptionDef::optional("connection.password", Password, "The password for `BASIC`."),
    OptionDef::optional(
        TOKEN_URL,
        TEXT,
        "Where to get a token. After a 401, the task gets a new one.",
    ),
    OptionDef::optional("oauth2.client.id", TEXT, "The client's id."),
    OptionDef::optional("oauth2.client.secret", Password, "The client's secret."),
    OptionDef::optional("oauth2.client.scope", TEXT, "The scope to ask for."),
    OptionDef::new(
        "oauth2.client.auth.mode",
        Choice(&["header", "url"]),
        "header",
        "`url` sends id and secret in the form.",
    ),
    OptionDef::new(
        "oauth2.token.property",
        TEXT,
        "access_token",
        "The field of the response that has the token.",
    ),
    OptionDef::optional(
        STORES[0],
        TEXT,
        "A PEM, PKCS#12 or JKS file that replaces the system's CA certificates.",
    ),
    OptionDef::optional(STORES[1], Password, "The password of the truststore."),
    OptionDef::optional(
        STORES[2],
        TEXT,
        "A file with the client's key and certificate.",
    ),
    OptionDef::optional(STORES[3], Password, "The password of the keystore."),
    OptionDef::optional(STORES[4], Password, "The password of its key."),
];

/// These options, and then the shared ones.
pub const fn after<const N: usize>(own: &[OptionDef]) -> [OptionDef; N] {
    let mut all = [SHARED[0]; N];
    let (first, second) = all.split_at_mut(own.len());
    first.copy_from_slice(own);
    second.copy_from_slice(SHARED);
    all
}

pub fn check(config: &Config) -> Result<(), InvalidOption> {
    headers(config)?;
    if config.text("auth.type") == "OAUTH2" {
        crate::http::base_url(TOKEN_URL, config.text(TOKEN_URL))?;
    }
    Ok(())
}

/// The headers that are the same in each request.
pub(crate) fn headers(config: &Config) -> Result<HeaderMap, InvalidOption> {
    let separator = config
        .get("header.separator")
        .filter(|it| !it.is_empty())
        .unwrap_or("|");
    let mut headers = HeaderMap::new();
    for option in ["headers", "sensitive.headers"] {
        for text in config.text(option).split_terminator(separator) {
            let added = header(text).and_then(|(name, value)| headers.try_append(name, value).ok());
            let expected =
                "expected NAME:VALUE on one line, and no header that Mainstem sets itself";
            added.ok_or_else(|| InvalidOption::new(option, expected))?;
        }
    }
    Ok(headers)
}

fn header(text: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = text.split_once(':')?;
    let name: HeaderName = name.trim().parse().ok()?;
    // As text, a value could have only ASCII.
    let mut value = HeaderValue::from_bytes(value.trim().as_bytes()).ok()?;
    value.set_sensitive(true);
    let is_ours = name == CONTENT_LENGTH || name == TRANSFER_ENCODING || name == "idempotency-key";
    (!is_ours).then_some((name, value))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_header_may_have_utf8_but_no_line_break() {
        let (_, value) = super::header("X-Shop: Zürich").unwrap();
        assert_eq!(value.as_bytes(), "Zürich".as_bytes());
        assert!(super::header("X-Shop: a\r\nb").is_none());
    }
}
