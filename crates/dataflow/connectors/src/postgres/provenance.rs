//! The `source` block of an event. The value has its fields in the order of its schema.

use std::sync::{Arc, LazyLock};

use mainstem_plugin::{Kind, Schema, Value};
use pgwire_replication::Lsn;

use super::pgoutput::Relation;
use super::settings::Settings;
use crate::cdc::envelope::{optional, required, source_schema, times};

/// Where and when an event happened.
#[derive(Default)]
pub struct Provenance {
    /// The time of the commit or of the snapshot.
    pub unix_micros: i64,
    pub xid: Option<u32>,
    pub lsn: Lsn,
    /// The end of the previous transaction.
    pub previous: Option<Lsn>,
    pub origin: Option<(String, Lsn)>,
    /// The place of a row in the snapshot, such as `first`.
    pub snapshot: Option<&'static str>,
}

pub static SOURCE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let fields = vec![
        required("schema", Kind::String),
        required("table", Kind::String),
        optional("txId", Kind::Int64),
        optional("lsn", Kind::Int64),
        optional("xmin", Kind::Int64),
        optional("origin", Kind::String),
        optional("origin_lsn", Kind::Int64),
    ];
    source_schema("postgresql", fields)
});

impl Provenance {
    pub fn to_source(&self, settings: &Settings, relation: &Relation) -> Value {
        let lsn = |lsn: Lsn| Value::Int(lsn.0.cast_signed());
        let (mut first, mut second) = (itoa::Buffer::new(), itoa::Buffer::new());
        let sequence = match self.previous {
            Some(previous) => [
                "[\"",
                first.format(previous.0),
                "\",\"",
                second.format(self.lsn.0),
                "\"]",
            ]
            .concat(),
            None => ["[null,\"", second.format(self.lsn.0), "\"]"].concat(),
        };
        let [millis, micros, nanos] = times(self.unix_micros);
        let origin = self.origin.as_ref();
        Value::Struct(vec![
            env!("CARGO_PKG_VERSION").into(),
            "postgresql".into(),
            settings.prefix.as_str().into(),
            millis,
            self.snapshot.map_or(Value::Null, Value::from),
            settings.database.as_str().into(),
            Value::String(sequence),
            micros,
            nanos,
            relation.schema.as_str().into(),
            relation.name.as_str().into(),
            self.xid.map_or(Value::Null, |xid| Value::Int(xid.into())),
            lsn(self.lsn),
            Value::Null,
            origin.map_or(Value::Null, |(name, _)| name.as_str().into()),
            origin.map_or(Value::Null, |(_, at)| lsn(*at)),
        ])
    }
}
