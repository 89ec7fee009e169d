//! Debezium's `CloudEventsConverter`: change events as CloudEvents in structured mode. Other converters write the event and its data.

mod attributes;

use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use mainstem_plugin::OptionType::{self, Boolean, Choice, List, Password};
use mainstem_plugin::{
    BadRecord, Config, ConvertError, Converter, Datum, Field, InvalidOption, Kind, OptionDef, Part,
    Pending, Plugin, Schema, Value,
};

use self::attributes::Layout;
use crate::cache::SchemaCache;
use crate::json::{DecimalFormat, read_plain, write_plain};
use crate::transforms::envelope::is_change_event;
use crate::transforms::row;
use crate::{avro, json};

pub(crate) const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "io.debezium.converters.CloudEventsConverter",
    summary: "Change events as CloudEvents. As in Debezium, heartbeats and schema changes become null, and the rows of one snapshot or binlog event share an `id`.",
    has_parts: false,
    options: &[
        OptionDef::new(
            "serializer.type",
            Choice(&["json", "avro"]),
            "json",
            "The format of the event.",
        ),
        OptionDef::new(
            "data.serializer.type",
            Choice(&["json", "avro"]),
            "json",
            "The format of its attribute `data`.",
        ),
        OptionDef::new(
            "extension.attributes.enable",
            Boolean,
            "true",
            "Adds the operation, the source and the transaction as `iodebezium...`.",
        ),
        OptionDef::optional(
            "schema.cloudevents.name",
            OptionType::String,
            "The name of the event's Avro schema.",
        ),
        OptionDef::new(
            "metadata.source",
            List,
            "value",
            "Attributes always come from the value, so `header` is refused.",
        ),
        OptionDef::new(
            "opentelemetry.tracing.attributes.enable",
            Choice(&["false"]),
            "false",
            "Events have no `traceparent`.",
        ),
        OptionDef::optional(
            "json.*",
            OptionType::String,
            "The options of `JsonConverter`.",
        ),
        OptionDef::optional(
            "avro.basic.auth.user.info",
            Password,
            "The login at the schema registry.",
        ),
        OptionDef::optional(
            "avro.*",
            OptionType::String,
            "The options of `AvroConverter`. Avro needs `avro.schema.registry.url`.",
        ),
    ],
    new,
};

const DATA: &str = "data";

/// The formats of the event and of its data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Formats {
    Json,
    AvroInJson,
    Avro,
}

struct CloudEvents {
    formats: Formats,
    /// Converts the data, and an event in Avro.
    inner: Box<dyn Converter>,
    /// The start of `dataschema`, without a login.
    registry: String,
    config: Config,
    /// By the schema of the change event.
    layouts: SchemaCache<Layout>,
    /// By the schemas of the event and of its data.
    decoded: SchemaCache<SchemaCache<Arc<Schema>>>,
}

fn new(config: &Config, part: Part) -> Result<Box<dyn Converter>, InvalidOption> {
    if config
        .list("metadata.source")
        .iter()
        .any(|it| it.ends_with("header") && !it.starts_with("traceparent:"))
    {
        return Err(InvalidOption::new(
            "metadata.source",
            "attributes from headers aren't supported; use value",
        ));
    }
    let (formats, prefix, plugin) = match (
        config.text("serializer.type"),
        config.text("data.serializer.type"),
    ) {
        ("json", "json") => (Formats::Json, "json.", json::PLUGIN),
        ("json", _) => (Formats::AvroInJson, "avro.", avro::PLUGIN),
        (_, "avro") => (Formats::Avro, "avro.", avro::PLUGIN),
        _ => {
            return Err(InvalidOption::new(
                "data.serializer.type",
                "an event in Avro needs data in Avro",
            ));
        }
    };
    let options = Config::parse(plugin.options, &config.with_prefix(prefix))
        .map_err(|mut problems| problems.swap_remove(0));
    let inner = options.and_then(|options| (plugin.new)(&options, part));
    let url = config.text("avro.schema.registry.url");
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let place = rest
        .rsplit('@')
        .next()
        .and_then(|places| places.split(',').next())
        .unwrap_or_default();
    Ok(Box::new(CloudEvents {
        formats,
        inner: inner.map_err(|problem| {
            InvalidOption::new(&[prefix, &problem.option].concat(), problem.message)
        })?,
        registry: format!("{scheme}://{}", place.trim_end_matches('/')),
        config: config.clone(),
        layouts: SchemaCache::default(),
        decoded: SchemaCache::default(),
    }))
}

