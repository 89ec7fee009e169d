//! Limits of the Redis sink.

/// Redis serves no other client during a transaction. This many commands take about a millisecond.
pub const TRANSACTION_COMMANDS_MAX: usize = 1000;

/// How many keys one `SCAN` examines.
pub const SCAN_KEYS: usize = 1000;

/// The search for existing keys ends after this many calls of `SCAN`.
pub const SCANS_MAX: usize = 10_000;
