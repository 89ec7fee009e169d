//! A cluster at one moment. Its samples feed both the time series and the alert rules.

use mainstem_metadata::config::{DIVERT_TOPIC, default_divert_topic};

use super::{
    AppliedPipeline, Backup, ClusterEvent, Connector, Group, Job, Mirror, Node, NodeHealth,
    NodeState, Quorum, Sample, Topic, known,
};
use crate::{Metric, SubjectKind};

/// Topics and groups are sorted by name.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub at_ms: i64,
    pub cluster_id: String,
    /// By id, with those that are down.
    pub nodes: Vec<Node>,
    /// `None` for a standalone node, and if the monitor may not see it.
    pub quorum: Option<Quorum>,
    /// The newest first. `None` unless a Mainstem cluster has told them, and the ailments of its nodes.
    pub events: Option<Vec<ClusterEvent>>,
    /// `None` without a bucket, and if the monitor may not see it.
    pub backup: Option<Backup>,
    /// Empty if the monitor may not see them.
    pub mirrors: Vec<Mirror>,
    /// The node that runs the monitor.
    pub own_node: Option<i32>,
    pub topics: Vec<Topic>,
    pub groups: Vec<Group>,
    pub jobs: Vec<Job>,
    pub connectors: Vec<Connector>,
    pub applied: Vec<AppliedPipeline>,
    /// `None` without a node's metrics, as on Apache Kafka.
    pub health: Option<NodeHealth>,
    /// The parts that couldn't be read, and why. They are empty or unknown above.
    pub failures: Vec<(Part, String)>,
}

/// A part of a snapshot that can fail by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Offsets,
    Disks,
    Configs,
    Groups,
    Jobs,
    Connectors,
    Health,
    Ailments,
    Letters,
}

impl Part {
    pub(crate) const ALL: [Self; 9] = [
        Self::Offsets,
        Self::Disks,
        Self::Configs,
        Self::Groups,
        Self::Jobs,
        Self::Connectors,
        Self::Health,
        Self::Ailments,
        Self::Letters,
    ];

    /// Whether the metric may lack values while this part can't be read.
    pub(crate) fn feeds(self, metric: Metric) -> bool {
        use Metric as M;
        let parts: &[Self] = match (metric, metric.kind()) {
            (M::ClusterUp | M::PartUp | M::OfflinePartitions | M::UnderReplicated, _) => &[],
            (M::NodeUp | M::QuorumUp, _) => &[],
            (
                M::NodeSick | M::BackupAge | M::BackupLate | M::BackupFailing | M::BackupDamaged,
                _,
            ) => &[Self::Ailments],
            (M::MirrorLag | M::MirrorStopped | M::MirrorSplit | M::MirrorFailing, _) => {
                &[Self::Ailments]
            }
            (M::UnderMinIsr, _) => &[Self::Configs],
            (M::LostInSeconds, _) => &[Self::Groups, Self::Offsets, Self::Configs],
            (
                M::QueueInFlight | M::QueueRedeliveries | M::QueueFailures | M::QueueLettersWaiting,
                _,
            ) => &[Self::Groups, Self::Health],
            (M::JobLettersWaiting, _) => &[Self::Jobs, Self::Letters],
            (M::ConnectorLettersWaiting, _) => &[Self::Connectors, Self::Letters],
            (M::ContractLettersWaiting, _) => &[Self::Configs, Self::Letters],
            (M::TotalDeadLetters, _) => &[Self::Jobs, Self::Connectors],
            (M::MaxBehindSeconds, _) | (_, SubjectKind::Group) => &[Self::Groups, Self::Offsets],
            (M::MaxDiskUsed | M::TopicBytes, _) | (_, SubjectKind::Node) => &[Self::Disks],
            (M::TotalIn | M::TotalOut | M::RecordsIn | M::RecordsOut | M::IdleSeconds, _) => {
                &[Self::Offsets]
            }
            (_, SubjectKind::Job) => &[Self::Jobs],
            (_, SubjectKind::Connector) => &[Self::Connectors],
            (_, SubjectKind::Cluster | SubjectKind::Topic) => &[Self::Health],
        };
        parts.contains(&self)
    }

