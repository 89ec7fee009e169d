//! The limits of this crate.

use std::time::Duration;

/// How long PostgreSQL may take to accept a connection.
pub const CONNECT_PATIENCE: Duration = Duration::from_secs(10);
/// How long PostgreSQL may work on one statement of a sink. A commit has up to 100,000 rows.
pub const POSTGRES_PATIENCE: Duration = Duration::from_secs(60);
/// Rows of a commit that a database may refuse. The next commit finds the others.
pub const REFUSED_MAX: usize = 1000;
/// How often a transaction is tried that other transactions get in the way of.
pub const COMMIT_ATTEMPTS: usize = 10;
