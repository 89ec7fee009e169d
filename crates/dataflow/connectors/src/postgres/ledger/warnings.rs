//! Tells the user and the readers of a topic which tables may differ from their copies.

use std::collections::BTreeMap;

use mainstem_plugin::TopicDrift;

use super::{Drift, Entry, Ledger, Settings};
use crate::cdc::warnings::list;

impl Ledger {
    /// The entries with drifts that the user hasn't accepted.
    fn drifted<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> impl Iterator<Item = (&'a String, &'a Entry)> {
        self.entries
            .iter()
            .filter(|(_, Entry { facts, drifts, .. })| {
                !drifts.is_empty()
                    && !settings.is_signal_table(&facts.name)
                    && settings.drift_tables.allows(&facts.name)
            })
    }

    pub fn drifts(&self, settings: &Settings) -> Vec<TopicDrift> {
        let mut all = Vec::new();
        for (topic, entry) in self.drifted(settings) {
            let causes = Vec::from_iter(entry.drifts.iter().map(Drift::to_string));
            all.push(TopicDrift {
                topic: topic.clone(),
                cause: causes.join(", and because "),
                version: entry.events,
            });
        }
        all
    }

    pub fn warnings(&self, settings: &Settings) -> Vec<String> {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for (_, entry @ Entry { facts, drifts, .. }) in self.drifted(settings) {
            let can_copy_alone = facts.is_listed
                && settings.publication_mode() == "filtered"
                && settings.copies(&facts.name)
                && !settings.skips('t');
            for drift in drifts {
                let repair = match can_copy_alone {
                    _ if settings.signal_table().is_some() && entry.can_overwrite(*drift) => {
                        "send an execute-snapshot signal for the table"
                    }
                    true => {
                        "remove the table from the publication: the connector adds it again, sends a truncate event and copies it"
                    }
                    false => {
                        "stop the connector, empty the copies, delete its offsets and resume it for a new snapshot"
                    }
                };
                let names = groups.entry((*drift, repair)).or_default();
                names.push(facts.name.clone());
            }
        }
        let warnings = groups.iter().map(|((drift, repair), names)| {
            format!(
                "{}: copies may differ, because {drift}. To repair them, {repair}. To accept the difference, set drift.ignore.list",
                list(names)
            )
        });
        warnings.collect()
    }
}
