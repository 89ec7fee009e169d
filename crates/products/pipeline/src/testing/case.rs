//! Reads test files, and checks their names against the pipeline.

use super::Variant;
use super::answers::Answers;
use super::expected::{self, Expected};
use super::given::{self, Step};
use crate::limits::TEST_ROWS;
use crate::yaml::reader::Reader;
use crate::yaml::tree::{self, Node, Value};
use crate::{Diagnostic, MANIFEST, Pipeline, Place};

/// Records to send, and what must come of them.
#[derive(Debug)]
pub struct Case {
    pub name: String,
    pub place: Place,
    pub(super) answers: Answers,
    pub(super) steps: Vec<Step>,
    pub(super) expected: Vec<Expected>,
    pub(super) skipped: Vec<Variant>,
}

pub(super) fn read_all(pipeline: &Pipeline) -> Result<Vec<Case>, Vec<Diagnostic>> {
    let example = "- {name: ..., given: {SOURCE: [rows]}, expect: {VIEW: [rows]}}";
    let (mut reader, mut cases) = (Reader::default(), Vec::new());
    if pipeline.tests.is_empty() {
        reader.report(
            &Place::new(MANIFEST, 1),
            "the pipeline has no tests",
            format!("add a .yaml file to tests/ with {example}"),
        );
    }
    for file in &pipeline.tests {
        let text = pipeline.folder.get(file).unwrap_or_default();
        let Some(root) = tree::parse(file, text, &mut reader.problems) else {
            continue;
        };
        if root.items().is_empty() {
            reader.report(
                &root.place(),
                "the file has no test",
                format!("add {example}"),
            );
        }
        cases.extend(
            root.items()
                .iter()
                .filter_map(|node| read(&mut reader, pipeline, node)),
        );
    }
    match reader.problems.is_empty() {
        true => Ok(cases),
        false => Err(reader.problems),
    }
}

fn read(reader: &mut Reader, pipeline: &Pipeline, node: &Node) -> Option<Case> {
    let problems = reader.problems.len();
    reader.keys(
        node,
        "name given functions expect late dead_letters alerts skip",
    );
    let name = reader.require(node, "name", "a paid order is PAID")?;
    let name = reader.text(name)?;
    let expected = expected::read(reader, pipeline, node);
    if expected.is_empty() && reader.problems.len() == problems {
        let remedy = "add expect, late, dead_letters or alerts; expect: {VIEW: []} means that a view is empty";
        reader.report(
            &node.place(),
            format!("the test {name:?} expects nothing"),
            remedy,
        );
    }
    let [_, optional @ ..] = Variant::ALL.map(|variant| (variant.name(), variant));
    let skipped = node
        .list("skip")
        .iter()
        .filter_map(|item| reader.choice(Some(item), &optional))
        .collect();
    Some(Case {
        name,
        place: node.place(),
        answers: Answers::read(reader, pipeline, node),
        steps: given::read(reader, pipeline, node),
        expected,
        skipped,
    })
}

/// The rows under a key. A forgotten list must not pass as an empty one.
pub(super) fn rows<'a>(reader: &mut Reader, node: &'a Node) -> &'a [Node] {
    let (problem, remedy) = match &node.value {
        Value::List(rows) if rows.len() > TEST_ROWS => {
            (format!("has more than {TEST_ROWS} rows"), "split the test")
        }
        Value::List(rows) if rows.iter().all(|row| matches!(row.value, Value::Map(_))) => {
            return rows;
        }
        _ => (
            "needs a list of rows".to_owned(),
            "write [{column: value}], or [] for none",
        ),
    };
    reader.report(&node.place(), format!("{:?} {problem}", node.key), remedy);
    &[]
}

/// A value as JSON. Numbers keep all their digits.
pub(super) fn json(node: &Node) -> String {
    let is_literal = |text: &str| {
        matches!(text, "null" | "true" | "false") || text.parse::<serde_json::Number>().is_ok()
    };
    match &node.value {
        Value::Null => "null".to_owned(),
        Value::Text(text) if !node.is_quoted && is_literal(text) => text.clone(),
        Value::Text(text) => quoted(text),
        Value::List(items) => format!("[{}]", items.iter().map(json).collect::<Vec<_>>().join(",")),
        Value::Map(entries) => object(entries),
    }
}

pub(super) fn object<'a>(entries: impl IntoIterator<Item = &'a Node>) -> String {
    let entries = entries
        .into_iter()
        .map(|entry| format!("{}:{}", quoted(&entry.key), json(entry)));
    format!("{{{}}}", entries.collect::<Vec<_>>().join(","))
}

pub(super) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// A text without quotes, or else JSON.
pub(super) fn plain(node: &Node) -> String {
    match &node.value {
        Value::Text(text) => text.clone(),
        _ => json(node),
    }
}
