//! Translates a Connect schema to Avro. Properties come in Confluent's order, so both converters
//! register the same text and get the same id.

use std::collections::{BTreeMap, BTreeSet};

use mainstem_plugin::{Field, Kind, Schema, Value, logical};
use mainstem_schema::Violation;
use mainstem_schema::avro::{is_valid_name, split_name};
use serde_json::{Value as Json, json};

use super::plan::{FieldPlan, Plan};
use super::{
    Avro, DEFAULT_PRECISION, ENUM, ENUM_DEFAULT, ENUM_DOC, FIELD_DEFAULT, FIELD_DOC, FIXED_SIZE,
    LOGICAL_TYPE, MAP_ENTRY, PRECISION, RECORD_DOC, UNION, UNNAMED,
};
use crate::decimal::{scale_of, without_negative_scale};
use crate::number::is_unsigned;

type Translated = Result<(Json, Plan), Violation>;

struct Translator<'a> {
    format: &'a Avro,
    /// For each name, the different schemas that have it, with their Avro names.
    definitions: BTreeMap<&'a str, Vec<(&'a Schema, String)>>,
    avro_names: BTreeSet<String>,
}

pub(super) fn translate(format: &Avro, schema: &Schema) -> Translated {
    Translator {
        format,
        definitions: BTreeMap::new(),
        avro_names: BTreeSet::new(),
    }
    .any(schema)
}

impl<'a> Translator<'a> {
    fn any(&mut self, schema: &'a Schema) -> Translated {
        if is_union(schema) {
            let mut branches =
                Vec::from_iter(schema.is_optional.then(|| (json!("null"), Plan::Null)));
            for field in schema.fields() {
                branches.push(self.required(&field.schema)?);
            }
            let (types, plans) = branches.into_iter().unzip();
            return Ok((Json::Array(types), Plan::union(plans)));
        }
        let (json, plan) = self.required(schema)?;
        if !schema.is_optional {
            return Ok((json, plan));
        }
        let (mut types, mut plans) = ([json!("null"), json], [Plan::Null, plan]);
        // Before Avro 1.12, a default had to fit the first branch.
        if self.default(schema).is_some() {
            types.reverse();
            plans.reverse();
        }
        Ok((types.into(), Plan::Optional(Box::new(plans))))
    }

    fn required(&mut self, schema: &'a Schema) -> Translated {
        if let Some((scale, strict)) = self.strict_decimal(schema) {
            let mut json = json!({ "type": "bytes" });
            self.annotate(&mut json, &strict);
            return Ok((json, Plan::Decimal { scale }));
        }
        let primitive = |name: &str, plan| (json!({ "type": name }), plan);
        let (mut json, plan) = match &schema.kind {
            Kind::Boolean => primitive("boolean", Plan::Boolean),
            Kind::Int8 => primitive("int", Plan::Integer { bits: 8 }),
            Kind::Int16 => primitive("int", Plan::Integer { bits: 16 }),
            Kind::Int32 => primitive("int", Plan::Integer { bits: 32 }),
            Kind::Int64 if is_unsigned(schema) => primitive("long", Plan::Unsigned),
            Kind::Int64 => primitive("long", Plan::Integer { bits: 64 }),
            Kind::Float32 => primitive("float", Plan::Float),
            Kind::Float64 => primitive("double", Plan::Double),
            Kind::String => match schema.parameter(ENUM) {
                Some(name) if self.format.is_enhanced => self.enumeration(schema, name)?,
                _ => primitive("string", Plan::String),
            },
            Kind::Bytes => match schema
                .parameter(FIXED_SIZE)
                .and_then(|size| size.parse().ok())
            {
                Some(size) => {
                    let mut json =
                        self.declare("fixed", schema.name.as_deref().unwrap_or(UNNAMED), schema)?;
                    set(&mut json, "size", Some(size));
                    (
                        json,
                        Plan::Fixed {
                            size,
                            is_decimal: scale_of(schema).is_some(),
                        },
                    )
                }
                None => primitive("bytes", Plan::Bytes),
            },
            Kind::Array(items) => {
                let (items, plan) = self.any(items)?;
                (
                    json!({ "type": "array", "items": items }),
                    Plan::Array(Box::new(plan)),
                )
            }
            Kind::Map(keys, values) => self.map(schema, keys, values)?,
            Kind::Struct(fields) => self.record(schema, fields)?,
        };
        self.annotate(&mut json, schema);
        Ok((json, plan))
    }

