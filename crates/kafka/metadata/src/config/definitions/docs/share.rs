//! Share groups, their coordinator and their dead-letter queues.
//!
//! Each row: the property, why it has no effect, and its description.

use super::super::super::BrokerDoc;
use super::not_yet;
use super::reasons::SHARE_GROUPS;

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    not_yet("errors.deadletterqueue.auto.create.topics.enable", SHARE_GROUPS, "Whether to create a missing dead-letter topic."),
    not_yet("errors.deadletterqueue.topic.name.prefix", SHARE_GROUPS, "Prefix that the name of a dead-letter topic must have."),
    not_yet("group.share.assignment.interval.ms", SHARE_GROUPS, "Minimum time between two assignments of a share group, in milliseconds."),
    not_yet("group.share.assignors", SHARE_GROUPS, "Assignors for share groups."),
    not_yet("group.share.delivery.count.limit", SHARE_GROUPS, "Maximum number of times that a record is delivered to a share group."),
    not_yet("group.share.heartbeat.interval.ms", SHARE_GROUPS, "Time between the heartbeats of a share group member, in milliseconds."),
    not_yet("group.share.max.assignment.interval.ms", SHARE_GROUPS, "Maximum assignment interval that a share group can set, in milliseconds."),
    not_yet("group.share.max.delivery.count.limit", SHARE_GROUPS, "Maximum delivery count limit that a share group can set."),
    not_yet("group.share.max.heartbeat.interval.ms", SHARE_GROUPS, "Maximum heartbeat interval that a share group can set, in milliseconds."),
    not_yet("group.share.max.partition.max.record.locks", SHARE_GROUPS, "Highest limit on acquired records per partition that a share group can set."),
    not_yet("group.share.max.record.lock.duration.ms", SHARE_GROUPS, "Maximum acquisition lock duration that a share group can set, in milliseconds."),
    not_yet("group.share.max.session.timeout.ms", SHARE_GROUPS, "Maximum session timeout that a share group can set, in milliseconds."),
    not_yet("group.share.max.share.sessions", SHARE_GROUPS, "Maximum number of share sessions per broker."),
    not_yet("group.share.max.size", SHARE_GROUPS, "Maximum number of members in a share group."),
    not_yet("group.share.min.assignment.interval.ms", SHARE_GROUPS, "Minimum assignment interval that a share group can set, in milliseconds."),
    not_yet("group.share.min.delivery.count.limit", SHARE_GROUPS, "Minimum delivery count limit that a share group can set."),
    not_yet("group.share.min.heartbeat.interval.ms", SHARE_GROUPS, "Minimum heartbeat interval that a share group can set, in milliseconds."),
    not_yet("group.share.min.partition.max.record.locks", SHARE_GROUPS, "Lowest limit on acquired records per partition that a share group can set."),
    not_yet("group.share.min.record.lock.duration.ms", SHARE_GROUPS, "Minimum acquisition lock duration that a share group can set, in milliseconds."),
    not_yet("group.share.min.session.timeout.ms", SHARE_GROUPS, "Minimum session timeout that a share group can set, in milliseconds."),
    not_yet("group.share.partition.max.record.locks", SHARE_GROUPS, "Maximum number of acquired records per partition of a share group."),
    not_yet("group.share.record.lock.duration.ms", SHARE_GROUPS, "How long a consumer can hold an acquired record before it is released, in milliseconds."),
    not_yet("group.share.session.timeout.ms", SHARE_GROUPS, "Remove a member from its share group after this long without a heartbeat, in milliseconds."),
    not_yet("share.coordinator.append.linger.ms", SHARE_GROUPS, "How long the share coordinator collects writes before it flushes them, in milliseconds. -1 adapts to the load."),
    not_yet("share.coordinator.cached.buffer.max.bytes", SHARE_GROUPS, "Maximum size of a buffer that the share coordinator keeps for reuse, in bytes."),
    not_yet("share.coordinator.load.buffer.size", SHARE_GROUPS, "Size of the read buffer for loading `__share_group_state`, in bytes."),
    not_yet("share.coordinator.snapshot.update.records.per.snapshot", SHARE_GROUPS, "Number of state updates between two snapshots of a share-partition."),
    not_yet("share.coordinator.state.topic.compression.codec", SHARE_GROUPS, "Codec of `__share_group_state`: 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)."),
    not_yet("share.coordinator.state.topic.min.isr", SHARE_GROUPS, "`min.insync.replicas` of `__share_group_state`."),
    not_yet("share.coordinator.state.topic.num.partitions", SHARE_GROUPS, "Number of partitions of `__share_group_state`. Don't change it once the topic exists."),
    not_yet("share.coordinator.state.topic.replication.factor", SHARE_GROUPS, "Replication factor of `__share_group_state`."),
    not_yet("share.coordinator.state.topic.segment.bytes", SHARE_GROUPS, "Maximum size of a segment of `__share_group_state`, in bytes."),
    not_yet("share.coordinator.threads", SHARE_GROUPS, "Number of share coordinator threads."),
    not_yet("share.coordinator.write.timeout.ms", SHARE_GROUPS, "How long a write to `__share_group_state` waits for all replicas, in milliseconds."),
    not_yet("share.fetch.purgatory.purge.interval.requests", SHARE_GROUPS, "Number of completed ShareFetch requests that can stay in memory before they are purged."),
];
