//! The limits of this crate.

/// The version of points, lists and heads.
pub(crate) const VERSION: u32 = 2;
/// The bytes of one object with batches. A larger batch gets an object of its own.
pub const REMOTE_SEGMENT_BYTES: usize = 8 << 20;
/// The bytes that a reader downloads at a time. It is what consumers ask of a partition by default.
pub(crate) const CHUNK_BYTES: usize = 1 << 20;
/// A smaller remote segment is uploaded again with the next batches, so that a quiet partition doesn't get an object in every round.
pub(crate) const SMALL_REMOTE_SEGMENT_BYTES: u64 = 256 << 10;
/// A partition without new records leaves its pack after so many rounds, so that the rest of the pack can be deleted.
pub(crate) const PACKED_ROUNDS_MAX: u64 = 288;
/// A round downloads a whole pack once it needs more parts of it than this. It keeps so many packs in memory.
pub(crate) const PARTS_READ_SINGLY: usize = 2;
pub(crate) const CACHED_PACKS: usize = 4;
/// Retention drops whole remote segments, so a remote segment grows for at most this long.
pub(crate) const REMOTE_SEGMENT_GROWTH_MS: i64 = 24 * 3_600_000;
/// So many remote segments move from a list to a page, which later rounds needn't write again.
pub(crate) const PAGE_REMOTE_SEGMENTS: usize = 128;
/// The remote segments of one partition that are uploaded or restored at a time.
pub(crate) const REMOTE_SEGMENTS_IN_FLIGHT: usize = 4;
/// A compacted log is uploaded again once its copy is twice as large, and this much more.
pub(crate) const COMPACTED_SLACK_BYTES: u64 = 1 << 20;
/// The partitions that are swept at a time, and the deletions of each.
pub(crate) const SWEEPS_IN_FLIGHT: usize = 8;
/// A restored cluster skips so many offsets of the metadata log. Clients take a lower offset for stale metadata.
pub(crate) const LOST_METADATA_OFFSETS: i64 = 1 << 24;
/// The characters of a problem in the metadata.
pub(crate) const PROBLEM_CHARS_MAX: usize = 1_000;
