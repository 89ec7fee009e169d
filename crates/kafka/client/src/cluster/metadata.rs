//! What a client has learned about brokers and leaders, and which broker it asks for more.
//!
//! Pure: no I/O and no clock. Invariants:
//! - Metadata comes from one broker for as long as that works, so the client sees its own changes.
//! - A broker that lags doesn't bring back a deposed leader.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;

use mainstem_protocol::messages::MetadataResponse;
use mainstem_protocol::messages::metadata_response::{
    MetadataResponsePartition, MetadataResponseTopic,
};

use crate::limits::{EPOCH_MEMORY, METADATA_AGE, SOURCE_DOUBT, SOURCE_DOUBT_GAP};

#[derive(Debug, Default)]
pub(super) struct Metadata {
    /// The addresses of the unfenced brokers.
    pub(super) brokers: BTreeMap<i32, String>,
    /// The last address of every broker that was ever listed.
    pub(super) seen: BTreeMap<i32, String>,
    pub(super) controller: i32,
    /// The address to ask for metadata.
    pub(super) source: Option<String>,
    /// The first and the last of the recent errors that the source's metadata may have caused.
    doubts: Option<(Instant, Instant)>,
    topics: HashMap<String, Known>,
}

#[derive(Debug)]
struct Known {
    fetched_at: Instant,
    /// True after an error. Only its leader epochs are still of use.
    is_stale: bool,
    /// Its partitions are in the order of their numbers.
    topic: Arc<MetadataResponseTopic>,
}

impl Metadata {
    /// True if no second broker was ever listed. Then nothing can move, and no broker can lag.
    pub(super) fn is_lone(&self) -> bool {
        self.seen.len() <= 1
    }

    /// Stores a response. Topics in it that are older than the known ones are replaced by those. `is_complete` is true if it names every topic.
    pub(super) fn take(
        &mut self,
        response: &mut MetadataResponse,
        is_complete: bool,
        now: Instant,
    ) {
        if is_complete {
            let names = response.topics.iter();
            let names: HashSet<&str> = names.filter_map(|topic| topic.name.as_deref()).collect();
            self.topics.retain(|name, _| names.contains(name.as_str()));
        }
        let mut lags = false;
        for topic in &mut response.topics {
            topic.partitions.sort_by_key(|state| state.partition_index);
            lags |= !self.take_topic(topic, now);
        }
        if lags {
            return self.move_on();
        }
        self.controller = response.controller_id;
        let brokers = response.brokers.iter();
        let addresses =
            brokers.map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)));
        self.brokers = addresses.collect();
        self.seen.extend(self.brokers.clone());
    }

    /// Returns false if the topic is older than the known one.
    fn take_topic(&mut self, topic: &mut MetadataResponseTopic, now: Instant) -> bool {
        let Some(name) = topic.name.as_deref().map(str::to_owned) else {
            return true;
        };
        if !self.is_lone()
            && let Some(known) = self.topics.get_mut(&name)
            && now - known.fetched_at < EPOCH_MEMORY
            && is_older(topic, &known.topic)
        {
            known.is_stale = false;
            *topic = MetadataResponseTopic::clone(&known.topic);
            return false;
        }
        let known = Known {
            fetched_at: now,
            is_stale: false,
            topic: Arc::new(topic.clone()),
        };
        self.topics.insert(name, known);
        true
    }

    /// The metadata of a topic, if it is known and fresh.
    pub(super) fn topic(&self, name: &str, now: Instant) -> Option<Arc<MetadataResponseTopic>> {
        let known = self.topics.get(name)?;
        let is_fresh = !known.is_stale && now - known.fetched_at < METADATA_AGE;
        (is_fresh && known.topic.error_code == 0).then(|| known.topic.clone())
    }

    /// The last known leader epoch of a partition.
    pub(super) fn leader_epoch(&self, topic: &str, partition: i32) -> Option<i32> {
        let known = self.topics.get(topic)?;
        partition_of(&known.topic, partition).map(|state| state.leader_epoch)
    }

    /// The topic is fetched again before its next use.
    pub(super) fn invalidate(&mut self, topic: &str) {
        if self.is_lone() {
            self.topics.remove(topic);
        } else if let Some(known) = self.topics.get_mut(topic) {
            known.is_stale = true;
        }
    }

    /// Notes an error that stale metadata may have caused. If such errors last, the source may be cut off from its controller.
    pub(super) fn doubt(&mut self, now: Instant) {
        let recent = self
            .doubts
            .filter(|(_, last)| now - *last < SOURCE_DOUBT_GAP);
        let first = recent.map_or(now, |(first, _)| first);
        self.doubts = Some((first, now));
        if now - first >= SOURCE_DOUBT {
            self.move_on();
        }
    }

    /// Makes the next broker the source.
    fn move_on(&mut self) {
        self.doubts = None;
        let source = self.source.as_ref();
        let from_source = self.brokers.values().skip_while(|it| Some(*it) != source);
        let next = from_source.skip(1).chain(self.brokers.values()).next();
        if let Some(next) = next.cloned() {
            self.source = Some(next);
        }
    }
}

pub(super) fn partition_of(
    topic: &MetadataResponseTopic,
    partition: i32,
) -> Option<&MetadataResponsePartition> {
    let partitions = &topic.partitions;
    let at = partitions.binary_search_by_key(&partition, |state| state.partition_index);
    partitions.get(at.ok()?)
}

/// Epochs compare only within one topic id: a topic that is created again starts at 0. Old brokers send neither.
fn is_older(new: &MetadataResponseTopic, known: &MetadataResponseTopic) -> bool {
    let no_id = MetadataResponseTopic::default().topic_id;
    let is_same = new.topic_id == known.topic_id && new.topic_id != no_id;
    let mut pairs = new.partitions.iter().zip(&known.partitions);
    is_same
        && new.error_code == 0
        && (new.partitions.len() < known.partitions.len()
            || pairs.any(|(new, known)| (0..known.leader_epoch).contains(&new.leader_epoch)))
}

#[cfg(test)]
mod tests;
