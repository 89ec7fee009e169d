//! Reads `quality`. Each rule becomes an alert rule and, except for freshness, a view of its violations.

use std::time::Duration;

use mainstem_monitor::Metric;
use mainstem_monitor::alerts::RuleDefinition;
use mainstem_sql::{Column, ColumnType, Planned, Script};

use super::statements::{Statements, literal, relation};
use super::violations;
use crate::diagnostic::one_of;
use crate::model::QualityRule;
use crate::yaml::reader::{Reader, duration};
use crate::yaml::tree::{Node, Value};

/// Each kind of rule on a column, with its keys.
pub(super) const KINDS: [(&str, &str); 4] = [
    ("not_null", "column name"),
    ("unique", "column name within"),
    ("range", "column name min max"),
    ("accepted_values", "column name values"),
];
const FRESHNESS: &str = "freshness";
const TIMES: &str = "a time such as 30s, 5m or 1h";
const UNIQUE_WITHIN: (&str, Duration) = ("1h", Duration::from_secs(3600));

/// Without a script, only the keys are checked.
pub(super) fn read(
    reader: &mut Reader,
    root: &Node,
    pipeline: &str,
    script: Option<&Script>,
    statements: &mut Statements,
) -> Vec<QualityRule> {
    let mut rules: Vec<QualityRule> = Vec::new();
    for entry in reader.entries(root.get("quality")) {
        let input = script.and_then(|script| relation(reader, script, entry, &entry.key));
        let nodes: Vec<_> = entry
            .items()
            .iter()
            .flat_map(|item| reader.entries(Some(item)))
            .collect();
        for node in nodes.into_iter().flat_map(each_column) {
            let is_known = check_keys(reader, node);
            let Some((rule, query)) = input
                .filter(|_| is_known)
                .and_then(|input| rule(reader, node, pipeline, input))
            else {
                continue;
            };
            if rules.iter().any(|other| other.name == rule.name) {
                reader.report(
                    &rule.place,
                    format!("two quality rules have the name {}", rule.name),
                    "remove one, or give it another \"name\"",
                );
                continue;
            }
            if let Some(query) = query {
                statements.generate(reader, &violations::view(&rule, &query), vec![node.line]);
            }
            rules.push(rule);
        }
    }
    rules
}

/// `not_null: [a, b]` is two rules. For `unique`, a list could also mean the combination, so it is refused.
fn each_column(node: &Node) -> &[Node] {
    match node.items() {
        items @ [_, ..] if node.key == "not_null" => items,
        _ => std::slice::from_ref(node),
    }
}

fn check_keys(reader: &mut Reader, node: &Node) -> bool {
    let before = reader.problems.len();
    match (
        KINDS.iter().find(|(kind, _)| *kind == node.key),
        &node.value,
    ) {
        (Some((_, keys)), Value::Map(_)) => reader.keys(node, keys),
        (Some(_), Value::List(_)) => reader.report(
            &node.place(),
            format!("{:?} checks one column", node.key),
            "write a rule for each column, or combine the columns in a view",
        ),
        (None, _) if node.key != FRESHNESS => {
            let kinds = KINDS.iter().map(|(kind, _)| *kind).chain([FRESHNESS]);
            reader.report(
                &node.place(),
                format!("there is no quality rule {:?}", node.key),
                one_of(&node.key, kinds),
            );
        }
        _ => {}
    }
    reader.problems.len() == before
}

/// A rule, and the query for its violations.
fn rule(
    reader: &mut Reader,
    node: &Node,
    pipeline: &str,
    input: &Planned,
) -> Option<(QualityRule, Option<String>)> {
    let named = |name: String, description| QualityRule {
        place: node.place(),
        kind: node.key.clone(),
        relation: input.name.clone(),
        description,
        view: Some(name.clone()),
        topic: format!("quality.{name}"),
        max_silence: None,
        alert: format!("{pipeline}.{name}"),
        name,
    };
    let plain = |name: String| {
        name.to_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric(), "_")
    };
    if node.key == FRESHNESS {
        let topic = input.topic()?;
        if ["dlq.", mainstem_metadata::own_names::PREFIX, "_"]
            .iter()
            .any(|start| topic.starts_with(start))
        {
            return reader.refuse(
                node,
                format!("the monitor doesn't expect records in {topic}"),
                "remove the rule: dead letters and internal topics may be silent",
            );
        }
        let max_silence = Some(reader.parsed(node, TIMES, duration)?);
        let description = format!("a record arrives at least every {}", reader.text(node)?);
        let rule = named(plain(format!("{}_{FRESHNESS}", input.name)), description);
        return Some((
            QualityRule {
                view: None,
                topic: topic.to_owned(),
                max_silence,
                ..rule
            },
            None,
        ));
    }
    let column = column(reader, node, input)?;
    let name = reader.optional(node, "name");
    let name =
        plain(name.unwrap_or_else(|| format!("{}_{}_{}", input.name, column.name, node.key)));
    let (holds, query) = match &*node.key {
        "unique" => unique(reader, node, &name, input, column)?,
        _ => {
            let (holds, tests) = conditions(reader, node, column)?;
            (holds, violations::rows(&name, input, column, &tests))
        }
    };
    Some((
        named(name, format!("{} is {holds}", column.name)),
        Some(query),
    ))
}

fn column<'a>(reader: &mut Reader, node: &Node, input: &'a Planned) -> Option<&'a Column> {
    let node = match node.value {
        Value::Map(_) => reader.require(node, "column", "amount")?,
        _ => node,
    };
    let name = reader.text(node)?;
    let find = |name: &str| input.columns().iter().find(|column| column.name == name);
    find(&name)
        .or_else(|| find(&name.to_lowercase()))
        .or_else(|| {
            let remedy = one_of(&name, input.columns().iter().map(|column| &*column.name));
            reader.refuse(
                node,
                format!("{} has no column {name:?}", input.name),
                remedy,
            )
        })
}