    fn record(&mut self, schema: &'a Schema, fields: &'a [Field]) -> Translated {
        let mut record =
            self.declare("record", schema.name.as_deref().unwrap_or(UNNAMED), schema)?;
        let (mut types, mut plans) = (Vec::new(), Vec::new());
        for Field {
            name,
            schema: field,
        } in fields
        {
            let (mut json, plan) = self
                .field(name, field)
                .map_err(|cause| cause.in_field(name))?;
            set(
                &mut json,
                "doc",
                schema.parameter(&format!("{FIELD_DOC}.{name}")),
            );
            let default = field
                .default
                .clone()
                .filter(|_| self.format.replaces_null || !field.is_optional);
            types.push(json);
            plans.push(FieldPlan {
                name: name.clone(),
                plan,
                default: default.unwrap_or_default(),
            });
        }
        set(&mut record, "doc", schema.parameter(RECORD_DOC));
        set(&mut record, "fields", Some(types));
        Ok((record, Plan::Record(plans)))
    }

    fn field(&mut self, name: &str, schema: &'a Schema) -> Translated {
        let (field_type, plan) = self.any(schema)?;
        let mut json = json!({ "name": self.name(name)? });
        json["type"] = field_type;
        set(
            &mut json,
            "default",
            self.default(schema)
                .or(schema.is_optional.then_some(Json::Null)),
        );
        Ok((json, plan))
    }

    fn map(&mut self, schema: &'a Schema, keys: &'a Schema, values: &'a Schema) -> Translated {
        if self.is_avro_key(keys) {
            let (values, plan) = self.any(values)?;
            return Ok((
                json!({ "type": "map", "values": values }),
                Plan::Map(Box::new([Plan::String, plan])),
            ));
        }
        let mut entry = self.declare(
            "record",
            schema.name.as_deref().unwrap_or(MAP_ENTRY),
            schema,
        )?;
        let (key, key_plan) = self.field("key", keys)?;
        let (value, value_plan) = self.field("value", values)?;
        set(&mut entry, "fields", Some([key, value]));
        if entry["name"] != MAP_ENTRY {
            set(&mut entry, "connect.internal.type", Some("MapEntry"));
        }
        Ok((
            json!({ "type": "array", "items": entry }),
            Plan::Map(Box::new([key_plan, value_plan])),
        ))
    }

    fn enumeration(&mut self, schema: &'a Schema, name: &'a str) -> Translated {
        let mut json = self.declare("enum", name, schema)?;
        let symbols = schema
            .parameters
            .iter()
            .filter_map(|(key, _)| key.strip_prefix(ENUM)?.strip_prefix('.'));
        let symbols: Vec<_> = symbols.map(str::to_owned).collect();
        let parameter = |prefix| schema.parameter(&format!("{prefix}.{}", split_name(name).1));
        set(&mut json, "doc", parameter(ENUM_DOC));
        set(&mut json, "symbols", Some(&symbols[..]));
        set(&mut json, "default", parameter(ENUM_DEFAULT));
        Ok((json, Plan::Enum(symbols)))
    }

