//! Why a sink fails, and whether a retry can help.

mod causes;
pub(crate) mod mysql_codes;

pub(crate) use causes::is_busy;
use causes::{describe, is_disk_full, is_missing_row, is_retryable, lacks_schema, may_pass};

use crate::limits::{SAVED_BYTES_MAX, UNORDERED_ROWS_MAX};
use crate::rows::TableCopyJob;

const TLS_REMEDY: &str = "name the server's authority with sslrootcert, or set sslmode: require accepts any certificate, and disable uses no TLS";

/// The format of the positions that this release reads and writes, in every kind of sink.
pub const POSITIONS_VERSION: u32 = 1;

/// A row that a sink can't store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedRow {
    /// Its index in the commit.
    pub row: usize,
    pub cause: String,
}

impl RefusedRow {
    pub(crate) fn new(row: usize, cause: &SinkError) -> Self {
        Self {
            row,
            cause: cause.to_string(),
        }
    }
}

/// Why a sink failed.
#[derive(Debug, thiserror::Error)]
pub enum SinkError {
    /// Another worker has taken over the job. This one must stop.
    #[error("another worker has taken over {job}")]
    Fenced { job: String },
    /// The stored positions belong to another topic, or to a deleted one with the same name.
    #[error(
        "{job} copied another topic before, or an earlier {topic}; its table may be the last copy of those rows, so rename or drop it, then start the sink again; or choose another: WITH (table = '...'); or let a new sink empty a database's table: WITH (refill = true)"
    )]
    TopicReplaced { job: String, topic: String },
    /// A copy from the start would add the same rows again.
    #[error(
        "another sink has copied {topic} to table {table}, and a new sink copies from the start, so rows would be there twice or stay stale; give this sink the other's name to continue its copy, empty the table, choose another, or accept this: WITH (existing.rows = 'keep')"
    )]
    CopiedAlready { table: String, topic: String },
    /// A later release has stored the positions.
    #[error(
        "the positions in {place} have format version {version}, and this release reads only version {POSITIONS_VERSION}; run the release that wrote them"
    )]
    NewerPositions { place: String, version: u32 },
    /// The user has named only the schema of the rows, so PostgreSQL's own message about another schema explains nothing.
    #[error(
        "the sink can't create its table {table} in the first schema of the user's search_path: {cause}; grant CREATE on that schema, or choose another: ALTER ROLE name SET search_path = schema"
    )]
    NoSchemaForPositions { table: String, cause: String },
    /// Starting without the positions would write rows twice.
    #[error(
        "the positions in {place} can't be read: {cause}; restore them, or copy to a new table"
    )]
    UnreadablePositions { place: String, cause: String },
    /// MySQL can read such a table only in one query.
    #[error(
        "table {table} has more than {UNORDERED_ROWS_MAX} rows and no primary key to read them by"
    )]
    Unordered { table: String },
    #[error("table {table} has no key, so a repair can't name its rows")]
    Keyless { table: String },
    #[error(
        "table {table} has several rows with one key, so a repair can't name them; delete the wrong ones"
    )]
    RepeatedKey { table: String },
    #[error("the rows of table {table} that differ have more than {} MiB, which is too much to save; copy the topic to a new table", SAVED_BYTES_MAX >> 20)]
    TooMuchToSave { table: String },
    #[error(
        "deleting rows of table {table} would change rows of table {child} through a foreign key, and those can't be saved; delete them first"
    )]
    Cascade { table: String, child: String },
    #[error("a saved row can't be read; it is corrupt, or from a newer release")]
    UnreadableSavedRow,
    /// A refill or a truncate would delete the rows of another sink.
    #[error(
        "table {table} wasn't emptied, because {other} has copied another topic to it; give each sink its own table, or, if that one is gone, delete its rows from mainstem_connector_positions, or from mainstem_positions if release 0.5 was its last"
    )]
    SharedTable { table: String, other: String },
    #[error(
        "the source of this sink captures table {table}, so the sink would overwrite the application's rows; choose another database or table"
    )]
    Captured { table: String },
    #[error(
        "table {table} wasn't emptied, because this user can't read in {positions} whether another sink fills it; grant SELECT on the tables of positions in that schema"
    )]
    HiddenSinks { table: String, positions: String },
    /// A refill would replace the table's rows by none.
    #[error(
        "table {table} wasn't emptied, because it refuses every new row: {cause}; correct that, or empty the table yourself, and restart the sink"
    )]
    RefillRefused { table: String, cause: String },
    /// A refill removes only the rows that the sink has written.
    #[error(
        "table {table} keeps its old rows, because the new ones need it empty, and {others} of them may not be this sink's; move those elsewhere, and restart the sink"
    )]
    ForeignRows { table: String, others: u64 },
    #[error("{why}")]
    Unalterable { why: String },
    #[error(
        "table {table} keeps its old rows, because it can't be changed for the new ones: {cause}; correct that, or rename the table so that the sink creates a new one, and restart the sink"
    )]
    RefillFailed { table: String, cause: String },
    /// A column has a type that the sink can't store.
    #[error("column \"{column}\" has type {data_type}, which this sink can't store")]
    Type { column: String, data_type: String },
    /// The table was created with other columns.
    #[error(
        "table {table} has other columns: {found}; expected {wanted}; choose another table, or copy a view that has its columns, as in SELECT userid AS \"userId\""
    )]
    OtherColumns {
        table: String,
        found: String,
        wanted: String,
    },
    /// A refill would delete the rows, and then have the new ones refused.
    #[error(
        "column \"{column}\" of table {table} has type {found}, which doesn't take {wanted}, so the refill has deleted nothing; change the column's type or drop the table, then start the sink again"
    )]
    NoRefill {
        table: String,
        column: String,
        found: String,
        wanted: String,
    },
    /// A column of the table would round or cut off values.
    #[error(
        "column \"{column}\" of table {table} has type {found}, which can't store every {wanted}"
    )]
    Narrow {
        table: String,
        column: String,
        found: String,
        wanted: String,
    },
    /// The table has a column that rows must fill, and they don't have it.
    #[error(
        "column \"{column}\" of table {table} is NOT NULL without a DEFAULT, and the rows don't have it"
    )]
    Required { table: String, column: String },
    /// Some rows can't be stored, so nothing was. Leave them out and commit again; this needs no claim.
    #[error("{} rows can't be stored; the first one: {}", rows.len(), first_cause(rows))]
    Refused { rows: Vec<RefusedRow> },
    /// The table has a constraint that ends the whole transaction.
    #[error("table {table} has a constraint with ON CONFLICT ROLLBACK, which no sink can use")]
    RolledBack { table: String },
    /// The database cuts off names of this length.
    #[error("the name {name} has more than {bytes_max} bytes")]
    LongName { name: String, bytes_max: usize },
    #[error("the name {name:?} can't be used: {why}")]
    Name { name: String, why: &'static str },
    #[error("table {table} doesn't exist")]
    NoTable { table: String },
    #[error("table {table} was dropped")]
    Dropped { table: String },
    #[error(
        "table {table} was dropped or renamed; RESTART {job} creates it again, and copies the topic from its start"
    )]
    CopyDropped { table: String, job: String },
    /// A new connection reads the columns again.
    #[error("the columns of table {table} have changed")]
    Altered { table: String },
    #[error("table {table} has no column \"{column}\"; add it, or set auto.evolve=true")]
    NoColumn { table: String, column: String },
    #[error(
        "the change omits unchanged values, but table {table} has no row with its key; set REPLICA IDENTITY FULL on the source table"
    )]
    NoRow { table: String },
    /// A deleted row needs a key.
    #[error("rows without a primary key can't be deleted")]
    NoKey,
    /// The database can't store this value.
    #[error("the value {value} can't be stored: {why}")]
    Value { value: String, why: &'static str },
    /// The database would store another value, without an error.
    #[error("the value {value} doesn't fit a column of type {data_type}: {why}")]
    Changed {
        value: String,
        data_type: String,
        why: &'static str,
    },
    /// Somebody deleted the database while the sink used it. A new sink creates it again.
    #[error("{path} was deleted or replaced")]
    Deleted { path: String },
    #[error("the URL of a PostgreSQL server must start with postgres://")]
    NoUrl,
    #[error("sslmode must be disable, allow, prefer, require, verify-ca or verify-full")]
    UnknownSslMode,
    #[error(
        "sslrootcert can't be in the URL; make it an option of the sink: sslrootcert = 'ca.pem'"
    )]
    RootsInUrl,
    #[error(
        "for TLS, the URL must name one host, and no hostaddr; to connect without it, add sslmode=disable"
    )]
    TlsNeedsOneHost,
    /// A secret that the options refer to is missing on this machine.
    #[error("{reference} can't be read where the job runs: {cause}")]
    Secret { reference: String, cause: String },
    /// The sink must claim its job first, also after an error.
    #[error("the job isn't claimed")]
    Unclaimed,
    #[error("{system} hasn't responded for {} s", after.as_secs())]
    NoResponse {
        system: &'static str,
        after: std::time::Duration,
    },
    #[error("PostgreSQL: {}", describe(.0))]
    Postgres(#[from] tokio_postgres::Error),
    #[error("cannot reach {system} at {address}: {cause}")]
    Unreachable {
        system: &'static str,
        address: String,
        cause: std::io::Error,
    },
    #[error("PostgreSQL: {0}; {TLS_REMEDY}")]
    Tls(#[from] pgwire_replication::PgWireError),
    #[error("MySQL: {0}; {TLS_REMEDY}")]
    MysqlTls(mysql_async::Error),
    #[error("MySQL: {}", mysql_codes::describe(.0))]
    Mysql(#[from] mysql_async::Error),
    #[error("MySQL has sent a malformed packet")]
    MalformedPacket,
    #[error(
        "expected mysql://USER:PASSWORD@HOST:PORT/DATABASE, with one host and no parameter but sslmode"
    )]
    NoMysqlUrl,
    #[error("the SSL mode must be disabled, preferred, required, verify_ca or verify_identity")]
    UnknownMysqlSslMode,
    #[error(
        "{table} ({engine}) has no transactions, so a crash could repeat rows; use a table with ENGINE=InnoDB"
    )]
    NoTransactions { table: String, engine: String },
    #[error("an upsert needs a primary key or unique index on ({key}), and table {table} has none")]
    NoIndex { table: String, key: String },
    #[error("table {table} takes no rows: {cause}")]
    InTable { table: String, cause: Box<Self> },
    #[error("a row of table {table} with another key has the same value in a unique index")]
    Collision { table: String },
    #[error(
        "the row needs a request of {bytes} bytes, and the server accepts {bytes_max}; raise its max_allowed_packet"
    )]
    LargeRow { bytes: usize, bytes_max: usize },
    #[error("SQLite: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error("Iceberg: {0}")]
    Iceberg(Box<::iceberg::Error>),
    /// The files of a commit were written for other partitions. A retry writes them again.
    #[error("the partitioning of table {table} changed during a commit")]
    Repartitioned { table: String },
    /// Nothing was stored. The caller may commit again without a claim.
    #[error("another writer changed table {table} during a commit")]
    Conflict { table: String },
    /// Snapshots or files that a commit depends on may have been deleted meanwhile.
    #[error("a commit to table {table} took too long")]
    Stale { table: String },
    /// The next claim restores the catalog.
    #[error("the lake's catalog was lost, or replaced with an older one")]
    StaleCatalog,
    /// The catalog is stale, and can't be restored.
    #[error("the lake's catalog is older than its backup {file}, which can't be read: {why}")]
    Backup { file: String, why: String },
    /// The next claim reads them again.
    #[error("another task has changed the positions of {job}")]
    Moved { job: String },
    /// An Iceberg table uses a feature that the sink lacks.
    #[error("table {table} can't be written: {why}")]
    Unwritable { table: String, why: String },
    #[error("column \"{column}\" can't identify the rows of table {table}: {why}")]
    IdColumn {
        table: String,
        column: String,
        why: &'static str,
    },
    #[error(
        "with table {table}, upserts need {keys} keys in memory, and the limit is {keys_max}; if the worker has 70 bytes for each, raise iceberg.tables.upsert-keys-max, or keys.max in SQL"
    )]
    ManyKeys {
        table: String,
        keys: u64,
        keys_max: u64,
    },
    /// Iceberg rejects the columns or partitions of a new table.
    #[error("can't create the table: {}", .0.message())]
    Definition(Box<::iceberg::Error>),
    /// The topics that a refill compares can't be read.
    #[error("{cause}")]
    Input { cause: String, is_retriable: bool },
    /// The worker may not use a path.
    #[error("{0}")]
    Forbidden(String),
    /// A file can't be written.
    #[error("{path}: {cause}")]
    File { path: String, cause: std::io::Error },
    #[error(transparent)]
    Arrow(#[from] arrow_schema::ArrowError),
}

