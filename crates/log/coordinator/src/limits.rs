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
