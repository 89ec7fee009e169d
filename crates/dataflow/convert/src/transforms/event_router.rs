//! The outbox pattern: an application inserts events into a table, in the transaction that changes its data. Each new row becomes a record.

use std::collections::VecDeque;
use std::sync::Arc;

use mainstem_plugin::{
    Config, Datum, Field, Header, InvalidOption, Kind, OptionDef, OptionType, Part, Plugin, Record,
    Schema, Transform, Value, logical,
};

use super::envelope::is_change_event;
use super::error::Result;
use super::error::TransformError::{Expected, OutboxUpdate, UnknownField};
use super::expand_json::Expansion;
use super::path::Path;
use super::regex_router::Routes;
use super::{Built, filled, retain, row};
use crate::limits::RECENT_SCHEMAS_MAX;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "io.debezium.transforms.outbox.EventRouter",
    summary: "Turns each new row of an outbox table into an event.",
    has_parts: false,
    options: &[
        OptionDef::new(
            "table.field.event.id",
            OptionType::String,
            "id",
            "The column for the header `id`.",
        ),
        OptionDef::new(
            "table.field.event.key",
            OptionType::String,
            "aggregateid",
            "The column for the key.",
        ),
        OptionDef::new(
            "table.field.event.payload",
            OptionType::String,
            "payload",
            "The column for the value.",
        ),
        OptionDef::optional(
            "table.field.event.timestamp",
            OptionType::String,
            "The column for the timestamp. The default is the time of the capture.",
        ),
        OptionDef::optional(
            "table.field.event.schema.version",
            OptionType::String,
            "The column for the version of the envelope's schema.",
        ),
        OptionDef::optional(
            "table.fields.additional.placement",
            OptionType::List,
            "More columns, each as `COLUMN:PLACE[:NAME]`. The place is `header`, `envelope` or `partition`.",
        ),
        OptionDef::new(
            "table.field.additional.missing",
            OptionType::Choice(&["error", "ignore"]),
            "error",
            "What to do if an additional column is missing.",
        ),
        OptionDef::new(
            "table.fields.additional.error.on.missing",
            OptionType::Boolean,
            "true",
            "Deprecated. `false` ignores a missing column.",
        ),
        OptionDef::new(
            "table.expand.json.payload",
            OptionType::Boolean,
            "false",
            "A payload that is a JSON object becomes a struct.",
        ),
        OptionDef::new(
            "table.json.payload.null.behavior",
            OptionType::Choice(&["ignore", "optional_bytes"]),
            "ignore",
            "What a null in that object becomes.",
        ),
        OptionDef::new(
            "table.json.payload.empty.array.behavior",
            OptionType::Choice(&["ignore", "optional_string"]),
            "ignore",
            "What an empty array in that object becomes.",
        ),
        OptionDef::new(
            "field.name.adjustment.mode",
            OptionType::Choice(&["none"]),
            "none",
            "The names in that object stay as they are.",
        ),
        OptionDef::new(
            "table.op.invalid.behavior",
            OptionType::Choice(&["warn", "error", "fatal"]),
            "warn",
            "`warn` and `error` log an updated row and skip it. `fatal` makes it a bad record.",
        ),
        OptionDef::new(
            "route.by.field",
            OptionType::String,
            "aggregatetype",
            "The column that decides the topic.",
        ),
        OptionDef::new(
            "route.topic.regex",
            OptionType::String,
            "(?<routedByValue>.*)",
            "A pattern for that column.",
        ),
        OptionDef::new(
            "route.topic.replacement",
            OptionType::String,
            "outbox.event.${routedByValue}",
            "The topic, if the pattern matches.",
        ),
        OptionDef::new(
            "route.tombstone.on.empty.payload",
            OptionType::Boolean,
            "false",
            "A null or blank payload becomes a tombstone.",
        ),
    ],
    new,
};

struct Router {
    after: Path,
    columns: Columns,
    placements: Vec<Placement>,
    ignores_missing: bool,
    expansion: Option<Expansion>,
    on_update: String,
    has_tombstones: bool,
    topics: Routes,
    /// These schemas depend on the data. Equal ones share a pointer, so the converter's cache hits.
    recent: VecDeque<Arc<Schema>>,
}

