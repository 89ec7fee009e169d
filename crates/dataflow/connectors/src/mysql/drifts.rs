//! Why the copies of tables may differ, and how the history stores that.

use std::collections::BTreeMap;

use mainstem_plugin::DriftKind;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Drift {
    pub kind: DriftKind,
    pub cause: String,
}

impl Drift {
    pub fn new(kind: DriftKind, cause: impl Into<String>) -> Self {
        let cause = cause.into();
        Self { kind, cause }
    }

    pub fn rows(cause: impl Into<String>) -> Self {
        Self::new(DriftKind::Rows, cause)
    }

    pub fn columns(cause: impl Into<String>) -> Self {
        Self::new(DriftKind::Columns, cause)
    }

    pub fn another_key() -> Self {
        Self::new(DriftKind::Key, "it has another key")
    }

    pub fn cascades() -> Self {
        Self::new(
            DriftKind::Cascades,
            "the binlog may lack the changes that a foreign key cascades",
        )
    }
}

/// By the name of the table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredDrifts", into = "StoredDrifts")]
pub struct Drifts(pub BTreeMap<String, Drift>);

/// The kinds have a field of their own, so that release 0.5 can read the causes.
#[derive(Serialize, Deserialize)]
struct StoredDrifts {
    drifts: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    drift_kinds: BTreeMap<String, DriftKind>,
}

impl From<Drifts> for StoredDrifts {
    fn from(Drifts(all): Drifts) -> Self {
        Self {
            drift_kinds: all
                .iter()
                .map(|(table, it)| (table.clone(), it.kind))
                .collect(),
            drifts: all
                .into_iter()
                .map(|(table, it)| (table, it.cause))
                .collect(),
        }
    }
}

impl From<StoredDrifts> for Drifts {
    fn from(
        StoredDrifts {
            drifts,
            drift_kinds,
        }: StoredDrifts,
    ) -> Self {
        let drift = |(table, cause): (String, String)| {
            let kind = drift_kinds
                .get(&table)
                .copied()
                .unwrap_or_else(|| old_kind(&cause));
            (table, Drift { kind, cause })
        };
        Self(drifts.into_iter().map(drift).collect())
    }
}

fn old_kind(cause: &str) -> DriftKind {
    match cause {
        "it has another key" => DriftKind::Key,
        "the binlog may lack the changes that a foreign key cascades" => DriftKind::Cascades,
        // Stored text: releases up to 0.5 wrote no kind, but each of their causes about columns has this word.
        _ if cause.contains("column") => DriftKind::Columns,
        _ => DriftKind::Rows,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn drifts_of_release_5_get_their_kinds() {
        for drift in [
            Drift::another_key(),
            Drift::cascades(),
            Drift::columns("its column a has another type"),
            Drift::rows("another table replaced it"),
        ] {
            let read = Drifts::deserialize(json!({"drifts": {"d.t": drift.cause}}));
            assert_eq!(read.unwrap().0["d.t"], drift);
        }
    }

    #[test]
    fn a_stored_kind_counts_whatever_the_cause_says() {
        let stored = json!({"drifts": {"d.t": "it was renamed from d.columns"}, "drift_kinds": {"d.t": "rows"}});
        let read = Drifts::deserialize(&stored).unwrap();
        assert_eq!(read.0["d.t"].kind, DriftKind::Rows);
        assert_eq!(json!(read), stored);
    }
}
