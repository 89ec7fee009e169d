//! Remembers which table each topic has, and finds the changes that PostgreSQL sends no events for.
//!
//! Invariant: a [`Drift`] stays, across restarts, until its table is copied again in a way that repairs it, or is found equal. The list of captured tables is stored in the same
//! transaction as the position, but as offsets of its own, because it is large and rarely changes.
//!
//! A look at the catalog misses what comes and goes between two looks, such as a partition that is created, filled and dropped. The stream
//! shows those as [`Sighting`]s. It is never ahead of the catalog, so the next look must explain each one.

mod entry;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::SourceOffset;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use self::entry::Entry;
pub use self::entry::Sighting;
use super::drift::Drift;
use super::error::{CaptureError, Result};
use super::facts::Facts;
use super::limits::{GONE_MAX, SIGHTINGS_MAX};
use super::settings::Settings;
use crate::cdc::pieces::{self, Unreadable};

const VERSION: u64 = 1;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapturedTables {
    /// `None` before the first look.
    horizon: Option<Horizon>,
    /// By topic.
    entries: BTreeMap<String, Entry>,
    /// Those that the entries don't explain yet.
    sightings: BTreeSet<Sighting>,
    /// True if every table gets [`Drift::Recovered`] once no snapshot runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_lost_changes: bool,
    #[serde(skip)]
    is_changed: bool,
}

/// The publication at the last look.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Horizon {
    pub publication: u32,
    /// The highest oid of a table in it.
    pub newest: u32,
}

impl CapturedTables {
    /// Compares the catalog with the last look. Returns the names of the tables that have gone since.
    pub fn look(
        &mut self,
        settings: &Settings,
        horizon: Horizon,
        found: BTreeMap<String, Facts>,
    ) -> Vec<String> {
        let (before, mut gone) = (self.entries.clone(), Vec::new());
        for (topic, entry) in &mut self.entries {
            if !entry.is_gone && !found.contains_key(topic) {
                gone.push(entry.facts.name.clone());
                entry.leave(settings);
            }
        }
        for (topic, facts) in found {
            if let Some(entry) = self.entries.get_mut(&topic) {
                entry.update(settings, facts);
                continue;
            }
            let lacks_rows = settings.copies(&facts.name)
                && self.horizon.is_some_and(|last| had_rows(&facts, last));
            let mut entry = Entry::new(settings, facts);
            entry.flag(Drift::EarlierRows, lacks_rows);
            self.entries.insert(topic, entry);
        }
        self.is_changed |= self.horizon.replace(horizon) != Some(horizon);
        for sighting in std::mem::take(&mut self.sightings) {
            self.is_changed = true;
            self.settle(settings, &sighting);
        }
        self.evict();
        self.is_changed |= self.entries != before;
        gone
    }

    /// Notes that a snapshot opens. A blank list of captured tables takes the tables that were copied before it existed.
    pub fn open(&mut self, settings: &Settings, horizon: Horizon, copied: BTreeMap<String, Facts>) {
        match &mut self.horizon {
            None => drop(self.look(settings, horizon, copied)),
            Some(last) => {
                self.is_changed |= last.publication != horizon.publication;
                last.publication = horizon.publication;
            }
        }
    }

    /// True if the stream has shown something that the last look doesn't explain.
    pub fn needs_look(&self) -> bool {
        !self.sightings.is_empty()
    }

    /// Notes that the copy of a table begins. Returns true if a truncate event must precede it.
    pub fn copy(
        &mut self,
        settings: &Settings,
        topic: &str,
        facts: Facts,
        key: Vec<String>,
    ) -> bool {
        self.check_key(settings, topic, &key);
        let has_topic = |sighting: &Sighting| sighting.topic.as_deref() == Some(topic);
        let mut seen = self.sightings.iter().filter(|sighting| has_topic(sighting));
        let mut is_stale = seen.clone().any(|sighting| sighting.oid != facts.oid);
        let has_other_key = self
            .entries
            .get(topic)
            .is_some_and(|it| it.drifts.contains(&Drift::OtherKey));
        if let Some(mut previous) = self.entries.remove(topic) {
            previous.update(settings, facts.clone());
            is_stale |= !previous.drifts.is_empty()
                || seen.any(|sighting| previous.surprise(sighting).is_some())
                || previous.key.is_some_and(|old| old != key);
        }
        self.sightings
            .retain(|sighting| !has_topic(sighting) && sighting.oid != facts.oid);
        let mut entry = Entry::new(settings, facts);
        entry.key = Some(key);
        entry.flag(Drift::OtherKey, has_other_key);
        entry.flag(Drift::StaleRows, is_stale && settings.skips('t'));
        self.entries.insert(topic.to_owned(), entry);
        self.is_changed = true;
        is_stale
    }

