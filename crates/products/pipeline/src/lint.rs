//! Advice on the design of events and topics. It reads only files, and every rule has a switch.
//!
//! [`RULES`] is the only list of rules: the checks, `--rules` and the docs all use it.

mod checks;
mod subject;
mod words;

use mainstem_schema::event::Attribute;
use mainstem_sql::ObjectKind;

use crate::diagnostic::{Diagnostic, Diagnostics, Level};
use crate::model::{Pipeline, Topic};
use crate::testing;
use subject::Subject;

pub struct LintRule {
    /// Its switch under `lint`.
    pub name: &'static str,
    /// The level without a switch.
    pub level: Level,
    /// What it asks for.
    pub summary: &'static str,
    pub reason: &'static str,
    check: fn(&Subject<'_>) -> Option<Diagnostic>,
}

const TOPIC_NAME: &str = "topic-name";

pub const RULES: &[LintRule] = &[
    LintRule {
        name: TOPIC_NAME,
        level: Level::Warn,
        summary: "A name is `stage.domain.entity`, in lower case.",
        reason: "A topic can't be renamed. Its name must tell readers what it holds and how far they can trust it.",
        check: checks::name,
    },
    LintRule {
        name: "owner",
        level: Level::Warn,
        summary: "A topic has an owner.",
        reason: "Somebody must approve changes, and respond when the data is wrong.",
        check: checks::owner,
    },
    LintRule {
        name: "schema",
        level: Level::Warn,
        summary: "A topic that applications write has a schema.",
        reason: "Without one, a producer can rename a field, and readers find out in production.",
        check: checks::schema,
    },
    LintRule {
        name: "schema-open",
        level: Level::Warn,
        summary: "A JSON Schema sets `additionalProperties`.",
        reason: "Otherwise old records may have any field with any type, so the registry refuses every new field.",
        check: checks::open_schema,
    },
    LintRule {
        name: "event-name",
        level: Level::Warn,
        summary: "Event types are facts in the past tense, such as `OrderPlaced`.",
        reason: "A command addresses one receiver. A fact serves every reader, and stays true in a replay.",
        check: checks::facts,
    },
    LintRule {
        name: "event-id",
        level: Level::Warn,
        summary: "Events have `event_id`.",
        reason: "Producers retry. Only an id lets a reader tell a copy from a new event.",
        check: |subject| checks::attribute(subject, Attribute::Id),
    },
    LintRule {
        name: "event-time",
        level: Level::Warn,
        summary: "Events have `event_time`.",
        reason: "Events arrive late and out of order. Windows and joins need the time when they happened.",
        check: |subject| checks::attribute(subject, Attribute::Time),
    },
    LintRule {
        name: "event-source",
        level: Level::Warn,
        summary: "Events have `source`.",
        reason: "When an event is wrong, you need to find the system that sent it.",
        check: |subject| checks::attribute(subject, Attribute::Source),
    },
    LintRule {
        name: "schema-version",
        level: Level::Warn,
        summary: "Events have `schema_version`.",
        reason: "Old events stay in the topic, so a reader must be able to tell the versions apart.",
        check: |subject| checks::attribute(subject, Attribute::SchemaVersion),
    },
    LintRule {
        name: "god-topic",
        level: Level::Warn,
        summary: "A topic holds the events of one kind of thing.",
        reason: "In a topic for everything, all events share one key, schema and retention, and every reader reads them all.",
        check: checks::god_topic,
    },
    LintRule {
        name: "key-missing",
        level: Level::Warn,
        summary: "A topic with several partitions, or with compaction, has a key.",
        reason: "Only records with the same key stay in order, and compaction needs the key.",
        check: checks::key_missing,
    },
    LintRule {
        name: "key-choice",
        level: Level::Warn,
        summary: "The key identifies an entity. It isn't a category, a time or the event's id.",
        reason: "A key with few values overloads a few partitions. A key that never repeats keeps nothing in order.",
        check: checks::key_choice,
    },
    LintRule {
        name: "table-key",
        level: Level::Error,
        summary: "The key of a table's topic is part of its primary key.",
        reason: "Otherwise the updates of a row go to several partitions, and an old one can win.",
        check: checks::table_key,
    },
    LintRule {
        name: "partitions",
        level: Level::Warn,
        summary: "The number of partitions fits the expected `load`.",
        reason: "Partitions limit how many consumers share the work. Adding some later moves keys, and none can be removed.",
        check: checks::partitions,
    },
];

/// Checks the topics that the pipeline owns, and reads its tests.
pub fn check(pipeline: &Pipeline) -> Diagnostics {
    let mut findings = testing::mistakes(pipeline);
    for topic in pipeline.topics.iter().filter(|topic| !topic.external) {
        let subject = Subject::new(pipeline, topic);
        findings.extend(
            RULES
                .iter()
                .filter_map(|rule| rule.apply(pipeline, &subject)),
        );
    }
    for topic in named_by_views(pipeline) {
        let subject = Subject::new(pipeline, &topic);
        let rules = RULES.iter().filter(|rule| rule.name == TOPIC_NAME);
        findings.extend(rules.filter_map(|rule| rule.apply(pipeline, &subject)));
    }
    Diagnostics::new(findings, &pipeline.folder)
}

/// The topics that only a view's option `topic` declares. Their name is all that somebody has chosen.
fn named_by_views(pipeline: &Pipeline) -> impl Iterator<Item = Topic> {
    pipeline.script.definitions().iter().filter_map(|view| {
        let name = view.topic().filter(|name| {
            view.kind == ObjectKind::View && *name != view.name && pipeline.topic(name).is_none()
        })?;
        Some(Topic {
            name: name.to_owned(),
            place: pipeline.places.get(&view.name)?.clone(),
            ..Topic::default()
        })
    })
}

impl LintRule {
    /// A topic's switch overrides the pipeline's.
    fn apply(&self, pipeline: &Pipeline, subject: &Subject<'_>) -> Option<Diagnostic> {
        let switch = subject
            .topic
            .lint
            .get(self.name)
            .or(pipeline.lint.get(self.name));
        let level = *switch.unwrap_or(&self.level);
        let finding = (self.check)(subject).filter(|_| level != Level::Off)?;
        Some(Diagnostic {
            is_secret: false,
            level,
            rule: Some(self.name),
            reason: Some(self.reason),
            ..finding
        })
    }
}