impl Converter for CloudEvents {
    fn encode(
        &mut self,
        topic: &str,
        datum: &Datum,
        out: &mut Vec<u8>,
    ) -> Result<bool, ConvertError> {
        let schema = match &datum.schema {
            _ if datum.value.is_null() => return Ok(false),
            Some(schema) if is_change_event(datum) => schema,
            Some(schema)
                if schema
                    .name
                    .as_ref()
                    .is_some_and(|name| name.starts_with("io.debezium.")) =>
            {
                return Ok(false);
            }
            _ => return Err(attributes::no_change_event().into()),
        };
        let layout = self
            .layouts
            .get_mut_or_try(schema, || Layout::new(&self.config, datum))?;
        if !layout.fits(datum) {
            *layout = Layout::new(&self.config, datum)?;
        }
        let subject = [
            topic,
            if self.formats == Formats::Avro {
                "-data"
            } else {
                ""
            },
        ]
        .concat();
        let mut data = Vec::new();
        self.inner
            .encode(&subject, &layout.data(datum), &mut data)?;
        let id = data
            .get(1..)
            .and_then(<[u8]>::first_chunk)
            .filter(|_| self.formats != Formats::Json);
        let data_schema =
            id.map(|id| format!("{}/schemas/ids/{}", self.registry, i32::from_be_bytes(*id)));
        let mut values = layout.attributes(datum, data_schema)?;
        if self.formats == Formats::Json {
            write_plain(
                Some(&layout.event),
                &Value::Struct(values),
                DecimalFormat::Base64,
                out,
            )?;
            out.pop();
            out.extend([br#","data":"#, &data[..], b"}"].into_iter().flatten());
            return Ok(true);
        }
        values.push(Value::Bytes(data));
        let event = Datum::new(layout.event.clone(), Value::Struct(values));
        if self.formats == Formats::Avro {
            return self.inner.encode(topic, &event, out);
        }
        write_plain(
            Some(&layout.event),
            &event.value,
            DecimalFormat::Base64,
            out,
        )?;
        Ok(true)
    }

    fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        let mut event = match (bytes, self.formats) {
            (None, _) => return Ok(Datum::default()),
            (_, Formats::Avro) => self.inner.decode(topic, bytes)?,
            (Some(bytes), _) => Datum::schemaless(read_plain(bytes)?),
        };
        let invalid = || {
            BadRecord::new(
                "the value isn't a CloudEvent with data in this format; check data.serializer.type",
            )
        };
        let (_, data) = row::field(&event, "specversion")
            .and(row::field(&event, DATA))
            .ok_or_else(invalid)?;
        let data = match (self.formats, data) {
            (Formats::Json, value) => as_json(None, value)?,
            (_, Value::String(text)) => BASE64_STANDARD.decode(text).map_err(|_| invalid())?,
            (_, Value::Bytes(bytes)) => bytes.clone(),
            _ => return Err(invalid().into()),
        };
        let data = self.inner.decode(topic, Some(&data))?;
        match (&mut event.schema, &mut event.value, data.schema) {
            (Some(outer), Value::Struct(values), Some(inner)) => {
                let at = outer.index_of(DATA).ok_or_else(invalid)?;
                values[at] = data.value;
                let joined = self
                    .decoded
                    .get_mut_or_try(outer, || Ok::<_, BadRecord>(SchemaCache::default()))?;
                *outer = joined
                    .get_or_try(&inner, || Ok::<_, BadRecord>(with_data(outer, at, &inner)))?
                    .clone();
            }
            // A map without a schema can't hold a struct.
            (None, Value::Map(entries), inner) => {
                *row::entry(entries, DATA) = read_plain(&as_json(inner.as_deref(), &data.value)?)?;
            }
            _ => return Err(invalid().into()),
        }
        Ok(event)
    }

    fn resolve(&mut self) -> Pending<'_, ()> {
        self.inner.resolve()
    }
}

fn as_json(schema: Option<&Schema>, value: &Value) -> Result<Vec<u8>, BadRecord> {
    let mut text = Vec::new();
    write_plain(schema, value, DecimalFormat::Numeric, &mut text).map(|()| text)
}

fn with_data(event: &Schema, at: usize, data: &Schema) -> Arc<Schema> {
    let mut fields = event.fields().to_vec();
    fields[at] = Field::new(DATA, data.clone());
    Arc::new(Schema {
        kind: Kind::Struct(fields),
        ..event.clone()
    })
}
