//! The attributes that Debezium gives the CloudEvent of a change.

use std::sync::Arc;

use mainstem_plugin::{BadRecord, Config, Datum, Field, Kind, Schema, Value};

use crate::java;
use crate::transforms::row;

const TRANSACTION: [&str; 3] = ["id", "total_order", "data_collection_order"];

/// The schemas for the events of one table.
pub struct Layout {
    /// Without `data` if that is JSON.
    pub event: Arc<Schema>,
    data: Arc<Schema>,
    /// The fields of the source that make up the id.
    id: &'static [&'static str],
    has_extensions: bool,
    origin: [String; 3],
}

pub fn no_change_event() -> BadRecord {
    BadRecord::new(
        "CloudEventsConverter needs a change event of PostgreSQL, MySQL or MariaDB with its schema; don't unwrap it",
    )
}

impl Layout {
    pub fn new(config: &Config, change: &Datum) -> Result<Self, BadRecord> {
        let source = part(change, "source");
        let connector = text(&source, "connector");
        let id: &[&str] = match &*connector {
            "postgresql" => &["name", "lsn", "txId", "sequence"],
            "mysql" | "mariadb" => &["name", "file", "pos"],
            _ => return Err(no_change_event()),
        };
        let is_avro = config.text("data.serializer.type") == "avro";
        let names = [
            "id",
            "source",
            "specversion",
            "type",
            "time",
            "datacontenttype",
        ]
        .into_iter()
        .chain(is_avro.then_some("dataschema"));
        let string = Schema::new(Kind::String);
        let mut fields = Vec::from_iter(names.map(|name| Field::new(name, string.clone())));
        let has_extensions = config.boolean("extension.attributes.enable");
        if has_extensions {
            fields.push(extension("op", &string));
            fields.extend(
                fields_of(&source)
                    .iter()
                    .map(|field| extension(&field.name, &field.schema)),
            );
            fields.extend(
                TRANSACTION.map(|name| extension(&format!("tx{name}"), &string.clone().optional())),
            );
        }
        fields.extend(is_avro.then(|| Field::new("data", Schema::new(Kind::Bytes))));
        let name = match config.text("schema.cloudevents.name") {
            "" => format!(
                "{}.{}.CloudEvents.Envelope",
                text(&source, "name"),
                text(&source, "db")
            ),
            name => name.to_owned(),
        };
        let name = name.replace(|it: char| !it.is_ascii_alphanumeric() && it != '.', "_");
        // Debezium's connector for MariaDB keeps the whole envelope.
        let rows = fields_of(change)
            .iter()
            .filter(|field| connector == "mariadb" || matches!(&*field.name, "before" | "after"));
        Ok(Self {
            event: Schema::new(Kind::Struct(fields)).named(name).into(),
            data: Schema::new(Kind::Struct(rows.cloned().collect()))
                .named(format!("io.debezium.connector.{connector}.Data"))
                .into(),
            id,
            has_extensions,
            origin: origin(&source),
        })
    }

    /// Events of different databases can share a schema.
    pub fn fits(&self, change: &Datum) -> bool {
        self.origin == origin(&part(change, "source"))
    }

    pub fn data(&self, change: &Datum) -> Datum {
        let values = self
            .data
            .fields()
            .iter()
            .map(|field| part(change, &field.name).value);
        Datum::new(self.data.clone(), Value::Struct(values.collect()))
    }

    /// The values before `data`. Only Avro has a `data_schema`.
    pub fn attributes(
        &self,
        change: &Datum,
        data_schema: Option<String>,
    ) -> Result<Vec<Value>, BadRecord> {
        let source = part(change, "source");
        let connector = text(&source, "connector");
        let time = part(&source, "ts_ms")
            .value
            .as_int()
            .and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
        let texts = [
            Vec::from_iter(
                self.id
                    .iter()
                    .map(|name| format!("{name}:{}", text(&source, name))),
            )
            .join(";"),
            format!("/debezium/{connector}/{}", text(&source, "name")),
            "1.0".to_owned(),
            format!("io.debezium.connector.{connector}.DataChangeEvent"),
            format!("{:.3}", time.ok_or_else(no_change_event)?),
            format!(
                "application/{}",
                if data_schema.is_some() {
                    "avro"
                } else {
                    "json"
                }
            ),
        ];
        let mut values = Vec::from_iter(texts.into_iter().chain(data_schema).map(Value::String));
        if self.has_extensions {
            let transaction = part(change, "transaction");
            values.push(attribute(change, "op"));
            values.extend(
                fields_of(&source)
                    .iter()
                    .map(|field| attribute(&source, &field.name)),
            );
            values.extend(TRANSACTION.map(|name| attribute(&transaction, name)));
        }
        Ok(values)
    }
}

/// The values that a layout depends on.
fn origin(source: &Datum) -> [String; 3] {
    ["connector", "name", "db"].map(|name| text(source, name))
}

/// CloudEvents has only 32-bit integers, and only letters and digits in names.
fn extension(name: &str, schema: &Schema) -> Field {
    let kind = match &schema.kind {
        Kind::Int8 | Kind::Int16 => Kind::Int32,
        Kind::Int64 => Kind::String,
        kind => kind.clone(),
    };
    let name = name.replace(|it: char| !it.is_ascii_alphanumeric(), "");
    Field::new(
        format!("iodebezium{name}"),
        Schema {
            is_optional: schema.is_optional,
            ..Schema::new(kind)
        },
    )
}

fn attribute(of: &Datum, name: &str) -> Value {
    match part(of, name) {
        Datum {
            schema: Some(schema),
            value: Value::Int(number),
        } if schema.kind == Kind::Int64 => Value::String(number.to_string()),
        other => other.value,
    }
}

/// A field or its default. Null if it is missing.
fn part(of: &Datum, name: &str) -> Datum {
    let Some((Some(schema), value)) = row::field(of, name) else {
        return Datum::default();
    };
    let mut value = value.clone();
    row::fill_default(schema, &mut value);
    Datum::new(schema.clone(), value)
}

fn text(of: &Datum, name: &str) -> String {
    java::to_string(None, &part(of, name).value)
}

fn fields_of(datum: &Datum) -> &[Field] {
    datum.schema.as_deref().map_or(&[], Schema::fields)
}
