//! Finds what is surely a secret. A match refuses a user's file, so these tests are narrow: `token.url` is no secret.

use super::hide_passwords;

/// The endings of secret names, without punctuation.
const SECRET_NAMES: &str = "password passwd pwd passphrase secret token credential credentials authorization userinfo apikey privatekey secretkey secretaccesskey accountkey keystorekey";
const QUOTES_AND_SPACE: [char; 4] = ['"', '\'', ' ', '\t'];

/// Whether an option has a secret, and not only a reference to one.
pub fn is_secret(option: &str, value: &str) -> bool {
    let is_whole =
        is_secret_name(option) && !value.is_empty() && replace_references(value, "") == value;
    is_whole || assigns_secret(value) || has_url_password(value)
}

/// True for `host=db password=x` and for `Authorization: Bearer x`.
pub fn assigns_secret(text: &str) -> bool {
    // A `;` stands for each reference, so that the next word isn't taken for the value.
    let literal = replace_references(text, ";");
    assignments(&literal).any(|at| {
        let value = without_scheme(literal[at..].trim_start_matches(QUOTES_AND_SPACE));
        !value.is_empty() && !value.starts_with(['&', ';', ','])
    })
}

/// True if a URL in the text has a password, and not only a reference to one.
pub fn has_url_password(text: &str) -> bool {
    let literal = replace_references(text, "");
    hide_passwords(&literal) != literal
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['.', '-', '_'], "");
    SECRET_NAMES.split(' ').any(|end| name.ends_with(end))
}

/// Where the values of `password=` and `token:` start.
pub fn assignments(text: &str) -> impl Iterator<Item = usize> {
    let mut end = 0;
    text.split_inclusive([':', '=']).filter_map(move |part| {
        end += part.len();
        let name = part
            .strip_suffix([':', '='])?
            .trim_end_matches(QUOTES_AND_SPACE);
        is_secret_name(name).then_some(end)
    })
}

fn without_scheme(value: &str) -> &str {
    let mut schemes = ["Bearer ", "Basic ", "ApiKey "].into_iter();
    schemes
        .find_map(|scheme| value.strip_prefix(scheme))
        .unwrap_or(value)
}

fn replace_references(text: &str, with: &str) -> String {
    let mut parts = text.split("${");
    let mut literal = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let reference = part.split_once('}').filter(|(name, _)| name.contains(':'));
        literal.extend(reference.map_or(["${", part], |(_, after)| [with, after]));
    }
    literal
}
