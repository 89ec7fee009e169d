//! The figures that the monitor watches. Rules files contain their names, so the names must not change.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The kind of thing that a metric describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubjectKind {
    Cluster,
    Node,
    Topic,
    Group,
    Job,
    Connector,
}

impl SubjectKind {
    /// The name in labels.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::Node => "node",
            Self::Topic => "topic",
            Self::Group => "group",
            Self::Job => "job",
            Self::Connector => "connector",
        }
    }
}

/// The unit of a metric. A share is between 0 and 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Count,
    PerSecond,
    Seconds,
    Bytes,
    Share,
}

macro_rules! metrics {
    ($($variant:ident $name:literal $kind:ident $unit:ident $doc:literal;)*) => {
        /// A watched figure.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
        pub enum Metric {
            $(#[doc = $doc] #[serde(rename = $name)] $variant,)*
        }

        impl Metric {
            /// All metrics.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// The name in rules and in the API.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// What it measures, as a sentence.
            pub fn description(self) -> &'static str {
                match self { $(Self::$variant => $doc,)* }
            }

            /// The kind of its subjects.
            pub fn kind(self) -> SubjectKind {
                match self { $(Self::$variant => SubjectKind::$kind,)* }
            }

            /// The unit of its values.
            pub fn unit(self) -> Unit {
                match self { $(Self::$variant => Unit::$unit,)* }
            }
        }
    };
}

