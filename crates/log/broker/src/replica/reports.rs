//! What this node's heartbeats report about its replicas: the logs of those without a leader, and the broken ones.
//!
//! Heartbeats read this and no partition, because a hanging disk may hold a partition's lock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use mainstem_metadata::control::{LogEnd, ReplicaReport};
use mainstem_stdx::lock;
use tokio::sync::Notify;

use super::partition::PartitionId;

#[derive(Debug, Default)]
pub(crate) struct Reports {
    by_partition: Mutex<BTreeMap<PartitionId, ReplicaReport>>,
    /// Replicas that work, but whose last check has found damage that it couldn't repair.
    damaged: Mutex<BTreeSet<PartitionId>>,
    /// Notified of a new report, because an election may wait for it.
    pub(crate) news: Notify,
}

impl Reports {
    /// `log` has the leader epoch and the log of a replica without a leader. A broken replica stays broken.
    pub(crate) fn note_role(&self, partition: PartitionId, log: Option<(i32, LogEnd)>) {
        match log {
            Some((leader_epoch, log)) => self.put(partition, leader_epoch, Some(log)),
            None => {
                let mut all = lock(&self.by_partition);
                if all.get(&partition).is_some_and(|it| it.log.is_some()) {
                    all.remove(&partition);
                }
            }
        }
    }

    /// `last_epoch` is the last leader epoch in which it may have fetched, or -1.
    pub(crate) fn note_broken(&self, partition: PartitionId, last_epoch: i32) {
        self.put(partition, last_epoch, None);
        self.note_damage(partition, false);
    }

    pub(crate) fn note_damage(&self, partition: PartitionId, is_damaged: bool) {
        match is_damaged {
            true => lock(&self.damaged).insert(partition),
            false => lock(&self.damaged).remove(&partition),
        };
    }

    pub(crate) fn damaged(&self) -> Vec<PartitionId> {
        lock(&self.damaged).iter().copied().collect()
    }

    fn put(&self, partition: PartitionId, leader_epoch: i32, log: Option<LogEnd>) {
        let report = ReplicaReport {
            partition,
            leader_epoch,
            log,
        };
        let mut all = lock(&self.by_partition);
        let stays_broken =
            report.log.is_some() && all.get(&partition).is_some_and(|it| it.log.is_none());
        if !stays_broken && all.insert(partition, report.clone()) != Some(report) {
            self.news.notify_one();
        }
    }

    pub(crate) fn forget(&self, partition: PartitionId) {
        lock(&self.by_partition).remove(&partition);
        self.note_damage(partition, false);
    }

    pub(crate) fn is_broken(&self, partition: PartitionId) -> bool {
        let all = lock(&self.by_partition);
        all.get(&partition).is_some_and(|it| it.log.is_none())
    }

    pub(crate) fn all(&self) -> Vec<ReplicaReport> {
        lock(&self.by_partition).values().cloned().collect()
    }

    /// The broken replicas, each with its last epoch.
    pub(crate) fn broken(&self) -> Vec<(PartitionId, i32)> {
        let all = lock(&self.by_partition);
        let broken = all.values().filter(|it| it.log.is_none());
        broken.map(|it| (it.partition, it.leader_epoch)).collect()
    }
}
