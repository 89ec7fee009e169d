//! A test runs the examples of every page, unless the page says why it can't.

use super::Finding;

/// The test that follows the pages.
pub(super) const RUNNER: &str = "crates/mainstem/tests/it/examples.rs";
const EXCUSE: &str = "<!-- No test runs these examples: ";
/// A block without a language may hold commands, too.
const LANGUAGES: [&str; 6] = ["sh", "sql", "bash", "shell", "console", ""];

/// `runner` is the source of [`RUNNER`].
pub(super) fn check(document: &str, text: &str, runner: &str) -> Option<Finding> {
    if runner.contains(&format!("\"{document}\"")) || text.contains(EXCUSE) {
        return None;
    }
    let lines = (1..).zip(text.lines());
    let fences =
        lines.filter_map(|(number, line)| Some((number, line.trim().strip_prefix("```")?)));
    let (number, _) = fences
        .step_by(2)
        .find(|(_, opening)| LANGUAGES.contains(&opening.trim_end_matches(" skip")))?;
    let what = format!(
        "no test runs this example; add the page to {RUNNER}, or write in it: {EXCUSE}REASON -->"
    );
    Some(Finding::new(format!("{document}:{number}"), what))
}
