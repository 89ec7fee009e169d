//! Debezium's envelope around a row, and its heartbeat. Each value has its fields in the order of its schema.

use std::sync::{Arc, LazyLock};

use mainstem_plugin::{Datum, Field, Kind, Record, Schema, Value};
use pgwire_replication::Lsn;

use super::pgoutput::Relation;
use super::settings::Settings;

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

pub struct Envelope {
    pub before: Value,
    pub after: Value,
    pub source: Value,
    pub operation: char,
    pub unix_micros: i64,
}

static SOURCE: LazyLock<Arc<Schema>> = LazyLock::new(|| {
    let places =
        "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental";
    let mut snapshot =
        Schema::logical(Kind::String, "io.debezium.data.Enum").with_parameter("allowed", places);
    snapshot.default = Some("false".into());
    let fields = vec![
        required("version", Kind::String),
        required("connector", Kind::String),
        required("name", Kind::String),
        required("ts_ms", Kind::Int64),
        Field::new("snapshot", snapshot.optional()),
        required("db", Kind::String),
        optional("sequence", Kind::String),
        optional("ts_us", Kind::Int64),
        optional("ts_ns", Kind::Int64),
        required("schema", Kind::String),
        required("table", Kind::String),
        optional("txId", Kind::Int64),
        optional("lsn", Kind::Int64),
        optional("xmin", Kind::Int64),
        optional("origin", Kind::String),
        optional("origin_lsn", Kind::Int64),
    ];
    Arc::new(Schema::logical(
        Kind::Struct(fields),
        "io.debezium.connector.postgresql.Source",
    ))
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

pub fn schema(name: &str, row: &Arc<Schema>) -> Arc<Schema> {
    let transaction = vec![
        required("id", Kind::String),
        required("total_order", Kind::Int64),
        required("data_collection_order", Kind::Int64),
    ];
    let fields = vec![
        Field::new("before", row.clone()),
        Field::new("after", row.clone()),
        Field::new("source", SOURCE.clone()),
        Field::new(
            "transaction",
            Schema::logical(Kind::Struct(transaction), "event.block").optional(),
        ),
        required("op", Kind::String),
        optional("ts_ms", Kind::Int64),
        optional("ts_us", Kind::Int64),
        optional("ts_ns", Kind::Int64),
    ];
    Arc::new(Schema {
        version: Some(2),
        ..Schema::new(Kind::Struct(fields)).named(name)
    })
}

impl Envelope {
    pub fn into_value(self) -> Value {
        let [millis, micros, nanos] = times(self.unix_micros);
        let operation = Value::String(self.operation.into());
        Value::Struct(vec![
            self.before,
            self.after,
            self.source,
            Value::Null,
            operation,
            millis,
            micros,
            nanos,
        ])
    }
}

pub fn heartbeat(settings: &Settings, unix_micros: i64) -> Record {
    fn single(name: &str, field: Field) -> Arc<Schema> {
        Arc::new(Schema::logical(
            Kind::Struct(vec![field]),
            &format!("io.debezium.connector.common.{name}"),
        ))
    }
    static KEY: LazyLock<Arc<Schema>> =
        LazyLock::new(|| single("ServerNameKey", required("serverName", Kind::String)));
    static VALUE: LazyLock<Arc<Schema>> =
        LazyLock::new(|| single("Heartbeat", required("ts_ms", Kind::Int64)));
    let Settings { config, prefix, .. } = settings;
    let [millis, ..] = times(unix_micros);
    Record {
        topic: [config.text("topic.heartbeat.prefix"), prefix]
            .join(config.text("topic.delimiter"))
            .into(),
        key: Datum::new(KEY.clone(), Value::Struct(vec![prefix.as_str().into()])),
        value: Datum::new(VALUE.clone(), Value::Struct(vec![millis])),
        ..Record::default()
    }
}

pub fn required(name: &str, kind: Kind) -> Field {
    Field::new(name, Schema::new(kind))
}

pub fn optional(name: &str, kind: Kind) -> Field {
    Field::new(name, Schema::new(kind).optional())
}

fn times(micros: i64) -> [Value; 3] {
    [micros.div_euclid(1000), micros, micros.saturating_mul(1000)].map(Value::Int)
}
