//! Why capturing stops, and whether a retry can help.

use mainstem_plugin::Error;
use pgwire_replication::protocol::ErrorFields;
use pgwire_replication::{Lsn, PgWireError};

use super::identity::ReplicaIdentityError;
use super::limits::MESSAGE_BYTES_MAX;
use crate::cdc::shape::SharedField;
use crate::cdc::warnings::{confirmation, list};

pub type Result<T, E = CaptureError> = std::result::Result<T, E>;

/// The SQLSTATE after `lock_timeout`.
pub const LOCK_TIMEOUT: &str = "55P03";
/// The SQLSTATEs for an unknown table and an unknown schema.
const UNKNOWN_NAME: [&str; 2] = ["42P01", "3F000"];

const START_OVER: &str =
    "To take a new snapshot, stop the connector, delete its offsets and resume it";

#[derive(Debug, thiserror::Error)]
pub enum CaptureError {
    #[error(
        "cannot reach PostgreSQL at {address}: {cause}. Check that it runs, and check database.hostname and database.port"
    )]
    Unreachable {
        address: String,
        cause: std::io::Error,
    },
    #[error("lost the connection to PostgreSQL: {0}")]
    Disconnected(#[from] std::io::Error),
    #[error(
        "can't open a session with PostgreSQL: {0}. Name the server's authority with database.sslrootcert, or set database.sslmode, which is sslmode in a URL: require accepts any certificate, and disable uses no TLS"
    )]
    Handshake(PgWireError),
    #[error(
        "PostgreSQL asks for authentication method {0}. Use scram-sha-256, md5, password or cert in pg_hba.conf"
    )]
    Authentication(i32),
    #[error(
        "the server {0}, as a pooler such as PgBouncer does. Set database.hostname and database.port to PostgreSQL itself"
    )]
    Pooler(String),
    #[error("PostgreSQL reports: {message} (SQLSTATE {code}){}", remedy(.code))]
    Server { code: String, message: String },
    #[error(
        "the server sent a malformed {0}. Check that database.port belongs to PostgreSQL itself, not to a pooler"
    )]
    Malformed(&'static str),
    #[error(
        "PostgreSQL sent a row of {0} bytes, and the limit is {MESSAGE_BYTES_MAX}. Exclude its table, and remove it from the publication. {START_OVER}"
    )]
    TooLarge(usize),
    #[error("the connector needs PostgreSQL 13 or later, and the server has version {0}")]
    OldServer(u32),
    #[error("slot.failover needs PostgreSQL 17 or later, and the server has version {0}")]
    NoFailover(u32),
    #[error(
        "the server is a standby. The connector waits until it is promoted, or until database.hostname leads to the primary"
    )]
    Standby,
    #[error("wal_level is {0}. Run ALTER SYSTEM SET wal_level = logical, and restart PostgreSQL")]
    WalLevel(String),
    #[error("PostgreSQL isn't ready for change data capture. An administrator must run:\n{0}")]
    Unprepared(String),
    #[error(
        "no table matches. Check table.include.list and the publication: a pattern must match all of schema.table. A partitioned table needs publish.via.partition.root=true"
    )]
    NoTables,
    #[error(
        "the publication {0} doesn't exist. Create it, or set publication.autocreate.mode=filtered"
    )]
    NoPublication(String),
    #[error(
        "the publication {0} was dropped, so the changes since then can't be read. {START_OVER}"
    )]
    PublicationDropped(String),
    #[error("publishing {} would make every UPDATE and DELETE there fail, because {identity_error}, or leave the table out", list(.tables))]
    Unpublishable {
        tables: Vec<String>,
        identity_error: ReplicaIdentityError,
    },
    #[error(
        "deletes from {table} would lack the key column {column}. Run ALTER TABLE {table} REPLICA IDENTITY FULL, or change message.key.columns"
    )]
    KeyNotSent { table: String, column: String },
    #[error(
        "the key of {0} has a generated column that PostgreSQL doesn't send, so different rows would get the same key. Use a key without generated columns, or leave the table out. If the table was captured before, take a new snapshot then"
    )]
    GeneratedKey(String),
    #[error(
        "the tables {} and {} would share the topic {topic}. Rename one, or leave it out", .tables[0], .tables[1]
    )]
    SharedTopic { tables: [String; 2], topic: String },
    #[error(transparent)]
    SharedField(#[from] SharedField),
    #[error("message.key.columns matches the table {0}, but none of its columns")]
    NoKeyColumn(String),
    #[error(
        "the replication slot {slot} is in use by process {process}. After the loss of a worker, the server ends that process within its wal_sender_timeout. If this lasts longer, give each connector its own slot.name"
    )]
    SlotInUse { slot: String, process: i32 },
    #[error(
        "the replication slot {0} belongs to another database or plugin. Choose another slot.name"
    )]
    ForeignSlot(String),
    #[error("can't continue with the replication slot {slot}: {gap}. {START_OVER}")]
    Gap { slot: String, gap: Gap },
    #[error("can't continue: {cause}. {}", confirmation(.position))]
    Unconfirmed { cause: String, position: String },
    #[error("the stored offset has no valid {0}. {START_OVER}")]
    BadOffset(&'static str),
    #[error(
        "the stored list of tables has format version {0}, which a newer release wrote. Run that release"
    )]
    NewerLedger(u64),
    #[error("a table is in use, so this statement has to wait: {0}")]
    InUse(String),
    #[error(
        "{0} was altered or truncated before the snapshot reached it, so a newer snapshot continues"
    )]
    Rewritten(String),
    #[error("the snapshot has given way to a migration, and continues after it")]
    GaveWay,
    #[error("a table was dropped or renamed while its capture began: {0}")]
    Vanished(String),
    #[error(
        "a value of {table}.{column} doesn't fit its field. Choose another handling mode for its type, or add it to column.exclude.list"
    )]
    BadValue { table: String, column: String },
}

