//! Reads YAML that people wrote. An error names the line, and suggests the key that a typo stands for.

use mainstem_stdx::nearest;
use serde::de::DeserializeOwned;
use serde_saphyr::Error;

/// Why a text isn't the expected YAML.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {message}")]
pub struct YamlError {
    /// The line, from 1.
    pub line: u64,
    /// The mistake.
    pub message: String,
}

/// Parses one document. Only types with `deny_unknown_fields` reject unknown keys.
pub fn parse<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    serde_saphyr::from_str(text).map_err(|error| YamlError {
        line: error.location().map_or(1, |location| location.line()),
        message: message(error.without_snippet()),
    })
}

fn message(error: &Error) -> String {
    match error {
        Error::SerdeUnknownField {
            field, expected, ..
        } => unknown("key", field, expected),
        Error::SerdeUnknownVariant {
            variant, expected, ..
        } => unknown("value", variant, expected),
        other => {
            let text = other.to_string();
            text.rsplit_once(" at line ")
                .map_or(&*text, |(message, _)| message)
                .to_owned()
        }
    }
}

fn unknown(what: &str, found: &str, expected: &[&str]) -> String {
    match nearest(found, expected.iter().copied()) {
        Some(near) => format!("unknown {what} {found:?}; did you mean {near:?}?"),
        None => format!(
            "unknown {what} {found:?}; write one of {}",
            expected.join(", ")
        ),
    }
}