/// What must hold, in words, and the tests that find a violation, such as `< 0`.
fn conditions(reader: &mut Reader, node: &Node, column: &Column) -> Option<(String, Vec<String>)> {
    if node.key == "not_null" {
        return Some(("not null".into(), vec!["IS NULL".into()]));
    }
    if node.key == "accepted_values" {
        let items = node.list("values");
        if items.is_empty() {
            return reader.refuse(
                node,
                "the rule accepts no value",
                "write {column: status, values: [NEW, PAID]}",
            );
        }
        let values: Vec<_> = items
            .iter()
            .map(|item| constant(reader, item, column))
            .collect::<Option<_>>()?;
        let values = values.join(", ");
        return Some((
            format!("one of {values}"),
            vec![format!("NOT IN ({values})")],
        ));
    }
    let (mut words, mut tests, mut numbers) = (Vec::new(), Vec::new(), Vec::new());
    for (key, word, operator) in [("min", "least", '<'), ("max", "most", '>')] {
        let Some(bound) = node.get(key) else { continue };
        let is_number = !bound.is_quoted && reader.text(bound)?.parse::<f64>().is_ok();
        if is_number && column.column_type == ColumnType::Text {
            return reader.refuse(
                bound,
                format!("column {:?} is TEXT, so 9 would be above 10", column.name),
                "give the column a numeric type, or quote the bound to compare texts",
            );
        }
        let bound = constant(reader, bound, column)?;
        words.push(format!("at {word} {bound}"));
        tests.push(format!("{operator} {bound}"));
        numbers.extend(bound.parse::<f64>());
    }
    match numbers[..] {
        [min, max] if min > max => reader.refuse(node, "\"min\" is above \"max\"", "swap them"),
        _ if tests.is_empty() => reader.refuse(
            node,
            "the range has no bound",
            "write {column: amount, min: 0, max: 100}",
        ),
        _ => Some((words.join(" and "), tests)),
    }
}

/// A value as a SQL constant for the column's type.
fn constant(reader: &mut Reader, node: &Node, column: &Column) -> Option<String> {
    let wanted = format!("a value of type {}", column.column_type);
    reader.parsed(node, &wanted, |text| match column.column_type {
        ColumnType::Text => Some(literal(text)),
        ColumnType::Boolean => text.parse::<bool>().is_ok().then(|| text.into()),
        ColumnType::Timestamp | ColumnType::Date => {
            let is_time = text.parse::<jiff::Timestamp>().is_ok()
                || text.parse::<jiff::civil::DateTime>().is_ok();
            is_time.then(|| literal(text))
        }
        _ => text.parse().is_ok_and(f64::is_finite).then(|| text.into()),
    })
}

fn unique(
    reader: &mut Reader,
    node: &Node,
    rule: &str,
    input: &Planned,
    column: &Column,
) -> Option<(String, String)> {
    let name = &input.name;
    if !input.key().is_empty() {
        return match node.get("within") {
            Some(within) => reader.refuse(
                within,
                format!("{name} has a key, so the rule compares all of its current rows"),
                "remove \"within\"",
            ),
            None => Some(("unique".into(), violations::repeated(rule, input, column))),
        };
    }
    if ["window_start", "window_end"].contains(&column.name.as_str()) {
        return reader.refuse(
            node,
            format!(
                "\"unique\" needs the name {} for its own windows",
                column.name
            ),
            "remove the rule: a view writes each closed window once for each group",
        );
    }
    let schema = input.schema.as_ref()?;
    let Some(watermark) = &schema.watermark else {
        let remedy =
            "check a source with WATERMARK FOR event_time AS event_time - INTERVAL '1' MINUTE";
        return reader.refuse(
            node,
            format!("{name} has no event time, so \"unique\" would store every value forever"),
            remedy,
        );
    };
    let (words, within) = match node.get("within") {
        Some(node) => (
            reader.text(node)?,
            reader.parsed(node, TIMES, |text| {
                duration(text).filter(|time| time.subsec_millis() == 0)
            })?,
        ),
        None => (UNIQUE_WITHIN.0.into(), UNIQUE_WITHIN.1),
    };
    let time = schema
        .columns
        .get(watermark.column)
        .map_or("_time", |time| &time.name);
    Some((
        format!("unique within {words}"),
        violations::repeated_within(rule, input, column, time, within),
    ))
}

pub(super) fn alert(rule: &QualityRule) -> RuleDefinition {
    let (name, topic) = (rule.alert.clone(), &rule.topic);
    match rule.max_silence {
        // A view does nothing without records. The monitor counts from when it first sees a topic, even an empty one.
        Some(silence) => RuleDefinition {
            name,
            metric: Some(Metric::IdleSeconds),
            subject: Some(topic.clone()),
            above: Some(format!("{}s", silence.as_secs_f64())),
            summary: Some("Topic {subject} got no record for {value}.".into()),
            remedy: Some(
                "Check its producers, and see `mainstem topic describe {subject}`.".into(),
            ),
            ..RuleDefinition::default()
        },
        None => RuleDefinition {
            name,
            topic: Some(topic.clone()),
            summary: Some(format!(
                "A row of {} breaks the rule that {}.",
                rule.relation, rule.description
            )),
            remedy: Some(format!(
                "See the rows: `mainstem consume {topic} --from-beginning`."
            )),
            ..RuleDefinition::default()
        },
    }
}
