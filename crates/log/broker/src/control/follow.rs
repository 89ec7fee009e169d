//! Makes the node follow committed metadata. A standalone node's controller and a member's observer both feed it, and it decides nothing.
//!
//! The order of the steps in [`Applier::apply`] matters.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use mainstem_backup::{KeyPrefix, head_store};
use mainstem_metadata::PrivateResource;
use mainstem_metadata::config::Contract;
use mainstem_metadata::control::{TIER_FEATURE, is_tiered};
use mainstem_metadata::health::{self, ControllerEvent};
use mainstem_metadata::{Changed, ConfigResource, MetadataImage, TopicImage};
use mainstem_protocol::Uuid;
use mainstem_replication::Assignment;
use mainstem_stdx::in_parallel;
use mainstem_storage::RecoveryRepair;

use super::recoveries::configure_mirror;
use crate::bucket::Bucket;
use crate::config::{
    BrokerProperties, effective, has_default_retention, log_config, split_retention,
    warn_of_idle_values,
};
use crate::data_dir::housekeeping::Housekeeping;
use crate::data_dir::log_dirs::{DataDirError, LogDirs};
use crate::deployment::Deployment;
use crate::groups::coordinators::{GroupCoordinator, ShareStates, TransactionCoordinator};
use crate::guard::connection_limits::Connections;
use crate::guard::listeners::Listeners;
use crate::guard::quota::Quotas;
use crate::limits::SYNC_THREADS;
use crate::replica::partition::{Partition, ReplicaStart, Tier};
use crate::replica::partitions::Partitions;
use crate::replica::sync::SyncQueue;

/// The parts of the node that follow the metadata.
#[derive(Debug)]
pub(crate) struct Applier {
    pub(crate) node_id: i32,
    pub(crate) deployment: Deployment,
    /// The properties that the node was started with.
    pub(crate) properties: BrokerProperties,
    /// The published image. Only [`Self::apply`] replaces it.
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) log_dirs: Arc<LogDirs>,
    pub(crate) sync: Arc<SyncQueue>,
    pub(crate) bucket: Option<Arc<Bucket>>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) share_states: ShareStates,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) listeners: Listeners,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) housekeeping: Housekeeping,
}

/// The disk is full.
pub(crate) struct NoRoom;

impl Applier {
    /// Makes the node follow the image: removes deleted topics, opens new partitions, changes settings, assigns roles, and then publishes the
    /// image. So a topic is ready to use once it's visible.
    ///
    /// Returns the topics with partitions that wait for disk space.
    pub(crate) fn apply(&self, image: &MetadataImage, changed: &Changed) -> Vec<Uuid> {
        let before = self.metadata.load_full();
        let removed = changed.removed_topics.iter();
        let removed = removed.filter_map(|id| before.topic_by_id(*id));
        let names = removed.map(|topic| topic.name.clone()).collect();
        for id in &changed.removed_topics {
            self.remove_topic(&before, *id);
        }
        let has_removed = !changed.removed_topics.is_empty();
        self.log_dirs.retain_unopened(|name, index| {
            let (old, new) = (before.topic(name), image.topic(name));
            new.is_some_and(|it| old.is_none_or(|old| old.id == it.id) && self.is_here(it, index))
        });
        if has_removed {
            self.forget_checkpoints();
        }
        let topics = changed.topics.iter().copied();
        let unopened = topics.filter(|id| self.open_logs(image, *id).is_err());
        let unopened = unopened.collect();
        for resource in &changed.configs {
            self.configure(image, resource);
        }
        if changed.quotas {
            self.quotas.configure(image);
        }
        let affected = self.affected_topics(image, changed);
        let touched = affected
            .iter()
            .chain(&changed.topics)
            .copied()
            .collect::<BTreeSet<_>>();
        self.truncate_mirrors(image, &touched);
        self.lead_alone(image, &touched);
        let has_new_roles = self.assign_roles(image, &affected);
        self.skip_used_offsets(image, &touched);
        self.metadata.store(Arc::new(image.clone()));
        self.deployment.published.send_replace(());
        log_events(&before, image, changed);
        // This follows the publication, because fetchers and the Fetch of a follower read the published image.
        self.resume_replication(image, &affected, has_new_roles || has_removed);
        if changed
            .configs
            .iter()
            .any(|resource| resource.resource_type == ConfigResource::BROKER)
        {
            // This follows the publication, because the periodic check of the files reads the published image.
            self.listeners.reload(|| self.effective(image));
            warn_of_idle_values(Some(&before), image, self.node_id);
        }
        self.groups.follow();
        self.transactions.follow();
        self.share_states.shards.follow();
        if !changed.removed_topics.is_empty() {
            self.share_states.topics_removed();
        }
        self.groups.topics_removed(&changed.removed_topics, &names);
        if changed.features {
            self.transactions.level_changed(image);
        }
        // This comes last, so that clients hear of a new leader, and never of a missing partition.
        let topics = changed
            .topics
            .iter()
            .filter_map(|id| image.topic_by_id(*id));
        if topics.filter(|topic| self.remove_departed(topic)).count() > 0 {
            self.forget_checkpoints();
        }
        unopened
    }

