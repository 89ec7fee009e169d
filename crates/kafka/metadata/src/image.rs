//! The cluster's metadata as an immutable value. Applying records gives the next value.
//!
//! Invariants:
//! - [`MetadataImage::apply`] is the only writer.
//! - `apply(empty, image.records()) == image`.
//! - Every topic is stored under its name and under its id.
//!
//! Maps are persistent, so a clone is O(1) and readers hold an `Arc` without a lock.

mod acls;
mod apply;
mod quotas;
mod records;
mod redact;
mod steering;
#[cfg(test)]
mod tests;
mod unused_records;
mod users;

pub(crate) use acls::acl_record;
pub(crate) use records::partition_record;
pub use records::written_version;
pub use redact::redacted;
pub use users::{Users, credential_record};

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use mainstem_access::own_names::PrivateResource;
use mainstem_access::own_names::is_internal;
use mainstem_protocol::{Str, Uuid};

use crate::config::TopicTable;
use crate::health::UnhealthyReason;
pub use acls::{Acls, read_acl};
pub use apply::ApplyError;
pub use quotas::{AppliedQuota, ClientQuotas, EntityName, QuotaEntity, QuotaKey};
use unused_records::UnusedRecords;

/// A position in the metadata log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OffsetAndEpoch {
    /// Offset of the last record applied; -1 before the first.
    pub offset: i64,
    /// Its leader epoch.
    pub epoch: i32,
}

/// A listener of a broker, with its advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerEndpoint {
    pub name: Str,
    pub host: Str,
    pub port: u16,
    /// Wire value of the security protocol; 0 is plain text.
    pub security_protocol: i16,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    pub id: i32,
    /// Number of this registration, which is the offset of its record.
    pub epoch: i64,
    /// Changes with every start.
    pub incarnation: Uuid,
    pub endpoints: Vec<BrokerEndpoint>,
    /// Its features, each with the lowest and highest supported level.
    pub features: Vec<(Str, i16, i16)>,
    pub rack: Option<Str>,
    /// True while it doesn't serve.
    pub fenced: bool,
    pub in_controlled_shutdown: bool,
    pub directories: Vec<Uuid>,
    /// Log directories that get no new partitions. `None` if the broker's build doesn't report them (KIP-1066).
    pub cordoned_directories: Option<Vec<Uuid>>,
}

impl Broker {
    /// True if it may lead and join an ISR: it is neither fenced nor stopping.
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionState {
    /// Nodes that have a replica.
    pub replicas: Vec<i32>,
    /// The in-sync replicas (ISR).
    pub isr: Vec<i32>,
    /// Its leader; -1 for none.
    pub leader: i32,
    /// Incremented by every election.
    pub leader_epoch: i32,
    /// Incremented by every change.
    pub partition_epoch: i32,
    /// Log directory of each replica.
    pub directories: Vec<Uuid>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<i32>,
    /// 1 while the leader recovers from an unclean election, else 0.
    pub leader_recovery: i8,
    /// Replicas that are out of sync, but certain to have everything committed (KIP-966).
    pub eligible_leaders: Vec<i32>,
    /// The last eligible replicas of a partition that has none left.
    pub last_eligible_leaders: Vec<i32>,
}

impl PartitionState {
    /// True during a reassignment.
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// The replicas once its reassignment has ended.
    pub fn target(&self) -> Vec<i32> {
        let staying = self
            .replicas
            .iter()
            .filter(|id| !self.removing.contains(id));
        staying.copied().collect()
    }

