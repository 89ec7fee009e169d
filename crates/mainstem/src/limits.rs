//! The limits of the command line.

use std::time::Duration;

/// Producers are fetched for this many partitions at a time.
pub(crate) const PARTITIONS_ASKED: usize = 1_000;
/// The maximum number of records that `consume --last` sorts in memory.
pub(crate) const LAST_RECORDS_MAX: u64 = 100_000;
/// Partitions that `consume --last` reads together, and the bytes of records that they may hold until each is read to its end.
pub(crate) const LAST_PARTITIONS: usize = 1_000;
pub(crate) const LAST_BYTES: usize = 64 * 1024 * 1024;
/// How long `consume --until-end` and `--last` wait for open transactions, and how often they check.
pub(crate) const OPEN_TRANSACTION_WAIT: Duration = Duration::from_secs(2);
pub(crate) const OPEN_TRANSACTION_POLL: Duration = Duration::from_millis(20);
/// The longest name of a profile.
pub(crate) const PROFILE_NAME_BYTES_MAX: usize = 64;
/// The longest password.
pub(crate) const PASSWORD_BYTES_MAX: usize = 1_024;
/// How often `server --secure` checks whether its certificate has to be replaced.
pub(crate) const RENEWAL_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// How often a temporary node checks that its parent runs, and whether the file of `--test-container` exists.
pub(crate) const TEMPORARY_POLL: Duration = Duration::from_millis(100);
/// How long `server --test-container` waits for that file.
pub(crate) const ADDRESS_FILE_WAIT: Duration = Duration::from_secs(60);
/// One line of a console's response to `mainstem sql`. It holds at least one row.
#[cfg(feature = "products")]
pub(crate) const SQL_LINE_BYTES_MAX: usize = 1 << 30;
/// What `status` shows on a terminal: rows of each kind, and findings.
#[cfg(feature = "products")]
pub(crate) const STATUS_ROWS_SHOWN: usize = 5;
#[cfg(feature = "products")]
pub(crate) const STATUS_FINDINGS_SHOWN: usize = 8;
/// The effects of one problem that a terminal gets.
#[cfg(feature = "products")]
pub(crate) const EFFECTS_SHOWN: usize = 3;
/// A node that has allocated this much gets huge pages.
pub(crate) const HUGE_PAGES_FROM_KIB: u64 = 16 * 1024;
/// How often a smaller node checks that.
pub(crate) const HUGE_PAGES_CHECK: Duration = Duration::from_secs(2);
/// How often a command that waits for a cluster looks at it, and how often a node looks for new authorities in its cluster's key.
pub(crate) const CLUSTER_LOOK: Duration = Duration::from_millis(500);
/// The topics whose configurations one request asks for.
pub(crate) const CONFIGS_PER_REQUEST: usize = 500;
/// The reasons against a stop that a message names. `--json` has all.
pub(crate) const BLOCKERS_SHOWN: usize = 3;
/// How far the metadata of a node may be behind.
pub(crate) const CLUSTER_LAG: Duration = Duration::from_secs(10);
/// How long a command waits for each response while it looks for a cluster's services, and how long once one node has responded.
#[cfg(feature = "products")]
pub(crate) const DISCOVERY_TIME: Duration = Duration::from_secs(5);
#[cfg(feature = "products")]
pub(crate) const DISCOVERY_GRACE: Duration = Duration::from_millis(300);
/// How often `backup --wait` asks.
pub(crate) const BACKUP_LOOK: Duration = Duration::from_millis(100);
/// The pause between two looks at a mirror that a command waits for.
#[cfg(feature = "products")]
pub(crate) const MIRROR_LOOK: Duration = Duration::from_millis(100);
/// How long a command waits for a node's first round with a source.
#[cfg(feature = "products")]
pub(crate) const MIRROR_START: Duration = Duration::from_secs(30);
/// How long a failover waits after it has paused its mirror.
#[cfg(feature = "products")]
pub(crate) const MIRROR_PAUSE: Duration = Duration::from_secs(1);
/// The bytes that a command reads or writes at a time, if it handles whole batches.
#[cfg(feature = "products")]
pub(crate) const TAIL_BYTES: i32 = 1 << 20;
/// The partitions that one order truncates.
#[cfg(feature = "products")]
pub(crate) const FORKS_PER_ORDER: usize = 1_000;
/// If the newest backup is younger, its cluster may still run.
pub(crate) const FRESH_BACKUP_MS: i64 = 60_000;
