//! Limits of a run.

use std::time::Duration;

/// Events in one history. An event takes 48 bytes, and the checker needs about twice as much again.
pub const HISTORY_EVENTS_MAX: usize = 2_000_000;
/// Records that a producer sends before it waits for the first one.
pub const IN_FLIGHT_MAX: usize = 100;
/// How long the cluster may take to finish after the producers have stopped, and then again to read everything.
pub const PHASE_MAX: Duration = Duration::from_secs(60);
/// How long a producer tries to send a record. Less than a phase, so that every record is settled in time.
pub const DELIVERY_MAX: Duration = Duration::from_secs(30);
/// How long a transaction may be open.
pub const TRANSACTION_MAX: Duration = Duration::from_secs(30);
/// A group removes a member that is silent for so long. Apache Kafka accepts no less than six seconds.
pub const SESSION_MAX: Duration = Duration::from_secs(10);
