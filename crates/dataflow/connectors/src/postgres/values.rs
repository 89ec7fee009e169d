//! Maps PostgreSQL's types to Debezium's schemas, and their text to values. Snapshot and stream share this, so they can't disagree.

mod binary;
mod collections;
mod defaults;
mod geometry;
mod numbers;
mod sql_types;
#[cfg(test)]
mod tests;
mod time;

use mainstem_convert::unfit;
use mainstem_plugin::{Config, Kind, Schema, Value};

pub use self::sql_types::described;
use super::catalog::TypeEntry;
use super::limits::TYPE_DEPTH_MAX;
use super::pgoutput::RelationColumn;
use crate::cdc::forms::{POSTGRES_TYPE, debezium, documented, map_to};

type Parser = Box<dyn Fn(&str) -> Option<Value>>;

/// Returns what a field loses of a text, and the remedy.
type Loss = Box<dyn Fn(&str) -> Option<&'static str>>;

/// How the values of one type become those of a field. All options are resolved when it is built.
pub struct Mapping {
    pub schema: Schema,
    /// Fills a required field of an old row if PostgreSQL didn't send the column.
    pub zero: Value,
    parser: Parser,
    loss: Option<Loss>,
    /// Stands for a default that a function computes, such as `now()`. `None` if Debezium reports no defaults for the type.
    computed_default: Option<&'static str>,
    is_hstore: bool,
}

impl Mapping {
    /// `None` if the column is left out.
    pub fn new(config: &Config, types: &[TypeEntry], column: &RelationColumn) -> Option<Self> {
        resolve(
            config,
            types,
            column.type_oid,
            column.modifier,
            TYPE_DEPTH_MAX,
        )
    }

    /// The text of any type, as bytes.
    pub fn unknown(config: &Config) -> Self {
        binary::bytes(config, |text| Some(text.into()))
    }

    /// `None` if the text is no value of the type, or doesn't fit the field.
    pub fn parse(&self, text: &str) -> Option<Value> {
        (self.parser)(text)
    }

    /// True if only the text itself keeps this value.
    pub fn is_unfit(&self, text: &str) -> bool {
        let loss = self.loss.as_ref().and_then(|it| it(text));
        loss.is_some() && unfit::is_allowed(&self.schema)
    }

    /// What the field loses of this text, because Debezium's form can't hold it. Only the first loss is returned.
    pub fn take_loss(&mut self, text: &str) -> Option<&'static str> {
        self.loss.as_ref()?(text).inspect(|_| self.loss = None)
    }

    /// The default of the field, from the SQL expression of the column's.
    pub fn default_value(&self, sql: &str) -> Option<Value> {
        let value = self.parse(&defaults::text(sql, self.computed_default?)?)?;
        (!matches!(value, Value::Null | Value::Struct(_))).then_some(value)
    }

    /// What stands for an unchanged large value. Null if the type can't hold a placeholder.
    pub fn placeholder(&self, text: &str) -> Value {
        match self.schema.kind {
            Kind::String if self.is_hstore => {
                Value::String(serde_json::json!({ text: text }).to_string())
            }
            _ => placeholder(&self.schema, text).unwrap_or_default(),
        }
    }

    fn of(schema: Schema, zero: &str, parser: impl Fn(&str) -> Option<Value> + 'static) -> Self {
        Self {
            schema,
            zero: parser(zero).unwrap_or_default(),
            parser: Box::new(parser),
            loss: None,
            computed_default: None,
            is_hstore: false,
        }
    }

    fn text(schema: Schema) -> Self {
        Self::of(schema, "", |text| Some(text.into()))
    }

    fn with_loss(self, loss: impl Fn(&str) -> Option<&'static str> + 'static) -> Self {
        Self {
            loss: Some(Box::new(loss)),
            ..self
        }
    }

    fn with_defaults(self, computed: &'static str) -> Self {
        Self {
            computed_default: Some(computed),
            ..self
        }
    }
}

