//! The names of indexes.

use std::sync::Arc;

use mainstem_plugin::BadRecord;

use super::limits::INDEX_BYTES_MAX;

/// The result is safe in a URL.
pub fn of(topic: &str) -> Result<Arc<str>, BadRecord> {
    let name = topic
        .strip_prefix(['-', '_'])
        .unwrap_or(topic)
        .to_lowercase();
    let is_valid = name.len() <= INDEX_BYTES_MAX
        && !matches!(name.as_str(), "" | "." | "..")
        && !name.starts_with(['-', '_'])
        && name
            .chars()
            .all(|letter| letter.is_alphanumeric() || "._-".contains(letter));
    match is_valid {
        true => Ok(name.into()),
        false => Err(BadRecord::new(format!(
            "\"{topic}\" can't name an index; rename it with the transform RegexRouter"
        ))),
    }
}
