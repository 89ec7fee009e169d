//! The parts of the node that handlers share, and what several handlers ask of them.
//!
//! This module starts nothing. [`crate::lifecycle`] creates the node, and handlers reach it through [`crate::context::RequestContext`].

mod dead_letters;
mod internal_topics;

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwap;
use mainstem_metadata::control::{BrokerConfigError, TopicDefaults, allocate_producer_ids};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::{SetOnce, watch};

use crate::audit::Audit;
use crate::authorization::Authorizer;
use crate::compaction::CompactionState;
use crate::config::{NodeConfig, Properties, check_change, effective};
use crate::connection_limits::Connections;
use crate::contract::ContractChecker;
use crate::controller::Controller;
use crate::coordinators::{GroupCoordinator, TransactionCoordinator};
use crate::fetch_sessions::FetchSessions;
use crate::housekeeping::Housekeeping;
use crate::listeners::Listeners;
use crate::log_dirs::LogDirs;
use crate::logins::Passwords;
use crate::memory::Memory;
use crate::metrics::Metrics;
use crate::offload::Offloads;
use crate::partition::Partition;
use crate::partitions::{Partitions, TopicKey};
use crate::producer_ids::ProducerIds;
use crate::quota::Quotas;
use crate::space::DiskSpace;
use crate::sync::SyncQueue;
use crate::warnings::Warnings;

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) config: NodeConfig,
    pub(crate) node_id: i32,
    pub(crate) cluster_id: Str,
    pub(crate) listeners: Listeners,
    pub(crate) passwords: Arc<Passwords>,
    pub(crate) log_dirs: Arc<LogDirs>,
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    /// Gets a value after each new image.
    pub(crate) published: watch::Sender<()>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) sync: Arc<SyncQueue>,
    /// `None` if ACLs are off.
    pub(crate) authorizer: Option<Arc<Authorizer>>,
    pub(crate) controller: Controller,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) fetch_sessions: FetchSessions,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) housekeeping: Housekeeping,
    pub(crate) space: Arc<DiskSpace>,
    pub(crate) compaction: Arc<CompactionState>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) memory: Arc<Memory>,
    /// Memory of small frames that are still arriving.
    pub(crate) arriving: Arc<Memory>,
    pub(crate) offloads: Offloads,
    /// Set after the start, because it reads its schemas from this node.
    pub(crate) checker: SetOnce<Arc<dyn ContractChecker>>,
    /// Limits the log lines about batches that violate a contract.
    pub(crate) rejections: Warnings,
    pub(crate) audit: Arc<Audit>,
    pub(crate) quotas: Arc<Quotas>,
    pub(crate) metrics: Arc<Metrics>,
    /// The epoch of this broker's registration.
    pub(crate) broker_epoch: i64,
}

impl Node {
    /// Finds a partition by the name or the id of its topic.
    pub(crate) fn partition(
        &self,
        topic: &TopicKey,
        index: i32,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let (found, is_known) = match topic {
            TopicKey::Name(name) => (self.partitions.by_name(name, index), true),
            TopicKey::Id(id) => match self.partitions.by_id(*id, index) {
                None => (None, self.metadata.load().topic_by_id(*id).is_some()),
                found => (found, true),
            },
        };
        found.ok_or(match is_known {
            true => ErrorCode::UnknownTopicOrPartition,
            false => ErrorCode::UnknownTopicId,
        })
    }

    /// Makes sure that there are spare producer ids.
    pub(crate) async fn prepare_producer_ids(&self) -> Result<(), ErrorCode> {
        let (id, epoch) = (self.node_id, self.broker_epoch);
        let allocate = async || {
            let decide = move |image: &MetadataImage| allocate_producer_ids(image, id, epoch);
            self.controller.change(decide).await
        };
        self.producer_ids.prepare(allocate).await
    }

    /// Returns a producer id that was never used.
    pub(crate) async fn next_producer_id(&self) -> Result<i64, ErrorCode> {
        loop {
            if let Some(id) = self.producer_ids.take() {
                return Ok(id);
            }
            self.prepare_producer_ids().await?;
        }
    }

    /// Writes the checkpoints.
    pub(crate) fn checkpoint(&self) -> std::io::Result<()> {
        self.log_dirs.checkpoint(&self.partitions, &self.metadata)
    }

    /// Defaults for what a CreateTopics request leaves out.
    pub(crate) fn topic_defaults(&self) -> TopicDefaults {
        let properties = &self.config.properties;
        TopicDefaults {
            partitions: i32::try_from(properties.number("num.partitions")).unwrap_or(1),
            replication_factor: i16::try_from(properties.number("default.replication.factor"))
                .unwrap_or(1),
        }
    }

    /// Checks the new values of this broker, or of all brokers. This reads any keystore that they name.
    pub(crate) fn check_change(
        &self,
        image: &MetadataImage,
        resource: &ConfigResource,
        after: &BTreeMap<Str, Str>,
    ) -> Result<(), BrokerConfigError> {
        let new = check_change(
            &self.config.properties,
            self.node_id,
            image,
            resource,
            after,
        )?;
        self.listeners.check_change(&self.effective(image), &new)
    }

    /// The properties, including changes made while the node runs.
    pub(crate) fn effective(&self, image: &MetadataImage) -> Properties {
        effective(&self.config.properties, image, self.node_id)
    }
}
