//! The limits of SASL.

use std::time::Duration;

/// The fewest iterations of SCRAM's key derivation, and the default. Java clients refuse fewer.
pub const ITERATIONS_MIN: u32 = 4_096;
/// The most iterations of a credential that a node stores, as in Apache Kafka.
pub const ITERATIONS_MAX: u32 = 16_384;
/// The most iterations that a client computes. A hostile server could otherwise keep it busy for an hour.
pub const CLIENT_ITERATIONS_MAX: u32 = 65_536;
/// The time in which the two limits below recover fully.
pub const FAILURE_WINDOW: Duration = Duration::from_mins(1);
/// Failed logins of one user from one address.
pub const FAILURES_PER_USER_MAX: u32 = 10;
/// Failed logins from one address.
pub const FAILURES_PER_ADDRESS_MAX: u32 = 100;
/// Addresses and users whose failures are counted.
pub const FAILURE_COUNTERS_MAX: usize = 4096;
