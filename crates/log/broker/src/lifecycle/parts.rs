//! Gives the controller, the housekeeper and the HTTP server only the parts of the node that they need.

use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use crate::control::follow::Applier;
use crate::data_dir::compaction::Compactor;
use crate::data_dir::housekeeping::Housekeeper;
use crate::guard::audit::AuditWriter;
use crate::http::MetricsPage;
use crate::limits::METRICS_PAGES_MAX;
use crate::node::Node;
use crate::runtime::warnings::Warnings;

/// The parts that the controller changes.
pub(super) fn applier(node: &Node) -> Applier {
    Applier {
        node_id: node.node_id,
        bucket: node.bucket.clone(),
        deployment: node.deployment.clone(),
        properties: node.config.properties.clone(),
        metadata: node.metadata.clone(),
        partitions: node.partitions.clone(),
        log_dirs: node.log_dirs.clone(),
        sync: node.sync.clone(),
        groups: node.groups.clone(),
        share_states: node.share_states.clone(),
        transactions: node.transactions.clone(),
        connections: node.connections.clone(),
        listeners: node.listeners.clone(),
        quotas: node.quotas.clone(),
        housekeeping: node.housekeeping.clone(),
    }
}

/// The parts that the housekeeper looks after.
pub(super) fn housekeeper(node: &Node) -> Housekeeper {
    Housekeeper {
        tails: node.sync.tails.clone(),
        is_member: node.deployment.is_member(),
        has_ballast: false.into(),
        holds: node.config.holds.clone(),
        mailbox: node.housekeeping.clone(),
        made_room: None.into(),
        metadata: node.metadata.clone(),
        partitions: node.partitions.clone(),
        log_dirs: node.log_dirs.clone(),
        space: node.space.clone(),
        clock: node.clock.clone(),
    }
}

/// The parts that compaction needs.
pub(super) fn compactor(node: &Node) -> Compactor {
    Compactor {
        node_id: node.node_id,
        properties: node.config.properties.clone(),
        metadata: node.metadata.clone(),
        partitions: node.partitions.clone(),
        clock: node.clock.clone(),
        state: node.compaction.clone(),
        choosing: Mutex::default(),
    }
}

/// The parts that `/metrics` shows.
pub(super) fn metrics_page(node: &Node) -> MetricsPage {
    MetricsPage {
        share_states: node.share_states.clone(),
        queues: node.queues.clone(),
        cluster_id: node.cluster_id.clone(),
        node_id: node.node_id,
        telemetry: node.telemetry.clone(),
        metrics: node.metrics.clone(),
        connections: node.connections.clone(),
        memory: node.memory.clone(),
        arriving: node.arriving.clone(),
        sync: node.sync.clone(),
        space: node.space.clone(),
        compaction: node.compaction.clone(),
        partitions: node.partitions.clone(),
        log_dirs: node.log_dirs.clone(),
        full_pages: Arc::new(Semaphore::new(METRICS_PAGES_MAX)),
        metadata: node.metadata.clone(),
        deployment: node.deployment.clone(),
        more: node.config.pages.metrics.clone(),
        groups: node.groups.clone(),
        quotas: node.quotas.clone(),
        audit: node.audit.clone(),
        vitals: node.vitals.clone(),
        bucket: node.bucket.clone(),
    }
}

/// The parts that write the audit log.
pub(super) fn audit_writer(node: &Node) -> AuditWriter {
    AuditWriter {
        audit: node.audit.clone(),
        partitions: node.partitions.clone(),
        deployment: node.deployment.clone(),
        space: node.space.clone(),
        source: format!("/mainstem/{}/{}", node.cluster_id, node.node_id),
        warnings: Warnings::default(),
    }
}
