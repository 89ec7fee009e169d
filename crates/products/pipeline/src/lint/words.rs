//! What the English words in a name suggest. These are guesses, so their rules only warn.

pub(super) const STAGES: &str = "raw staging clean curated serving internal";
pub(super) const CATCH_ALLS: &str =
    "all events event everything data messages misc general stream bus main";
pub(super) const CATEGORIES: &str = "status state type kind category country region currency level severity gender language source version flag env environment";
pub(super) const TIMES: &str = "time timestamp ts at date day hour minute";
const IRREGULAR_PAST: &str = "paid sent sold bought built made lost won found left held kept seen shown taken given written withdrawn frozen broken chosen begun done spent met hidden forgotten undone set reset read put split hit shut run";
const COMMANDS: &str = "create delete send get set add remove cancel make do notify mark";
const NOT_PAST: &str = "feed speed seed need proceed exceed embed red bed";

pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Example: `order` and `placed` for `OrderPlaced`, `order.placed.v2` and `ORDER_PLACED`.
pub(super) fn split(name: &str) -> Vec<String> {
    let (mut spaced, mut after_lower) = (String::new(), false);
    for character in name.chars() {
        if after_lower && character.is_uppercase() {
            spaced.push(' ');
        }
        after_lower = character.is_lowercase();
        spaced.extend(character.to_lowercase());
    }
    let words = spaced.split(|c: char| !c.is_alphanumeric());
    words
        .filter(|word| !word.is_empty() && !is_version(word))
        .map(str::to_owned)
        .collect()
}

pub(super) fn is_version(word: &str) -> bool {
    word.strip_prefix('v')
        .is_some_and(|number| number.parse::<u32>().is_ok())
}

/// True for `OrderPlaced` and `UserSignedUp`, but not for `DeleteExpiredCarts`.
pub(super) fn is_fact(event: &str) -> bool {
    let is_past = |word: &String| {
        (word.ends_with("ed") && !is_in(NOT_PAST, word)) || is_in(IRREGULAR_PAST, word)
    };
    match &split(event)[..] {
        [] => false,
        [only] => is_past(only),
        [first, rest @ ..] => !is_in(COMMANDS, first) && rest.iter().any(is_past),
    }
}
