//! Limits of the Redis sink.

/// Redis serves no other client during a transaction. This many commands take about a millisecond.
pub const TRANSACTION_COMMANDS_MAX: usize = 1000;
