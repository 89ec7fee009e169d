//! Silences. A silenced alert stays visible, but nobody is notified.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Alert;
use super::pattern::matches;

/// Stops the notifications of some alerts for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Silence {
    /// The name of the rule. `*` stands for any text.
    pub rule: String,
    /// The subject. `*` stands for any text.
    pub subject: String,
    /// When the silence ends.
    pub until_ms: i64,
    /// The reason, for colleagues.
    pub comment: String,
}

/// The end of the longest silence that covers the alert.
pub(super) fn until(silences: &[Silence], alert: &Alert, now_ms: i64) -> Option<i64> {
    let covers = |silence: &&Silence| {
        matches(&silence.rule, &alert.rule) && matches(&silence.subject, &alert.subject)
    };
    let ends = silences
        .iter()
        .filter(covers)
        .map(|silence| silence.until_ms);
    ends.max().filter(|until_ms| *until_ms > now_ms)
}
