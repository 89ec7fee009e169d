//! What is known about the table of one topic, and the drifts that a newer look at it shows.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::postgres::drift::Drift;
use crate::postgres::facts::{ColumnFacts, Facts};
use crate::postgres::settings::Settings;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) facts: Facts,
    /// The columns of the record key. `None` before the first event.
    pub(super) key: Option<Vec<String>>,
    /// The transaction of the last truncate in the stream.
    pub(super) truncated_by: Option<u32>,
    /// The transaction that caused [`Drift::Rewritten`]. A lagging stream may still show that it was a truncate.
    pub(super) rewritten_by: Option<u32>,
    pub(super) is_gone: bool,
    pub(super) drifts: BTreeSet<Drift>,
    /// The drifts that the running incremental snapshot repairs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) repairing: BTreeSet<Drift>,
    /// True if [`Drift::Columns`] may have changed the values of the key.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_stale_keys: bool,
    /// Counts the events that have caused a drift, because a comparison covers only those before it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) events: u64,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "Serde passes a reference"
)]
fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// A table as the stream had it at a change.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sighting {
    pub oid: u32,
    /// `None` if the table had a name that isn't captured.
    pub topic: Option<String>,
    pub key: Vec<String>,
    pub columns: Vec<String>,
    /// The partition that had the row.
    pub part: Option<u32>,
    /// The transaction, if the change is a truncate.
    pub truncated_by: Option<u32>,
}

impl Entry {
    pub(super) fn new(settings: &Settings, facts: Facts) -> Self {
        let mut entry = Self {
            facts,
            ..Self::default()
        };
        entry.judge(settings);
        entry
    }

    pub(super) fn flag(&mut self, drift: Drift, applies: bool) {
        if applies {
            self.drifts.insert(drift);
            self.repairing.remove(&drift);
            self.events += 1;
        }
    }

    pub(super) fn can_overwrite(&self, drift: Drift) -> bool {
        drift.is_overwritable() && !self.has_stale_keys && !self.facts.has_hidden_key
    }

    /// Keeps only what shows, if a table comes back, that the topic isn't empty. SQL goes on using the topic's key, so a repair under another key
    /// would delete every row.
    pub(super) fn leave(&mut self, settings: &Settings) {
        self.drifts.retain(|it| *it == Drift::OtherKey);
        *self = Self {
            key: self.key.take().filter(|_| settings.tables_topic.is_some()),
            drifts: std::mem::take(&mut self.drifts),
            facts: Facts {
                oid: self.facts.oid,
                ..Facts::default()
            },
            is_gone: true,
            ..Self::default()
        };
    }

    /// Flags what is wrong with the table as it is.
    pub(super) fn judge(&mut self, settings: &Settings) {
        let facts = &self.facts;
        let is_missed = |code| code != 't' && !settings.skips(code);
        let findings = [
            (Drift::Omitted, facts.omitted.chars().any(is_missed)),
            (Drift::Deferrable, facts.is_deferrable),
            (Drift::PartitionKey, facts.has_unfit_partition),
            (
                Drift::Unlogged,
                facts.parts.values().any(|part| !part.is_logged),
            ),
        ];
        for (drift, applies) in findings {
            self.flag(drift, applies && !self.drifts.contains(&drift));
        }
    }

    pub(super) fn update(&mut self, settings: &Settings, facts: Facts) {
        let old = std::mem::replace(&mut self.facts, facts);
        if old.oid != self.facts.oid {
            self.flag(Drift::Replaced, true);
        } else if self.is_gone {
            self.flag(Drift::Interrupted, true);
        } else {
            self.compare(old);
        }
        self.is_gone = false;
        self.judge(settings);
    }

