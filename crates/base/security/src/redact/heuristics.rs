//! Hides a value when in doubt. A wrong match costs little, so these tests are wide.

use std::convert::Infallible;

use mainstem_stdx::{DISTINCT_SECRET_BYTES, HIDDEN};
use percent_encoding::percent_decode_str;

use super::Secrets;
use crate::providers::substitute;

/// Parts of the names of secret options, and of secret parameters inside a value.
const SECRET_WORDS: &str = "passw pwd passphrase secret token credential jaas user.info authorization apikey api.key api_key private accountkey account.key connection.string external.id keystore.key keyfile";
const BLANK: char = '\0';

/// The value of an option as people may see it. Collects what it hides. `is_declared` is true if the option is known to be secret.
pub fn show(option: &str, value: &str, is_declared: bool, secrets: &mut Secrets) -> String {
    let shown = mask_urls(value, secrets);
    // A transform's list of names has no colon, and the headers of its requests do.
    let has_values = option.ends_with("headers") && value.contains(':');
    let is_secret = is_declared || has_values || is_secret_option(option) || assigns_secret(&shown);
    if !is_secret || value.is_empty() || is_placeholder(value) {
        return shown;
    }
    secrets.add(value, HIDDEN);
    if !value.contains("://") {
        // An error may quote only a part, such as the token of `Authorization: Bearer TOKEN`.
        value
            .split([' ', ':', '=', ';', ',', '"', '\''])
            .filter(|part| part.len() >= DISTINCT_SECRET_BYTES && !has_secret_word(part))
            .for_each(|part| secrets.add(part, HIDDEN));
    }
    HIDDEN.to_owned()
}

/// True for whatever looks like a URL, a login or an assignment. For readers who may see no secret at all.
pub fn may_hold_secret(value: &str) -> bool {
    value.contains(['@', '=', ':'])
}

/// Such a value and its parts, because an error may quote only a part of a URL.
pub fn parts(value: &str) -> impl Iterator<Item = &str> {
    let parts = value.split(['/', ':', '@', '?', '&', '=', ' ']);
    parts.chain([value])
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

/// Hides the login, the parameters and the path of an HTTP URL, and collects what it hides. Any path can be the token of a webhook.
pub fn mask_urls(value: &str, secrets: &mut Secrets) -> String {
    let Some((scheme, rest)) = value.split_once("://") else {
        return value.to_owned();
    };
    let mut collect = |secret: &str| {
        secrets.add(secret, HIDDEN);
        secrets.add(&percent_decode_str(secret).decode_utf8_lossy(), HIDDEN);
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
    let place = match place.split_once('/') {
        Some((host, path)) if scheme.starts_with("http") && !is_path_public(path) => {
            // A short segment, such as `api`, is also a word of messages.
            let segments = path.split('/');
            segments
                .filter(|it| it.len() >= DISTINCT_SECRET_BYTES)
                .for_each(&mut collect);
            secrets.add(&format!("{host}/{path}"), &format!("{host}/{HIDDEN}"));
            format!("{host}/{HIDDEN}")
        }
        _ => place.to_owned(),
    };
    let parameters = parameters
        .get(..1)
        .map(|mark| format!("{mark}{HIDDEN}"))
        .unwrap_or_default();
    format!("{scheme}://{login}{place}{parameters}")
}

/// True if it has nothing but slashes and placeholders.
fn is_path_public(path: &str) -> bool {
    star_all(path)
        .chars()
        .zip(path.chars())
        .all(|(shown, own)| shown == own || own == '/')
}

/// Replaces each character by a star. Placeholders stay.
pub fn star_all(value: &str) -> String {
    star_literals(value, stars)
}

/// Hides the tokens that [`mask_urls`] hides, but keeps the length, the names of parameters, and placeholders. The caller must hide a password.
pub fn star_url(url: &str) -> String {
    star_literals(url, |url| {
        let (place, parameters) = url.split_at(url.find(['?', ';']).unwrap_or(url.len()));
        // A placeholder can stand for the scheme and the host.
        let path = if place.contains("://") { 3 } else { 1 };
        let segment = |(index, text): (usize, &str)| match (index, text.rsplit_once('@')) {
            _ if index >= path => stars(text),
            // A login without a password is a token.
            (2, Some((login, host))) if !login.contains(':') => format!("{}@{host}", stars(login)),
            _ => text.to_owned(),
        };
        let parameter = |text: &str| {
            let (name, value) =
                text.split_at(text.find('=').map_or(text.len().min(1), |at| at + 1));
            name.to_owned() + &stars(value)
        };
        let place: Vec<_> = place.split('/').enumerate().map(segment).collect();
        let mut starts: Vec<_> = parameters
            .match_indices(['?', ';', '&'])
            .map(|it| it.0)
            .collect();
        starts.push(parameters.len());
        let parameters = starts
            .windows(2)
            .map(|at| parameter(&parameters[at[0]..at[1]]));
        place.join("/") + &parameters.collect::<String>()
    })
}

fn stars(text: &str) -> String {
    "*".repeat(text.chars().count())
}

/// `star` sees [`BLANK`] for each character of a placeholder, and must keep the number of characters.
fn star_literals(value: &str, star: fn(&str) -> String) -> String {
    let Ok(blanked) = substitute(value, |placeholder| {
        Ok::<_, Infallible>(Some(placeholder.text.chars().map(|_| BLANK).collect()))
    });
    let starred = star(&blanked);
    let all = value.chars().zip(blanked.chars()).zip(starred.chars());
    all.map(|((own, blank), starred)| if blank == BLANK { own } else { starred })
        .collect()
}
