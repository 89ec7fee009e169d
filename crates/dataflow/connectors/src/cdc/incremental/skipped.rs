//! The latest signals and tables that incremental snapshots have skipped, each with the reason.

use std::collections::VecDeque;
use std::fmt::Display;

use serde::{Deserialize, Serialize};

use crate::cdc::limits::{LISTED_MAX, PROBLEM_BYTES_MAX};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredSkipped", into = "StoredSkipped")]
pub struct SkippedList(VecDeque<(Skipped, String)>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Skipped {
    /// A table, a pattern of tables, or a signal.
    subject: String,
    /// True if the copy of a table was given up.
    is_incomplete: bool,
}

/// The texts have a field of their own, so that release 0.5 can read them.
#[derive(Serialize, Deserialize)]
struct StoredSkipped {
    problems: VecDeque<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    skipped: Vec<Skipped>,
}

impl SkippedList {
    pub fn add_table(&mut self, table: &str, cause: &dyn Display) {
        self.add(
            table,
            true,
            &format!("its incremental snapshot failed: {cause}"),
        );
    }

    pub fn add_signal(&mut self, subject: &str, cause: &dyn Display) {
        self.add(subject, false, cause);
    }

    fn add(&mut self, subject: &str, is_incomplete: bool, cause: &dyn Display) {
        let subject = format!("{subject:.200}");
        let mut text = format!("{subject}: {cause}");
        text.truncate(text.floor_char_boundary(PROBLEM_BYTES_MAX));
        tracing::warn!("{text}");
        let entry = (
            Skipped {
                subject,
                is_incomplete,
            },
            text,
        );
        self.0.retain(|known| *known != entry);
        if self.0.len() >= LISTED_MAX {
            self.0.pop_front();
        }
        self.0.push_back(entry);
    }

    /// Call it when a table is complete.
    pub fn forget(&mut self, table: &str) {
        self.0.retain(|(skipped, _)| skipped.subject != table);
    }

    /// The problems, each with its remedy.
    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(skipped, text)| {
            let remedy = match skipped.is_incomplete {
                true => "The copy is incomplete. Remove the cause, and send execute-snapshot again",
                false => "Correct the signal, and send it again",
            };
            format!(
                "{text}. {remedy}. A resume-snapshot signal clears this warning, but copies nothing"
            )
        })
    }
}

impl From<SkippedList> for StoredSkipped {
    fn from(list: SkippedList) -> Self {
        let (skipped, problems) = list.0.into_iter().unzip();
        Self { problems, skipped }
    }
}

impl From<StoredSkipped> for SkippedList {
    fn from(StoredSkipped { problems, skipped }: StoredSkipped) -> Self {
        let mut skipped = skipped.into_iter();
        let entry = |text: String| (skipped.next().unwrap_or_else(|| of_old(&text)), text);
        Self(problems.into_iter().map(entry).collect())
    }
}

fn of_old(problem: &str) -> Skipped {
    // Stored text: releases up to 0.5 wrote only the subject, a colon and the cause.
    let (subject, cause) = problem.split_once(": ").unwrap_or_default();
    let is_incomplete = cause.starts_with("its incremental snapshot failed");
    Skipped {
        subject: subject.to_owned(),
        is_incomplete,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn release_5_and_this_one_read_each_other() {
        let mut list = SkippedList::default();
        list.add_table("s.a", &"it is locked");
        list.add_signal("signal 7", &"ignored");
        let texts = json!([
            "s.a: its incremental snapshot failed: it is locked",
            "signal 7: ignored"
        ]);
        assert_eq!(json!(list)["problems"], texts);
        for stored in [json!(list), json!({"problems": texts})] {
            assert_eq!(SkippedList::deserialize(stored).unwrap(), list);
        }
    }
}
