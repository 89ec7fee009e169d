//! Suggests the name that a user probably meant.

/// The name closest to `wanted`, if at most two characters and half of the word differ.
pub fn nearest<'a>(wanted: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    names
        .into_iter()
        .map(|name| (strsim::levenshtein(wanted, name), name))
        .filter(|(distance, _)| *distance <= 2.min(wanted.chars().count() / 2))
        .min()
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::nearest;

    #[test]
    fn only_close_names_are_suggested() {
        let names = ["orders", "payments"];
        assert_eq!(nearest("order", names), Some("orders"));
        assert_eq!(nearest("ordres", names), Some("orders"));
        assert_eq!(nearest("clicks", names), None);
        assert_eq!(nearest("ada", ["id"]), None);
    }
}
