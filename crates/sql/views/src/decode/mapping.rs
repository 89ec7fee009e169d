//! Which field fills each column. It depends on the schema that a record was written with, and is computed once for each such schema.

use std::sync::Arc;

use mainstem_rows::schema::{Column, TopicSchema, named};
use mainstem_schema::{avro, event};
use serde_json::Value;

use super::json::Names;
use super::meaning::Meaning;
use super::nested::{Parts, Written};

#[derive(Clone, Debug)]
pub(super) struct Mapping(Arc<(Vec<Origin>, Names)>);

impl Mapping {
    /// True for a clone.
    pub(super) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// One for each declared column.
    pub(super) fn origins(&self) -> &[Origin] {
        &self.0.0
    }

    /// True if a nested field fills a column that isn't nested, such as TEXT.
    pub(super) fn needs_json(&self, field: &str) -> bool {
        self.names()
            .like(field)
            .any(|(_, at)| self.origins()[*at].parts.is_none())
    }

    /// The fields of the origins.
    pub(super) fn names(&self) -> &Names {
        &self.0.1
    }
}

impl FromIterator<Origin> for Mapping {
    fn from_iter<I: IntoIterator<Item = Origin>>(origins: I) -> Self {
        let origins = Vec::from_iter(origins);
        let names = Names::new(origins.iter().map(|origin| origin.field.as_str()));
        Self(Arc::new((origins, names)))
    }
}

#[derive(Debug)]
pub(super) struct Origin {
    pub(super) field: String,
    pub(super) meaning: Option<Meaning>,
    /// The header that stands in for a null or missing field.
    pub(super) header: Option<String>,
    /// JSON. Set only if the writer's schema doesn't have the field.
    pub(super) default: Option<String>,
    /// The field comes from an envelope, so perhaps from a change event.
    pub(super) is_from_connect: bool,
    /// True if the schema of a change event has no such field. Other producers may use several versions at once, but a table has one.
    pub(super) is_absent: bool,
    /// Set for a nested column.
    pub(super) parts: Option<Parts>,
}

impl Origin {
    pub(super) fn has_stand_in(&self) -> bool {
        self.header.is_some() || self.default.is_some()
    }

    fn by_name(topic: &TopicSchema, column: &Column) -> Self {
        let declared = topic
            .spellings
            .get(&column.name)
            .and_then(|it| it.header.as_deref());
        Self {
            field: column.name.clone(),
            meaning: None,
            header: declared
                .or(event::header_for(&column.name))
                .map(str::to_owned),
            default: None,
            is_from_connect: false,
            is_absent: false,
            parts: Parts::of(column, None::<&Value>),
        }
    }
}

pub(super) fn by_name(topic: &TopicSchema) -> Mapping {
    topic
        .columns
        .iter()
        .map(|it| Origin::by_name(topic, it))
        .collect()
}

/// For the `schema` that Connect's JSON converter writes into an envelope.
pub(super) fn of_connect(topic: &TopicSchema, schema: &Value) -> Mapping {
    let fields = connect_fields(schema, topic.format.is_debezium());
    let written = |column: &Column| match fields {
        // A key can be a single value.
        [] => Some(schema),
        _ => named(fields, &column.name, connect_name),
    };
    let origin = |column| Origin {
        meaning: written(column).and_then(Meaning::of_connect),
        parts: Parts::of(column, written(column)),
        is_from_connect: true,
        is_absent: topic.format.is_debezium() && written(column).is_none(),
        ..Origin::by_name(topic, column)
    };
    topic.columns.iter().map(origin).collect()
}

/// The fields of the row or key in such a schema.
pub(super) fn connect_fields(schema: &Value, is_debezium: bool) -> &[Value] {
    fn fields(of: &Value) -> &[Value] {
        of["fields"].as_array().map_or(&[], Vec::as_slice)
    }
    let row = named(fields(schema), "after", connect_name);
    fields(
        row.filter(|row| is_debezium && row["type"] == "struct")
            .unwrap_or(schema),
    )
}

fn connect_name(field: &Value) -> &str {
    field["field"].as_str().unwrap_or("")
}

pub(super) fn of_avro(topic: &TopicSchema, writer: &avro::Schema) -> Mapping {
    let fields = avro_row(writer, topic.format.is_debezium()).unwrap_or_default();
    let find = |name: &String| named(fields, name, |field| &field.name);
    let origin = |column: &Column| {
        let fallback = topic.fallbacks.get(&column.name);
        let old_name = || fallback?.aliases.iter().find_map(find);
        let new_name = || {
            fields
                .iter()
                .find(|field| named(&field.aliases, &column.name, String::as_str).is_some())
        };
        let mut origin = Origin::by_name(topic, column);
        match find(&column.name).or_else(old_name).or_else(new_name) {
            Some(field) => {
                if !field.name.eq_ignore_ascii_case(&column.name) {
                    origin.field.clone_from(&field.name);
                }
                origin.meaning = Meaning::of_avro(without_null(writer, field.type_id));
                origin.parts = Parts::of(column, Some((writer, field.type_id)));
            }
            None => {
                origin.default = fallback.and_then(|fallback| fallback.default.clone());
                origin.is_absent = topic.format.is_debezium();
            }
        }
        origin
    };
    topic.columns.iter().map(origin).collect()
}

/// The fields of a row or key. `None` if the schema isn't a record.
pub(crate) fn avro_row(schema: &avro::Schema, is_debezium: bool) -> Option<&[avro::Field]> {
    let fields = |id| match &without_null(schema, id).kind {
        avro::Kind::Record(record) => Some(&record.fields[..]),
        _ => None,
    };
    let all = fields(schema.root())?;
    let after = all
        .iter()
        .find(|field| is_debezium && field.name == "after");
    after.and_then(|after| fields(after.type_id)).or(Some(all))
}

pub(crate) fn without_null(schema: &avro::Schema, id: avro::TypeId) -> &avro::Type {
    &schema[schema.nullable(id).unwrap_or(id)]
}

/// A schema of Connect's JSON converter.
impl Written for &Value {
    fn meaning(self) -> Option<Meaning> {
        Meaning::of_connect(self)
    }

    fn part(self, name: Option<&str>) -> Option<Self> {
        match name {
            Some(name) => named(connect_fields(self, false), name, connect_name),
            None => self.get("items").or(self.get("values")),
        }
    }
}

impl Written for (&avro::Schema, avro::TypeId) {
    fn meaning(self) -> Option<Meaning> {
        Meaning::of_avro(without_null(self.0, self.1))
    }

    fn part(self, name: Option<&str>) -> Option<Self> {
        let part = match &without_null(self.0, self.1).kind {
            avro::Kind::Array(part) | avro::Kind::Map(part) => *part,
            avro::Kind::Record(record) => {
                named(&record.fields, name?, |field| &field.name)?.type_id
            }
            _ => return None,
        };
        Some((self.0, part))
    }
}
