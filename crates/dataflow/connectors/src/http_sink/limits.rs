//! Limits of the HTTP sink.

/// Keeps the header with the offsets below the 8 KiB that servers accept.
pub const OFFSET_RANGES_MAX: usize = 100;
pub const BATCH_RECORDS_MAX: i64 = 100_000;
pub const BATCH_BYTES_MAX: i64 = 64 << 20;
pub const URL_BYTES_MAX: usize = 8000;
/// Of one task. Each partition has at most one.
pub const IN_FLIGHT_MAX: usize = 16;
/// With this many requests, the sink asks for a commit. A failure repeats all requests of its commit.
pub const COMMIT_REQUESTS: usize = 500;
