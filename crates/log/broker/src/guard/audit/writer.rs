//! Appends the backlog to the audit topic, which the node prepares at its start.
//!
//! A member sends each batch to its leader until it is committed. So an event may be there twice, with the same id.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use bytes::Bytes;
use mainstem_metadata::AUDIT_TOPIC;
use mainstem_metadata::control::AuditTopic;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, BatchRejection};
use mainstem_protocol::{ErrorCode, Str};

use super::Audit;
use super::backlog::{Entry, Lane};
use super::cloud_event::{CONTENT_TYPE, cloud_event};
use crate::config::BrokerProperties;
use crate::data_dir::space::{DiskFull, DiskSpace};
use crate::deployment::Deployment;
use crate::limits::{AUDIT_BATCH_ENTRIES, AUDIT_MINUTE, AUDIT_RETRY};
use crate::replica::partition::{Conditions, PartitionError};
use crate::replica::partitions::Partitions;
use crate::runtime::clock::{now_ms, random_uuid};
use crate::runtime::warnings::Warnings;

/// The topic sets every property that could reject or remove events, so a client can't do that through the defaults of the broker.
const CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("max.message.bytes", "8388608"),
    ("message.timestamp.type", "CreateTime"),
    // Retention removes whole segments.
    ("segment.bytes", "16777216"),
    ("segment.ms", "86400000"),
];

pub(crate) fn audit_topic(properties: &BrokerProperties, node_id: i32) -> AuditTopic {
    let retention = [
        ("retention.ms", "audit.retention.ms"),
        ("retention.bytes", "audit.retention.bytes"),
    ];
    let retention = retention.map(|(name, own)| (name, properties.own(own).unwrap_or("-1")));
    let configs = CONFIGS.into_iter().chain(retention);
    AuditTopic {
        new_id: random_uuid(),
        broker: node_id,
        partitions: Lane::ALL.len(),
        configs: configs
            .map(|(name, value)| (Str::from(name), Str::from(value)))
            .collect(),
    }
}

/// Only changes may use the space that a node reserves for itself.
pub(crate) fn may_use_reserve(topic: &str, partition: i32) -> bool {
    topic == AUDIT_TOPIC && partition == Lane::Changes as i32
}

#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error("the audit topic isn't open")]
    NotOpen,
    #[error("the leader responded with {0}")]
    Refused(ErrorCode),
    #[error(transparent)]
    DiskFull(#[from] DiskFull),
    #[error(transparent)]
    Batch(#[from] BatchRejection),
    #[error(transparent)]
    Partition(#[from] PartitionError),
}

#[derive(Debug)]
pub(crate) struct AuditWriter {
    pub(crate) audit: Arc<Audit>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) deployment: Deployment,
    pub(crate) space: Arc<DiskSpace>,
    /// The `source` of the events.
    pub(crate) source: String,
    pub(crate) warnings: Warnings,
}

impl AuditWriter {
    /// Writes events as they come.
    pub(crate) async fn run(self) {
        if !self.audit.is_enabled {
            return;
        }
        let mut minutes = tokio::time::interval(AUDIT_MINUTE);
        minutes.reset();
        loop {
            tokio::select! {
                () = self.audit.has_events.notified() => self.write().await,
                _ = minutes.tick() => self.flush().await,
            }
            tokio::task::yield_now().await;
        }
    }

    /// Writes everything, including the sums of the current minute.
    pub(crate) async fn flush(&self) {
        self.audit.backlog().end_minute(now_ms());
        self.write().await;
    }

    async fn write(&self) {
        let _alone = self.audit.writing.lock().await;
        for lane in Lane::ALL {
            let entries = self.audit.backlog().take(lane);
            for entries in entries.chunks(AUDIT_BATCH_ENTRIES) {
                let appended = self.append(lane, entries).await;
                self.count(lane, entries, appended);
            }
        }
    }

    fn count(&self, lane: Lane, entries: &[Entry], appended: Result<(), WriteError>) {
        let reported = entries.iter().filter(|entry| entry.event.is_none());
        let Err(error) = appended else {
            self.audit
                .written
                .fetch_add(entries.len() as u64, Ordering::Relaxed);
            self.audit
                .lost
                .fetch_add(reported.map(|entry| entry.count).sum(), Ordering::Relaxed);
            return;
        };
        let events = entries.iter().map(|entry| entry.count).sum();
        self.audit.backlog().lose(lane, events);
        if let Some(more) = self.warnings.permit(Instant::now()) {
            tracing::error!(%error, events, more, "can't write to the audit log");
        }
    }

    async fn append(&self, lane: Lane, entries: &[Entry]) -> Result<(), WriteError> {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for entry in entries {
            let event = cloud_event(&self.source, &random_uuid().to_string(), entry).to_string();
            batch.append(entry.at_ms, None, Some(event.as_bytes()), &[CONTENT_TYPE]);
        }
        let batch = batch.build().map_err(BatchRejection::from)?;
        let partition = self.partitions.led(AUDIT_TOPIC, lane as i32);
        if partition.is_some() && !may_use_reserve(AUDIT_TOPIC, lane as i32) {
            self.space.take(batch.len())?;
        }
        if self.deployment.is_member() {
            return self.commit(lane as i32, batch).await;
        }
        let partition = partition.ok_or(WriteError::NotOpen)?;
        partition.append_internal(batch, Conditions::default())?;
        Ok(())
    }

    /// Waits as long as the partition lacks a leader or replicas. New events stay in the backlog meanwhile.
    async fn commit(&self, index: i32, batch: Bytes) -> Result<(), WriteError> {
        loop {
            let written = match (
                self.partitions.led(AUDIT_TOPIC, index),
                self.deployment.elsewhere(AUDIT_TOPIC, index),
            ) {
                (Some(led), _) => match led.append_internal(batch.clone(), Conditions::default()) {
                    Ok((appended, _)) => led.committed_on_control(appended.last + 1).await,
                    Err(error) => Err(error.code()),
                },
                (None, Some(leader)) => {
                    self.deployment
                        .produce(leader, (AUDIT_TOPIC, index), batch.clone())
                        .await
                }
                (None, None) => Err(ErrorCode::LeaderNotAvailable),
            };
            match written {
                Err(code) if code.is_retriable() && code != ErrorCode::KafkaStorageError => {
                    tokio::time::sleep(AUDIT_RETRY).await;
                }
                written => return written.map_err(WriteError::Refused),
            }
        }
    }
}