    /// Notes that an incremental snapshot of a table begins, of all its rows or only of some.
    pub fn begin_repair(&mut self, topic: &str, is_whole: bool) {
        if let Some(entry) = self.entries.get_mut(topic) {
            let drifts = entry.drifts.iter().copied();
            entry.repairing = drifts
                .filter(|drift| is_whole && entry.can_overwrite(*drift))
                .collect();
            self.is_changed |= !entry.drifts.is_empty();
        }
    }

    pub fn end_repair(&mut self, table: &str) {
        for entry in self
            .entries
            .values_mut()
            .filter(|entry| entry.facts.name == table)
        {
            for drift in std::mem::take(&mut entry.repairing) {
                self.is_changed |= entry.drifts.remove(&drift);
            }
        }
    }

    pub fn note(&mut self, settings: &Settings, mut sighting: Sighting) {
        let entry = sighting.topic.as_ref();
        let is_explained = match entry.and_then(|topic| self.entries.get_mut(topic)) {
            Some(entry) if entry.facts.oid == sighting.oid && !entry.is_gone => {
                self.is_changed |= entry.witness(settings, &sighting);
                // The next look must not count it again, because a repair may come in between.
                sighting.truncated_by = None;
                entry.surprise(&sighting).is_none()
            }
            // Most tables that aren't captured have nothing to do with any topic.
            _ => {
                let is_old = self.horizon.is_some_and(|last| sighting.oid <= last.newest);
                let mut entries = self.entries.values();
                sighting.topic.is_none()
                    && is_old
                    && entries.all(|entry| entry.facts.oid != sighting.oid)
            }
        };
        if !is_explained && self.sightings.len() >= SIGHTINGS_MAX {
            self.interrupt();
        } else if !is_explained {
            self.is_changed |= self.sightings.insert(sighting);
        }
    }

    /// Notes that an event lacks a large value.
    pub fn note_incomplete(&mut self, topic: &str) {
        if let Some(entry) = self.entries.get_mut(topic) {
            entry.flag(Drift::Incomplete, true);
            self.is_changed = true;
        }
    }

    /// Notes that changes of all tables may be lost.
    pub fn interrupt(&mut self) {
        for entry in self.entries.values_mut() {
            entry.flag(Drift::Interrupted, true);
            self.is_changed = true;
        }
    }

    /// Notes that the slot has skipped changes, because the cluster was recovered.
    pub fn note_recovery(&mut self) {
        (self.has_lost_changes, self.is_changed) = (true, true);
    }

    /// Call it while no snapshot runs.
    pub fn flag_recovery(&mut self) {
        if std::mem::take(&mut self.has_lost_changes) {
            let entries = self.entries.values_mut();
            entries.for_each(|it| it.flag(Drift::Recovered, !it.is_gone));
            self.is_changed = true;
        }
    }

    /// The oid of the publication at the last look.
    pub fn publication(&self) -> Option<u32> {
        self.horizon.map(|horizon| horizon.publication)
    }

    /// The topics whose tables exist.
    pub fn tables(&self) -> impl Iterator<Item = (&String, &Facts)> {
        let entries = self.entries.iter().filter(|(_, entry)| !entry.is_gone);
        entries.map(|(topic, entry)| (topic, &entry.facts))
    }

    /// The topics that exist, also those whose tables are gone.
    pub fn topics(&self) -> Vec<String> {
        self.entries.keys().cloned().collect()
    }

    pub fn has_topic(&self, topic: &str) -> bool {
        self.entries.contains_key(topic)
    }

