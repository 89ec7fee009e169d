//! A topic, with what the rest of the pipeline shows about it.

use mainstem_schema::SchemaType;
use mainstem_sql::{Format, Planned};

use crate::diagnostic::Diagnostic;
use crate::model::{Direction, Pipeline, Topic};

pub(super) struct Subject<'a> {
    pub(super) topic: &'a Topic,
    /// The sources, tables and views over it.
    pub(super) relations: Vec<&'a Planned>,
    /// Applications write it. Otherwise SQL, a connector or a database decides what its records look like.
    pub(super) is_designed: bool,
    /// It holds change events, and has the name of a database's table.
    pub(super) is_captured: bool,
}

impl<'a> Subject<'a> {
    pub(super) fn new(pipeline: &'a Pipeline, topic: &'a Topic) -> Self {
        let relations: Vec<_> = pipeline.script.over(&topic.name).collect();
        let mut schemas = relations
            .iter()
            .filter_map(|planned| planned.schema.as_ref());
        let mut sources = pipeline
            .connectors
            .iter()
            .filter(|connector| connector.direction == Direction::Source);
        let is_captured = schemas
            .any(|schema| matches!(schema.format, Format::Debezium | Format::DebeziumAvro))
            || sources.clone().any(|source| {
                let prefix = source.config.get("topic.prefix");
                let rest = prefix.and_then(|prefix| topic.name.strip_prefix(prefix.as_str()));
                rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
                    && source.topics.contains(&topic.name)
            });
        let is_copied = is_captured || sources.any(|source| source.topics.contains(&topic.name));
        let is_derived = is_side_topic(&topic.name) || pipeline.script.writes(&topic.name);
        // A connector also delivers the events of an outbox.
        let is_designed = !is_derived && (!is_copied || !topic.events.is_empty());
        Self {
            topic,
            relations,
            is_designed,
            is_captured: is_captured && !is_designed,
        }
    }

    /// Whether its records have the id of a registered schema. A JSON Schema may also describe plain JSON.
    pub(super) fn has_schema_ids(&self) -> bool {
        let mut read = self.relations.iter().filter_map(|it| it.schema.as_ref());
        let declared = self.topic.schema.as_ref();
        declared.is_some_and(|schema| schema.kind != SchemaType::Json)
            || read.any(|schema| matches!(schema.format, Format::Registry(_)))
    }

    /// Whether a property that is a list has this item.
    pub(super) fn lists(&self, property: &str, item: &str) -> bool {
        let list = self.topic.configs.get(property);
        list.is_some_and(|list| list.split(',').any(|found| found.trim() == item))
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.lists("cleanup.policy", "compact")
    }

    /// The fields of the schema, or else the columns in SQL.
    pub(super) fn fields(&self) -> Vec<&str> {
        match &self.topic.schema {
            Some(schema) => schema.fields.iter().map(String::as_str).collect(),
            None => self
                .relations
                .iter()
                .flat_map(|planned| planned.columns())
                .map(|column| &*column.name)
                .collect(),
        }
    }

    /// A finding at one of the topic's keys. `predicate` continues the topic's name.
    pub(super) fn finding(&self, key: &str, predicate: &str, remedy: &str) -> Diagnostic {
        Diagnostic::error(
            &self.topic.place_of(key),
            format!("topic {} {predicate}", self.topic.name),
            remedy,
        )
    }
}

/// Mainstem names and writes these topics itself.
pub(super) fn is_side_topic(name: &str) -> bool {
    ["dlq.", "late.", "quality."]
        .iter()
        .any(|start| name.starts_with(start))
}
