//! Debezium's envelope around a row, and its heartbeat. Each value has its fields in the order of its schema.

use std::sync::{Arc, LazyLock};

use mainstem_plugin::{Datum, Field, Header, Kind, Record, Schema, Value};

use super::rules::Rules;

/// The places of two fields in the envelope.
pub const AFTER: usize = 1;
pub const OPERATION: usize = 4;

pub struct Envelope {
    pub before: Value,
    pub after: Value,
    pub source: Value,
    pub operation: char,
    pub unix_micros: i64,
}

/// The schema of the `source` block: the fields that all connectors have, then those of this one.
pub fn source_schema(connector: &str, own: Vec<Field>) -> Arc<Schema> {
    let places =
        "true,first,first_in_data_collection,last_in_data_collection,last,false,incremental";
    let mut snapshot =
        Schema::logical(Kind::String, "io.debezium.data.Enum").with_parameter("allowed", places);
    snapshot.default = Some("false".into());
    let mut fields = vec![
        required("version", Kind::String),
        required("connector", Kind::String),
        required("name", Kind::String),
        required("ts_ms", Kind::Int64),
        Field::new("snapshot", snapshot.optional()),
        required("db", Kind::String),
        optional("sequence", Kind::String),
        optional("ts_us", Kind::Int64),
        optional("ts_ns", Kind::Int64),
    ];
    fields.extend(own);
    let name = format!("io.debezium.connector.{connector}.Source");
    Arc::new(Schema::logical(Kind::Struct(fields), &name))
}

pub fn schema(name: &str, row: &Arc<Schema>, source: &Arc<Schema>) -> Arc<Schema> {
    let transaction = vec![
        required("id", Kind::String),
        required("total_order", Kind::Int64),
        required("data_collection_order", Kind::Int64),
    ];
    let fields = vec![
        Field::new("before", row.clone()),
        Field::new("after", row.clone()),
        Field::new("source", source.clone()),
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

pub fn heartbeat(rules: &Rules, unix_micros: i64) -> Record {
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
    let Rules { config, prefix, .. } = rules;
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

/// The fields `ts_ms`, `ts_us` and `ts_ns`.
pub fn times(micros: i64) -> [Value; 3] {
    [micros.div_euclid(1000), micros, micros.saturating_mul(1000)].map(Value::Int)
}

/// A changed key is a delete and a create. These are their headers, each with the other's key.
pub fn key_change_headers(old: Datum, new: Datum) -> [Header; 2] {
    [("__debezium.newkey", new), ("__debezium.oldkey", old)].map(|(name, value)| Header {
        name: name.to_owned(),
        value,
    })
}
