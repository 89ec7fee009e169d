//! The limits of this crate.

/// Longest topic name. With its partition and suffixes, it must fit in a file name.
pub const TOPIC_NAME_BYTES_MAX: usize = 249;
/// Most partitions that one request may create.
pub const PARTITIONS_PER_REQUEST_MAX: i32 = 10_000;
/// Most records that one request may need. Each topic, property, partition and credential takes one.
pub const RECORDS_PER_REQUEST_MAX: usize = 10_000;
/// Most ACLs that one request may create or delete.
pub const ACLS_PER_REQUEST_MAX: usize = 10_000;
/// Number of producer ids in a block, which a broker reserves at once.
pub const PRODUCER_ID_BLOCK: i64 = 1_000;
/// Longest name of a new user. Every message of its login must fit in a small frame.
pub const USER_NAME_BYTES_MAX: usize = 1_024;
/// Longest salt of a new credential. Clients that haven't logged in are sent it.
pub const SALT_BYTES_MAX: usize = 1_024;
/// Fewest ticks between two scans of all partitions for elections.
pub const TICKS_BETWEEN_SCANS_MIN: u64 = 20;
/// Most partitions that one scan returns to their preferred leaders. Each move interrupts its clients.
pub const PREFERRED_ELECTIONS_PER_SCAN_MAX: usize = 1_000;