impl SinkError {
    /// The address of the database, if it can't be reached.
    pub fn unreachable(&self) -> Option<&str> {
        match self {
            Self::Unreachable { address, .. } => Some(address),
            _ => None,
        }
    }

    /// True if a new claim and a retry may succeed: another process uses the database, the disk is full, or the connection was lost.
    pub fn is_retriable(&self) -> bool {
        match self {
            Self::Unclaimed | Self::NoResponse { .. } | Self::Deleted { .. } => true,
            Self::Altered { .. } | Self::Unreachable { .. } => true,
            Self::Repartitioned { .. } | Self::Conflict { .. } | Self::Stale { .. } => true,
            Self::StaleCatalog | Self::Moved { .. } => true,
            // A handshake also fails if the server stops during it.
            Self::Tls(_) | Self::MysqlTls(_) => true,
            Self::Postgres(error) => may_pass(error),
            Self::MalformedPacket => true,
            Self::Input { is_retriable, .. } => *is_retriable,
            Self::Mysql(error) => mysql_codes::may_pass(error),
            Self::Sqlite(error) => is_busy(error) || is_missing_row(error),
            Self::Iceberg(error) => is_retryable(error.as_ref()) || is_disk_full(error.as_ref()),
            Self::File { cause, .. } => is_disk_full(cause),
            _ => false,
        }
    }