metrics! {
    ClusterUp "cluster_up" Cluster Count "1 if the cluster responds, else 0.";
    PartUp "part_up" Cluster Count "1 if the monitor can read a part of the cluster, such as its groups or connectors, else 0.";
    QuorumUp "quorum_up" Cluster Count "1 if the node that is asked reaches a leader of the metadata quorum, else 0. A standalone node has no value.";
    TotalIn "total_in" Cluster PerSecond "Records that arrive in all topics, except internal ones.";
    TotalOut "total_out" Cluster PerSecond "Records that are read from those topics.";
    TotalDeadLetters "total_dead_letters" Cluster PerSecond "New dead letters of all jobs and connectors.";
    MaxBehindSeconds "max_behind_seconds" Cluster Seconds "How far the slowest group is behind.";
    MaxDiskUsed "max_disk_used" Cluster Share "How full the fullest disk is.";
    RequestErrors "request_errors" Cluster PerSecond "Requests that fail.";
    Requests "requests" Cluster PerSecond "Requests of all APIs.";
    ProduceP99 "produce_p99" Cluster Seconds "The 99th percentile of the time to respond to a producer.";
    SyncP99 "sync_p99" Cluster Seconds "The 99th percentile of the time to sync a log.";
    EndToEndP99 "end_to_end_p99" Cluster Seconds "The 99th percentile of the age of delivered records.";
    MemoryBytes "memory_bytes" Cluster Bytes "The node's resident memory.";
    CpuCores "cpu_cores" Cluster Count "The node's busy cores.";
    DescriptorsUsed "descriptors_used" Cluster Share "Open file descriptors, as a share of their limit.";
    Connections "connections" Cluster Count "Open connections.";
    NodeUp "node_up" Node Count "0 if the node is fenced or unreachable, else 1. A standalone node has no value.";
    NodeSick "node_sick" Node Count "1 if the node is demoted, such as for a slow disk or a wrong clock, else 0. Only a Mainstem cluster has it.";
    DiskUsed "disk_used" Node Share "How full the disk is.";
    DiskFreeBytes "disk_free_bytes" Node Bytes "The free space. It is 0 while the node refuses writes.";
    DiskFullInSeconds "disk_full_in_seconds" Node Seconds "The time until the disk is full.";
    RecordsIn "records_in" Topic PerSecond "Records that arrive.";
    RecordsOut "records_out" Topic PerSecond "Records that are read.";
    TopicBytes "topic_bytes" Topic Bytes "The size on disk.";
    IdleSeconds "idle_seconds" Topic Seconds "The time since the last record arrived.";
    NewRecords "new_records" Topic Count "Records since the topic was last quiet for 5 minutes. Known only if a rule has it as its topic.";
    Violations "violations" Topic PerSecond "Violations of the topic's contract.";
    ContractLettersWaiting "contract_letters_waiting" Topic Count "Dead letters of the topic's contract that are neither redriven nor dismissed.";
    OfflinePartitions "offline_partitions" Topic Count "Partitions without a leader.";
    UnderReplicated "under_replicated" Topic Count "Partitions with a replica outside the ISR.";
    UnderMinIsr "under_min_isr" Topic Count "Partitions with a leader, but fewer replicas in sync than min.insync.replicas.";
    BehindSeconds "behind_seconds" Group Seconds "The age of the oldest unread record.";
    LagRecords "lag_records" Group Count "Unread records.";
    ReadRate "read_rate" Group PerSecond "Records that the group commits.";
    CatchUpSeconds "catch_up_seconds" Group Seconds "The time until the group has read everything.";
    LostInSeconds "lost_in_seconds" Group Seconds "The time until retention deletes unread records.";
    JobUp "job_up" Job Count "0 if the job should run and doesn't, else 1.";
    JobDeadLetters "job_dead_letters" Job PerSecond "New dead letters of a job.";
    JobLettersWaiting "job_letters_waiting" Job Count "Dead letters of a job that are neither redriven nor dismissed.";
    JobUnchecked "job_unchecked" Job Count "1 if the job's last scheduled comparison was inconclusive, else 0.";
    JobProblem "job_problem" Job Count "1 if the job runs, but warns of something, else 0.";
    JobDifferences "job_differences" Job Count "Keys that differed in the job's last scheduled comparison. It has no value if that was inconclusive.";
    JobHeldBytes "job_held_bytes" Job Bytes "An estimate of the unread input that a job keeps beyond the default retention.";
    JobLateRecords "job_late_records" Job PerSecond "New late records of a job.";
    JobWatermarkAge "job_watermark_age" Job Seconds "How far a job's watermark is behind the wall clock.";
    ConnectorUp "connector_up" Connector Count "0 if the connector should run and doesn't, else 1.";
    ConnectorIn "connector_in" Connector PerSecond "Records that a connector reads.";
    ConnectorOut "connector_out" Connector PerSecond "Records that a connector writes.";
    ConnectorDeadLetters "connector_dead_letters" Connector PerSecond "New dead letters of a connector.";
    ConnectorLettersWaiting "connector_letters_waiting" Connector Count "Dead letters of a connector that are neither redriven nor dismissed.";
    ConnectorUnchecked "connector_unchecked" Connector Count "1 if the connector's last scheduled comparison was inconclusive, else 0.";
    ConnectorProblem "connector_problem" Connector Count "1 if the connector runs, but warns of something, else 0.";
    ConnectorDifferences "connector_differences" Connector Count "Keys that differed in the connector's last scheduled comparison. It has no value if that was inconclusive.";
    ConnectorHeldBytes "connector_held_bytes" Connector Bytes "An estimate of the unread input that a sink keeps beyond the default retention.";
    QueueInFlight "queue_in_flight" Group Count "Records of a queue that are acquired and not yet acknowledged.";
    QueueRedeliveries "queue_redeliveries" Group PerSecond "Deliveries of a queue's records after their first one.";
    QueueFailures "queue_failures" Group PerSecond "Records that a queue gives up: dead letters, and discarded ones.";
    QueueLettersWaiting "queue_letters_waiting" Group Count "Dead letters of a queue that aren't written yet.";
    BackupAge "backup_age" Cluster Seconds "The time since the last complete backup, or since the first attempt. Only a cluster with a bucket has it.";
    BackupLate "backup_late" Cluster Count "1 if that is more than twice backup.interval.ms, and more than a minute, else 0.";
    BackupFailing "backup_failing" Cluster Count "1 if the last backup, or the last deletion of old objects, has failed, else 0.";
    BackupDamaged "backup_damaged" Cluster Count "1 if the bucket has lost objects that are still needed, else 0.";
    MirrorLag "mirror_lag" Cluster Seconds "The largest lag of a mirrored partition: the time since it had everything that its source had.";
    MirrorStopped "mirror_stopped" Cluster Count "Mirrored topics with a partition that has stopped permanently.";
    MirrorSplit "mirror_split" Cluster Count "Promoted topics that have got further records at their source.";
    MirrorFailing "mirror_failing" Cluster Count "Mirrors that can't copy records, properties, groups, schemas or ACLs.";
}
