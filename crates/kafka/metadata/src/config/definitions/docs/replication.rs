//! Replication and leader election.
//!
//! Each row: the property, why it has no effect (if so), and its description.

use super::super::super::BrokerDoc;
use super::reasons::{CHECKPOINTS, JAVA, ONE_DIRECTORY, OWN_CLUSTER};
use super::{honoured, not_yet, partly};

#[rustfmt::skip]
pub(super) const DOCS: &[BrokerDoc] = &[
    honoured("auto.leader.rebalance.enable", "Whether leadership returns to the preferred replicas automatically. The value on the node of the active controller counts."),
    not_yet("follower.fetch.last.tiered.offset.enable", "a new follower copies what its leader has on disk", "Whether a new follower skips records that are already in remote storage."),
    not_yet("leader.imbalance.check.interval.seconds", OWN_CLUSTER, "How often to check whether the preferred replicas are leaders, in seconds."),
    honoured("min.insync.replicas", "Number of in-sync replicas that a write with `acks=all` needs. Topics can override it."),
    not_yet("num.replica.alter.log.dirs.threads", ONE_DIRECTORY, "Number of threads that move partitions between data directories."),
    not_yet("num.replica.fetchers", OWN_CLUSTER, "Number of threads that replicate from each other broker."),
    not_yet("replica.fetch.backoff.ms", OWN_CLUSTER, "How long a follower waits after a failed fetch, in milliseconds."),
    not_yet("replica.fetch.max.bytes", OWN_CLUSTER, "Maximum size of a partition's data in a follower's fetch, in bytes. A larger first batch is still returned."),
    not_yet("replica.fetch.min.bytes", OWN_CLUSTER, "Minimum size of the response to a follower's fetch, in bytes. The leader waits up to `replica.fetch.wait.max.ms` for it."),
    not_yet("replica.fetch.response.max.bytes", OWN_CLUSTER, "Maximum size of the response to a follower's fetch, in bytes. A larger first batch is still returned."),
    not_yet("replica.fetch.wait.max.ms", OWN_CLUSTER, "Maximum time that the leader holds a follower's fetch, in milliseconds. Keep it below `replica.lag.time.max.ms`."),
    not_yet("replica.high.watermark.checkpoint.interval.ms", CHECKPOINTS, "How often high watermarks are written to disk, in milliseconds."),
    honoured("replica.lag.time.max.ms", "Remove a follower from the ISR when it hasn't caught up for this long, in milliseconds."),
    partly("replica.selector.class", JAVA, "Selects the replica that a consumer reads from. If this is not set, or names Apache Kafka's `RackAwareReplicaSelector`, that is an in-sync replica in the consumer's `client.rack`. With any other value it is the leader."),
    not_yet("replica.socket.receive.buffer.bytes", OWN_CLUSTER, "Size of the socket receive buffer for replication, in bytes."),
    not_yet("replica.socket.timeout.ms", OWN_CLUSTER, "Socket timeout for replication, in milliseconds. At least `replica.fetch.wait.max.ms`."),
    honoured("unclean.leader.election.enable", "Whether a replica outside the ISR can become leader when no other replica is left. This can lose records. Topics can override it."),
];