    /// Checkpoints contain topic names. The entry of a deleted log must not be used for a new one with the same name.
    pub(super) fn forget_checkpoints(&self) {
        if let Err(error) = self.log_dirs.checkpoint(&self.partitions, &self.metadata) {
            tracing::warn!(%error, "can't remove a deleted log from the checkpoints");
        }
    }

    /// Opens the partitions of a topic that aren't open yet. Does nothing if the topic was deleted.
    pub(crate) fn open_topic(&self, image: &MetadataImage, id: Uuid) -> Result<(), NoRoom> {
        self.open_logs(image, id)?;
        let topics = BTreeSet::from([id]);
        self.truncate_mirrors(image, &topics);
        self.lead_alone(image, &topics);
        let has_new_roles = self.assign_roles(image, &topics);
        self.skip_used_offsets(image, &topics);
        self.resume_replication(image, &topics, has_new_roles);
        Ok(())
    }

    /// The topics whose roles may have changed. Roles also depend on the brokers, and on `min.insync.replicas`.
    fn affected_topics(&self, image: &MetadataImage, changed: &Changed) -> BTreeSet<Uuid> {
        if !self.deployment.is_member() {
            return BTreeSet::new();
        }
        let mut configs = changed.configs.iter();
        if !changed.brokers.is_empty()
            || configs.any(|it| it.resource_type == ConfigResource::BROKER)
        {
            return image.topics().map(|topic| topic.id).collect();
        }
        let configured = changed
            .configs
            .iter()
            .filter_map(|it| image.topic(&it.name));
        configured
            .map(|topic| topic.id)
            .chain(changed.topics.iter().copied())
            .collect()
    }

    /// A standalone node has no elections. Its leader epochs change when partitions are added, or a mirror is truncated.
    pub(crate) fn lead_alone(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) {
        let topics = topics.iter().filter(|_| !self.deployment.is_member());
        for topic in topics.filter_map(|id| image.topic_by_id(*id)) {
            for partition in self.partitions.of_topic(topic.id).iter() {
                if let Some(state) = topic.partition(partition.index) {
                    partition.lead_alone(state.leader_epoch);
                }
            }
        }
    }

    /// Returns true if a replica has a new leader, or a new leader epoch.
    fn assign_roles(&self, image: &MetadataImage, topics: &BTreeSet<Uuid>) -> bool {
        let Some(incarnation) = self.deployment.incarnation() else {
            return false;
        };
        let mut has_changed = false;
        for topic in topics.iter().filter_map(|id| image.topic_by_id(*id)) {
            for partition in self.partitions.of_topic(topic.id).iter() {
                let assignment =
                    Assignment::of(image, (topic, partition.index), (self.node_id, incarnation));
                let is_new = partition.assign(self.node_id, assignment.as_ref(), image);
                has_changed |= is_new;
                if is_new
                    && assignment.as_ref().is_some_and(|it| it.replicas.len() > 1)
                    && partition.has_future_epoch()
                {
                    tracing::error!(topic = %topic.name, partition = partition.index, "the last batch of this log has a leader epoch that never existed, so it is corrupt");
                    self.partitions
                        .reports
                        .note_broken(partition.id(), partition.give_up());
                }
                let leaderless = assignment.filter(|it| it.leader.is_none());
                let log = leaderless.and_then(|it| Some((it.leader_epoch, partition.log_end()?)));
                self.partitions.reports.note_role(partition.id(), log);
            }
        }
        has_changed
    }

    /// Tells the fetchers about new roles, and lets leaders review their ISRs.
    fn resume_replication(
        &self,
        image: &MetadataImage,
        topics: &BTreeSet<Uuid>,
        has_new_roles: bool,
    ) {
        if has_new_roles {
            self.partitions.roles_changed.notify_one();
        }
        for id in topics {
            for partition in self.partitions.of_topic(*id).iter() {
                if partition.review_isr(image) {
                    self.partitions.propose(partition);
                }
            }
        }
    }