    /// Starts the definition of a named type, or returns only the name if it is already defined.
    /// Different schemas with one name are numbered: `ConnectDefault`, `ConnectDefault2`.
    fn declare(
        &mut self,
        keyword: &str,
        name: &'a str,
        schema: &'a Schema,
    ) -> Result<Json, Violation> {
        let parts: Result<Vec<_>, _> = name.split('.').map(|part| self.name(part)).collect();
        let stem = parts?.join(".");
        let namesakes = self.definitions.entry(name).or_default();
        if let Some((_, avro_name)) = namesakes
            .iter()
            .find(|(other, _)| is_same_type(schema, other))
        {
            return Ok(json!(avro_name));
        }
        let (mut avro_name, mut number) = (stem.clone(), namesakes.len().max(1));
        while !self.avro_names.insert(avro_name.clone()) {
            number += 1;
            avro_name = format!("{stem}{number}");
        }
        // The empty namespace keeps a name without dots from inheriting one.
        let json = json!({ "type": keyword, "name": avro_name, "namespace": "" });
        namesakes.push((schema, avro_name));
        Ok(json)
    }

    /// The scale of a decimal that Avro doesn't allow, and a decimal that holds the same numbers.
    fn strict_decimal(&self, schema: &Schema) -> Option<(i32, Schema)> {
        let scale = scale_of(schema).filter(|_| self.format.has_strict_decimals)?;
        let precision = precision_of(schema);
        let wider = match i64::from(scale) {
            scale if scale < 0 => precision.saturating_sub(scale),
            scale if scale > precision => scale,
            _ => return None,
        };
        let strict = Schema::decimal(scale.max(0)).with_parameter(PRECISION, wider.to_string());
        Some((scale, strict))
    }

    fn annotate(&self, json: &mut Json, schema: &Schema) {
        if let Some(scale) = scale_of(schema) {
            set(json, "scale", Some(scale));
            set(json, "precision", Some(precision_of(schema)));
        }
        if self.format.keeps_metadata {
            set(json, "connect.doc", schema.doc.as_deref());
            set(json, "connect.version", schema.version);
            if parameters(schema).next().is_some() {
                set(
                    json,
                    "connect.parameters",
                    Some(Json::from_iter(parameters(schema).cloned())),
                );
            }
            if schema.parameter(FIELD_DEFAULT).is_none() {
                set(json, "connect.default", self.default(schema));
            }
            set(json, "connect.name", schema.name.as_deref());
            match schema.kind {
                Kind::Int8 => set(json, "connect.type", Some("int8")),
                Kind::Int16 => set(json, "connect.type", Some("int16")),
                _ => {}
            }
        }
        let logical_type = match schema.name.as_deref() {
            Some(logical::DECIMAL) => Some("decimal"),
            Some(logical::DATE) => Some("date"),
            Some(logical::TIME) => Some("time-millis"),
            Some(logical::TIMESTAMP) => Some("timestamp-millis"),
            _ => schema.parameter(LOGICAL_TYPE),
        };
        set(json, LOGICAL_TYPE, logical_type);
        for (key, value) in parameters(schema).filter(|(key, _)| key.starts_with("avro")) {
            set(json, key, Some(value.as_str()));
        }
    }

    /// `None` also for a default without a JSON form, such as NaN.
    fn default(&self, schema: &Schema) -> Option<Json> {
        self.literal(
            schema,
            schema.default.as_ref().filter(|value| !value.is_null())?,
        )
    }