    /// The number of the error, if MySQL or MariaDB has sent it.
    pub fn mysql_code(&self) -> Option<u16> {
        match self {
            Self::Mysql(mysql_async::Error::Server(error)) => Some(error.code),
            _ => None,
        }
    }

    /// For the failure to create one of the sink's own tables.
    pub(crate) fn explain_own_table(self, table: &str) -> Self {
        match &self {
            Self::Postgres(error) if lacks_schema(error) => Self::NoSchemaForPositions {
                table: table.to_owned(),
                cause: describe(error),
            },
            _ => self,
        }
    }

    /// For an error while a refill removes rows or alters its table.
    pub(crate) fn in_refill(self, table: &str) -> Self {
        let cause = match &self {
            Self::Refused { rows } => first_cause(rows).to_owned(),
            _ if self.is_retriable() => return self,
            _ => self.to_string(),
        };
        let table = table.to_owned();
        Self::RefillFailed { table, cause }
    }

    /// Fails if a table has more rows than its sink can have written.
    pub fn check_own_rows(table: &str, rows: u64, own: u64) -> Result<(), Self> {
        let (table, others) = (table.to_owned(), rows.saturating_sub(own));
        match others {
            0 => Ok(()),
            _ => Err(Self::ForeignRows { table, others }),
        }
    }

