//! Finds secrets that are written in files, and keeps them out of diagnostics.
//!
//! The console hides a value when in doubt. Here a match refuses the pipeline, so the test is narrower: `token.url` is no secret.

use mainstem_monitor::connect::secrets::SecretConfig;
use mainstem_sql::hide_passwords;
use mainstem_stdx::HIDDEN;
use serde_json::Value;

use crate::limits::SHOWN_PROBLEMS;

pub(crate) const PROBLEM: &str = "this line has a secret in plain text";
/// The endings of secret names, without punctuation.
const SECRET_NAMES: &str = "password passwd pwd passphrase secret token credential credentials authorization userinfo apikey privatekey secretkey secretaccesskey accountkey keystorekey";
const QUOTES_AND_SPACE: [char; 4] = ['"', '\'', ' ', '\t'];

/// The secrets that were found.
#[derive(Default)]
pub(crate) struct Found(Vec<String>);

impl Found {
    /// Whether an option has a secret, and not only a reference to one.
    pub(crate) fn check(&mut self, option: &str, value: &str) -> bool {
        let is_whole =
            is_secret_name(option) && !value.is_empty() && replace_references(value, "") == value;
        let is_secret = is_whole || assigns_secret(value) || has_url_password(value);
        if is_secret && self.0.len() < SHOWN_PROBLEMS {
            self.0.push(value.to_owned());
        }
        is_secret
    }

    /// A function that removes them from a text.
    pub(crate) fn hider(&self) -> impl Fn(&str) -> String {
        let options = self
            .0
            .iter()
            .enumerate()
            .map(|(at, value)| (format!("secret.{at}"), value.as_str()));
        let config = SecretConfig::new(&options.collect::<Value>(), &[]);
        move |text| config.hide(text)
    }
}

/// True for `host=db password=x` and for `Authorization: Bearer x`.
pub(crate) fn assigns_secret(text: &str) -> bool {
    // A `;` stands for each reference, so that the next word isn't taken for the value.
    let literal = replace_references(text, ";");
    assignments(&literal).any(|at| {
        let value = without_scheme(literal[at..].trim_start_matches(QUOTES_AND_SPACE));
        !value.is_empty() && !value.starts_with(['&', ';', ','])
    })
}

/// True for a line of YAML with a comment such as `# password: x`. A sentence such as `# Get a token: ask us` has no secret.
pub(crate) fn has_commented_secret(line: &str) -> bool {
    let whole = line.trim_start().strip_prefix('#');
    let Some(comment) = whole.or_else(|| Some(line.split_once(" #")?.1)) else {
        return false;
    };
    let comment = comment.trim_start_matches(['#', '-', ' ', '\t']).trim_end();
    let is_setting = comment
        .split(' ')
        .next()
        .is_some_and(|first| first.contains([':', '=']));
    let ends_with_value = assignments(comment).any(|at| !comment[at..].trim_start().contains(' '));
    assigns_secret(comment) && (is_setting || ends_with_value)
}

pub(crate) fn has_url_password(text: &str) -> bool {
    let literal = replace_references(text, "");
    hide_passwords(&literal) != literal
}

/// A line without secrets. It works on the text, because the file may not parse.
pub(crate) fn shown_line(text: &str, number: usize) -> Option<String> {
    let mut lines: Vec<_> = text.lines().take(number).collect();
    let line = lines
        .pop()
        .filter(|line| lines.len() + 1 == number && !line.trim().is_empty())?;
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut depth = indent(line);
    // The line may continue a secret that starts further up.
    for above in lines.iter().rev().filter(|above| !above.trim().is_empty()) {
        if indent(above) < depth && assignments(above).next().is_some() {
            return None;
        }
        depth = depth.min(indent(above));
    }
    let line = line.trim();
    // A broken URL may lack its `@`, so a port is hidden too.
    let login = line
        .split_once("://")
        .and_then(|(_, url)| Some(line.len() - url.split_once(':')?.1.len()));
    let start = assignments(line).chain(login).min();
    Some(start.map_or_else(|| line.to_owned(), |at| format!("{} {HIDDEN}", &line[..at])))
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_lowercase().replace(['.', '-', '_'], "");
    SECRET_NAMES.split(' ').any(|end| name.ends_with(end))
}

/// Where the values of `password=` and `token:` start.
fn assignments(text: &str) -> impl Iterator<Item = usize> {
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
