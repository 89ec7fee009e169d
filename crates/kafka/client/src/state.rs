//! Spells the states that Kafka and Kafka Connect report, for people.

/// A state as commands and the console show it: `PreparingRebalance` is `preparing-rebalance`, and `RUNNING` is `running`.
pub fn state_word(reported: &str) -> String {
    let mut word = String::new();
    let mut is_after_lower_case = false;
    for letter in reported.chars() {
        if is_after_lower_case && letter.is_uppercase() {
            word.push('-');
        }
        is_after_lower_case = letter.is_lowercase();
        word.push(letter.to_ascii_lowercase());
    }
    word
}

#[cfg(test)]
mod tests {
    use super::state_word;

    #[test]
    fn states_are_words_in_lower_case() {
        for (reported, word) in [
            ("Stable", "stable"),
            ("PreparingRebalance", "preparing-rebalance"),
            ("RUNNING", "running"),
            ("", ""),
        ] {
            assert_eq!(state_word(reported), word);
        }
    }
}