struct Columns {
    id: String,
    key: String,
    payload: String,
    route: String,
    timestamp: Option<String>,
    version: Option<String>,
}

struct Placement {
    column: String,
    target: Target,
    name: String,
}

#[derive(PartialEq)]
enum Target {
    Header,
    Envelope,
    Partition,
}

fn new(config: &Config, _: Part) -> Built {
    let text = |option| config.text(option).to_owned();
    let option = "table.fields.additional.placement";
    let placements = config.list(option).into_iter().map(|item| {
        let expected = "COLUMN:header, COLUMN:envelope or COLUMN:partition";
        Placement::parse(item)
            .ok_or_else(|| InvalidOption::new(option, format!("expected {expected}, not {item}")))
    });
    let expansion = Expansion {
        keeps_nulls: text("table.json.payload.null.behavior") != "ignore",
        keeps_empty_arrays: text("table.json.payload.empty.array.behavior") != "ignore",
    };
    let mut router = Router {
        after: Path::field("after", false),
        columns: Columns {
            id: text("table.field.event.id"),
            key: text("table.field.event.key"),
            payload: text("table.field.event.payload"),
            route: text("route.by.field"),
            timestamp: filled(config, "table.field.event.timestamp"),
            version: filled(config, "table.field.event.schema.version"),
        },
        placements: placements.collect::<Result<_, _>>()?,
        ignores_missing: text("table.field.additional.missing") == "ignore"
            || !config.boolean("table.fields.additional.error.on.missing"),
        expansion: config
            .boolean("table.expand.json.payload")
            .then_some(expansion),
        on_update: text("table.op.invalid.behavior"),
        has_tombstones: config.boolean("route.tombstone.on.empty.payload"),
        topics: Routes::new(config, "route.topic.regex", "route.topic.replacement")?,
        recent: VecDeque::new(),
    };
    retain(move |record| router.apply(record))
}

impl Placement {
    fn parse(item: &str) -> Option<Self> {
        let mut parts = item.splitn(3, ':').map(str::trim);
        let column = parts.next()?;
        let target = match parts.next()?.to_lowercase().as_str() {
            "header" => Target::Header,
            "envelope" => Target::Envelope,
            "partition" => Target::Partition,
            _ => return None,
        };
        Some(Self {
            column: column.to_owned(),
            target,
            name: parts.next().unwrap_or(column).to_owned(),
        })
    }
}

impl Router {
    fn apply(&mut self, record: &mut Record) -> Result<bool> {
        if !is_change_event(&record.value) {
            return Ok(!record.value.value.is_null());
        }
        let operation = row::field(&record.value, "op").and_then(|(_, value)| value.as_str());
        let topic = &*record.topic;
        match (operation, self.on_update.as_str()) {
            (Some("c" | "r"), _) => return self.publish(record).map(|()| true),
            (Some("u"), "warn") => tracing::warn!(topic, "skipped an update of the outbox"),
            (Some("u"), "error") => tracing::error!(topic, "skipped an update of the outbox"),
            (Some("u"), _) => return Err(OutboxUpdate),
            _ => {}
        }
        Ok(false)
    }

    fn publish(&mut self, record: &mut Record) -> Result {
        let row = self.after.take(&mut record.value)?;
        let columns = &self.columns;
        let captured = row::field(&record.value, "ts_ms").and_then(|(_, value)| value.as_int());
        record.timestamp = match &columns.timestamp {
            Some(name) => millis(&row, name)?.or(captured),
            None => captured,
        };
        let Value::String(route) = column(&row, &columns.route)?.value else {
            return Err(Expected("a string").within(&columns.route));
        };
        record.topic = self
            .topics
            .get(&route)
            .unwrap_or_else(|| route.as_str().into());
        record.partition = None;
        record.key = column(&row, &columns.key)?;
        record.headers.push(Header {
            name: "id".to_owned(),
            value: column(&row, &columns.id)?,
        });
        let mut envelope = self.place(&row, record)?;
        let payload = self.payload(&row)?;
        let is_blank = payload
            .value
            .as_str()
            .map_or(payload.value.is_null(), |text| text.trim().is_empty());
        record.value = if is_blank && self.has_tombstones {
            Datum::default()
        } else if self
            .placements
            .iter()
            .any(|placement| placement.target == Target::Envelope)
        {
            envelope.insert(0, ("payload".to_owned(), payload));
            self.wrap(&row, &route, envelope)?
        } else {
            payload
        };
        Ok(())
    }

