//! The settings of one log.

use mainstem_protocol::batch::TimestampType;
use mainstem_protocol::compress::Codec;

/// The value of `compression.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompressionPolicy {
    /// Keep the producer's codec.
    Producer,
    /// Recompress with this codec.
    Codec(Codec),
}

/// The settings of one log. Limits of -1 mean "no limit", as in Apache Kafka.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    pub segment_bytes: u64,
    pub segment_ms: i64,
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: usize,
    pub index_interval_bytes: u64,
    pub retention_ms: i64,
    pub retention_bytes: i64,
    /// True when `cleanup.policy` has `delete`.
    pub delete: bool,
    /// True when `cleanup.policy` has `compact`.
    pub compact: bool,
    /// `min.cleanable.dirty.ratio`: a log is compacted once more than this share of it is dirty.
    pub min_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: younger records aren't compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: older records are compacted, whatever the dirty ratio is.
    pub max_compaction_lag_ms: i64,
    /// `delete.retention.ms`: how long tombstones and markers outlive what they delete.
    pub delete_retention_ms: i64,
    /// `max.decompressed.message.bytes`: a log with a larger record can't be compacted.
    pub max_decompressed_message_bytes: usize,
    pub max_message_bytes: usize,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`.
    pub timestamp_after_max_ms: i64,
    /// `compression.type`.
    pub compression: CompressionPolicy,
    pub compression_level: Option<i32>,
    /// `flush.messages`: at most this many records wait for a sync, whatever the node's durability.
    pub flush_messages: i64,
    pub flush_ms: i64,
    pub producer_id_expiration_ms: i64,
    /// `transaction.partition.verification.enable`: whether the transaction coordinator must confirm the partition before its first
    /// batch of a transaction.
    pub verify_transactions: bool,
}

impl Default for LogConfig {
    fn default() -> Self {
        Self {
            segment_bytes: 1 << 30,
            segment_ms: 604_800_000,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_ms: 604_800_000,
            retention_bytes: -1,
            delete: true,
            compact: false,
            min_dirty_ratio: 0.5,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            delete_retention_ms: 86_400_000,
            max_decompressed_message_bytes: 0x7fff_fff7,
            max_message_bytes: 1_048_588,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: 3_600_000,
            compression: CompressionPolicy::Producer,
            compression_level: None,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            producer_id_expiration_ms: 86_400_000,
            verify_transactions: true,
        }
    }
}

impl LogConfig {
    /// The time after which a segment closes. Only closed segments can be compacted, so `max.compaction.lag.ms` limits it.
    pub(crate) fn segment_age_max(&self) -> i64 {
        match self.compact && self.max_compaction_lag_ms > 0 {
            true => self.segment_ms.min(self.max_compaction_lag_ms),
            false => self.segment_ms,
        }
    }

    /// How much earlier than `segment.ms` a segment closes. Each segment has its own random share of `segment.jitter.ms`, as in
    /// Apache Kafka, but here it is the same after every restart. It never exceeds `segment.ms`.
    pub(crate) fn segment_jitter_of(&self, log_seed: u32, base_offset: i64) -> i64 {
        let jitter_ms = match self.segment_jitter_ms.min(self.segment_ms) {
            ..=0 => return 0,
            jitter_ms => jitter_ms,
        };
        // The final steps of splitmix64: neighbouring offsets get very different values.
        let mut mixed = u64::from(log_seed) << 32 ^ base_offset.cast_unsigned();
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ mixed >> 31).cast_signed().saturating_abs() % jitter_ms
    }
}
