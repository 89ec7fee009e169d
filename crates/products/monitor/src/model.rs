//! What the monitor has found in a cluster.

mod applied;
mod backup;
mod connector;
mod flaw;
mod group;
mod health;
mod held;
mod int64;
mod job;
mod mirror;
mod node;
mod snapshot;
mod topic;

pub use applied::{AppliedPipeline, Claim};
pub use backup::Backup;
pub use connector::{Connector, ConnectorKind, ConnectorState, ConnectorTask};
pub use flaw::{Flaws, Reconciled};
pub use group::{Group, GroupMember, GroupPartition, GroupTopic, Lag, QueueFigures};
pub use health::{
    ApiLoad, ClientReport, ClientTraffic, ErrorCount, Latency, NodeHealth, Throughput, TopicTraffic,
};
pub use int64::Int64;
pub use job::{
    Job, JobDeadLetters, JobEventTime, JobGuarantee, JobInput, JobKind, JobOutput, JobState,
};
pub use mirror::Mirror;
pub use node::{ClusterEvent, Disk, Node, NodeAilment, NodeState, Quorum};
pub use snapshot::{Part, Snapshot};
pub use topic::{Partition, Topic, TopicSettings};

use crate::Metric;

/// A metric, its subject and its value. The subject of a whole cluster is empty.
pub type Sample<'a> = (Metric, &'a str, f64);

fn known<const N: usize>(
    subject: &str,
    values: [(Metric, Option<f64>); N],
) -> impl Iterator<Item = Sample<'_>> {
    values
        .into_iter()
        .filter_map(move |(metric, value)| Some((metric, subject, value?)))
}
