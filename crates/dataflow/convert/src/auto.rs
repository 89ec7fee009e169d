//! Reads records of any format, by giving each to the converter that its first bytes call for.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use mainstem_plugin::{
    BadRecord, Config, ConvertError, Converter, Datum, InvalidOption, Kind, OptionDef, OptionType,
    Part, Pending, Plugin, Schema, Value,
};
use mainstem_schema::SchemaType;
use mainstem_schema::client::RegistryClient;
use mainstem_schema::wire::{self, SchemaId};

use crate::limits::{READERS_MAX, REFUSAL_LIFETIME};
use crate::{avro, json, json_schema, protobuf, registry};

const URL: &str = "schema.registry.url";

pub(crate) const PLUGIN: Plugin<dyn Converter> = Plugin {
    class: "io.mainstem.AutoConverter",
    summary: "For sinks: reads values with a schema id, JSON objects and `JsonConverter`'s envelopes. Other values, and keys without an envelope, stay bytes.",
    has_parts: false,
    options: &[OptionDef::optional(
        URL,
        OptionType::String,
        "The registry's URLs, separated by commas. The default is the worker's own registry, if any.",
    )],
    new,
};

struct Auto {
    /// A key is an identity, so a wrong guess could make two keys equal.
    is_key: bool,
    envelopes: Box<dyn Converter>,
    registered: Option<Registered>,
    bytes: Arc<Schema>,
}

/// The converters that need a registry.
struct Registered {
    client: RegistryClient,
    converters: [(SchemaType, Box<dyn Converter>); 3],
    types: BTreeMap<SchemaId, SchemaType>,
    /// The latest id that the registry didn't know. It may get to know it.
    refused: Option<(SchemaId, BadRecord, Instant)>,
    wanted: Option<SchemaId>,
}

fn new(config: &Config, part: Part) -> Result<Box<dyn Converter>, InvalidOption> {
    let options = [(URL, config.text(URL))];
    let build = |plugin: Plugin<dyn Converter>| {
        let config = Config::of(plugin.options, &options).map_err(|mut all| all.remove(0))?;
        (plugin.new)(&config, part)
    };
    let registered = match config.get(URL).filter(|_| part == Part::Value) {
        None => None,
        Some(url) => Some(Registered {
            client: RegistryClient::new(url)
                .map_err(|error| InvalidOption::new(URL, error.to_string()))?,
            converters: [
                (SchemaType::Avro, build(avro::PLUGIN)?),
                (SchemaType::Json, build(json_schema::PLUGIN)?),
                (SchemaType::Protobuf, build(protobuf::PLUGIN)?),
            ],
            types: BTreeMap::new(),
            refused: None,
            wanted: None,
        }),
    };
    Ok(Box::new(Auto {
        is_key: part == Part::Key,
        envelopes: build(json::PLUGIN)?,
        registered,
        bytes: Schema::new(Kind::Bytes).optional().into(),
    }))
}

impl Registered {
    fn converter(&mut self, id: SchemaId) -> Result<&mut Box<dyn Converter>, ConvertError> {
        if let Some((_, cause, _)) = self
            .refused
            .as_ref()
            .filter(|(other, _, at)| *other == id && at.elapsed() < REFUSAL_LIFETIME)
        {
            return Err(cause.clone().into());
        }
        let known = self.types.get(&id).copied();
        self.wanted = known.is_none().then_some(id);
        let found = self
            .converters
            .iter_mut()
            .find(|(kind, _)| Some(*kind) == known);
        found
            .map(|(_, converter)| converter)
            .ok_or(ConvertError::Unresolved)
    }
}

impl Converter for Auto {
    fn decode(&mut self, topic: &str, bytes: Option<&[u8]>) -> Result<Datum, ConvertError> {
        self.decode_with_headers(topic, bytes, &|_| None)
    }

    fn decode_with_headers<'a>(
        &mut self,
        topic: &str,
        stored: Option<&[u8]>,
        header: &dyn Fn(&str) -> Option<&'a [u8]>,
    ) -> Result<Datum, ConvertError> {
        let Some(bytes) = stored else {
            return Ok(Datum::default());
        };
        if !self.is_key
            && let Ok((id, _)) = wire::locate(header(wire::VALUE_ID_HEADER), bytes)
            && id.is_possible()
        {
            let missing = || {
                BadRecord::new(format!(
                    "the value has the schema id {id}, but there is no registry; set value.converter.{URL}"
                ))
            };
            let converter = self
                .registered
                .as_mut()
                .ok_or_else(missing)?
                .converter(id)?;
            return converter.decode_with_headers(topic, stored, header);
        }
        if let Some(members) = bytes.trim_ascii_start().strip_prefix(b"{") {
            // Any object may start with a field of this name.
            if members.trim_ascii_start().starts_with(b"\"schema\"")
                && let Ok(datum) = self.envelopes.decode(topic, stored)
            {
                return Ok(datum);
            }
            if !self.is_key {
                return Ok(Datum::schemaless(json::read_plain(bytes)?));
            }
        }
        Ok(Datum::new(self.bytes.clone(), Value::Bytes(bytes.to_vec())))
    }

    fn encode(&mut self, _: &str, _: &Datum, _: &mut Vec<u8>) -> Result<bool, ConvertError> {
        Err(
            BadRecord::new("AutoConverter only reads; a source needs a converter for one format")
                .into(),
        )
    }

    fn resolve(&mut self) -> Pending<'_, ()> {
        Box::pin(async move {
            let Some(registered) = &mut self.registered else {
                return Ok(());
            };
            if let Some(id) = registered.wanted.take() {
                if registered.types.len() >= READERS_MAX {
                    registered.types.clear();
                }
                match registered.client.source(id).await {
                    Ok(source) => drop(registered.types.insert(id, source.schema_type)),
                    Err(error) => {
                        registered.refused =
                            Some((id, registry::unknown_schema(id, error)?, Instant::now()));
                    }
                }
            }
            for (_, converter) in &mut registered.converters {
                converter.resolve().await?;
            }
            Ok(())
        })
    }
}