    fn literal(&self, schema: &Schema, value: &Value) -> Option<Json> {
        match (&schema.kind, value) {
            (_, Value::Null) if schema.is_optional => Some(Json::Null),
            (_, Value::Null) => self.default(schema),
            (_, Value::Boolean(flag)) => Some(json!(flag)),
            (_, Value::Int(number)) => Some(json!(number)),
            // Widening would turn 0.1 into 0.10000000149011612.
            (Kind::Float32, &Value::Float(number)) => format!("{:?}", number as f32).parse().ok(),
            (_, Value::Float(number)) => number.is_finite().then(|| json!(number)),
            (_, Value::String(text)) => Some(json!(text)),
            (_, Value::Bytes(bytes)) => {
                let scale = self.strict_decimal(schema).map_or(0, |(scale, _)| scale);
                let bytes = without_negative_scale(bytes, scale)?;
                Some(Json::String(
                    bytes.iter().copied().map(char::from).collect(),
                ))
            }
            (Kind::Array(schema), Value::Array(items)) => items
                .iter()
                .map(|item| self.literal(schema, item))
                .collect(),
            (Kind::Map(keys, values), Value::Map(entries)) if self.is_avro_key(keys) => entries
                .iter()
                .map(|(key, value)| Some((key.as_str()?, self.literal(values, value)?)))
                .collect(),
            (Kind::Map(keys, values), Value::Map(entries)) => entries
                .iter()
                .map(|(key, value)| {
                    let (key, value) = (self.literal(keys, key)?, self.literal(values, value)?);
                    Some(json!({ "key": key, "value": value }))
                })
                .collect(),
            (Kind::Struct(fields), Value::Struct(values)) if is_union(schema) => {
                let (field, value) = fields
                    .iter()
                    .zip(values)
                    .find(|(_, value)| !value.is_null())?;
                self.literal(&field.schema, value)
            }
            (Kind::Struct(fields), Value::Struct(values)) => fields
                .iter()
                .zip(values)
                .map(|(field, value)| {
                    Some((
                        self.name(&field.name).ok()?,
                        self.literal(&field.schema, value)?,
                    ))
                })
                .collect(),
            _ => None,
        }
    }

    fn is_avro_key(&self, keys: &Schema) -> bool {
        keys.kind == Kind::String && (!keys.is_optional || self.format.allows_optional_keys)
    }

    fn name(&self, name: &str) -> Result<String, Violation> {
        if self.format.scrubs_names {
            return Ok(scrub(name));
        }
        if !is_valid_name(name) {
            return Err(Violation::new(format!(
                "\"{name}\" isn't a valid name in Avro. Rename it, or set scrub.invalid.names=true"
            )));
        }
        Ok(name.to_owned())
    }
}

/// Does nothing without a value, or if `json` only refers to a type by name.
fn set(json: &mut Json, key: &str, value: Option<impl Into<Json>>) {
    if let (Json::Object(object), Some(value)) = (json, value) {
        object.insert(key.to_owned(), value.into());
    }
}

fn is_union(schema: &Schema) -> bool {
    schema.name.as_deref() == Some(UNION)
}

/// The parameters of the type, without the one that belongs to its field.
fn parameters(schema: &Schema) -> impl Iterator<Item = &(String, String)> {
    schema
        .parameters
        .iter()
        .filter(|(key, _)| key != FIELD_DEFAULT)
}

/// Enums and fixed types have their shape in parameters.
fn is_same_type(left: &Schema, right: &Schema) -> bool {
    left.kind == right.kind
        && (matches!(left.kind, Kind::Struct(_)) || parameters(left).eq(parameters(right)))
}

/// URL encoding with underscores, as Confluent's: `1st price€` becomes `x1st_price_E2_82_AC`.
fn scrub(name: &str) -> String {
    let mut scrubbed = String::new();
    if name
        .bytes()
        .next()
        .is_none_or(|first| first.is_ascii_digit())
    {
        scrubbed.push('x');
    }
    for byte in name.bytes() {
        match byte {
            b' ' | b'*' | b'-' | b'.' | b'_' => scrubbed.push('_'),
            _ if byte.is_ascii_alphanumeric() => scrubbed.push(byte.into()),
            _ => scrubbed.push_str(&format!("_{byte:02X}")),
        }
    }
    scrubbed
}

fn precision_of(schema: &Schema) -> i64 {
    let precision = schema
        .parameter(PRECISION)
        .and_then(|text| text.parse().ok());
    precision.unwrap_or(DEFAULT_PRECISION)
}