    /// The number of replicas without those that a reassignment adds. It caps the minimum ISR, so a copy blocks no producer.
    pub fn settled(&self) -> usize {
        self.replicas.len().saturating_sub(self.adding.len())
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicImage {
    pub name: Str,
    pub id: Uuid,
    /// Its partitions, dense from 0.
    pub partitions: Vec<PartitionState>,
}

impl TopicImage {
    pub fn partition(&self, index: i32) -> Option<&PartitionState> {
        self.partitions.get(usize::try_from(index).ok()?)
    }

    /// True for internal topics, which belong to the node itself.
    pub fn is_internal(&self) -> bool {
        is_internal(&self.name)
    }
}

/// What a configuration belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConfigResource {
    /// 2 topic, 4 broker, 8 broker logger, 16 client metrics, 32 group.
    pub resource_type: i8,
    /// Its name. Empty for the defaults of all brokers.
    pub name: Str,
}

impl ConfigResource {
    /// Wire value for topics.
    pub const TOPIC: i8 = 2;
    /// Wire value for brokers.
    pub const BROKER: i8 = 4;
    /// Wire value for broker loggers.
    pub const BROKER_LOGGER: i8 = 8;
    /// Wire value for client metrics subscriptions.
    pub const CLIENT_METRICS: i8 = 16;
    /// Wire value for groups.
    pub const GROUP: i8 = 32;

    /// It is removed with the topic.
    pub fn mirrored(topic: Uuid) -> Self {
        Self {
            resource_type: PrivateResource::MirroredTopic.id(),
            name: topic.to_string().into(),
        }
    }

    /// [`health::AILMENTS`] or [`health::EVENTS`].
    pub fn health(name: &'static str) -> Self {
        Self {
            resource_type: PrivateResource::ClusterState.id(),
            name: Str::from_static(name),
        }
    }

    pub const ALL_BROKERS: Self = Self {
        resource_type: Self::BROKER,
        name: Str::EMPTY,
    };

    pub fn broker(id: i32) -> Self {
        Self {
            resource_type: Self::BROKER,
            name: Str::from(id.to_string()),
        }
    }

    pub fn group(name: &str) -> Self {
        Self {
            resource_type: Self::GROUP,
            name: Str::from(name),
        }
    }

    pub fn topic(name: &Str) -> Self {
        Self {
            resource_type: Self::TOPIC,
            name: name.clone(),
        }
    }
}

/// What a series of records changed: names and ids, to look up in the image before or after.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// Topics that were created or changed.
    pub topics: BTreeSet<Uuid>,
    pub removed_topics: BTreeSet<Uuid>,
    pub configs: BTreeSet<ConfigResource>,
    /// Brokers with another registration, state or ailment.
    pub brokers: BTreeSet<i32>,
    pub features: bool,
    pub quotas: bool,
}

impl Changed {
    /// The difference between two images, for a reader that skips the records between them.
    pub fn between(before: &MetadataImage, after: &MetadataImage) -> Self {
        fn differing<K: Ord + Clone, V: PartialEq>(
            one: &OrdMap<K, V>,
            other: &OrdMap<K, V>,
        ) -> BTreeSet<K> {
            let keys = one.keys().chain(other.keys());
            keys.filter(|key| one.get(*key) != other.get(*key))
                .cloned()
                .collect()
        }
        let topics = differing(&before.topics_by_id, &after.topics_by_id).into_iter();
        let (topics, removed_topics) = topics.partition(|id| after.topic_by_id(*id).is_some());
        Self {
            topics,
            removed_topics,
            configs: differing(&before.configs, &after.configs),
            brokers: &differing(&before.brokers, &after.brokers)
                | &differing(&before.ailments, &after.ailments),
            features: before.features != after.features,
            quotas: before.quotas != after.quotas,
        }
    }
}

/// The cluster's metadata at a position in the metadata log.
#[derive(Clone, Debug, PartialEq)]
pub struct MetadataImage {
    pub at: OffsetAndEpoch,
    features: OrdMap<Str, i16>,
    users: Users,
    acls: Arc<Acls>,
    brokers: OrdMap<i32, Arc<Broker>>,
    /// Read from `configs`, because a leader asks for them in every Fetch of a follower.
    ailments: OrdMap<i32, UnhealthyReason>,
    topics_by_id: OrdMap<Uuid, Arc<TopicImage>>,
    topics_by_name: OrdMap<Str, Arc<TopicImage>>,
    configs: OrdMap<ConfigResource, Arc<BTreeMap<Str, Str>>>,
    quotas: ClientQuotas,
    next_producer_id: i64,
    unused_records: UnusedRecords,
}

impl Default for MetadataImage {
    fn default() -> Self {
        Self {
            at: OffsetAndEpoch {
                offset: -1,
                epoch: 0,
            },
            features: OrdMap::new(),
            users: Users::default(),
            acls: Arc::default(),
            brokers: OrdMap::new(),
            ailments: OrdMap::new(),
            topics_by_id: OrdMap::new(),
            topics_by_name: OrdMap::new(),
            configs: OrdMap::new(),
            quotas: ClientQuotas::default(),
            next_producer_id: 0,
            unused_records: UnusedRecords::default(),
        }
    }
}

impl MetadataImage {
    /// Level of a feature; 0 when it is off.
    pub fn feature(&self, name: &str) -> i16 {
        self.features.get(name).copied().unwrap_or(0)
    }

