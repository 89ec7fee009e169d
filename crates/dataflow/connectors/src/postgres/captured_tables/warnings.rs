//! Tells the user and the readers of a topic which tables may differ from their copies.

use std::collections::BTreeMap;

use mainstem_plugin::TopicDrift;

use super::{CapturedTables, Drift, Entry, Settings};
use crate::cdc::descriptions::without_table;
use crate::cdc::warnings::list;

impl CapturedTables {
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
            let causes = Vec::from_iter(entry.drifts.iter().map(|it| cause(*it, settings)));
            all.push(TopicDrift {
                topic: topic.clone(),
                kinds: entry.drifts.iter().map(|it| it.kind()).collect(),
                cause: causes.join(", and because "),
                version: entry.events,
                is_final: entry.drifts.contains(&Drift::OtherKey),
            });
        }
        if settings.tables_topic.is_some() {
            all.retain(|it| !self.entries[&it.topic].is_gone);
            let gone = self.entries.iter().filter(|(_, entry)| entry.is_gone);
            all.extend(gone.map(|(topic, _)| without_table(topic.clone())));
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
            let is_final = drifts.contains(&Drift::OtherKey);
            for drift in drifts
                .iter()
                .filter(|it| !is_final || **it == Drift::OtherKey)
            {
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
            let remedy = match drift {
                Drift::OtherKey => String::new(),
                _ if settings.repairs_drift || *drift == Drift::Recovered => {
                    ". The connector repairs them".to_owned()
                }
                _ => format!(
                    ". To repair them, {repair}. To accept the difference, set drift.ignore.list"
                ),
            };
            format!(
                "{}: copies may differ, because {}{remedy}",
                list(names),
                cause(*drift, settings)
            )
        });
        warnings.collect()
    }
}

/// A connector that repairs its topics needs no truncate events.
fn cause(drift: Drift, settings: &Settings) -> String {
    match drift {
        Drift::StaleRows | Drift::Truncated if !settings.repairs_drift => {
            format!("{drift}. skipped.operations=none sends that event")
        }
        _ => drift.to_string(),
    }
}
