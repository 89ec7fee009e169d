//! The limits of this crate.

use std::time::Duration;

/// Connections that have logged in. Each has a thread. A user who isn't an admin gets half of them.
pub(crate) const SESSIONS_MAX: usize = 100;
/// All connections. The others log in, or cancel a statement.
pub(crate) const CONNECTIONS_MAX: usize = 200;
pub(crate) const LOGIN_TIME_MAX: Duration = Duration::from_secs(30);
/// A message before the login. It can hold a token.
pub(crate) const LOGIN_BYTES_MAX: usize = 16 << 10;
/// A message after the login: statements, or the parameters of one.
pub(crate) const MESSAGE_BYTES_MAX: usize = 1 << 20;
pub(crate) const READ_BYTES: usize = 8 << 10;
/// The prepared statements of a connection, and their text together.
pub(crate) const PREPARED_MAX: usize = 1000;
pub(crate) const PREPARED_BYTES_MAX: usize = 1 << 20;
/// The open results of a connection. Its queries have the same limit, which includes cancelled ones that haven't ended yet.
pub(crate) const PORTALS_MAX: usize = 8;
/// The values of a statement's parameters, counted once for each use, and their bytes.
pub(crate) const BOUND_VALUES_MAX: usize = 65_535;
pub(crate) const BOUND_BYTES_MAX: usize = 4 << 20;
/// As in PostgreSQL.
pub(crate) const COLUMNS_MAX: usize = 1664;
pub(crate) const ROW_BYTES_MAX: usize = 8 << 20;
/// Responses are sent once they have this size, or once the next rows take this long.
pub(crate) const FLUSH_BYTES: usize = 64 << 10;
pub(crate) const FLUSH_DELAY: Duration = Duration::from_millis(5);
/// A client that reads nothing for this long is disconnected.
pub(crate) const WRITE_TIME_MAX: Duration = Duration::from_secs(300);
/// The settings of a connection, and the bytes of a name with its value.
pub(crate) const SETTINGS_MAX: usize = 100;
pub(crate) const SETTING_BYTES_MAX: usize = 1024;
/// What a function of the catalog may take and return for one batch.
pub(crate) const FUNCTION_BYTES_MAX: usize = 8 << 20;
/// How long a closing connection waits until its client has read the reason.
pub(crate) const CLOSE_TIME_MAX: Duration = Duration::from_secs(2);
/// Parsed queries that a connection keeps, and the bytes of each.
pub const RECENT_MAX: usize = 16;
pub const RECENT_BYTES_MAX: usize = 2048;
/// The savepoints of a transaction.
pub(crate) const SAVEPOINTS_MAX: usize = 256;
/// `COPY FROM` checks this much of its input before it writes the rows. So a mistake in a shorter input writes none.
pub(crate) const COPY_BYTES: usize = 32 << 20;
/// It holds that many bytes of rows as JSON, which can be much larger than the input.
pub(crate) const COPY_BATCH_BYTES: usize = 32 << 20;
/// How long `CREATE MATERIALIZED VIEW` waits for the view's rows.
pub(crate) const FILL_TIME_MAX: Duration = Duration::from_secs(30);
/// The stack of the node's thread for a connection. It plans no query, and `ulimit -d` counts the whole stack.
pub(crate) const RELAY_STACK_BYTES: usize = 8 << 20;
