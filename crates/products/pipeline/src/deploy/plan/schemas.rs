//! Steps for schemas, and the readers that a new version breaks.

use std::collections::BTreeSet;

use mainstem_schema::Schema;
use mainstem_sql::Defined;
use serde::Serialize;

use super::{Goal, Planner, Risk, breaks};
use crate::deploy::manifest::{
    ResourceKind, SchemaSpec, TopicSpec, label, result_subjects, subject,
};
use crate::deploy::observed::ObservedSubject;
use crate::deploy::step::{Action, Operation};

/// A change of a schema that can break readers or producers.
#[derive(Clone, Debug, Serialize)]
pub struct SchemaImpact {
    pub subject: String,
    pub change: String,
    /// Such as `view revenue`, `group billing` and `pipeline finance`.
    pub affects: Vec<String>,
}

impl Planner<'_> {
    /// Records can't be read without their schemas, so a subject goes only with its data.
    pub(super) fn remove_schemas(&mut self) {
        for name in self.applied.claimed(ResourceKind::Schema) {
            if !self.cluster.subjects.contains_key(name)
                || self
                    .wanted
                    .schemas
                    .keys()
                    .any(|topic| subject(topic) == name)
            {
                continue;
            }
            let registers =
                |view: &Defined| result_subjects(view).iter().any(|subject| subject == name);
            if let Some(view) = self.wanted.definitions.iter().find(|view| registers(view)) {
                // The old results are gone, so the new columns needn't be compatible with them.
                let is_recreated = !self.keeps(&view.name) && self.effect(&view.name).is_none();
                if is_recreated && self.earlier().any(registers) {
                    self.step(Action::Delete, "schema", name, Operation::DeleteSubject);
                }
                continue;
            }
            match self.goal {
                Goal::DeleteWithData => {
                    self.step(Action::Delete, "schema", name, Operation::DeleteSubject)
                }
                Goal::Apply | Goal::Delete => {
                    self.step(Action::Keep, "schema", name, Operation::Record)
                }
            };
        }
    }

    pub(super) fn put_schemas(&mut self) {
        for (topic, new) in &self.wanted.schemas {
            let (name, operation) = (subject(topic), Operation::PutSchema(new.clone()));
            let Some(old) = self.cluster.subjects.get(&name) else {
                self.step(Action::Create, "schema", &name, operation);
                continue;
            };
            if !self.owns(ResourceKind::Schema, &name) {
                self.step(Action::Adopt, "schema", &name, Operation::Record);
            }
            let level = new
                .compatibility
                .as_ref()
                .filter(|level| **level != old.compatibility);
            let mut details = Vec::from_iter(
                level.map(|level| format!("compatibility: {} → {level}", old.compatibility)),
            );
            match old.matching {
                None => {
                    details.push(format!("a new version follows version {}", old.version));
                    self.check_version(topic, old, new);
                }
                Some(version) if version != old.version => {
                    let cause = format!(
                        "the files have version {version} of schema {name}, but the latest is {}",
                        old.version
                    );
                    self.plan.object(
                        Risk::Conflict,
                        cause,
                        "copy the latest version into the file, or delete it from the registry",
                    );
                }
                Some(_) => {}
            }
            if !details.is_empty() {
                *self.step(Action::Change, "schema", &name, operation) = details;
            }
        }
    }

    fn check_version(&mut self, topic: &str, old: &ObservedSubject, new: &SchemaSpec) {
        let level = new.compatibility.as_ref().unwrap_or(&old.compatibility);
        let mut objection = old
            .objections
            .first()
            .filter(|_| *level == old.compatibility)
            .cloned();
        if let (Ok(old), Ok(new)) = (
            Schema::parse(old.kind, &old.text, &[]),
            Schema::parse(new.kind, &new.text, &[]),
        ) {
            self.add_impacts(topic, &old, &new);
            // The registry can't check against a level that isn't set yet.
            for (direction, reader, writer) in [("BACKWARD", &new, &old), ("FORWARD", &old, &new)] {
                if objection.is_none()
                    && (level.starts_with(direction) || level.starts_with("FULL"))
                {
                    objection = first_problem(reader, writer);
                }
            }
        }
        if let Some(objection) = objection {
            let cause = format!(
                "schema {} isn't {level} compatible: {objection}",
                subject(topic)
            );
            self.plan.object(
                Risk::Conflict,
                cause,
                "make a compatible change, use a new topic, or change \"compatibility\"",
            );
        }
    }

    /// SQL declares the fields that it reads. Applications don't, so every change may affect them.
    fn add_impacts(&mut self, topic: &str, old: &Schema, new: &Schema) {
        let mut outsiders = self.applications(topic);
        outsiders.extend(self.outside_readers(topic));
        // Other formats name their version in each record, so their producers can keep the old one.
        let checks_producers = matches!(new, Schema::Json(_)) && self.has_contract(topic);
        for found in breaks::between(old, new) {
            let mut affects = outsiders.clone();
            if let Some(field) = found.field.filter(|_| found.hurts_readers) {
                affects.extend(self.downstream(topic, &field));
            }
            if found.hurts_writers && checks_producers {
                affects.insert(format!("producers of {topic}"));
            }
            self.plan.schema_changes.push(SchemaImpact {
                subject: subject(topic),
                change: found.change,
                affects: affects.into_iter().collect(),
            });
        }
    }

    fn has_contract(&self, topic: &str) -> bool {
        let spec = self.wanted.topics.get(topic);
        !self.cluster.lacks_contracts && spec.is_some_and(TopicSpec::has_contract)
    }

    /// The sources and tables that have a column for this field, and everything that is computed from them.
    fn downstream(&self, topic: &str, field: &str) -> BTreeSet<String> {
        let (mut names, mut labels) = (BTreeSet::new(), BTreeSet::new());
        for definition in &self.cluster.definitions {
            let rows = definition.schema.iter().filter(|rows| rows.topic == topic);
            let has_field = rows
                .flat_map(|rows| &rows.columns)
                .any(|column| column.name.eq_ignore_ascii_case(field));
            if has_field || definition.reads.iter().any(|name| names.contains(name)) {
                names.insert(definition.writes.as_ref().unwrap_or(&definition.name));
                labels.insert(label(definition));
            }
        }
        labels
    }
}

fn first_problem(reader: &Schema, writer: &Schema) -> Option<String> {
    reader
        .can_read(writer)
        .into_iter()
        .next()
        .map(|problem| problem.description)
}