/// Why the server can't send the changes after the stored position.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Gap {
    #[error("this is another server, with the system id {found} instead of {stored}")]
    OtherServer { stored: String, found: String },
    #[error(
        "the server's history doesn't contain the position {0}, as after a restore or a failover"
    )]
    OtherHistory(Lsn),
    #[error("it doesn't exist any more")]
    SlotDropped,
    #[error("PostgreSQL has removed its WAL, see max_slot_wal_keep_size")]
    SlotLost,
    #[error("PostgreSQL has invalidated it, with the reason {reason}{}", invalidation_hint(.reason))]
    SlotInvalidated { reason: String },
    #[error(
        "it is at {found} and the connector at {stored}, so it was created again or used by another client"
    )]
    SlotAhead { stored: Lsn, found: Lsn },
}

impl CaptureError {
    pub fn from_response(payload: &[u8]) -> Self {
        let fields = ErrorFields::parse(payload);
        Self::Server {
            code: fields.code.unwrap_or_default(),
            message: fields.message.unwrap_or_default(),
        }
    }

    /// For a login. PgBouncer reports everything as a protocol violation, so only the text shows that a retry can't help.
    pub fn of_login(self) -> Self {
        match self {
            // Foreign text: a pooler uses this code for every violation of the protocol.
            Self::Server { code, message }
                if code == "08P01" && message.contains("startup parameter") =>
            {
                Self::Pooler(format!("refuses the login ({message})"))
            }
            other => other,
        }
    }

    /// For a statement about a table that the catalog has just listed. If the table is gone, the next attempt won't list it.
    pub fn of_listed_table(self) -> Self {
        match self {
            Self::Server { code, message } if UNKNOWN_NAME.contains(&code.as_str()) => {
                Self::Vanished(message)
            }
            other => other,
        }
    }

    pub fn is_retriable(&self) -> bool {
        // Connections, deadlocks, resources, shutdowns, I/O, an object in use.
        const PASSING: [&str; 7] = ["08", "40", "53", "57", "58", "55006", LOCK_TIMEOUT];
        match self {
            Self::Server { code, .. } => PASSING.iter().any(|prefix| code.starts_with(prefix)),
            // A server that dies during the TLS handshake looks like a bad certificate.
            Self::Handshake(cause) => cause.is_tls(),
            Self::Unreachable { .. }
            | Self::Disconnected(_)
            | Self::Standby
            | Self::SlotInUse { .. }
            | Self::InUse(_)
            | Self::Rewritten(_)
            | Self::GaveWay
            | Self::Vanished(_) => true,
            _ => false,
        }
    }
}

impl From<PgWireError> for CaptureError {
    fn from(error: PgWireError) -> Self {
        match error {
            PgWireError::Io(cause) => Self::Disconnected(std::io::Error::other(cause)),
            other => Self::Handshake(other),
        }
    }
}

impl From<CaptureError> for Error {
    fn from(error: CaptureError) -> Self {
        let address = match &error {
            CaptureError::Rewritten(_) | CaptureError::GaveWay | CaptureError::Vanished(_) => {
                return Self::retry_after_migration(error);
            }
            CaptureError::Unreachable { address, .. } => Some(address.clone()),
            _ => None,
        };
        match error.is_retriable() {
            true => Self::retry_at(address, error),
            false => Self::fatal(error),
        }
    }
}

fn invalidation_hint(reason: &str) -> &'static str {
    match reason {
        "idle_timeout" => ", see idle_replication_slot_timeout",
        "wal_level_insufficient" => ", see wal_level",
        _ => "",
    }
}

/// True for the warning with which PostgreSQL 18 skips changes while the publication is missing. Its text depends on the server's language.
pub fn is_publication_missing(notice: &[u8]) -> bool {
    ErrorFields::parse(notice).routine.as_deref() == Some("LoadPublications")
}

fn remedy(code: &str) -> &'static str {
    match code {
        "28P01" => ". Check database.user and database.password",
        "28000" => ". Check database.user, database.sslmode and pg_hba.conf",
        "3D000" => ". Check database.dbname",
        "42501" => {
            ". The user needs REPLICATION, SELECT on all rows, and USAGE on the language plpgsql. To publish tables, it must own them and have CREATE on the database"
        }
        "42704" => {
            ". If the publication is newer than the slot, drop the slot and delete the offsets"
        }
        "53300" => {
            ". During a snapshot, the source needs three connections besides that for replication"
        }
        "53400" => ". Raise max_replication_slots: a snapshot needs a second slot for a moment",
        _ => "",
    }
}
