//! The limits of this crate.

use std::time::Duration;

/// How long a database may take to accept a connection.
pub const CONNECT_MAX_WAIT: Duration = Duration::from_secs(10);
/// When an idle connection is probed. Without keepalives, it takes hours to notice that a server has gone.
pub const KEEPALIVE_IDLE: Duration = Duration::from_secs(30);
/// How long a database may work on one statement of a sink. A commit has up to 100,000 rows.
pub const STATEMENT_MAX_WAIT: Duration = Duration::from_secs(60);
/// Connections that the sinks of a process have to PostgreSQL, for each URL and login.
pub const POOL_CONNECTIONS: usize = 8;
/// Those that transactions in several parts may take. The others stay free for short commits.
pub const POOL_LARGE_TRANSACTIONS: usize = 4;
/// Keys that one query of a repair or a comparison names.
pub const QUERY_KEYS_MAX: usize = 200;
/// Memory for the rows of one table that a repair or an undo reads.
pub const SAVED_BYTES_MAX: usize = 256 << 20;
/// Rows of a commit that a database may refuse. The next commit finds the others.
pub const REFUSED_MAX: usize = 1000;
/// How often a transaction is tried that other transactions get in the way of.
pub const COMMIT_ATTEMPTS: usize = 10;
/// How long a commit searches for more refused rows after it has found one.
pub const SEARCH_MAX_WAIT: Duration = Duration::from_secs(60);
/// Tables whose columns a connection caches.
pub const TABLES_MAX: usize = 10_000;
/// Columns of a table. This is PostgreSQL's limit.
pub const COLUMNS_MAX: usize = 1600;
/// PostgreSQL cuts longer names off.
pub const POSTGRES_NAME_BYTES: usize = 63;
/// MySQL refuses longer names.
pub const MYSQL_NAME_CHARS: usize = 64;
/// The size of a key in InnoDB. The columns of a new table's key get equal shares.
pub const MYSQL_KEY_BYTES: usize = 3072;
/// The digits of a `DECIMAL` in MySQL. No column is widened beyond them.
pub const MYSQL_DIGITS_MAX: i32 = 65;
/// The size of a request to MySQL that has several rows.
pub const MYSQL_REQUEST_BYTES: usize = 1 << 20;
/// Keys in one DELETE. MySQL compares each row that it finds with all of them.
pub const MYSQL_DELETES_MAX: usize = 200;
/// How many snapshots one of our Iceberg tables keeps by default. Each commit writes the whole list, so it must stay short.
pub const SNAPSHOTS_KEPT: usize = 100;
/// How many snapshots stay in a table that somebody else has created. Of the older ones, only ours expire.
pub const GUEST_SNAPSHOTS_KEPT: usize = 1000;
/// With more old snapshots that can't expire in such a table, the status warns.
pub const HELD_SNAPSHOTS_MAX: usize = 1000;
/// Snapshots that expire in one commit.
pub const EXPIRED_MAX: usize = 1000;
/// How many files or manifests of similar size are merged. A row is rewritten once each time its file grows by this factor.
pub const MERGE_FACTOR: usize = 10;
/// The size of merged files, unless `write.target-file-size-bytes` is lower.
pub const MERGED_FILE_BYTES: u64 = 128 << 20;
/// Files that one merge reads. Rows wait meanwhile.
pub const MERGED_FILES_MAX: usize = 1000;
/// Merges after one commit. Each is a snapshot.
pub const MERGE_ROUNDS_MAX: usize = 4;
/// Positions that a merge of delete files holds in memory.
pub const MERGED_DELETES_MAX: u64 = 4_000_000;
/// Files in one manifest. The removal of one of them rewrites all.
pub const MANIFEST_FILES_MAX: usize = 1000;
/// Manifests that are fetched at once.
pub const MANIFEST_READS_MAX: usize = 16;
/// A partition without a new file in this many snapshots gets a last merge.
pub const SETTLED_SNAPSHOTS: usize = 100;
/// The age at which a file that no snapshot names is deleted. A commit refuses files of half this age.
pub const ORPHAN_AGE_MS: i64 = 3 * SWEEP_INTERVAL_MS;
/// The time between searches for such files.
pub const SWEEP_INTERVAL_MS: i64 = 24 * 60 * 60 * 1000;
/// Old files that one search examines, apart from those of the current snapshot.
pub const SWEPT_MAX: usize = 100_000;
/// Commits that pass before failed maintenance is tried again. The pause doubles up to this.
pub const MAINTENANCE_PAUSE_MAX: u32 = 64;
/// Iceberg tables whose files a task caches.
pub const TENDED_TABLES_MAX: usize = 1000;
/// Entries of a table's manifests that are cached with their statistics.
pub const CACHED_ENTRIES_MAX: usize = 256;
/// Manifests of a table's older snapshots that are cached.
pub const CACHED_OLD_MANIFESTS_MAX: usize = 1000;
/// The longest pause between attempts to commit to a REST catalog.
pub const LAKE_RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How far from 1970 the date of a partition may be: about 10,000 years.
pub const PARTITION_DAYS_MAX: i64 = 3_650_000;
/// The text or bytes that identify a partition. Every list of manifests repeats them.
pub const PARTITION_VALUE_BYTES_MAX: usize = 1024;
/// The name of a partition's folder. File systems allow no more.
pub const FOLDER_NAME_BYTES_MAX: usize = 255;
/// Rows of upserted tables whose keys one task holds in memory, by default. Each takes 30 to 70 bytes.
pub const UPSERT_KEYS_MAX: u64 = 50_000_000;
/// The encoded rows that the writer of a Parquet file holds in memory.
pub const ROW_GROUP_BYTES_MAX: usize = 32 << 20;
/// Rows of a batch that is read from a lake.
pub const SCAN_ROWS_MAX: usize = 8192;
/// The size that such a batch aims at, if its rows are large.
pub const SCAN_BYTES: usize = 16 << 20;

/// How long `ALTER TABLE` waits for its lock, and how long the sink then leaves the table to its readers.
pub const DEFINITION_MAX_WAIT: Duration = Duration::from_secs(1);
pub const DEFINITION_PAUSE: Duration = Duration::from_secs(9);
/// Rows of the first query of a scan. The number doubles while the rows are small.
pub const RANGE_ROWS_FIRST: usize = 64;
pub const RANGE_ROWS_MAX: usize = 16_384;
pub const RANGE_BYTES: usize = 2 * 1024 * 1024;
/// Pages of one query, if a table of PostgreSQL has no key.
pub const RANGE_PAGES: u64 = 128;
/// Rows that a table of MySQL may have without a key. One query must read them all.
pub const UNORDERED_ROWS_MAX: usize = 100_000;

/// SQLite turns a decimal into a floating-point number, which keeps this many digits.
pub const SQLITE_DIGITS_MAX: u8 = 15;
/// The digits after the point from which a decimal is taken for a quotient, which SQLite may round.
pub const SQLITE_ROUNDED_PLACES: i32 = 20;
/// The name of a column in Glue's entry of a table.
pub(crate) const GLUE_NAME_BYTES_MAX: usize = 255;
/// Its type, with the names of all nested fields.
pub(crate) const GLUE_TYPE_BYTES_MAX: usize = 131_072;
/// The type for any exact number in MySQL, and its digits after the point.
pub const MYSQL_NUMERIC: &str = "DECIMAL(65,30)";
pub(crate) const MYSQL_NUMERIC_PLACES: usize = 30;
