//! The result of a comparison. Reports, the REST API and `--json` have it in this form.

use std::collections::BTreeSet;

use mainstem_client::when::now_ms;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReconcileVerdict {
    Equal,
    Different,
    /// No difference was found, but not everything was compared.
    #[default]
    Unknown,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReconcileOutcome {
    pub verdict: ReconcileVerdict,
    /// The moment that it is about, in milliseconds since 1970.
    pub as_of_ms: i64,
    pub equal: u64,
    /// Keys that changed during the comparison, or that the sink hasn't reached.
    pub in_flight: u64,
    /// Keys whose last record is a dead letter that was given up.
    pub dismissed: u64,
    pub differences: u64,
    /// Some of them, if there are many.
    pub listed: Vec<Difference>,
    pub repaired: u64,
    /// Names the saved rows of a repair.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_id: Option<String>,
    /// After an undo: the rows that are as before the repair again, and those that it has left alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<u64>,
    /// What wasn't compared, and why.
    pub unchecked: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Difference {
    pub table: String,
    pub key: String,
    pub kind: Kind,
    /// The columns of a changed row that differ.
    pub columns: Vec<String>,
    /// The key of its prints.
    #[serde(skip)]
    pub(super) identity: String,
    /// True if its records in several partitions disagree, so they don't show which row is right.
    #[serde(skip)]
    pub(super) is_disputed: bool,
}

/// What is wrong with a row of the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Missing,
    Extra,
    Changed,
    /// Several rows have the key.
    Repeated,
}

impl Difference {
    fn shown(&self) -> (&str, &str, Kind, &[String]) {
        (&self.table, &self.key, self.kind, &self.columns)
    }
}

impl ReconcileOutcome {
    /// Nothing was compared.
    pub fn unknown(cause: impl ToString) -> Self {
        Self {
            as_of_ms: now_ms(),
            unchecked: vec![cause.to_string()],
            ..Self::default()
        }
    }

    /// Unlike the verdict `Equal`, this allows rows that couldn't be compared, if others could.
    pub fn has_compared_without_difference(&self) -> bool {
        match self.verdict {
            ReconcileVerdict::Equal => true,
            ReconcileVerdict::Unknown => self.equal > 0,
            ReconcileVerdict::Different => false,
        }
    }

    /// Passes the texts that may quote a configuration through `hide`.
    #[must_use]
    pub fn hiding(mut self, hide: &dyn Fn(&str) -> String) -> Self {
        self.unchecked
            .iter_mut()
            .for_each(|text| *text = hide(text));
        self
    }

    /// Turns the differences into a doubt, if each of them may be right.
    #[must_use]
    pub fn doubting(mut self, why: &str, may_be_right: impl Fn(&Difference) -> bool) -> Self {
        if self.differences > 0 && self.listed.iter().all(may_be_right) {
            let count = std::mem::take(&mut self.differences);
            self.unchecked.push(format!(
                "keys that differ, but may be right: {count}; {why}"
            ));
            self.decide();
        }
        self
    }

    /// The differences that the preview has shown too. `None` if it had too many to list, and now there are more.
    pub(super) fn agreed(&self, preview: Option<&Self>) -> Option<Vec<Difference>> {
        let mut agreed = self.listed.clone();
        match preview {
            Some(shown) if shown.listed.len() as u64 == shown.differences => {
                let shown = shown
                    .listed
                    .iter()
                    .map(Difference::shown)
                    .collect::<BTreeSet<_>>();
                agreed.retain(|it| shown.contains(&it.shown()));
            }
            Some(shown) if shown.differences < self.differences => return None,
            _ => {}
        }
        Some(agreed)
    }

    /// Keeps a difference for each column, and one without columns, because [`Self::doubting`] sees only the list. The first ones fill the rest.
    pub(super) fn shorten(&mut self, listed_max: usize) {
        let (mut seen, mut rest) = (BTreeSet::new(), Vec::new());
        for difference in std::mem::take(&mut self.listed) {
            let known = seen.len();
            seen.extend(difference.columns.iter().cloned().map(Some));
            seen.extend(difference.columns.is_empty().then_some(None));
            match seen.len() > known {
                true => self.listed.push(difference),
                false => rest.push(difference),
            }
        }
        self.listed.append(&mut rest);
        self.listed.truncate(listed_max);
        self.listed.sort();
    }

    pub(super) fn decide(&mut self) {
        if self.equal + self.differences == 0 && self.in_flight > 0 && self.unchecked.is_empty() {
            self.unchecked
                .push("every row is still in flight".to_owned());
        }
        self.verdict = match (self.differences, &self.unchecked[..]) {
            (1.., _) => ReconcileVerdict::Different,
            (0, []) => ReconcileVerdict::Equal,
            (0, _) => ReconcileVerdict::Unknown,
        };
    }

    /// Keeps the differences that an earlier round has found too. The others count as in flight.
    pub(super) fn confirm(&mut self, earlier: &Self) {
        let is_whole = |it: &Self| it.listed.len() as u64 == it.differences;
        if !is_whole(self) || !is_whole(earlier) {
            return;
        }
        let known = earlier
            .listed
            .iter()
            .map(|it| (&it.table, &it.key))
            .collect::<BTreeSet<_>>();
        self.listed
            .retain(|it| known.contains(&(&it.table, &it.key)));
        self.in_flight += self.differences - self.listed.len() as u64;
        self.differences = self.listed.len() as u64;
        self.decide();
    }
}
