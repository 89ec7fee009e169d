//! Consumer groups, their offsets, and streams groups.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::{JAVA, THREADS};
use super::{honoured, not_yet, partly};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    honoured("group.consumer.assignment.interval.ms", "Minimum time between two assignments of a consumer group, in milliseconds."),
    partly("group.consumer.assignors", "only `uniform` and `range` exist", "Server-side assignors for consumer groups. The first is the default."),
    honoured("group.consumer.heartbeat.interval.ms", "Time between the heartbeats of a consumer group member, in milliseconds."),
    honoured("group.consumer.max.assignment.interval.ms", "Maximum assignment interval that a consumer group can set, in milliseconds."),
    honoured("group.consumer.max.heartbeat.interval.ms", "Maximum heartbeat interval that a consumer group can set, in milliseconds."),
    honoured("group.consumer.max.session.timeout.ms", "Maximum session timeout that a consumer group can set, in milliseconds."),
    honoured("group.consumer.max.size", "Maximum number of members in a consumer group."),
    honoured("group.consumer.migration.policy", "Whether a group with members can switch between the classic and the new protocol: `upgrade`, `downgrade`, `bidirectional` or `disabled`."),
    honoured("group.consumer.min.assignment.interval.ms", "Minimum assignment interval that a consumer group can set, in milliseconds."),
    honoured("group.consumer.min.heartbeat.interval.ms", "Minimum heartbeat interval that a consumer group can set, in milliseconds."),
    honoured("group.consumer.min.session.timeout.ms", "Minimum session timeout that a consumer group can set, in milliseconds."),
    honoured("group.consumer.session.timeout.ms", "Remove a member from its consumer group after this long without a heartbeat, in milliseconds."),
    not_yet("group.coordinator.append.linger.ms", "writes of all groups already share a flush", "How long the group coordinator collects writes before it flushes them, in milliseconds. -1 adapts to the load."),
    not_yet("group.coordinator.background.threads", THREADS, "Number of threads for long tasks of the group coordinator, such as matching topic patterns."),
    not_yet("group.coordinator.cached.buffer.max.bytes", "the coordinator doesn't cache buffers", "Maximum size of a buffer that the group coordinator keeps for reuse, in bytes."),
    honoured("group.coordinator.rebalance.protocols", "Enabled group protocols. Leave out `consumer` or `streams` to turn it off. Classic groups are always on, and share groups depend only on `share.version`."),
    not_yet("group.coordinator.threads", THREADS, "Number of group coordinator threads."),
    honoured("group.initial.rebalance.delay.ms", "How long a new classic group waits for more members before its first rebalance, in milliseconds."),
    honoured("group.max.session.timeout.ms", "Maximum session timeout that a member of a classic group can request, in milliseconds."),
    honoured("group.max.size", "Maximum number of members in a classic group."),
    honoured("group.min.session.timeout.ms", "Minimum session timeout that a member of a classic group can request, in milliseconds."),
    honoured("group.streams.assignment.interval.ms", "Minimum time between two assignments of a streams group, in milliseconds."),
    not_yet("group.streams.assignors", JAVA, "Assignors for streams groups. The first is the default."),
    honoured("group.streams.heartbeat.interval.ms", "Time between the heartbeats of a streams group member, in milliseconds."),
    honoured("group.streams.initial.rebalance.delay.ms", "How long a new streams group waits for more members before it assigns tasks, in milliseconds."),
    honoured("group.streams.max.assignment.interval.ms", "Maximum assignment interval that a streams group can set, in milliseconds."),
    honoured("group.streams.max.heartbeat.interval.ms", "Maximum heartbeat interval that a streams group can set, in milliseconds."),
    honoured("group.streams.max.session.timeout.ms", "Maximum session timeout that a streams group can set, in milliseconds."),
    honoured("group.streams.max.size", "Maximum number of members in a streams group."),
    honoured("group.streams.max.standby.replicas", "Maximum number of standby replicas per task that a streams group can set."),
    honoured("group.streams.min.assignment.interval.ms", "Minimum assignment interval that a streams group can set, in milliseconds."),
    honoured("group.streams.min.heartbeat.interval.ms", "Minimum heartbeat interval that a streams group can set, in milliseconds."),
    honoured("group.streams.min.session.timeout.ms", "Minimum session timeout that a streams group can set, in milliseconds."),
    honoured("group.streams.num.standby.replicas", "Number of standby replicas per task."),
    partly("group.streams.rack.aware.assignment.tags", "they don't decide where standby replicas go", "Client tags that every member of a streams group should have."),
    honoured("group.streams.session.timeout.ms", "Remove a member from its streams group after this long without a heartbeat, in milliseconds."),
    not_yet("group.streams.topology.description.plugin.class", JAVA, "Class that receives topology descriptions."),
    honoured("offset.metadata.max.bytes", "Maximum size of the metadata stored with a committed offset, in bytes."),
    not_yet("offsets.commit.timeout.ms", "the coordinators have a fixed timeout", "How long an offset commit waits for all replicas, in milliseconds."),
    not_yet("offsets.load.buffer.size", "offsets are loaded one batch at a time", "Size of the read buffer for loading `__consumer_offsets`, in bytes."),
    honoured("offsets.retention.check.interval.ms", "How often to check for expired offsets, in milliseconds."),
    honoured("offsets.retention.minutes", "How long committed offsets are kept after the last member leaves the group, in minutes. Offsets of consumers without a group subscription are kept this long after the last commit."),
    not_yet("offsets.topic.compression.codec", "offsets are stored uncompressed", "Codec of `__consumer_offsets`: 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)."),
    honoured("offsets.topic.num.partitions", "Number of partitions of `__consumer_offsets`. Don't change it once the topic exists."),
    honoured("offsets.topic.replication.factor", "Replication factor of `__consumer_offsets`."),
    honoured("offsets.topic.segment.bytes", "Maximum size of a segment of `__consumer_offsets`, in bytes. Small segments load faster."),
];
