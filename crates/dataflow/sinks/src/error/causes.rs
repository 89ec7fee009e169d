//! What the errors of PostgreSQL, SQLite and Iceberg mean.

use tokio_postgres::error::SqlState;

/// True if the same work may succeed later.
pub(super) fn may_pass(error: &tokio_postgres::Error) -> bool {
    let Some(code) = error.code() else {
        let cause = std::error::Error::source(error);
        return error.is_closed() || cause.is_some_and(|cause| cause.is::<std::io::Error>());
    };
    // Connection lost, transaction rolled back, resources missing, stopped by an operator, and a failure of the system.
    let classes = ["08", "40", "53", "57", "58"];
    let others = [
        SqlState::LOCK_NOT_AVAILABLE,
        SqlState::IDLE_IN_TRANSACTION_SESSION_TIMEOUT,
        // The server has become a standby.
        SqlState::READ_ONLY_SQL_TRANSACTION,
        // Another sink may still write the row that this one refers to.
        SqlState::FOREIGN_KEY_VIOLATION,
    ];
    let is_in = |class: &&str| code.code().starts_with(*class);
    classes.iter().any(is_in) || others.contains(code)
}

/// True if the user may not create a table in the default schema, or has no such schema.
pub(super) fn lacks_schema(error: &tokio_postgres::Error) -> bool {
    let codes = [
        SqlState::INSUFFICIENT_PRIVILEGE,
        SqlState::INVALID_SCHEMA_NAME,
    ];
    error.code().is_some_and(|code| codes.contains(code))
}

/// The message of the server, or of the network.
pub(super) fn describe(error: &tokio_postgres::Error) -> String {
    if let Some(error) = error.as_db_error() {
        let detail = error.detail().map(|detail| format!(" ({detail})"));
        return error.message().to_owned() + &detail.unwrap_or_default();
    }
    match std::error::Error::source(error) {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// True if the row refers to a row of another table that isn't there yet.
pub(super) fn is_missing_row(error: &rusqlite::Error) -> bool {
    let error = error.sqlite_error();
    error.is_some_and(|error| {
        error.extended_code.get() == rusqlite::ffi::SQLITE_CONSTRAINT_FOREIGNKEY
    })
}

pub(crate) fn is_busy(error: &rusqlite::Error) -> bool {
    use rusqlite::ErrorCode::{DatabaseBusy, DatabaseLocked, DiskFull, SystemIoFailure};
    matches!(
        error.sqlite_error_code(),
        Some(DatabaseBusy | DatabaseLocked | DiskFull | SystemIoFailure)
    )
}

/// Looks at the causes too, because the Parquet writer wraps the errors of its storage.
pub(super) fn is_retryable(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |error| error.source())
        .filter_map(|error| error.downcast_ref())
        .any(::iceberg::Error::retryable)
}

/// True if an error, or one of its causes, says that the disk is full.
pub(super) fn is_disk_full(error: &(dyn std::error::Error + 'static)) -> bool {
    use std::io::ErrorKind::{QuotaExceeded, StorageFull};
    std::iter::successors(Some(error), |error| error.source()).any(|error| {
        match error.downcast_ref::<std::io::Error>() {
            Some(error) => matches!(error.kind(), StorageFull | QuotaExceeded),
            // The iceberg crate keeps only the text of the cause.
            // Foreign text: some libraries keep only the message of the system's error.
            None => error.to_string().contains("No space left on device"),
        }
    })
}
