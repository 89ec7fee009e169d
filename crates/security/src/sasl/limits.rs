//! The limits of SASL.

/// The fewest iterations of SCRAM's key derivation, and the default. Java clients refuse fewer.
pub const ITERATIONS_MIN: u32 = 4_096;
/// The most iterations of a credential that a node stores, as in Apache Kafka.
pub const ITERATIONS_MAX: u32 = 16_384;
/// The most iterations that a client computes. A hostile server could otherwise keep it busy for an hour.
pub const CLIENT_ITERATIONS_MAX: u32 = 65_536;
