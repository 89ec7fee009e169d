//! Acts on what the brokers report: ailments, broken replicas, and the logs of partitions without a leader.
//!
//! Invariant: an ailing broker gives up only what healthy ones can take. If all are ailing, nothing changes.

use mainstem_protocol::messages::MetadataRecord;

use super::BrokerSessions;
use crate::MetadataImage;
use crate::control::events::DecisionCause;
use crate::control::heartbeat::NodeReport;
use crate::control::partition_change::{NO_LEADER, PartitionChange, TopicRules, change_partitions};
use crate::health::{UnhealthyReason, ailment_record};
use crate::limits::{NODES_MIN, STRAINED_SESSIONS_MAX};

impl BrokerSessions {
    pub(super) fn hear(&mut self, broker: i32, report: &NodeReport, now_ms: i64) {
        self.has_news |= self.evidence.take(broker, report);
        self.diagnosis
            .take(broker, report, now_ms, self.evidence.now);
    }

    /// A node has joined. It opens its logs next, which may take minutes.
    pub fn on_joined(&mut self, broker: i32) {
        self.evidence.starting.insert(broker, self.evidence.now);
    }

    /// The ailment of a broker's disk, as it has last reported it.
    pub fn disk_ailment(&self, broker: i32) -> Option<UnhealthyReason> {
        self.diagnosis.disk(broker)
    }

    /// True unless most nodes have the clock of a broker's last report. Another ailment can hide a wrong clock, but doesn't change this verdict.
    pub fn doubts_clock(&self, image: &MetadataImage, broker: i32) -> bool {
        // A new controller counts the nodes that it may still hear as dissenting.
        let expected = image.brokers().filter(|_| !self.has_heard_all());
        self.diagnosis.doubts_clock(broker, expected.count())
    }

    /// True if a broker runs, and has reported nothing against its disk. A strained one may only be late with its verdict.
    pub fn has_sound_disk(&self, broker: i32) -> bool {
        let is_suspect =
            self.diagnosis.disk(broker).is_some() || self.diagnosis.is_strained(broker);
        self.is_connected(broker) && !is_suspect
    }

    /// The ailment for which a broker is fenced. `None` also if too few others could go on without it.
    pub(super) fn grave_ailment(
        &self,
        image: &MetadataImage,
        broker: i32,
    ) -> Option<UnhealthyReason> {
        let ailment = self.diagnosis.disk(broker).filter(|it| it.is_grave())?;
        let others = image.brokers().filter(|it| it.is_active());
        // A new controller hasn't heard the others yet. Until then, it neither fences nor unfences.
        let is_fenced = image.broker(broker).is_some_and(|it| it.fenced);
        let others = others.filter(|it| is_fenced || self.is_connected(it.id));
        let others = others.filter(|it| self.diagnosis.disk(it.id).is_none());
        (others.count() >= NODES_MIN - 1).then_some(ailment)
    }

    /// Takes one decision about a broker's last report. The next heartbeat brings the next one.
    pub(super) fn care_for(&mut self, image: &MetadataImage, broker: i32) -> Vec<MetadataRecord> {
        let (stored, found) = (image.ailment(broker), self.diagnosis.of(broker));
        // A new controller hasn't heard all nodes yet, so it can't confirm what they have found together.
        let is_early = found.is_none() && !self.has_heard_all();
        // Disks that share their storage get slow together. New leaders would only add syncs, so the others get time to report.
        let sessions = match self.diagnosis.has_open_case() {
            true => STRAINED_SESSIONS_MAX,
            false => 1,
        };
        let is_recent =
            |since| self.evidence.now < since + sessions * u64::from(self.ticks.session);
        let awaits_others = (stored, found) == (None, Some(UnhealthyReason::SlowDisk))
            && self.diagnosis.ailing_since(broker).is_some_and(is_recent);
        if found != stored && !is_early && !awaits_others {
            return self.mark(image, broker, found);
        }
        let released = self.release_broken(image, broker);
        if !released.is_empty() {
            self.cause = DecisionCause::Broken(broker);
            return released;
        }
        if !std::mem::take(&mut self.has_news) {
            return Vec::new();
        }
        self.cause = DecisionCause::Evidence;
        let candidates = self.candidates(image);
        change_partitions(image, |change| change.elect(&candidates))
    }

    fn has_heard_all(&self) -> bool {
        self.evidence.now >= 2 * u64::from(self.ticks.session)
    }

    fn mark(
        &mut self,
        image: &MetadataImage,
        broker: i32,
        ailment: Option<UnhealthyReason>,
    ) -> Vec<MetadataRecord> {
        self.cause = DecisionCause::Health(broker, ailment);
        let mut records = vec![ailment_record(broker, ailment)];
        if ailment.is_some() && image.ailment(broker).is_none() {
            self.scan.on_fault(broker);
            let mut candidates = self.candidates(image);
            candidates.ailing.insert(broker);
            for (other, ailment) in self.diagnosis.ailing_disks() {
                if candidates.ailing.insert(other) {
                    self.scan.on_fault(other);
                    records.push(ailment_record(other, Some(ailment)));
                }
            }
            records.extend(change_partitions(image, |it| it.relieve(&candidates)));
        }
        records
    }

    fn release_broken(&self, image: &MetadataImage, broker: i32) -> Vec<MetadataRecord> {
        let mut candidates = None;
        let broken = self.evidence.broken(broker);
        let records = broken.filter_map(|((topic, index), last_epoch)| {
            let topic = image.topic_by_id(topic)?;
            let rules = TopicRules::new(image, topic);
            let mut change = PartitionChange::new(rules, index, topic.partition(index)?);
            let candidates = candidates.get_or_insert_with(|| self.candidates(image));
            change.release(broker, last_epoch, candidates);
            change.record()
        });
        records.collect()
    }

    /// Nobody knows any more how a node is that has no session.
    pub(super) fn clear_ailments_of_the_dead(&self, image: &MetadataImage) -> Vec<MetadataRecord> {
        let is_dead = |id: &i32| self.by_broker.get(id).is_none_or(|it| it.ticks_left == 0);
        let dead = image.ailments().map(|(id, _)| id);
        let dead = dead.filter(|id| self.has_heard_all() && is_dead(id));
        dead.map(|id| ailment_record(id, None)).collect()
    }

    /// Repeats the elections of a client's request with the evidence, which its decision didn't have. They don't wait for more.
    pub fn amend(&self, image: &MetadataImage, records: &mut [MetadataRecord]) {
        let mut candidates = None;
        for record in records {
            if let MetadataRecord::PartitionChange(asked) = record
                && asked.leader > NO_LEADER
                && asked.replicas.is_none()
                && let Some(topic) = image.topic_by_id(asked.topic_id)
                && let Some(state) = topic.partition(asked.partition_id)
                && state.leader == NO_LEADER
            {
                let candidates = candidates.get_or_insert_with(|| self.candidates(image));
                candidates.evidence.max_wait = None;
                let mut rules = TopicRules::new(image, topic);
                // Only an unclean election gives such a partition a leader, even if it has found an eligible one.
                rules.allows_unclean = true;
                let mut change = PartitionChange::new(rules, asked.partition_id, state);
                change.elect(candidates);
                // Without a record, every candidate is broken.
                *record = change
                    .record()
                    .unwrap_or_else(|| change.epoch_bump().into());
            }
        }
    }
}