    fn compare(&mut self, old: Facts) {
        let new = &self.facts;
        let kept = |oid: &u32| {
            let (old, new) = (old.parts.get(oid)?, new.parts.get(oid)?);
            (old.link == new.link).then_some((old, new))
        };
        let mut parts = new.parts.iter();
        let is_attached =
            parts.any(|(oid, part)| kept(oid).is_none() && part.is_attached && !part.is_empty);
        let is_detached = old.parts.keys().any(|oid| kept(oid).is_none());
        let rewritten_by = (new.parts.keys().filter_map(kept))
            .filter(|(old, new)| old.storage != new.storage)
            .map(|(_, new)| new.altered_by)
            .find(|transaction| Some(*transaction) != self.truncated_by);
        // If the stream would show a truncate, then the rewrite is a VACUUM FULL or an ALTER TABLE.
        let hides_truncates = new.omitted.contains('t') || !new.parts.contains_key(&new.oid);
        // A publication of all tables or of a schema lets a table be unlogged for a while.
        let may_have_been_unlogged = new.parts.values().any(|part| part.is_rebuilt);
        let mut changed = new.columns.iter().filter(|&(name, column)| {
            let is_rewritten = rewritten_by.is_some();
            match old.columns.get(name) {
                Some(was) if was.number != column.number => true,
                // A virtual column gets other values without a rewrite.
                Some(was) => {
                    (is_rewritten || was.is_generated) && was.altered_by != column.altered_by
                }
                None => {
                    is_rewritten
                        || column.is_filled
                        || column.is_generated
                        || column.number <= old.width
                }
            }
        });
        let is_dropped = |(name, was): (&String, &ColumnFacts)| {
            was.number != 0 && !new.columns.contains_key(name)
        };
        let has_other_hashes = new.has_hidden_key && old.columns.iter().any(is_dropped);
        let has_other_values = has_other_hashes || changed.clone().next().is_some();
        self.has_stale_keys |=
            changed.any(|(name, _)| self.key.iter().any(|key| key.contains(name)));
        let mut labels = new.labels.iter();
        let is_relabelled =
            labels.any(|(oid, label)| old.labels.get(oid).is_some_and(|was| was != label));
        // With a full identity, PostgreSQL accepts changes while the key is missing or deferrable.
        let was_keyless = old.constraint.is_some()
            && old.constraint != new.constraint
            && (old.has_full_identity || new.has_full_identity);
        let findings = [
            (
                Drift::PublicationAltered,
                old.publication != new.publication,
            ),
            (Drift::Interrupted, old.route != new.route),
            (Drift::Attached, is_attached),
            (Drift::Detached, is_detached),
            (
                Drift::Rewritten,
                (hides_truncates || may_have_been_unlogged) && rewritten_by.is_some(),
            ),
            (Drift::Columns, has_other_values),
            (Drift::Labels, is_relabelled),
            (Drift::KeyChanged, was_keyless),
        ];
        for (drift, applies) in findings {
            self.flag(drift, applies);
        }
        self.rewritten_by = rewritten_by.or(self.rewritten_by);
        // Copies keep a dropped column, so a new one of that name would get its values.
        for name in old.columns.into_keys() {
            let columns = &mut self.facts.columns;
            columns.entry(name).or_default();
        }
    }

    /// Takes the key and the truncate of a sighting. Returns true if the entry changed.
    pub(super) fn witness(&mut self, settings: &Settings, sighting: &Sighting) -> bool {
        let previous = self.key.replace(sighting.key.clone());
        let has_other_key = previous.as_ref().is_some_and(|key| *key != sighting.key);
        let drift = match settings.tables_topic {
            Some(_) => Drift::OtherKey,
            None => Drift::KeyChanged,
        };
        self.flag(drift, has_other_key);
        if sighting.truncated_by.is_some() {
            self.truncated_by = sighting.truncated_by;
            if self.rewritten_by == self.truncated_by {
                self.drifts.remove(&Drift::Rewritten);
            }
            self.flag(Drift::Truncated, settings.skips('t'));
        }
        previous != self.key || sighting.truncated_by.is_some()
    }

    /// The drift if the catalog never shows a partition or a column of the sighting.
    pub(super) fn surprise(&self, sighting: &Sighting) -> Option<Drift> {
        let Facts { parts, columns, .. } = &self.facts;
        if sighting.part.is_some_and(|oid| !parts.contains_key(&oid)) {
            return Some(Drift::Detached);
        }
        // Columns that have swapped their names are out of order.
        let numbers = sighting
            .columns
            .iter()
            .map(|name| Some(columns.get(name)?.number));
        let is_known = numbers.clone().all(|it| it.is_some()) && numbers.is_sorted();
        (!is_known).then_some(Drift::Columns)
    }
}
