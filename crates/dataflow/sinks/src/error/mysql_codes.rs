//! What the errors of MySQL and MariaDB mean. Many share the SQLSTATE `HY000`, so their numbers decide.

use mysql_async::{DriverError, Error, IoError};

pub(crate) const ACCESS_DENIED_TO_TABLE: u16 = 1142;
pub(crate) const NO_SUCH_TABLE: u16 = 1146;
pub(crate) const LOCK_TIMEOUT: u16 = 1205;
pub(crate) const DEADLOCK: u16 = 1213;
pub(crate) const OUT_OF_RANGE: u16 = 1690;

/// True if the same work may succeed later.
pub(crate) fn may_pass(error: &Error) -> bool {
    let error = match error {
        Error::Server(error) => error,
        Error::Driver(
            DriverError::NoClientSslFlagFromServer
            | DriverError::UnknownAuthPlugin { .. }
            | DriverError::CleartextPluginDisabled
            | DriverError::MysqlOldPasswordDisabled
            | DriverError::NoKeyFound,
        ) => return false,
        // The connection was lost, or the response made no sense.
        _ => return true,
    };
    let groups: [&[u16]; 6] = [
        // The disk, a table, the memory or the binlog is full, or a commit failed.
        &[3, 1021, 1026, 1030, 1037, 1041, 1114, 1135, 1180, 1598],
        // Too many connections or requests, or a blocked host.
        &[1040, 1129, 1203, 1226],
        // Locks, or a definition that has changed.
        &[1020, 1205, 1206, 1412],
        // The server has become a replica, or is offline.
        &[1290, 1792, 1836, 3032],
        // An operator or a timeout ended the statement or the session.
        &[1317, 1927, 1969, 3024, 3169, 4031],
        // Another sink may still write or delete the row at the other end of a foreign key.
        &[1216, 1217, 1451, 1452],
    ];
    // Connection lost, and transaction rolled back.
    let is_in = |class: &&str| error.state.starts_with(*class);
    ["08", "40"].iter().any(is_in) || groups.iter().any(|group| group.contains(&error.code))
}

/// True if the values of some row are the problem.
pub(crate) fn is_refusal(error: &Error) -> bool {
    let Error::Server(error) = error else {
        return false;
    };
    let groups: [&[u16]; 3] = [
        // A row that is too large, a value that would be cut off, a missing value, and a wrong one.
        &[1118, 1265, 1364, 1366, 1525],
        // A character that the column's character set lacks.
        &[1267, 1270, 1271, 1300, 3854, 3988],
        // No partition for the row, a trigger's SIGNAL, another SRID, and MySQL's CHECK.
        &[1526, 1644, 3643, 3819],
    ];
    // Wrong data, and constraints.
    let is_in = |class: &&str| error.state.starts_with(*class);
    ["22", "23"].iter().any(is_in) || groups.iter().any(|group| group.contains(&error.code))
}

/// The message of the server, or of the network.
pub(crate) fn describe(error: &Error) -> String {
    match error {
        Error::Server(error) => format!("{} (error {})", error.message, error.code),
        Error::Driver(DriverError::NoClientSslFlagFromServer) => {
            "the SSL mode demands TLS, but the server doesn't offer it".to_owned()
        }
        Error::Driver(cause) => cause.to_string(),
        Error::Io(IoError::Io(cause)) => cause.to_string(),
        other => other.to_string(),
    }
}
