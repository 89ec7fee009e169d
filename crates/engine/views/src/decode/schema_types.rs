//! The types of the columns for the fields of a schema in the registry. TEXT holds what no other type holds exactly.

use mainstem_rows::limits::{NESTING_MAX, TYPE_PARTS_MAX};
use mainstem_rows::schema::{ColumnType, Domain, Fallback};
use mainstem_schema::protobuf::model::{self as proto, Label, WellKnownType};
use mainstem_schema::{Schema, avro, protobuf};
use serde_json::Value;

use super::logical_type::LogicalType;
use super::mapping::{avro_row, without_null};

/// A top-level field of a schema.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) column_type: ColumnType,
    pub(crate) fallback: Fallback,
}

/// The outer level of a type. `T` is a type in the language of its schema.
enum Level<'a, T> {
    Plain(ColumnType),
    Array(T),
    Map(ColumnType, T),
    Row(Vec<(&'a String, T)>),
}

/// The top-level fields of a schema, with the types that their columns would have.
pub fn schema_fields(schema: &Schema) -> Vec<(String, ColumnType)> {
    let mut fields = row_fields(schema, false);
    for (_, column_type) in &mut fields {
        *column_type = column_type.flat();
    }
    fields
}

/// The same for the row of a record, with nested types.
pub fn row_fields(schema: &Schema, is_debezium: bool) -> Vec<(String, ColumnType)> {
    let fields = fields(schema, is_debezium).into_iter().flatten();
    fields
        .map(|field| (field.name, field.column_type))
        .collect()
}

pub(crate) fn fields(schema: &Schema, is_debezium: bool) -> Option<Vec<Field>> {
    match schema {
        Schema::Avro(schema) => of_avro(schema, is_debezium),
        Schema::Json(schema) => of_json(schema.document()),
        Schema::Protobuf(schema) => of_protobuf(schema),
    }
}

/// TEXT for a type that is too large, such as one that contains itself.
fn column_type<'a, T>(of: T, level: &dyn Fn(T) -> Level<'a, T>) -> ColumnType {
    let found = nested(of, level, 0, &mut 0).filter(|it| it.check().is_ok());
    found.unwrap_or(ColumnType::Text)
}

fn nested<'a, T>(
    of: T,
    level: &dyn Fn(T) -> Level<'a, T>,
    depth: usize,
    parts: &mut usize,
) -> Option<ColumnType> {
    *parts += 1;
    if depth > NESTING_MAX || *parts > TYPE_PARTS_MAX {
        return None;
    }
    let mut inner = |part| nested(part, level, depth + 1, parts);
    Some(match level(of) {
        Level::Plain(plain) => plain,
        Level::Array(element) => ColumnType::Array(inner(element)?.into()),
        Level::Map(key, value) => ColumnType::Map(key.into(), inner(value)?.into()),
        Level::Row(fields) if fields.is_empty() => ColumnType::Text,
        Level::Row(fields) => {
            let fields = fields
                .into_iter()
                .map(|(name, it)| Some((name.clone(), inner(it)?)));
            ColumnType::Row(fields.collect::<Option<_>>()?)
        }
    })
}

fn of_avro(schema: &avro::Schema, is_debezium: bool) -> Option<Vec<Field>> {
    let fields = avro_row(schema, is_debezium)?.iter().map(|field| {
        let avro = without_null(schema, field.type_id);
        // Debezium's defaults of times are placeholders: 0 stands for `now()`.
        let is_plain = avro.logical.is_some() || LogicalType::of_avro(avro).is_none();
        let default = schema
            .default_as_json(field)
            .filter(|json| is_plain && json != "null");
        Field {
            name: field.name.clone(),
            column_type: column_type(avro, &|it| avro_level(schema, it)),
            fallback: Fallback {
                aliases: field.aliases.clone(),
                default,
            },
        }
    });
    Some(fields.collect())
}

fn avro_level<'a>(
    schema: &'a avro::Schema,
    avro: &'a avro::AvroType,
) -> Level<'a, &'a avro::AvroType> {
    let part = |id| without_null(schema, id);
    match &avro.kind {
        avro::AvroKind::Array(element) => Level::Array(part(*element)),
        avro::AvroKind::Map(value) => Level::Map(ColumnType::Text, part(*value)),
        avro::AvroKind::Record(record) if LogicalType::of_avro(avro).is_none() => Level::Row(
            record
                .fields
                .iter()
                .map(|it| (&it.name, part(it.type_id)))
                .collect(),
        ),
        _ => Level::Plain(avro_type(avro)),
    }
}

fn avro_type(avro: &avro::AvroType) -> ColumnType {
    if let Some(avro::Logical::Decimal { precision, scale }) = avro.logical {
        return decimal(precision, scale);
    }
    match (LogicalType::of_avro(avro), &avro.kind) {
        (Some(LogicalType::Date), _) => ColumnType::Date,
        (Some(LogicalType::Timestamp(_) | LogicalType::ZonedTimestamp), _) => ColumnType::Timestamp,
        (None, avro::AvroKind::Boolean) => ColumnType::Boolean,
        (None, avro::AvroKind::Int) => ColumnType::Int,
        (Some(LogicalType::VariableDecimal), _) => Domain::Numeric.into(),
        (None | Some(LogicalType::Duration(_)), avro::AvroKind::Long) => ColumnType::BigInt,
        (None, avro::AvroKind::Float | avro::AvroKind::Double) => ColumnType::Double,
        _ => ColumnType::Text,
    }
}

