//! The `source` block of Debezium's events. The value has its fields in the order of the schema.

use std::sync::Arc;

use mainstem_plugin::{Kind, Schema, Value};

use super::settings::Settings;
use crate::cdc::envelope::{optional, required, source_schema, times};

/// Where and when an event happened.
#[derive(Clone, Copy, Default)]
pub struct Provenance<'a> {
    pub unix_micros: i64,
    /// The place of a row in the snapshot, such as `first`.
    pub snapshot: Option<&'static str>,
    pub server_id: u32,
    pub gtid: Option<&'a str>,
    pub file: &'a str,
    pub pos: u64,
    /// The index of the row in its event.
    pub row: u32,
    pub thread: Option<u32>,
    pub query: Option<&'a str>,
}

pub fn schema(connector: &str) -> Arc<Schema> {
    let own = vec![
        optional("table", Kind::String),
        required("server_id", Kind::Int64),
        optional("gtid", Kind::String),
        required("file", Kind::String),
        required("pos", Kind::Int64),
        required("row", Kind::Int32),
        optional("thread", Kind::Int64),
        optional("query", Kind::String),
    ];
    source_schema(connector, own)
}

impl Provenance<'_> {
    pub fn source(&self, settings: &Settings, database: &str, table: Option<&str>) -> Value {
        let text = |text: Option<&str>| text.map_or(Value::Null, Value::from);
        let [millis, micros, nanos] = times(self.unix_micros);
        Value::Struct(vec![
            env!("CARGO_PKG_VERSION").into(),
            settings.connector.into(),
            settings.rules.prefix.as_str().into(),
            millis,
            text(self.snapshot),
            database.into(),
            Value::Null,
            micros,
            nanos,
            text(table),
            Value::Int(self.server_id.into()),
            text(self.gtid),
            self.file.into(),
            Value::Int(self.pos.cast_signed()),
            Value::Int(self.row.into()),
            self.thread
                .map_or(Value::Null, |thread| Value::Int(thread.into())),
            text(self.query),
        ])
    }
}
