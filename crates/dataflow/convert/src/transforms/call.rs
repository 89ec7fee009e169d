//! Adds the result of a function that a service computes. The runtime makes the calls.

use std::sync::Arc;

use mainstem_outbound::function;
use mainstem_plugin::{
    BadRecord, Caller, Config, Context, Field, Function, InvalidOption, Kind, OptionDef,
    OptionType, Part, Pending, Plugin, Record, Schema, Transform, Value,
};

use super::Built;
use super::row::{self, Row};
use crate::cache::SchemaCache;
use crate::json::{self, DecimalFormat};
use crate::placeholder::UNSENT;

const OWN: [OptionDef; 3] = [
    OptionDef::optional(
        "fields",
        OptionType::List,
        "The fields of the value that the service gets. By default, it gets all.",
    ),
    OptionDef::required(
        "result.field",
        OptionType::String,
        "The field for the result.",
    ),
    OptionDef::optional(
        "result.type",
        OptionType::Choice(&["json", "string", "boolean", "int64", "float64", "vector"]),
        "A result of another type is a bad record. With a schema, `json` is a text. The default is `vector` for embeddings, `string` for `openai-chat`, or else `json`.",
    ),
];

const OPTIONS: [OptionDef; OWN.len() + function::OPTIONS.len()] = {
    let mut all = [OWN[0]; OWN.len() + function::OPTIONS.len()];
    let (own, shared) = all.split_at_mut(OWN.len());
    own.copy_from_slice(&OWN);
    shared.copy_from_slice(function::OPTIONS);
    all
};

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "mainstem.transforms.CallFunction",
    summary: "Sends fields to [a service](../sql/services.md) in batches, and adds its result to the value. A tombstone passes unchanged.",
    has_parts: false,
    options: &OPTIONS,
    new,
};

struct CallFunction {
    config: Config,
    /// Empty for all.
    fields: Vec<String>,
    result: Field,
    type_name: String,
    schemas: SchemaCache<Arc<Schema>>,
}

fn new(config: &Config, _: Part) -> Built {
    let fields = Vec::from_iter(config.list("fields").into_iter().map(str::to_owned));
    function::check(config, Some(fields.len()).filter(|count| *count > 0))?;
    let type_name = config
        .get("result.type")
        .unwrap_or(match config.text("api") {
            "openai-embeddings" => "vector",
            "openai-chat" => "string",
            _ => "json",
        });
    let schema = match type_name {
        "json" => Schema::logical(Kind::String, "io.debezium.data.Json"),
        "string" => Schema::new(Kind::String),
        "boolean" => Schema::new(Kind::Boolean),
        "int64" => Schema::new(Kind::Int64),
        "float64" => Schema::new(Kind::Float64),
        _ => Schema::new(Kind::Array(Schema::new(Kind::Float32).into())),
    };
    let name = super::filled(config, "result.field");
    let name =
        name.ok_or_else(|| InvalidOption::new("result.field", "name the field for the result"))?;
    Ok(Box::new(CallFunction {
        config: config.clone(),
        fields,
        result: Field::new(name, schema.optional()),
        type_name: type_name.to_owned(),
        schemas: SchemaCache::default(),
    }))
}

impl Transform for CallFunction {
    /// A trial checks the fields, and calls nothing.
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>, BadRecord> {
        if self.row(&mut record)?.is_some() {
            self.complete(&mut record, "null")?;
        }
        Ok(Some(record))
    }

    fn caller(&mut self) -> Option<&mut dyn Caller> {
        Some(self)
    }
}

impl Caller for CallFunction {
    fn connect(&self, context: Context) -> Pending<'static, Box<dyn Function>> {
        let config = self.config.clone();
        function::connect(Context { config, ..context })
    }

    fn row(&self, record: &mut Record) -> Result<Option<String>, BadRecord> {
        let mut all: Vec<(&str, Option<&Schema>, &Value)> =
            match Row::of(&mut record.value, false).map_err(BadRecord::new)? {
                Row::Null => return Ok(None),
                Row::Map(entries) => entries
                    .iter()
                    .filter_map(|(key, value)| Some((key.as_str()?, None, value)))
                    .collect(),
                Row::Struct(schema, values) => {
                    let pairs = schema.fields().iter().zip(values.iter());
                    pairs
                        .map(|(field, value)| (&*field.name, Some(&*field.schema), value))
                        .collect()
                }
            };
        if let Some(name) = self
            .fields
            .iter()
            .find(|name| all.iter().all(|it| it.0 != *name))
        {
            return Err(BadRecord::new(format!(
                "the value has no field {name}; check the option fields, and for a change event, put ExtractNewRecordState first"
            )));
        }
        all.retain(|(name, ..)| self.fields.is_empty() || self.fields.iter().any(|it| it == name));
        let mut out = vec![b'{'];
        for (name, schema, value) in all {
            if UNSENT.matches(value) {
                return Err(BadRecord::new(format!(
                    "the database didn't send {name}; give its table REPLICA IDENTITY FULL"
                )));
            }
            out.extend((out.len() > 1).then_some(b','));
            json::write_string(name, &mut out);
            out.push(b':');
            json::write_plain(schema, value, DecimalFormat::Numeric, &mut out)?;
        }
        out.push(b'}');
        String::from_utf8(out).map(Some).map_err(BadRecord::new)
    }

    fn complete(&mut self, record: &mut Record, result: &str) -> Result<(), BadRecord> {
        let value = match json::read_plain(result.as_bytes())? {
            Value::Null => Value::Null,
            value if self.type_name == "json" && record.value.schema.is_none() => value,
            _ if self.type_name == "json" => result.into(),
            value => typed(&self.result.schema.kind, value).ok_or_else(|| {
                BadRecord::new(format!(
                    "the result {result:.60} doesn't have the type {}; see result.type",
                    self.type_name
                ))
            })?,
        };
        match Row::of(&mut record.value, false).map_err(BadRecord::new)? {
            Row::Null => {}
            Row::Map(entries) => *row::entry(entries, &self.result.name) = value,
            Row::Struct(schema, values) => {
                let fields = || [schema.fields(), std::slice::from_ref(&self.result)].concat();
                let derive = || row::with_fields(schema, fields()).map(Arc::new);
                *schema = self
                    .schemas
                    .get_or_try(schema, derive)
                    .map_err(BadRecord::new)?
                    .clone();
                values.push(value);
            }
        }
        Ok(())
    }
}

/// A vector has numbers of 32 bits, as every store of vectors does.
fn typed(kind: &Kind, value: Value) -> Option<Value> {
    match (kind, value) {
        (Kind::String, value @ Value::String(_))
        | (Kind::Boolean, value @ Value::Boolean(_))
        | (Kind::Int64, value @ Value::Int(_)) => Some(value),
        (Kind::Float64, Value::Int(number)) => {
            (number as f64 as i128 == i128::from(number)).then_some(Value::Float(number as f64))
        }
        (Kind::Float64 | Kind::Float32, value) => {
            let long = || crate::number::long(None, &value)?.parse().ok();
            let number = match value {
                Value::Float(number) => number,
                Value::Int(number) => number as f64,
                _ => long().filter(|_| *kind == Kind::Float32)?,
            };
            let number = if *kind == Kind::Float32 {
                f64::from(number as f32)
            } else {
                number
            };
            number.is_finite().then_some(Value::Float(number))
        }
        (Kind::Array(item), Value::Array(items)) => {
            let items = items.into_iter().map(|it| typed(&item.kind, it));
            items.collect::<Option<_>>().map(Value::Array)
        }
        _ => None,
    }
}