    /// Sets headers and partition from the additional columns. Returns those for the envelope.
    fn place(&self, row: &Datum, record: &mut Record) -> Result<Vec<(String, Datum)>> {
        let mut envelope = Vec::new();
        for placement in &self.placements {
            let value = match column(row, &placement.column) {
                Err(_) if self.ignores_missing => continue,
                found => found?,
            };
            let name = placement.name.clone();
            match placement.target {
                Target::Header => record.headers.push(Header { name, value }),
                Target::Envelope => envelope.push((name, value)),
                Target::Partition => record.partition = int32(row, &placement.column)?,
            }
        }
        Ok(envelope)
    }

    fn payload(&mut self, row: &Datum) -> Result<Datum> {
        let name = &self.columns.payload;
        let payload = column(row, name)?;
        let expanded = match (self.expansion, &payload.value) {
            (Some(_), Value::String(text)) if row.schema.is_none() => {
                crate::json::read_plain(text.as_bytes())
                    .ok()
                    .map(Datum::schemaless)
            }
            (Some(expansion), Value::String(text)) => expansion
                .expand(name, text)
                .map(|(schema, value)| Datum::new(self.share(schema), value)),
            _ => None,
        };
        Ok(expanded.unwrap_or(payload))
    }

    fn wrap(&mut self, row: &Datum, route: &str, parts: Vec<(String, Datum)>) -> Result<Datum> {
        let parts = parts.into_iter();
        let Some(table) = &row.schema else {
            let entries = parts.map(|(name, part)| (Value::String(name), part.value));
            return Ok(Datum::schemaless(Value::Map(entries.collect())));
        };
        // `db.outbox.Value` becomes `db.outbox.ROUTE.Value`.
        let mut name: Vec<&str> = table.name.iter().flat_map(|name| name.split('.')).collect();
        name.insert(name.len().saturating_sub(1), route);
        let mut empty = Schema::new(Kind::Struct(Vec::new())).named(name.join("."));
        if let Some(version) = &self.columns.version {
            empty.version = int32(row, version)?;
        }
        let (fields, values) = parts
            .filter_map(|(name, part)| Some((Field::new(name, part.schema?), part.value)))
            .unzip();
        let schema = self.share(row::with_fields(&empty, fields)?);
        Ok(Datum::new(schema, Value::Struct(values)))
    }

    fn share(&mut self, schema: Schema) -> Arc<Schema> {
        if let Some(known) = self.recent.iter().find(|known| ***known == schema) {
            return known.clone();
        }
        let schema = Arc::new(schema);
        self.recent.push_front(schema.clone());
        self.recent.truncate(RECENT_SCHEMAS_MAX);
        schema
    }
}

fn column(row: &Datum, name: &str) -> Result<Datum> {
    let (schema, value) = row::field(row, name).ok_or_else(|| UnknownField(name.to_owned()))?;
    let (schema, mut value) = (schema.cloned(), value.clone());
    if let Some(schema) = &schema {
        row::fill_default(schema, &mut value);
    }
    Ok(Datum { schema, value })
}

fn int32(row: &Datum, name: &str) -> Result<Option<i32>> {
    let value = column(row, name)?.value;
    match value.as_int().and_then(|number| number.try_into().ok()) {
        None if !value.is_null() => Err(Expected("an int32").within(name)),
        number => Ok(number),
    }
}

fn millis(row: &Datum, name: &str) -> Result<Option<i64>> {
    let Datum { schema, value } = column(row, name)?;
    let units_per_milli = match schema.as_ref().and_then(|schema| schema.name.as_deref()) {
        Some("io.debezium.time.Timestamp" | logical::TIMESTAMP) => 1,
        Some("io.debezium.time.MicroTimestamp") => 1_000,
        Some("io.debezium.time.NanoTimestamp") => 1_000_000,
        _ => return Err(Expected("a timestamp without a time zone").within(name)),
    };
    Ok(value.as_int().map(|units| units / units_per_milli))
}