    fn open_logs(&self, image: &MetadataImage, id: Uuid) -> Result<(), NoRoom> {
        let Some(topic) = image.topic_by_id(id) else {
            return Ok(());
        };
        match self.start_partitions(image, topic) {
            Err(error) if error.is_disk_full() => {
                if let Some(more) = self.sync.warnings.permit(Instant::now()) {
                    tracing::warn!(topic = %topic.name, %error, more, "a new partition waits for room");
                }
                Err(NoRoom)
            }
            Err(error) => {
                tracing::error!(topic = %topic.name, %error, "can't open a new partition");
                self.sync.note_failure();
                Ok(())
            }
            Ok(_) => Ok(()),
        }
    }

    /// Opens the partitions of a topic that aren't open yet. Returns the repairs that their logs needed.
    pub(crate) fn start_partitions(
        &self,
        image: &MetadataImage,
        topic: &TopicImage,
    ) -> Result<Vec<RecoveryRepair>, DataDirError> {
        let is_open = |index: &i32| self.partitions.by_id(topic.id, *index).is_some();
        let is_broken = |index: &i32| self.partitions.reports.is_broken((topic.id, *index));
        let missing: Vec<_> = self
            .placed_here(topic)
            .filter(|index| !is_open(index) && !is_broken(index))
            .collect();
        if missing.is_empty() {
            return Ok(Vec::new());
        }
        let mut open = self.partitions.of_topic(topic.id).to_vec();
        let own = image.config(&ConfigResource::topic(&topic.name));
        let properties = self.effective(image);
        let config = log_config(&properties, own.map(|own| &**own));

        let (mut repairs, known) = (Vec::new(), open.len());
        let logs = in_parallel(SYNC_THREADS, missing.iter(), |index| {
            let (id, journal) = ((topic.id, *index), self.sync.journal.as_ref());
            match (self.log_dirs).open_partition(&topic.name, id, config.clone(), journal) {
                Err(error) if self.deployment.is_member() => {
                    self.note_unopened(topic, *index, &error);
                    Ok(None)
                }
                opened => opened.map(Some),
            }
        })?;
        for (index, opened) in missing
            .into_iter()
            .zip(logs)
            .filter_map(|(at, it)| Some((at, it?)))
        {
            repairs.extend(opened.repair);
            let start = match self.deployment.is_member() {
                true => ReplicaStart::Idle {
                    high_watermark: opened.high_watermark,
                    lag_ms_max: self.properties.number("replica.lag.time.max.ms"),
                },
                false => ReplicaStart::Alone {
                    leader_epoch: topic.partition(index).map_or(0, |it| it.leader_epoch),
                },
            };
            let name = (topic.name.clone(), topic.id, index);
            let durability = self.properties.durability();
            let partition = Partition::new(name, start, opened.log, durability, self.sync.clone());

            open.push(Arc::new(partition));
        }
        self.configure_partitions(image, &properties, topic, &open[known..]);
        open.sort_by_key(|partition| partition.index);
        self.partitions.put(&topic.name, topic.id, open);
        Ok(repairs)
    }

    /// A member goes on without the log. See [`Self::renew_broken`].
    fn note_unopened(&self, topic: &TopicImage, index: i32, error: &DataDirError) {
        if self.log_dirs.unopened(&topic.name, index).is_none() {
            tracing::error!(topic = %topic.name, partition = index, %error, "can't open a log; other replicas serve the partition, and this one is copied again or tried again");
        }
        self.log_dirs.note_unopened(&topic.name, index, error);
        self.partitions.reports.note_broken((topic.id, index), -1);
    }

    /// The partitions of a topic that have a replica on this node.
    pub(crate) fn placed_here(&self, topic: &TopicImage) -> impl Iterator<Item = i32> {
        let indexes = (0..).take(topic.partitions.len());
        indexes.filter(|index| self.is_here(topic, *index))
    }

    fn is_here(&self, topic: &TopicImage, index: i32) -> bool {
        let state = topic.partition(index);
        !self.deployment.is_member() || state.is_some_and(|it| it.replicas.contains(&self.node_id))
    }

    /// The properties, including changes made while the node runs.
    fn effective(&self, image: &MetadataImage) -> BrokerProperties {
        effective(&self.properties, image, self.node_id)
    }

    fn remove_topic(&self, before: &MetadataImage, id: Uuid) {
        let Some(topic) = before.topic_by_id(id) else {
            return;
        };
        self.delete_logs(&self.partitions.take(&topic.name, id));
    }

