//! The behaviours of release 0.3 that a node or a connection can choose. See `docs/upgrades.md`.

use crate::error::{PsqlError, Result};

/// The connection option. It replaces the node's choice, and is fixed after the login.
pub(crate) const LEGACY: &str = "mainstem.legacy";

#[derive(Clone, Copy, Default, serde::Serialize, serde::Deserialize)]
pub struct PsqlLegacy {
    /// The session's time zone is always UTC.
    pub time_zone: bool,
    /// An error doesn't abort its transaction.
    pub transactions: bool,
    /// The words of an error choose its SQLSTATE.
    pub sqlstate: bool,
}

impl PsqlLegacy {
    /// Reads a list such as `time-zone,sqlstate`. It may be empty.
    pub(crate) fn parse(list: &str) -> Result<Self> {
        let mut legacy = Self::default();
        for name in list.split_terminator(',') {
            match name.trim() {
                "time-zone" => legacy.time_zone = true,
                "transactions" => legacy.transactions = true,
                "sqlstate" => legacy.sqlstate = true,
                _ => return Err(PsqlError::Legacy),
            }
        }
        Ok(legacy)
    }

    /// The inverse of [`Self::parse`].
    pub(crate) fn list(self) -> String {
        let names = [
            self.time_zone.then_some("time-zone"),
            self.transactions.then_some("transactions"),
            self.sqlstate.then_some("sqlstate"),
        ];
        Vec::from_iter(names.into_iter().flatten()).join(",")
    }
}

const CODES: [(&str, &str); 8] = [
    ("there is no column", "42703"),
    ("there is no source or table", "42P01"),
    ("invalid function", "42883"),
    ("by zero", "22012"),
    ("overflow", "22003"),
    ("cannot cast", "22P02"),
    ("exists", "42P07"),
    (" memory", "53200"),
];

/// The SQLSTATE that 0.3 gave an error.
pub(crate) fn code(error: &PsqlError) -> &'static str {
    match error {
        PsqlError::Syntax(_) => "42601",
        PsqlError::Sql(error) if error.cluster.is_none() => {
            let message = error.message.to_lowercase();
            let found = CODES.iter().find(|(words, _)| message.contains(words));
            found.map_or("42000", |(_, code)| code)
        }
        _ => error.code(),
    }
}