    /// The storage of the tables that held the captured rows at the last look, by oid.
    pub fn parts(&self) -> BTreeMap<u32, u32> {
        let parts = self.entries.values().flat_map(|entry| &entry.facts.parts);
        parts.map(|(oid, part)| (*oid, part.storage)).collect()
    }

    /// Compares the key in the catalog with that of the topic's events, so that a change shows without another event.
    pub fn check_key(&mut self, settings: &Settings, topic: &str, key: &[String]) {
        if let Some(entry) = self.entries.get_mut(topic)
            && settings.tables_topic.is_some()
            && entry
                .key
                .as_ref()
                .is_some_and(|old| old != key && !key.is_empty())
            && !entry.drifts.contains(&Drift::OtherKey)
        {
            entry.flag(Drift::OtherKey, true);
            self.is_changed = true;
        }
    }

    /// Notes that a topic has been found equal to its table. The causes that last remain.
    pub fn end_drifts(&mut self, settings: &Settings, topic: &str) {
        if let Some(entry) = self.entries.get_mut(topic) {
            entry.drifts.retain(|it| *it == Drift::OtherKey);
            (entry.repairing, entry.has_stale_keys) = Default::default();
            entry.judge(settings);
            self.is_changed = true;
        }
    }

    /// The offsets to store, if anything has changed since the last call.
    pub fn take_offsets(&mut self, prefix: &str) -> Vec<SourceOffset> {
        if !std::mem::take(&mut self.is_changed) {
            return Vec::new();
        }
        pieces::write(self, VERSION, |piece| partition(prefix, piece))
    }

    pub fn from_offsets(prefix: &str, offsets: &[SourceOffset]) -> Result<Self> {
        match pieces::read(offsets, VERSION, |piece| partition(prefix, piece)) {
            Ok(stored) => Ok(stored.unwrap_or_default()),
            Err(Unreadable::Newer(version)) => Err(CaptureError::NewerLedger(version)),
            Err(Unreadable::Damaged) => Err(CaptureError::BadOffset("list of tables")),
        }
    }

    /// Judges a sighting by a catalog that is newer.
    fn settle(&mut self, settings: &Settings, sighting: &Sighting) {
        for (topic, entry) in self.entries.iter_mut().filter(|(_, entry)| !entry.is_gone) {
            let has_topic = sighting.topic.as_ref() == Some(topic);
            let has_table = sighting.oid == entry.facts.oid;
            entry.flag(Drift::Replaced, has_topic != has_table);
            if has_topic && has_table {
                entry.witness(settings, sighting);
                if let Some(drift) = entry.surprise(sighting) {
                    entry.flag(drift, true);
                }
            }
        }
        // The table is gone already, but its topic has events.
        if let Some(topic) = &sighting.topic {
            self.entries.entry(topic.clone()).or_insert_with(|| Entry {
                is_gone: true,
                ..Entry::default()
            });
        }
    }

    /// Drops the oldest of the tables that are gone.
    fn evict(&mut self) {
        let gone = self.entries.iter().filter(|(_, entry)| entry.is_gone);
        let mut gone = Vec::from_iter(gone.map(|(topic, entry)| (entry.facts.oid, topic.clone())));
        gone.sort();
        for (_, topic) in gone.iter().rev().skip(GONE_MAX) {
            self.entries.remove(topic);
        }
    }
}

/// True if a table that is new to the list of captured tables may have rows that the stream didn't have.
fn had_rows(facts: &Facts, last: Horizon) -> bool {
    let is_streamed = facts.is_born_published && facts.oid > last.newest;
    facts.parts.iter().any(|(oid, part)| {
        // SET LOGGED gives a table new storage.
        !part.is_empty && (!is_streamed || part.is_attached || part.storage != *oid)
    })
}

/// It sorts after the partition of the position, which so stays the first offset in a list.
fn partition(prefix: &str, piece: usize) -> Map<String, Json> {
    Map::from_iter([
        ("tables_of".to_owned(), prefix.into()),
        ("tables_piece".to_owned(), piece.into()),
    ])
}

#[cfg(test)]
mod tests;
