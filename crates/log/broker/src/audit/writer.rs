//! Appends the backlog to the audit topic, which the node prepares at its start.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use mainstem_metadata::AUDIT_TOPIC;
use mainstem_metadata::control::AuditTopic;
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, BatchRejection};

use super::Audit;
use super::backlog::{Entry, Lane};
use super::cloud_event::{CONTENT_TYPE, cloud_event};
use crate::clock::{now_ms, random_uuid};
use crate::config::Properties;
use crate::limits::{AUDIT_BATCH_ENTRIES, AUDIT_MINUTE};
use crate::partition::{Conditions, PartitionError};
use crate::partitions::Partitions;
use crate::space::{DiskFull, DiskSpace};
use crate::warnings::Warnings;

/// The topic sets every property that could reject or remove events, so a client can't do that through the defaults of the broker.
const CONFIGS: [(&str, &str); 5] = [
    ("cleanup.policy", "delete"),
    ("max.message.bytes", "8388608"),
    ("message.timestamp.type", "CreateTime"),
    // Retention removes whole segments.
    ("segment.bytes", "16777216"),
    ("segment.ms", "86400000"),
];

pub(crate) fn audit_topic(properties: &Properties, node_id: i32) -> AuditTopic {
    let retention = [
        ("retention.ms", "audit.retention.ms"),
        ("retention.bytes", "audit.retention.bytes"),
    ];
    let retention = retention.map(|(name, own)| (name, properties.own(own).unwrap_or("-1")));
    let configs = CONFIGS.into_iter().chain(retention);
    AuditTopic {
        new_id: random_uuid(),
        broker: node_id,
        partitions: Lane::ALL.len() as i32,
        configs: configs
            .map(|(name, value)| (Str::from(name), Str::from(value)))
            .collect(),
    }
}

#[derive(Debug, thiserror::Error)]
enum WriteError {
    #[error("the audit topic isn't open")]
    NotOpen,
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
                () = self.audit.has_events.notified() => self.write(),
                _ = minutes.tick() => self.flush(),
            }
            tokio::task::yield_now().await;
        }
    }

    /// Writes everything, including the sums of the current minute.
    pub(crate) fn flush(&self) {
        self.audit.backlog().end_minute(now_ms());
        self.write();
    }

    fn write(&self) {
        for lane in Lane::ALL {
            let entries = self.audit.backlog().take(lane);
            for entries in entries.chunks(AUDIT_BATCH_ENTRIES) {
                let appended = self.append(lane, entries);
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

    fn append(&self, lane: Lane, entries: &[Entry]) -> Result<(), WriteError> {
        let partition = self.partitions.led(AUDIT_TOPIC, lane as i32);
        let partition = partition.ok_or(WriteError::NotOpen)?;
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for entry in entries {
            let event = cloud_event(&self.source, &random_uuid().to_string(), entry).to_string();
            batch.append(entry.at_ms, None, Some(event.as_bytes()), &[CONTENT_TYPE]);
        }
        let batch = batch.build().map_err(BatchRejection::from)?;
        if lane != Lane::Changes {
            // Only changes may use the space that the node reserves for itself.
            self.space.take(batch.len())?;
        }
        partition.append_internal(batch, Conditions::default())?;
        Ok(())
    }
}
