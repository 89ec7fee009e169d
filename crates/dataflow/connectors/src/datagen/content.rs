//! Chooses what a task generates: the shop's events, or values of an Avro schema.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use mainstem_convert::avro::AvroDecoder;
use mainstem_plugin::{BadRecord, Config, Context, Datum, InvalidOption, Record, Value};
use mainstem_schema::avro;
use mainstem_stdx::SeededRng;

use super::events::Events;
use super::limits::{EVENTS_PER_TASK_MAX, SCHEMA_BYTES_MAX};
use super::recipe::Recipe;
use super::{quickstarts, rules};

pub const FILE: &str = "schema.filename";
const KEY: &str = "schema.keyfield";

enum Maker {
    Shop(Events),
    Schema {
        recipe: Recipe,
        decoder: AvroDecoder,
        seed: u64,
        topic: Arc<str>,
    },
}

pub struct Content {
    maker: Maker,
    /// The field that is the key. Without it, only the shop's events have one.
    key: Option<usize>,
}

impl Content {
    pub fn load(context: &Context) -> Result<Self, InvalidOption> {
        let config = &context.config;
        match config.text(FILE) {
            "" => Self::without_file(config),
            path => {
                let text = read(&context.files.permit(FILE, path)?);
                Self::new(
                    config,
                    FILE,
                    Some(&text.map_err(|cause| {
                        InvalidOption::new(FILE, format!("can't read {path}: {cause}"))
                    })?),
                    "",
                )
            }
        }
    }

    pub fn without_file(config: &Config) -> Result<Self, InvalidOption> {
        match quickstarts::find(config.text("quickstart")) {
            Some((schema, key)) => Self::new(config, "quickstart", Some(&schema), key),
            None => Self::new(
                config,
                "schema.string",
                config.get("schema.string").filter(|text| !text.is_empty()),
                "",
            ),
        }
    }

    fn new(
        config: &Config,
        option: &str,
        schema: Option<&str>,
        usual_key: &str,
    ) -> Result<Self, InvalidOption> {
        let invalid = |cause: BadRecord| InvalidOption::new(option, cause.cause);
        let maker = match schema {
            Some(text) => Maker::of_schema(config, text).map_err(invalid)?,
            None => Maker::Shop(Events::new(config)),
        };
        let schema = maker.record(0, 0).map_err(invalid)?.value.schema;
        let name = [config.text(KEY), usual_key]
            .into_iter()
            .find(|name| !name.is_empty());
        let key = name.map(|name| {
            let found = schema.and_then(|schema| schema.index_of(name));
            found.ok_or_else(|| InvalidOption::new(KEY, format!("the events have no field {name}")))
        });
        Ok(Self {
            maker,
            key: key.transpose()?,
        })
    }

    pub fn record(&self, number: i64, time: i64) -> Result<Record, BadRecord> {
        let mut record = self.maker.record(number, time)?;
        if let (Some(at), Some(schema), Value::Struct(values)) =
            (self.key, &record.value.schema, &record.value.value)
        {
            record.key = Datum::new(schema.fields()[at].schema.clone(), values[at].clone());
        }
        Ok(record)
    }
}

impl Maker {
    fn of_schema(config: &Config, text: &str) -> Result<Self, BadRecord> {
        if text.len() > SCHEMA_BYTES_MAX {
            return Err(BadRecord::new(format!(
                "the schema has more than {SCHEMA_BYTES_MAX} bytes"
            )));
        }
        let schema = avro::Schema::parse(text.trim_start_matches('\u{feff}'), &[])
            .map_err(BadRecord::new)?;
        let decoder = AvroDecoder::new(&schema)?;
        Ok(Self::Schema {
            recipe: rules::read(&schema).map_err(BadRecord::new)?,
            decoder,
            seed: SeededRng::new(config.number::<i64>("random.seed").cast_unsigned()).bits(),
            topic: config.text("kafka.topic").into(),
        })
    }

    fn record(&self, number: i64, time: i64) -> Result<Record, BadRecord> {
        match self {
            Self::Shop(events) => Ok(events.record(number, time)),
            Self::Schema {
                recipe,
                decoder,
                seed,
                topic,
            } => {
                let (mut rng, mut bytes) = (
                    SeededRng::new(SeededRng::new(seed ^ number.cast_unsigned()).bits()),
                    Vec::new(),
                );
                recipe.write(&mut rng, number % EVENTS_PER_TASK_MAX, &mut bytes);
                let mut value = decoder.decode(&bytes)?;
                drop_repeated_keys(&mut value.value);
                Ok(Record {
                    topic: topic.clone(),
                    value,
                    ..Record::default()
                })
            }
        }
    }
}

fn drop_repeated_keys(value: &mut Value) {
    match value {
        Value::Array(items) | Value::Struct(items) => items.iter_mut().for_each(drop_repeated_keys),
        Value::Map(entries) => {
            let mut seen = BTreeSet::new();
            entries.retain(|(key, _)| key.as_str().is_none_or(|key| seen.insert(key.to_owned())));
            entries
                .iter_mut()
                .for_each(|(_, value)| drop_repeated_keys(value));
        }
        _ => {}
    }
}

fn read(path: &Path) -> io::Result<String> {
    // Opening a pipe would block.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it isn't a regular file"));
    }
    io::read_to_string(File::open(path)?.take(SCHEMA_BYTES_MAX as u64 + 1))
}
