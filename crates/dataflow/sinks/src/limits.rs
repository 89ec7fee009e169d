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
/// How long a commit searches for more refused rows after it has found one.
pub const SEARCH_PATIENCE: Duration = Duration::from_secs(60);
/// Tables whose columns a connection caches.
pub const TABLES_MAX: usize = 10_000;
/// Columns of a table. This is PostgreSQL's limit.
pub const COLUMNS_MAX: usize = 1600;
/// PostgreSQL cuts longer names off.
pub const POSTGRES_NAME_BYTES: usize = 63;
/// How many snapshots one of our Iceberg tables keeps by default. Each commit writes the whole list, so it must stay short.
pub const SNAPSHOTS_KEPT: usize = 100;
/// How far from 1970 the date of a partition may be: about 10,000 years.
pub const PARTITION_DAYS_MAX: i64 = 3_650_000;
/// The text or bytes that identify a partition. Every list of manifests repeats them.
pub const PARTITION_VALUE_BYTES_MAX: usize = 1024;
/// The name of a partition's folder. File systems allow no more.
pub const FOLDER_NAME_BYTES_MAX: usize = 255;
