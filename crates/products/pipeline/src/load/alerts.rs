//! Reads `alerts`: the monitor's rules, where `view` may stand for the view's topic.

use mainstem_monitor::Metric;
use mainstem_monitor::alerts::{RuleDefinition, RuleOrigin, RuleSet, Severity};
use mainstem_sql::{Format, Script};

use super::quality;
use super::statements::relation;
use crate::diagnostic::one_of;
use crate::model::QualityRule;
use crate::yaml::reader::Reader;
use crate::yaml::tree::Node;

pub(super) const KEYS: &str = "name view topic metric subject except above below for regular_only severity labels summary remedy enabled";

pub(super) fn read(
    reader: &mut Reader,
    root: &Node,
    script: Option<&Script>,
    quality: &[QualityRule],
) -> Vec<RuleDefinition> {
    let written = root
        .list("alerts")
        .iter()
        .filter_map(|node| Some((node.place(), definition(reader, node, script)?)));
    let generated = quality
        .iter()
        .map(|rule| (rule.place.clone(), quality::alert(rule)));
    let all: Vec<_> = written.chain(generated).collect();
    let mut set = RuleSet::default();
    for (place, definition) in &all {
        let name = &definition.name;
        // A pipeline must not change a built-in rule, which watches the whole cluster.
        if set.all().iter().any(|rule| rule.name == *name) {
            reader.report(
                place,
                format!("another alert rule, here or built in, has the name {name}"),
                "rename this one",
            );
        } else if let Err(error) = set.add(definition.clone(), RuleOrigin::Stored) {
            let remedy = error
                .remedy()
                .unwrap_or_else(|| "correct the rule; see docs/pipelines/reference.md".to_owned());
            reader.report(place, format!("alert {name}: {}", error.cause()), remedy);
        }
    }
    all.into_iter().map(|(_, definition)| definition).collect()
}

fn definition(reader: &mut Reader, node: &Node, script: Option<&Script>) -> Option<RuleDefinition> {
    let before = reader.problems.len();
    reader.keys(node, KEYS);
    reader.require(node, "name", "error-spike");
    let inputs = ["view", "topic", "metric"]
        .iter()
        .filter_map(|key| node.get(key));
    if inputs.count() != 1 && reader.problems.len() == before {
        reader.report(
            &node.place(),
            "an alert watches exactly one thing",
            "give it one of \"view\", \"topic\" and \"metric\"",
        );
    }
    let metrics: Vec<_> = Metric::ALL
        .iter()
        .map(|metric| (metric.name(), *metric))
        .collect();
    let severities = [
        ("info", Severity::Info),
        ("warning", Severity::Warning),
        ("critical", Severity::Critical),
    ];
    let definition = RuleDefinition {
        name: reader.optional(node, "name").unwrap_or_default(),
        metric: reader.choice(node.get("metric"), &metrics),
        subject: reader.optional(node, "subject"),
        except: node.get("except").map(|node| reader.texts(node.items())),
        above: reader.optional(node, "above"),
        below: reader.optional(node, "below"),
        hold: reader.optional(node, "for"),
        regular_only: reader.flag(node.get("regular_only")),
        severity: reader.choice(node.get("severity"), &severities),
        labels: node.get("labels").map(|node| reader.properties(Some(node))),
        summary: reader.optional(node, "summary"),
        remedy: reader.optional(node, "remedy"),
        enabled: reader.flag(node.get("enabled")),
        topic: match node.get("view") {
            Some(view) => Some(view_topic(reader, view, node.get("summary"), script?)?),
            None => reader.optional(node, "topic"),
        },
    };
    (reader.problems.len() == before).then_some(definition)
}

fn view_topic(
    reader: &mut Reader,
    node: &Node,
    summary: Option<&Node>,
    script: &Script,
) -> Option<String> {
    let name = reader.text(node)?;
    let schema = relation(reader, script, node, &name)?.schema.as_ref()?;
    if schema.format != Format::Json {
        return reader.refuse(
            node,
            format!("an alert reads JSON, and {name} has another format"),
            "watch a view with format = 'json'",
        );
    }
    if let Some(summary) = summary {
        let text = reader.text(summary)?;
        let columns = || schema.columns.iter().map(|column| &*column.name);
        for (field, _) in text
            .split('{')
            .skip(1)
            .filter_map(|part| part.split_once('}'))
        {
            if !columns()
                .chain(["subject", "value"])
                .any(|column| column == field)
            {
                reader.report(
                    &summary.place(),
                    format!("{name} has no column {field:?}"),
                    one_of(field, columns()),
                );
            }
        }
    }
    Some(schema.topic.clone())
}