    /// True if another sink writes to a table, or if the login can't tell.
    pub(crate) fn is_shared_table(&self) -> bool {
        matches!(self, Self::SharedTable { .. } | Self::HiddenSinks { .. })
    }

    /// True if a statement has waited too long for a lock.
    pub(crate) fn is_lock_timeout(&self) -> bool {
        match self {
            Self::Postgres(error) => {
                error.code() == Some(&tokio_postgres::error::SqlState::LOCK_NOT_AVAILABLE)
            }
            _ => self.mysql_code() == Some(mysql_codes::LOCK_TIMEOUT),
        }
    }

    pub(crate) fn changed(value: &impl ToString, data_type: &str, why: &'static str) -> Self {
        Self::Changed {
            value: value.to_string().chars().take(80).collect(),
            data_type: data_type.to_owned(),
            why,
        }
    }

    pub(crate) fn fenced(job: &str) -> Self {
        Self::Fenced {
            job: job.to_owned(),
        }
    }

    /// Fails if there are any rows.
    pub(crate) fn refuse(rows: Vec<RefusedRow>) -> Result<(), Self> {
        match rows.is_empty() {
            true => Ok(()),
            false => Err(Self::Refused { rows }),
        }
    }

    pub(crate) fn unreadable(place: &str, cause: &str) -> Self {
        Self::UnreadablePositions {
            place: place.to_owned(),
            cause: cause.to_owned(),
        }
    }

    pub(crate) fn topic_replaced(job: &TableCopyJob) -> Self {
        Self::TopicReplaced {
            job: job.name.clone(),
            topic: job.topic.clone(),
        }
    }
}

/// Refuses stored positions unless they have our format. `place` names them in the error.
pub fn check_version(place: &str, version: &str) -> Result<(), SinkError> {
    match version.parse() {
        Ok(POSITIONS_VERSION) => Ok(()),
        Ok(version) if version > POSITIONS_VERSION => Err(SinkError::NewerPositions {
            place: place.to_owned(),
            version,
        }),
        _ => Err(SinkError::unreadable(
            place,
            "the format version is invalid",
        )),
    }
}

fn first_cause(rows: &[RefusedRow]) -> &str {
    rows.first().map_or("", |row| &row.cause)
}

impl From<::iceberg::Error> for SinkError {
    fn from(error: ::iceberg::Error) -> Self {
        Self::Iceberg(Box::new(error))
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Error, ErrorKind};

    use super::SinkError;

    #[test]
    fn a_lake_waits_for_a_full_disk() {
        let failed = |kind| {
            let cause = ::iceberg::Error::new(::iceberg::ErrorKind::Unexpected, "not written");
            SinkError::from(cause.with_source(Error::from(kind)))
        };
        assert!(failed(ErrorKind::StorageFull).is_retriable());
        let text = "Failed to write to file: No space left on device (os error 28)";
        let written = ::iceberg::Error::new(::iceberg::ErrorKind::Unexpected, text);
        assert!(SinkError::from(written).is_retriable());
        assert!(!failed(ErrorKind::PermissionDenied).is_retriable());
    }
}
