//! Suggests the name that a user probably meant.

/// The name closest to `wanted`, if at most two characters and half of the word differ.
pub fn nearest<'a>(wanted: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    names
        .into_iter()
        .map(|name| (distance(wanted, name), name))
        .filter(|(distance, _)| *distance <= 2.min(wanted.chars().count() / 2))
        .min()
        .map(|(_, name)| name)
}

/// The Levenshtein distance: how many insertions, deletions and replacements turn one word into the other.
fn distance(from: &str, to: &str) -> usize {
    let to: Vec<char> = to.chars().collect();
    let mut row: Vec<usize> = (0..=to.len()).collect();
    for (at, character) in from.chars().enumerate() {
        let mut diagonal = row[0];
        row[0] = at + 1;
        for (to_at, other) in to.iter().enumerate() {
            let replaced = diagonal + usize::from(character != *other);
            diagonal = row[to_at + 1];
            row[to_at + 1] = replaced.min(row[to_at] + 1).min(diagonal + 1);
        }
    }
    row[to.len()]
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
