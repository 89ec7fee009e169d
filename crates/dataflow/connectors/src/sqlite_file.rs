//! The file of a SQLite database, which the JDBC sink and an Iceberg catalog name by a URL.

use mainstem_plugin::InvalidOption;

/// The path in a URL, after `jdbc:sqlite:`.
pub(crate) fn read(option: &str, rest: &str) -> Result<String, InvalidOption> {
    let file = rest.strip_prefix("file:").unwrap_or(rest);
    if file.is_empty() || file.starts_with(':') || file.contains('?') {
        return Err(InvalidOption::new(
            option,
            "expected jdbc:sqlite:FILE, with a file on disk and without parameters",
        ));
    }
    Ok(file.to_owned())
}
