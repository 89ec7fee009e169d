//! Finds code that searches a message for fixed words. Such code breaks silently when somebody rewords the message.
//!
//! It finds only the plain cases: a value with a name such as `cause`, and a literal or a constant as the pattern.

use super::Finding;

/// The names of values that hold messages.
const MESSAGES: &str = "cause doubt error failure hint loss message note problem reason refusal trace warning what why";
const SEARCHES: &str = "contains starts_with ends_with strip_prefix strip_suffix split_once rsplit_once trim_end_matches includes startsWith endsWith";
/// A comment that starts like this allows a search in the next lines: in another system's message, or in a stored form without a kind.
const EXCUSES: [&str; 2] = ["// Foreign text: ", "// Stored text: "];
const EXCUSED_LINES: usize = 3;

pub(super) fn check(path: &str, source: &str) -> Vec<Finding> {
    let exempt = [
        "/tests/",
        "/tests.rs",
        "/examples/",
        "/xtask/",
        ".test.",
        "/e2e/",
    ];
    if exempt.iter().any(|part| path.contains(part)) {
        return Vec::new();
    }
    let product = source
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let lines = Vec::from_iter(product.lines().map(str::trim));
    let is_excused = |at: usize| {
        let mut before = lines[at.saturating_sub(EXCUSED_LINES)..at].iter();
        before.any(|line| EXCUSES.iter().any(|it| line.starts_with(it)))
    };
    let found = (0..lines.len()).filter(|at| {
        // The formatter may put a call on a line of its own.
        let receiver = at.checked_sub(1).map_or("", |before| lines[before]);
        searches(receiver, lines[*at]) && !is_excused(*at)
    });
    let what = "don't search our own message; give it a kind, or say in a comment \"Foreign text: \" or \"Stored text: \" and why";
    found
        .map(|at| Finding::new(format!("{path}:{}", at + 1), what))
        .collect()
}

fn searches(previous: &str, line: &str) -> bool {
    let is_search = |(at, _): (usize, &str)| {
        let Some((method, pattern)) = line[at + 1..].split_once('(') else {
            return false;
        };
        let receiver = if at == 0 { previous } else { &line[..at] };
        SEARCHES.split(' ').any(|it| it == method) && is_message(receiver) && is_fixed(pattern)
    };
    !line.starts_with("//") && line.match_indices('.').any(is_search)
}

fn is_message(receiver: &str) -> bool {
    let receiver = receiver
        .trim_end_matches(".to_string()")
        .trim_end_matches('?');
    let name = receiver.rsplit(|it: char| !it.is_alphanumeric()).next();
    MESSAGES.split(' ').any(|it| Some(it) == name)
}

/// True for a string literal, and for a constant such as `Self::RECOVERED`.
fn is_fixed(pattern: &str) -> bool {
    let argument = pattern.split(')').next().unwrap_or_default();
    let name = argument.rsplit("::").next().unwrap_or_default();
    pattern.starts_with('"')
        || (name.len() > 1 && name.chars().all(|it| it.is_ascii_uppercase() || it == '_'))
}
