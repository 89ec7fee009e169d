//! Share groups, their coordinator and their dead-letter queues.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::{JAVA, PARKED, THREADS};
use super::{honoured, not_yet};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    honoured("errors.deadletterqueue.auto.create.topics.enable", "Whether to create a missing dead-letter topic."),
    honoured("errors.deadletterqueue.topic.name.prefix", "Prefix that the name of a dead-letter topic must have."),
    honoured("group.share.assignment.interval.ms", "Minimum time between two assignments of a share group, in milliseconds."),
    not_yet("group.share.assignors", JAVA, "Assignors for share groups."),
    honoured("group.share.delivery.count.limit", "Maximum number of times that a record is delivered to a share group."),
    honoured("group.share.heartbeat.interval.ms", "Time between the heartbeats of a share group member, in milliseconds."),
    honoured("group.share.max.assignment.interval.ms", "Maximum assignment interval that a share group can set, in milliseconds."),
    honoured("group.share.max.delivery.count.limit", "Maximum delivery count limit that a share group can set."),
    honoured("group.share.max.heartbeat.interval.ms", "Maximum heartbeat interval that a share group can set, in milliseconds."),
    honoured("group.share.max.partition.max.record.locks", "Highest limit on acquired records per partition that a share group can set."),
    honoured("group.share.max.record.lock.duration.ms", "Maximum acquisition lock duration that a share group can set, in milliseconds."),
    honoured("group.share.max.session.timeout.ms", "Maximum session timeout that a share group can set, in milliseconds."),
    honoured("group.share.max.share.sessions", "Maximum number of share sessions per broker."),
    honoured("group.share.max.size", "Maximum number of members in a share group."),
    honoured("group.share.min.assignment.interval.ms", "Minimum assignment interval that a share group can set, in milliseconds."),
    honoured("group.share.min.delivery.count.limit", "Minimum delivery count limit that a share group can set."),
    honoured("group.share.min.heartbeat.interval.ms", "Minimum heartbeat interval that a share group can set, in milliseconds."),
    honoured("group.share.min.partition.max.record.locks", "Lowest limit on acquired records per partition that a share group can set."),
    honoured("group.share.min.record.lock.duration.ms", "Minimum acquisition lock duration that a share group can set, in milliseconds."),
    honoured("group.share.min.session.timeout.ms", "Minimum session timeout that a share group can set, in milliseconds."),
    honoured("group.share.partition.max.record.locks", "Maximum number of acquired records per partition of a share group."),
    honoured("group.share.record.lock.duration.ms", "How long a consumer can hold an acquired record before it is released, in milliseconds."),
    honoured("group.share.session.timeout.ms", "Remove a member from its share group after this long without a heartbeat, in milliseconds."),
    not_yet("share.coordinator.append.linger.ms", "writes of all groups already share a flush", "How long the share coordinator collects writes before it flushes them, in milliseconds. -1 adapts to the load."),
    not_yet("share.coordinator.cached.buffer.max.bytes", "the coordinator doesn't cache buffers", "Maximum size of a buffer that the share coordinator keeps for reuse, in bytes."),
    not_yet("share.coordinator.load.buffer.size", "offsets are loaded one batch at a time", "Size of the read buffer for loading `__share_group_state`, in bytes."),
    honoured("share.coordinator.snapshot.update.records.per.snapshot", "Number of state updates between two snapshots of a share-partition."),
    not_yet("share.coordinator.state.topic.compression.codec", "offsets are stored uncompressed", "Codec of `__share_group_state`: 0 (none), 1 (gzip), 2 (snappy), 3 (lz4) or 4 (zstd)."),
    honoured("share.coordinator.state.topic.min.isr", "`min.insync.replicas` of `__share_group_state`."),
    honoured("share.coordinator.state.topic.num.partitions", "Number of partitions of `__share_group_state`. Don't change it once the topic exists."),
    honoured("share.coordinator.state.topic.replication.factor", "Replication factor of `__share_group_state`."),
    honoured("share.coordinator.state.topic.segment.bytes", "Maximum size of a segment of `__share_group_state`, in bytes."),
    not_yet("share.coordinator.threads", THREADS, "Number of share coordinator threads."),
    not_yet("share.coordinator.write.timeout.ms", "the coordinators have a fixed timeout", "How long a write to `__share_group_state` waits for all replicas, in milliseconds."),
    not_yet("share.fetch.purgatory.purge.interval.requests", PARKED, "Number of completed ShareFetch requests that can stay in memory before they are purged."),
];