    /// Its name in a sentence, after "the".
    pub fn name(self) -> &'static str {
        match self {
            Self::Offsets => "offsets",
            Self::Disks => "disks",
            Self::Configs => "settings of topics",
            Self::Groups => "groups",
            Self::Jobs => "jobs",
            Self::Connectors => "connectors",
            Self::Health => "node's metrics",
            Self::Ailments => "nodes' ailments",
            Self::Letters => "dead letters",
        }
    }
}

impl Snapshot {
    pub fn topic(&self, name: &str) -> Option<&Topic> {
        self.topics.get(
            self.topics
                .binary_search_by_key(&name, |topic| &topic.name)
                .ok()?,
        )
    }

    /// The topic with the dead letters of a topic's contract, if it exists.
    pub fn diverted(&self, topic: &str) -> Option<&Topic> {
        let config = self.topic(topic)?.config.as_ref();
        match config.and_then(|config| config.changed.get(DIVERT_TOPIC)) {
            Some(chosen) if !chosen.is_empty() => self.topic(chosen),
            _ => self.topic(&default_divert_topic(topic)),
        }
    }

    pub fn group(&self, name: &str) -> Option<&Group> {
        self.groups.get(
            self.groups
                .binary_search_by_key(&name, |group| &group.name)
                .ok()?,
        )
    }

    pub fn failure(&self, part: Part) -> Option<&str> {
        self.failures
            .iter()
            .find(|(failed, _)| *failed == part)
            .map(|(_, cause)| cause.as_str())
    }

    /// Whether nodes are gone and no quorum moves their partitions. Whatever needs one of those partitions would wait in vain.
    pub fn is_stalled(&self) -> bool {
        (self.nodes.iter()).any(|node| node.state == NodeState::Unreachable)
    }

    pub fn samples(&self) -> impl Iterator<Item = Sample<'_>> {
        let has_peers = self.nodes.len() > 1;
        self.totals()
            .chain(self.backup.iter().flat_map(Backup::samples))
            .chain(Mirror::samples(&self.mirrors))
            .chain(self.health.iter().flat_map(NodeHealth::samples))
            .chain(
                self.nodes
                    .iter()
                    .flat_map(move |node| node.samples(has_peers, self.events.is_some())),
            )
            .chain(self.jobs.iter().flat_map(|job| job.samples(self.at_ms)))
            .chain(self.connectors.iter().flat_map(Connector::samples))
            .chain(self.held_input())
            .chain(self.groups.iter().flat_map(Group::samples))
            .chain(self.topics.iter().flat_map(Topic::samples))
    }

    fn totals(&self) -> impl Iterator<Item = Sample<'_>> {
        let add = |sum, value| sum + value;
        let topics = || self.topics.iter().filter(|topic| !topic.is_internal);
        // A sum without the topics of a lost leader would look like a drop in traffic.
        let is_whole = self.nodes.len() < 2 || topics().all(|topic| topic.records.is_some());
        let quorum_up = (self.quorum.as_ref()).map(|quorum| f64::from(quorum.leader.is_some()));
        let letters = self.jobs.iter().filter_map(|job| job.dead_letters.rate);
        let letters = letters.chain(
            self.connectors
                .iter()
                .filter_map(|connector| connector.dead_letter_rate),
        );
        known(
            "",
            [
                (Metric::ClusterUp, Some(1.0)),
                (Metric::QuorumUp, quorum_up),
                (
                    Metric::TotalIn,
                    topics()
                        .filter_map(|topic| topic.in_rate)
                        .reduce(add)
                        .filter(|_| is_whole),
                ),
                (
                    Metric::TotalOut,
                    topics()
                        .filter_map(|topic| topic.out_rate)
                        .reduce(add)
                        .filter(|_| is_whole),
                ),
                (Metric::TotalDeadLetters, letters.reduce(add)),
                (
                    Metric::MaxBehindSeconds,
                    self.groups
                        .iter()
                        .filter_map(|group| group.lag.behind_seconds)
                        .reduce(f64::max),
                ),
                (
                    Metric::MaxDiskUsed,
                    self.nodes
                        .iter()
                        .filter_map(|node| Some(node.disk?.used))
                        .reduce(f64::max),
                ),
            ],
        )
    }
}