fn decimal(precision: u32, scale: u32) -> ColumnType {
    ColumnType::decimal(precision.into(), scale.into()).unwrap_or(Domain::Numeric.into())
}

fn of_json(document: &Value) -> Option<Vec<Field>> {
    let properties = follow(document, document)["properties"].as_object()?;
    let fields = properties.iter().map(|(name, property)| Field {
        name: name.clone(),
        column_type: json_type(document, property),
        fallback: Fallback::default(),
    });
    Some(fields.collect())
}

pub(crate) fn json_type(document: &Value, property: &Value) -> ColumnType {
    column_type(property, &|it| json_level(document, follow(document, it)))
}

/// Follows one `$ref` within the document.
pub(crate) fn follow<'a>(document: &'a Value, schema: &'a Value) -> &'a Value {
    let target = || document.pointer(schema["$ref"].as_str()?.strip_prefix('#')?);
    target().unwrap_or(schema)
}

fn json_level<'a>(document: &'a Value, property: &'a Value) -> Level<'a, &'a Value> {
    /// The only choice besides null.
    fn only(choices: &Value) -> Option<&Value> {
        let choices = choices.as_array()?.iter();
        let mut others = choices.filter(|choice| *choice != "null" && choice["type"] != "null");
        others.next().filter(|_| others.next().is_none())
    }
    let choice = only(&property["oneOf"]).or(only(&property["anyOf"]));
    let property = choice.map_or(property, |choice| follow(document, choice));
    let name = only(&property["type"]).unwrap_or(&property["type"]);
    let (items, others) = (&property["items"], &property["additionalProperties"]);
    Level::Plain(match (name.as_str(), property["format"].as_str()) {
        (Some("array"), _) if items.is_object() && property["prefixItems"].is_null() => {
            return Level::Array(items);
        }
        (Some("object"), _) => match (property["properties"].as_object(), others.is_object()) {
            (Some(fields), false) => return Level::Row(fields.iter().collect()),
            (None, true) => return Level::Map(ColumnType::Text, others),
            _ => ColumnType::Text,
        },
        (Some("boolean"), _) => ColumnType::Boolean,
        (Some("integer"), _) => ColumnType::BigInt,
        (Some("number"), _) => ColumnType::Double,
        (Some("string"), Some("date-time")) => ColumnType::Timestamp,
        (Some("string"), Some("date")) => ColumnType::Date,
        _ => ColumnType::Text,
    })
}

fn of_protobuf(schema: &protobuf::Schema) -> Option<Vec<Field>> {
    let message = &schema[schema.first_message().ok()?];
    let fields = message.fields.iter().map(|field| Field {
        name: field.name.clone(),
        column_type: column_type((field, false), &|it| protobuf_level(schema, it)),
        fallback: Fallback::default(),
    });
    Some(fields.collect())
}

/// A repeated field also stands for one of its elements.
fn protobuf_level<'a>(
    schema: &'a protobuf::Schema,
    (field, is_element): (&'a proto::Field, bool),
) -> Level<'a, (&'a proto::Field, bool)> {
    let message = match field.kind {
        proto::ProtobufType::Message(id) => Some((&schema[id].role, &schema[id].fields[..])),
        _ => None,
    };
    match message {
        Some((WellKnownType::MapEntry, [key, value])) => {
            let key = protobuf_type(schema, key)
                .filter(|it| matches!(it, ColumnType::Int | ColumnType::BigInt));
            Level::Map(key.unwrap_or(ColumnType::Text), (value, false))
        }
        _ if field.label == Label::Repeated && !is_element => Level::Array((field, true)),
        Some((WellKnownType::Plain, fields)) => {
            Level::Row(fields.iter().map(|it| (&it.name, (it, false))).collect())
        }
        _ => Level::Plain(protobuf_type(schema, field).unwrap_or(ColumnType::Text)),
    }
}

fn protobuf_type(schema: &protobuf::Schema, field: &proto::Field) -> Option<ColumnType> {
    use proto::ProtobufType;
    let param = |name| field.params.get(name)?.parse().ok();
    Some(match field.kind {
        ProtobufType::Bool => ColumnType::Boolean,
        ProtobufType::Int32 | ProtobufType::Sint32 | ProtobufType::Sfixed32 => ColumnType::Int,
        ProtobufType::Int64
        | ProtobufType::Sint64
        | ProtobufType::Sfixed64
        | ProtobufType::Uint32
        | ProtobufType::Fixed32 => ColumnType::BigInt,
        ProtobufType::Uint64 | ProtobufType::Fixed64 => ColumnType::Decimal(20, 0),
        ProtobufType::Float | ProtobufType::Double => ColumnType::Double,
        ProtobufType::Message(id) => match schema[id].role {
            // A wrapper holds a scalar, so this recurses once.
            WellKnownType::Wrapper => protobuf_type(schema, schema[id].fields.first()?)?,
            WellKnownType::Decimal => decimal(param("precision")?, param("scale")?),
            WellKnownType::Date => ColumnType::Date,
            WellKnownType::Timestamp => ColumnType::Timestamp,
            WellKnownType::Plain | WellKnownType::MapEntry | WellKnownType::Time => return None,
        },
        ProtobufType::String | ProtobufType::Bytes | ProtobufType::Enum(_) => return None,
    })
}