    /// Deletes the replicas that the image has taken from this node. Returns true if there were any.
    fn remove_departed(&self, topic: &TopicImage) -> bool {
        let open = self.partitions.of_topic(topic.id);
        let (kept, departed): (Vec<_>, Vec<_>) = open
            .iter()
            .cloned()
            .partition(|it| self.is_here(topic, it.index));
        if !departed.is_empty() {
            self.partitions.put(&topic.name, topic.id, kept);
            self.delete_logs(&departed);
        }
        !departed.is_empty()
    }

    /// Every replica leaves this node through here.
    fn delete_logs(&self, partitions: &[Arc<Partition>]) {
        for partition in partitions {
            partition.remove();
            self.partitions.reports.forget(partition.id());
            let path = self.log_dirs.path_of(&partition.topic, partition.index);
            match self.log_dirs.rename_for_deletion(&path) {
                Ok(renamed) => self.housekeeping.remove_dir(renamed),
                Err(error) => {
                    tracing::warn!(%error, "can't remove the directory of a deleted topic; the next start tries again");
                }
            }
        }
    }

    fn configure(&self, image: &MetadataImage, resource: &ConfigResource) {
        let of_mirrors = [PrivateResource::MirrorLink, PrivateResource::MirroredTopic];
        if of_mirrors
            .map(PrivateResource::id)
            .contains(&resource.resource_type)
            && let Err(error) = mainstem_link::check_stored(image, resource)
        {
            tracing::error!(%error, "a mirror can't copy");
        }
        let topics: Vec<&Arc<TopicImage>> = match resource.resource_type {
            ConfigResource::TOPIC => image.topic(&resource.name).into_iter().collect(),
            // The values of a broker are the defaults for topics.
            ConfigResource::BROKER => image.topics().collect(),
            id if id == PrivateResource::BackupHeads.id() => {
                let topic = resource
                    .name
                    .parse()
                    .ok()
                    .and_then(|id| image.topic_by_id(id));
                Vec::from_iter(topic.filter(|it| head_store::is_tiered_topic(image, &it.name)))
            }
            id if id == PrivateResource::MirroredTopic.id() => {
                if let Ok(id) = resource.name.parse() {
                    configure_mirror(image, id, &self.partitions.of_topic(id));
                }
                return;
            }
            _ => return,
        };
        let properties = self.effective(image);
        if resource.resource_type == ConfigResource::BROKER {
            self.connections.configure(&properties);
        }
        for topic in topics {
            self.configure_partitions(
                image,
                &properties,
                topic,
                &self.partitions.of_topic(topic.id),
            );
        }
    }

    fn configure_partitions(
        &self,
        image: &MetadataImage,
        properties: &BrokerProperties,
        topic: &TopicImage,
        partitions: &[Arc<Partition>],
    ) {
        let own = image.config(&ConfigResource::topic(&topic.name));
        let mut config = log_config(properties, own.map(|own| &**own));
        let yields = has_default_retention(properties, own.map(|own| &**own));
        let contract = own.and_then(|own| Contract::of(&topic.name, own).map(Arc::new));
        // A directory from Apache Kafka can have the property without a bucket.
        let has_tiers = self.bucket.is_some() || image.feature(TIER_FEATURE) > 0;
        let policy = own
            .filter(|own| has_tiers && is_tiered(own))
            .map(|own| split_retention(&mut config, properties, own));
        for partition in partitions {
            let place = |bucket: Arc<Bucket>| {
                let key_prefix = KeyPrefix::new(
                    &bucket.store,
                    &head_store::folder(image, &self.log_dirs.meta.cluster_id),
                    partition.id(),
                );
                (bucket, key_prefix)
            };
            let tier = policy.map(|policy| Tier {
                policy,
                head: head_store::head(image, partition.id()).unwrap_or_default(),
                place: self.bucket.clone().map(place),
            });
            partition.set_retention_yields(yields);
            partition.configure(config.clone(), tier);
            partition.set_contract(contract.clone());
        }
        configure_mirror(image, topic.id, partitions);
    }
}

/// Every node logs the controller's events, so the log of any one shows what has happened.
fn log_events(before: &MetadataImage, after: &MetadataImage, changed: &Changed) {
    let resource = ConfigResource::health(health::EVENTS);
    let Some(events) = after
        .config(&resource)
        .filter(|_| changed.configs.contains(&resource))
    else {
        return;
    };
    let last = before
        .config(&resource)
        .and_then(|it| it.keys().next_back());
    let new = events.iter().filter(|(offset, _)| Some(*offset) > last);
    for ControllerEvent { kind, text, .. } in
        new.filter_map(|(_, value)| ControllerEvent::parse(value))
    {
        tracing::info!(event = kind, "{text}");
    }
}
