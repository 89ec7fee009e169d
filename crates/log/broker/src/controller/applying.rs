//! Applies a changed metadata image to the node. The order of the steps in [`Applier::apply`] matters.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use arc_swap::ArcSwap;
use mainstem_metadata::config::Contract;
use mainstem_metadata::{Changed, ConfigResource, MetadataImage, Topic};
use mainstem_protocol::Uuid;
use mainstem_storage::Repair;

use crate::config::{Properties, effective, log_config, warn_of_idle_values};
use crate::connection_limits::Connections;
use crate::coordinators::{GroupCoordinator, TransactionCoordinator};
use crate::housekeeping::Housekeeping;
use crate::listeners::Listeners;
use crate::log_dirs::{DataDirError, LogDirs};
use crate::partition::Partition;
use crate::partitions::Partitions;
use crate::quota::Quotas;
use crate::sync::SyncQueue;

/// The parts of the node that follow the metadata.
#[derive(Debug)]
pub(crate) struct Applier {
    pub(crate) node_id: i32,
    /// The properties that the node was started with.
    pub(crate) properties: Properties,
    /// The published image. Only [`Self::apply`] replaces it.
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) published: tokio::sync::watch::Sender<()>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) log_dirs: Arc<LogDirs>,
    pub(crate) sync: Arc<SyncQueue>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) listeners: Listeners,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) housekeeping: Housekeeping,
}

/// The disk is full.
pub(super) struct NoRoom;

impl Applier {
    /// Makes the node follow the image: removes deleted topics, opens new partitions, changes settings, and then publishes the image. So a topic is
    /// ready to use once it's visible. Returns the topics with partitions that wait for disk space.
    pub(super) fn apply(&self, image: &MetadataImage, changed: &Changed) -> Vec<Uuid> {
        let before = self.metadata.load_full();
        let removed = changed.removed_topics.iter();
        let removed = removed.filter_map(|id| before.topic_by_id(*id));
        let names = removed.map(|topic| topic.name.clone()).collect();
        for id in &changed.removed_topics {
            self.remove_topic(&before, *id);
        }
        if !changed.removed_topics.is_empty()
            && let Err(error) = self.log_dirs.checkpoint(&self.partitions, &self.metadata)
        {
            // Checkpoints contain topic names. An entry of a deleted topic must not be used for a new topic with the same name.
            tracing::warn!(%error, "can't remove a deleted topic from the checkpoints");
        }
        let topics = changed.topics.iter().copied();
        let unopened = topics.filter(|id| self.open_topic(image, *id).is_err());
        let unopened = unopened.collect();
        for resource in &changed.configs {
            self.configure(image, resource);
        }
        if changed.quotas {
            self.quotas.configure(image);
        }
        self.metadata.store(Arc::new(image.clone()));
        self.published.send_replace(());
        if changed
            .configs
            .iter()
            .any(|resource| resource.resource_type == ConfigResource::BROKER)
        {
            // This follows the publication, because the periodic check of the files reads the published image.
            self.listeners.reload(|| self.effective(image));
            warn_of_idle_values(Some(&before), image, self.node_id);
        }
        self.groups.topics_removed(&changed.removed_topics, &names);
        if changed.features {
            self.transactions.level_changed(image);
        }
        unopened
    }

    /// Opens the partitions of a topic that aren't open yet. Does nothing if the topic was deleted.
    pub(super) fn open_topic(&self, image: &MetadataImage, id: Uuid) -> Result<(), NoRoom> {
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
                Ok(())
            }
            Ok(_) => Ok(()),
        }
    }

    /// Opens the partitions of a topic that aren't open yet. Returns the repairs that their logs needed.
    pub(crate) fn start_partitions(
        &self,
        image: &MetadataImage,
        topic: &Topic,
    ) -> Result<Vec<Repair>, DataDirError> {
        let mut open: BTreeMap<i32, Arc<Partition>> = self
            .partitions
            .of_topic(topic.id)
            .iter()
            .map(|partition| (partition.index, partition.clone()))
            .collect();
        let own = image.config(&ConfigResource::topic(&topic.name));
        let config = log_config(&self.effective(image), own.map(|own| &**own));
        let contract = own.and_then(|own| Contract::of(&topic.name, own).map(Arc::new));
        let mut repairs = Vec::new();
        for (index, state) in (0..).zip(&topic.partitions) {
            if open.contains_key(&index) {
                continue;
            }
            let (mut log, repair) =
                self.log_dirs
                    .open_partition(&topic.name, topic.id, index, config.clone())?;
            repairs.extend(repair);
            log.begin_epoch(state.leader_epoch);
            let name = (topic.name.clone(), topic.id, index);
            let durability = self.properties.durability();
            let partition =
                Partition::new(name, state.leader_epoch, log, durability, self.sync.clone());
            partition.set_contract(contract.clone());
            open.insert(index, Arc::new(partition));
        }
        self.partitions
            .put(&topic.name, topic.id, open.into_values().collect());
        Ok(repairs)
    }

    /// The properties, including changes made while the node runs.
    fn effective(&self, image: &MetadataImage) -> Properties {
        effective(&self.properties, image, self.node_id)
    }

    fn remove_topic(&self, before: &MetadataImage, id: Uuid) {
        let Some(topic) = before.topic_by_id(id) else {
            return;
        };
        for partition in self.partitions.take(&topic.name, id).iter() {
            partition.remove();
            let path = self
                .log_dirs
                .dir
                .join(format!("{}-{}", partition.topic, partition.index));
            match self.log_dirs.rename_for_deletion(&path) {
                Ok(renamed) => self.housekeeping.remove_dir(renamed),
                Err(error) => {
                    tracing::warn!(%error, "can't remove the directory of a deleted topic; the next start tries again");
                }
            }
        }
    }

    fn configure(&self, image: &MetadataImage, resource: &ConfigResource) {
        let topics: Vec<&Arc<Topic>> = match resource.resource_type {
            ConfigResource::TOPIC => image.topic(&resource.name).into_iter().collect(),
            // The values of a broker are the defaults for topics.
            ConfigResource::BROKER => image.topics().collect(),
            _ => return,
        };
        let properties = self.effective(image);
        if resource.resource_type == ConfigResource::BROKER {
            self.connections.configure(&properties);
        }
        for topic in topics {
            let own = image.config(&ConfigResource::topic(&topic.name));
            let config = log_config(&properties, own.map(|own| &**own));
            let contract = own.and_then(|own| Contract::of(&topic.name, own).map(Arc::new));
            for partition in self.partitions.of_topic(topic.id).iter() {
                partition.set_config(config.clone());
                partition.set_contract(contract.clone());
            }
        }
    }
}
