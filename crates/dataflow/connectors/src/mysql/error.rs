//! Why the connector can't go on. Each text names the remedy.

use std::sync::Arc;
use std::time::Duration;

use mainstem_plugin::Error;
use mainstem_sinks::SinkError;

use super::ddl::{DdlError, TableId};
use super::limits::PREPARED_BYTES_MAX;
use super::table::TableError;
use crate::cdc::warnings::confirmation;

pub type Result<T, E = CaptureError> = std::result::Result<T, E>;

/// The servers' error codes.
pub mod code {
    pub const DENIED: [u16; 5] = [1044, 1045, 1142, 1143, 1227];
    pub const NO_SUCH_OBJECT: [u16; 2] = [1049, 1146];
    pub const LOCKED: [u16; 2] = [1205, 1213];
    pub const READ_ONLY: [u16; 3] = [1290, 1792, 1836];
    pub const TIMED_OUT: [u16; 2] = [1969, 3024];
    pub const BINLOG_UNREADABLE: u16 = 1236;
    pub const INTERRUPTED: u16 = 1317;
    pub const TABLE_CHANGED: u16 = 1412;
    pub const SAME_SERVER_ID: u16 = 4052;
}

#[derive(Debug, thiserror::Error)]
pub enum CaptureError {
    #[error(transparent)]
    Server(#[from] SinkError),
    #[error("the server sent nothing for {} s", .0.as_secs())]
    Silent(Duration),
    #[error("the server ended the connection")]
    Closed,
    #[error("the server sent corrupt data: {0}")]
    Garbled(&'static str),
    #[error("a table was altered while the snapshot began")]
    Unsettled,
    #[error("the snapshot has given way to a migration, and continues after it")]
    GaveWay,
    #[error("a transaction in the binlog isn't visible to a snapshot yet")]
    Uncommitted,
    #[error("the server has {name}={found}. Set {name}={expected}")]
    Setting {
        name: &'static str,
        found: String,
        expected: &'static str,
    },
    #[error(
        "the server doesn't log the database {0}. Change its binlog_do_db or binlog_ignore_db, or exclude the database"
    )]
    Unlogged(String),
    #[error(
        "the server or another replica has the id {0}. Give each connector its own database.server.id"
    )]
    SameId(u32),
    #[error(
        "a consistent snapshot of MySQL needs the privilege LOCK TABLES or RELOAD. Grant one, or set snapshot.locking.mode=none"
    )]
    CannotLock,
    #[error(
        "the snapshot can't lock its tables, because an open transaction or a long statement uses one of them. End it, or set snapshot.locking.mode=none"
    )]
    TablesInUse,
    #[error("the user may not read the binlog. Grant it REPLICATION SLAVE")]
    CannotReplicate,
    #[error(
        "the user lacks privileges. An administrator must run:\nGRANT SELECT, LOCK TABLES, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {0};"
    )]
    Unprepared(String),
    #[error(
        "without GTIDs, snapshot.locking.mode=none can lose changes. Use minimal, or set gtid_mode=ON on the server"
    )]
    NeedsLock,
    #[error(
        "the binlog no longer has the connector's position: {0}. To take a new snapshot, stop the connector, delete its offsets and resume it, or set snapshot.mode=when_needed"
    )]
    Lost(#[from] Loss),
    #[error("can't continue: {loss}. {}", confirmation(.position))]
    Unconfirmed { loss: Loss, position: String },
    #[error("the source has the rows of the database {0}. For another one, create another source")]
    OtherDatabase(String),
    #[error(
        "the binlog has an event of the unknown type {0}, which may hold changes. This version of the server isn't supported"
    )]
    UnknownEvent(u8),
    #[error(
        "a change of {0} lacks columns or parts of a JSON value. Every session needs binlog_row_image=FULL and an empty binlog_row_value_options. {RECOPY}"
    )]
    PartialRow(TableId),
    #[error("{0} was renamed from a table whose definition is unknown. {RECOPY}")]
    Undefined(TableId),
    #[error("prepared XA transactions hold more than {} MiB of rows. To take a new snapshot, stop the connector, delete its offsets and resume it", PREPARED_BYTES_MAX >> 20)]
    PreparedTooLarge,
    #[error("the tables {} and {} would share a topic. Exclude one", .0[0], .0[1])]
    SharedTopic(Box<[TableId; 2]>),
    #[error("the stored offset has no valid {0}. Correct or delete the connector's offsets")]
    BadOffset(&'static str),
    #[error(transparent)]
    Stored(#[from] crate::cdc::pieces::Unreadable),
    #[error(transparent)]
    Ddl(#[from] DdlError),
    #[error(transparent)]
    Table(#[from] TableError),
}

pub const RECOPY: &str = "To copy a table again, exclude it until the connector has caught up, then include it. With skipped.operations=none, sinks also drop the rows that are gone";

#[derive(Debug, thiserror::Error)]
pub enum Loss {
    #[error("the server says \"{0}\"")]
    Refused(String),
    #[error("{0} was replaced by another file of that name")]
    Reset(Arc<str>),
    #[error("this is another server, and only GTIDs carry over")]
    OtherServer,
    #[error(
        "the server lacks transactions that the connector has read, so it lags, or was reset or restored"
    )]
    Behind,
    /// With what the server has of the servers whose transactions it lacks.
    #[error(
        "the server lacks transactions that the connector has read from another one, and doesn't apply them. If it still will, restart the task then"
    )]
    Lagging(String),
}

impl CaptureError {
    pub fn has_code(&self, codes: &[u16]) -> bool {
        matches!(self, Self::Server(error) if error.mysql_code().is_some_and(|code| codes.contains(&code)))
    }
}

impl From<mysql_async::Error> for CaptureError {
    fn from(error: mysql_async::Error) -> Self {
        match error {
            mysql_async::Error::Server(error) if error.code == code::TABLE_CHANGED => {
                Self::Unsettled
            }
            // Its text has the packet, which may hold rows.
            mysql_async::Error::Driver(mysql_async::DriverError::UnexpectedPacket { .. }) => {
                Self::Garbled("a packet is of the wrong kind")
            }
            _ => Self::Server(error.into()),
        }
    }
}

impl From<CaptureError> for Error {
    fn from(error: CaptureError) -> Self {
        use CaptureError::{
            Closed, Garbled, GaveWay, Server, Silent, TablesInUse, Uncommitted, Unsettled,
        };
        match &error {
            Server(cause) if cause.is_retriable() => {
                Self::retry_at(cause.unreachable().map(str::to_owned), error)
            }
            Unsettled | GaveWay => Self::retry_after_migration(error),
            Silent(_) | Closed | Garbled(_) | Uncommitted | TablesInUse => Self::retry(error),
            _ => Self::fatal(error),
        }
    }
}
