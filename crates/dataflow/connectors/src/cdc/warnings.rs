//! Texts for the status of a task.

use std::collections::BTreeSet;

use mainstem_plugin::Config;

use super::limits::LISTED_MAX;

/// The first few warnings about records. Each is logged once, and stays until the task restarts.
#[derive(Default)]
pub struct Warnings(BTreeSet<String>);

impl Warnings {
    pub fn extend(&mut self, warnings: impl IntoIterator<Item = String>) {
        for warning in warnings {
            if self.0.len() < LISTED_MAX && !self.0.contains(&warning) {
                tracing::warn!("{warning}");
                self.0.insert(warning);
            }
        }
    }

    /// The text of the status: `others`, then these, one on each line.
    pub fn after<'a>(&'a self, others: impl IntoIterator<Item = &'a String>) -> Option<String> {
        let all = Vec::from_iter(others.into_iter().chain(&self.0).map(String::as_str));
        (!all.is_empty()).then(|| all.join("\n"))
    }
}

/// Reads an option of the runtime, which a connector's own options don't list.
pub fn repairs_drift(config: &Config) -> bool {
    let options = config.with_prefix("drift.repair.");
    (options.get("enabled")).is_none_or(|it| it.eq_ignore_ascii_case("true"))
}

/// The first few names, for a message.
pub fn list(names: &[String]) -> String {
    match names.len().saturating_sub(LISTED_MAX) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..LISTED_MAX].join(", ")),
    }
}

/// What a source of SQL advises if its database isn't provably the one whose rows it has.
pub fn confirmation(position: &str) -> String {
    format!(
        "The source keeps its rows. To replace them with those of this database, run CREATE OR REPLACE SOURCE with the option snapshot.abandon.position = '{position}'"
    )
}
