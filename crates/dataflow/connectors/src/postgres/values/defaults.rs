//! Reads the default of a column from the expression that the catalog prints.

/// The text of a constant such as `'a'::text` or `5`, or `computed` for a call of a function. `None` for other expressions.
pub fn text(sql: &str, computed: &str) -> Option<String> {
    if let Some(quoted) = sql.strip_prefix('\'') {
        let (text, _cast) = quoted.rsplit_once('\'')?;
        return Some(text.replace("''", "'"));
    }
    let is_word = |text: &str| {
        !text.is_empty()
            && text
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "_.".contains(c))
    };
    let call = sql.strip_prefix('(').unwrap_or(sql).split_once('(');
    if call.is_some_and(|(name, _)| is_word(name))
        || sql.starts_with("CURRENT_")
        || sql.starts_with("LOCALTIME")
    {
        return Some(computed.to_owned());
    }
    is_word(sql).then(|| sql.to_owned())
}