    /// Features that are on, with their levels.
    pub fn features(&self) -> impl Iterator<Item = (&Str, i16)> {
        self.features.iter().map(|(name, level)| (name, *level))
    }

    pub fn users(&self) -> &Users {
        &self.users
    }

    /// The pointer changes whenever the ACLs do.
    pub fn acls(&self) -> &Arc<Acls> {
        &self.acls
    }

    pub fn broker(&self, id: i32) -> Option<&Arc<Broker>> {
        self.brokers.get(&id)
    }

    /// `None` if the broker isn't registered, or has another epoch.
    pub fn broker_in_epoch(&self, id: i32, epoch: i64) -> Option<&Arc<Broker>> {
        self.broker(id).filter(|broker| broker.epoch == epoch)
    }

    pub fn brokers(&self) -> impl Iterator<Item = &Arc<Broker>> {
        self.brokers.values()
    }

    pub fn ailment(&self, broker: i32) -> Option<UnhealthyReason> {
        self.ailments.get(&broker).copied()
    }

    pub fn ailments(&self) -> impl Iterator<Item = (i32, UnhealthyReason)> {
        self.ailments.iter().map(|(id, ailment)| (*id, *ailment))
    }

    pub fn topic(&self, name: &str) -> Option<&Arc<TopicImage>> {
        self.topics_by_name.get(name)
    }

    pub fn topic_by_id(&self, id: Uuid) -> Option<&Arc<TopicImage>> {
        self.topics_by_id.get(&id)
    }

    /// Topics, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicImage>> {
        self.topics_by_name.values()
    }

    /// The properties that were set for a resource.
    pub fn config(&self, resource: &ConfigResource) -> Option<&Arc<BTreeMap<Str, Str>>> {
        self.configs.get(resource)
    }

    /// Resources with properties that were set.
    pub fn config_resources(&self) -> impl Iterator<Item = &ConfigResource> {
        self.configs.keys()
    }

    /// The tables that topics ask for.
    pub fn tables(&self) -> impl Iterator<Item = TopicTable> {
        let topics = self
            .configs
            .iter()
            .filter(|(it, _)| it.resource_type == ConfigResource::TOPIC);
        topics.filter_map(|(topic, values)| TopicTable::of(&topic.name, values))
    }

    /// The subscriptions to client metrics (KIP-714), each with its name and its properties.
    pub fn subscriptions(&self) -> impl Iterator<Item = (&Str, &Arc<BTreeMap<Str, Str>>)> {
        let first = |resource_type| ConfigResource {
            resource_type,
            name: Str::EMPTY,
        };
        let all = first(ConfigResource::CLIENT_METRICS)..first(ConfigResource::CLIENT_METRICS + 1);
        self.configs
            .range(all)
            .map(|(resource, values)| (&resource.name, values))
    }

    pub fn quotas(&self) -> &ClientQuotas {
        &self.quotas
    }

    /// First producer id that no broker has reserved.
    pub fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }
}
