//! Stores the offsets that a view has [taken](crate::task::overlap) after its positions.
//!
//! The key names a topic id and a partition, and the value has the ranges. An empty value says only that the partition has transactions.

use std::collections::BTreeMap;

use bytes::Bytes;
use mainstem_client::cut::{OffsetRanges, PartitionRanges};
use mainstem_protocol::Str;

use super::StateStore;
use crate::log::LogTopic;

const TAKEN: &str = "taken/";

fn key_of(topic: &LogTopic, partition: i32) -> Bytes {
    format!("{TAKEN}{} {partition}", topic.id).into()
}

impl StateStore {
    pub(crate) fn taken(&self, topics: &BTreeMap<Str, LogTopic>) -> PartitionRanges {
        let places = topics.values().flat_map(LogTopic::places);
        let stored = places.filter_map(|place| {
            let text = self.runtime.get(&key_of(&topics[&place.0], place.1))?;
            Some((place, OffsetRanges::split(str::from_utf8(text).ok()?)?.1))
        });
        stored.collect()
    }

    /// Sets those of the current step.
    pub(crate) fn set_taken(&mut self, topics: &BTreeMap<Str, LogTopic>, taken: &PartitionRanges) {
        let entries =
            (taken.iter()).map(|((topic, at), it)| (key_of(&topics[topic], *at), it.to_string()));
        let new = BTreeMap::from_iter(entries);
        let old = self.runtime.scan(TAKEN.as_bytes()).map(|(key, _)| key);
        let gone = old.filter(|it| !new.contains_key(*it));
        for key in Vec::from_iter(gone.map(Bytes::copy_from_slice)) {
            self.runtime.remove(key);
        }
        for (key, text) in new {
            if self.runtime.get(&key) != Some(text.as_bytes()) {
                self.runtime.put(key, text.into());
            }
        }
    }
}
