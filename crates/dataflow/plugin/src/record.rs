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
}
