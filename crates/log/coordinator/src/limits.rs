//! The limits of this crate.

/// Longest string in a record, since its length has 16 bits. A request may have longer ones: each byte that isn't valid UTF-8
/// becomes three.
pub const STRING_BYTES_MAX: usize = 32_767;
/// Largest record of a group. Requests that would make it larger are rejected: the record wouldn't fit in a batch, and the failed
/// append would end the shard.
pub const GROUP_VALUE_BYTES_MAX: usize = 900_000;
/// A member that joins for the first time and then sends nothing is removed after this many milliseconds.
pub const NEW_MEMBER_JOIN_TIMEOUT_MS: i64 = 300_000;
/// Size of the records of one commit, which are one batch of the group's partition. Larger commits are rejected
/// (INVALID_COMMIT_OFFSET_SIZE), as Apache Kafka rejects those that exceed the topic's `max.message.bytes`.
pub const COMMIT_BYTES_MAX: usize = 1_000_000;
/// Most bytes of an offset record besides its names and metadata.
pub const OFFSET_RECORD_BYTES: usize = 64;
/// Size of the tombstones in one batch. More of them are split into several batches.
pub const TOMBSTONE_BYTES_MAX: usize = 500_000;
/// A timer or event whose records can't be written, because the disk is full for example, is retried after this many milliseconds.
pub const RETRY_MS: i64 = 5_000;
/// Events that wait for a retry. If there are more, the shard ends. Loading it again makes up for them.
pub const RETRIES_MAX: usize = 1_000;
/// Size of the partitions of one transaction. A request that would add more is rejected: the record wouldn't fit in a batch.
pub const TRANSACTION_VALUE_BYTES_MAX: usize = 900_000;
/// Size of the transaction records in one batch. More of them are split into several batches.
pub const TRANSACTION_BATCH_BYTES_MAX: usize = 1_000_000;
/// Most bytes of a transaction record besides its id and its partitions.
pub const TRANSACTION_RECORD_BYTES: usize = 128;
/// Most bytes of a partition in a transaction record besides the name of its topic.
pub const TRANSACTION_PARTITION_BYTES: usize = 16;
/// Pause before a failed marker is written again. It doubles each time.
pub const MARKER_RETRY_MIN_MS: i64 = 20;
/// Longest pause before a failed marker is written again.
pub const MARKER_RETRY_MAX_MS: i64 = 5_000;
/// Replies of a shard that wait for a commit. Beyond this, requests are rejected. Members of a group that were waiting already may
/// still add theirs.
pub const PARKED_REPLIES_MAX: usize = 10_000;
/// Size of the records of one decision of a modern group, which are one batch. A request that needs more is rejected.
pub const DECISION_BYTES_MAX: usize = 1_000_000;
/// Most bytes of a modern group's record besides its key and value.
pub const MODERN_RECORD_BYTES: usize = 16;
/// Size of the targets that one heartbeat of a consumer group writes. The next heartbeats write the rest.
pub const TARGETS_BYTES_MAX: usize = 400_000;
/// Partitions that a member of a consumer group may report. No record can assign that many.
pub const OWNED_PARTITIONS_MAX: usize = 250_000;
/// Passes over all topics that the assignor `uniform` makes to balance members with different subscriptions.
pub const BALANCE_ROUNDS_MAX: usize = 16;
/// A regular expression is matched again after this many milliseconds if the metadata has changed, or the result was lost.
pub const PATTERN_REFRESH_MIN_MS: i64 = 10_000;
/// It is matched again after this many milliseconds in any case, because the rights of its members may have changed.
pub const PATTERN_REFRESH_MAX_MS: i64 = 600_000;
/// Characters in the id of a share group's member.
pub const SHARE_MEMBER_ID_MAX: usize = 36;
/// The shortest heartbeat interval for a member of a share group that waits for partitions.
pub const SHARE_HEARTBEAT_MIN_MS: i64 = 100;
/// How long a share group waits for its states to be created, reset or deleted. After that, the work counts as lost.
pub const STATE_WORK_MS: i64 = 30_000;
/// Batches in the state of one share-partition. Its snapshot must fit in a batch of the log.
pub const STATE_BATCHES_MAX: usize = 40_000;
/// The encoded size of one of them.
pub const STATE_BATCH_BYTES: usize = 20;
/// Most bytes of a share-partition's record besides its group and its batches.
pub const STATE_RECORD_BYTES: usize = 128;
/// The share coordinator deletes its old records this long after a write.
pub const STATE_PRUNE_MS: i64 = 300_000;
/// Subtopologies of a streams group.
pub const SUBTOPOLOGIES_MAX: usize = 1_000;
/// Longest id of a subtopology. Kafka Streams uses numbers.
pub const SUBTOPOLOGY_ID_BYTES_MAX: usize = 64;
/// References to topics in a topology.
pub const TOPOLOGY_ENTRIES_MAX: usize = 10_000;
/// Partitions that a topology reads, and so its tasks. With two standbys each, their assignment still fits in a decision.
pub const TOPOLOGY_PARTITIONS_MAX: usize = 50_000;
/// Longest member, instance or process id in a streams group.
pub const STREAMS_ID_BYTES_MAX: usize = 255;
/// Passes over the standby tasks that even out the loads of one assignment.
pub const STANDBY_ROUNDS_MAX: usize = 16;

/// No record this far after a share-partition's start offset is delivered, even if its batch begins inside the group's window.
pub const IN_FLIGHT_OFFSETS_MAX: i64 = 20_000;
/// After markers have been pending for this long, a group of views can claim its transactional id anyway.
pub(crate) const STUCK_MARKERS_MS: i64 = 2_000;