fn resolve(
    config: &Config,
    types: &[TypeEntry],
    oid: u32,
    modifier: i32,
    depth: usize,
) -> Option<Mapping> {
    let depth = depth.checked_sub(1)?;
    let known = match types.iter().find(|entry| entry.oid == oid) {
        Some(&TypeEntry {
            base: Some(base),
            modifier,
            ..
        }) => Some(Mapping {
            computed_default: None,
            ..resolve(config, types, base, modifier, depth)?
        }),
        Some(TypeEntry {
            element: Some(element),
            name,
            ..
        }) => {
            let delimiter = if name == "_box" { ';' } else { ',' };
            Some(collections::array(
                resolve(config, types, *element, modifier, depth)?,
                delimiter,
            ))
        }
        Some(TypeEntry {
            labels: Some(labels),
            ..
        }) => {
            let schema =
                debezium(Kind::String, "data.Enum").with_parameter("allowed", labels.join(","));
            Some(Mapping::text(schema).with_defaults(""))
        }
        Some(entry) if entry.is_scalar => scalar(config, entry, modifier),
        Some(_) => None,
        // The type has been dropped since the change. Most likely it was an enum.
        None => Some(Mapping::text(Schema::new(Kind::String))),
    };
    known.or_else(|| match config.boolean("include.unknown.datatypes") {
        true => Some(Mapping::unknown(config)),
        false => is_exact(config).then(|| Mapping::text(Schema::new(Kind::String))),
    })
}

/// True if a type is its text wherever Debezium's form would lose something.
fn is_exact(config: &Config) -> bool {
    config.text("types.mode") == "exact"
}

fn scalar(config: &Config, entry: &TypeEntry, modifier: i32) -> Option<Mapping> {
    let named = |name| Mapping::text(debezium(Kind::String, name));
    let plain = || Mapping::text(Schema::new(Kind::String));
    let texts = |own| Mapping::text(Schema::new(Kind::String).with_parameter(POSTGRES_TYPE, own));
    Some(match entry.name.as_str() {
        "bool" => binary::boolean(),
        "int2" => numbers::integer(Kind::Int16),
        "int4" => numbers::integer(Kind::Int32),
        "int8" | "oid" => numbers::integer(Kind::Int64),
        "float4" => numbers::float::<f32>(Kind::Float32),
        "float8" => numbers::float::<f64>(Kind::Float64),
        "numeric" => numbers::numeric(config, modifier),
        "money" => numbers::money(config, entry.modifier),
        "bpchar" if is_exact(config) => texts(match modifier {
            4.. => format!("CHARACTER({})", modifier - 4),
            _ => "BPCHAR".to_owned(),
        })
        .with_defaults(""),
        "bit" if is_exact(config) && modifier != 1 => texts("BIT VARYING".to_owned()),
        "varbit" if is_exact(config) => texts("BIT VARYING".to_owned()),
        "timetz" if is_exact(config) => texts("TIMETZ".to_owned()),
        "text" | "varchar" | "bpchar" => plain().with_defaults(""),
        "char" | "name" | "citext" | "isbn" | "inet" | "cidr" | "macaddr" | "macaddr8" => plain(),
        "int4range" | "int8range" | "numrange" | "daterange" | "tsrange" | "tstzrange" => plain(),
        "json" | "jsonb" => named("data.Json").with_defaults("{}"),
        "xml" => named("data.Xml").with_defaults(""),
        "uuid" => named("data.Uuid").with_defaults("00000000-0000-0000-0000-000000000000"),
        "ltree" => named("data.Ltree"),
        "tsvector" => named("data.Tsvector"),
        "bytea" => binary::bytes(config, binary::from_hex),
        "bit" => binary::bits(modifier),
        "varbit" => binary::varying_bits(modifier),
        "date" => time::date(config),
        "time" => time::time(config, modifier),
        "timetz" => time::zoned_time(),
        "timestamp" => time::timestamp(config, modifier),
        "timestamptz" => time::zoned_timestamp(modifier),
        "interval" => time::interval(config),
        "hstore" => collections::hstore(config),
        "point" | "line" | "lseg" | "box" | "path" | "polygon" | "circle" if is_exact(config) => {
            plain()
        }
        other => return geometry::mapping(other),
    })
}

fn placeholder(schema: &Schema, text: &str) -> Option<Value> {
    let codes = |value: fn(u8) -> Value| Value::Array(text.bytes().map(value).collect());
    Some(match (&schema.kind, schema.name.as_deref()) {
        (Kind::String, Some("io.debezium.data.Uuid")) => Value::String(binary::name_uuid(text)),
        (Kind::String, _) => text.into(),
        (Kind::Bytes, _) => Value::Bytes(text.into()),
        (Kind::Map(..), _) => Value::Map(vec![(text.into(), text.into())]),
        (Kind::Array(element), _) => match element.kind {
            Kind::Int16 | Kind::Int32 | Kind::Int64 => codes(|code| Value::Int(code.into())),
            Kind::Float32 | Kind::Float64 => codes(|code| Value::Float(code.into())),
            _ => Value::Array(vec![placeholder(element, text)?]),
        },
        _ => return None,
    })
}
