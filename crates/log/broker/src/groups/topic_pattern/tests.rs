//! Compares with the results of RE2/J 1.8: the names that each pattern matches, or its error.

use super::*;

const NAMES: &str = "a A b aa ab aB aaa a.b a-1 1 - __consumer_offsets";

#[test]
fn patterns_mean_what_they_mean_in_java() {
    for row in include_str!("../../../testdata/topic_patterns.tsv").lines() {
        let (text, expected) = row.split_once('\t').unwrap();
        let result = TopicPattern::new(text).map(|pattern| {
            let matched = NAMES.split(' ').filter(|name| pattern.matches(name));
            matched.fold("=".to_owned(), |all, name| all + " " + name)
        });
        assert_eq!(
            result.unwrap_or_else(|error| error.to_string()),
            expected,
            "{text}"
        );
    }
}

#[test]
fn huge_patterns_are_refused() {
    let deep = "(".repeat(10_000) + &")".repeat(10_000);
    for text in [
        "((a{1000}){1000}){1000}",
        &deep,
        &"a".repeat(PATTERN_BYTES_MAX + 1),
    ] {
        assert_eq!(TopicPattern::new(text).err(), Some(PatternError::TooLarge));
    }
}
