//! A record between a connector and its converters.

use std::sync::Arc;

use crate::data::Datum;

/// A header, with its value decoded.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    pub name: String,
    pub value: Datum,
}

/// A record with its key and value decoded. Transforms may change every part of it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Record {
    pub topic: Arc<str>,
    /// If a source leaves it out, the key decides.
    pub partition: Option<i32>,
    /// `None` for records of a source.
    pub offset: Option<i64>,
    /// Milliseconds since 1970. If a source leaves it out, the time of the write is used.
    pub timestamp: Option<i64>,
    pub key: Datum,
    pub value: Datum,
    pub headers: Vec<Header>,
    /// Set by a source whose topics have the last version of each row.
    pub unsent: Option<Box<UnsentValues>>,
}

/// What the database has left out of a change event. The runtime takes it from the row's last version.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnsentValues {
    /// The key of the last version, if the change gives the row another.
    pub old_key: Option<Datum>,
    /// True if `before` is null, or has only the key.
    pub lacks_before: bool,
    /// The places of the fields in `after` that the change has left as they were.
    pub unchanged: Vec<usize>,
    /// True if a repair would write the row, even if its topic has no record of it.
    pub is_repairable: bool,
    /// Set for a table without a key. The record's key and the last field of its row have a hash of the row, and still lack this number.
    pub copy_number: Option<CopyNumber>,
}

/// Tells equal rows apart. Their numbers start at 1, and have no gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyNumber {
    /// The highest that the topic has.
    Last,
    Next,
}
