//! The tools, as a table. Programs use their names and arguments, so those never change.

use serde_json::{Map, Value, json};

use super::limits::CALL_TIME;
use crate::failure::Failure;

pub(super) struct Tool {
    pub(super) name: &'static str,
    about: &'static str,
    /// A name and a description. The first `required` ones must be given.
    arguments: &'static [(&'static str, &'static str)],
    required: usize,
    pub(super) way: Way,
    pub(super) changes: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Way {
    /// A path below the console's `/api`. A required argument replaces each `*`, and the others are the query.
    Get(&'static str),
    /// The same, with a response that has a line for each step of the search.
    Search(&'static str),
    Sql,
    /// Words of a command. The required argument follows them, and the others are options.
    Command(&'static str),
}

const NUMBERS: [&str; 5] = ["limit", "skip", "part", "offset", "version"];
const FILTER: (&str, &str) = ("q", "Only names that contain this.");
const SKIP: (&str, &str) = ("skip", "How many to skip, for the next page.");
const TOPIC: (&str, &str) = ("topic", "The name of a topic.");
const FOLDER: (&str, &str) = ("folder", "The folder with pipeline.yaml, on this machine.");
const VARS: (&str, &str) = (
    "var",
    "Variables of the pipeline: a line NAME=VALUE for each. Give those that it was applied with.",
);
const SQL: (&str, &str) = ("sql", "Statements, separated by semicolons.");

const fn tool(
    name: &'static str,
    way: Way,
    required: usize,
    arguments: &'static [(&'static str, &'static str)],
    about: &'static str,
) -> Tool {
    Tool {
        name,
        about,
        arguments,
        required,
        way,
        changes: false,
    }
}

#[rustfmt::skip]
pub(super) static ALL: [Tool; 19] = [
    tool("list_topics", Way::Get("topics"), 0, &[FILTER, SKIP], "Lists topics with their sizes, rates and readers."),
    tool("describe_topic", Way::Get("topics/*"), 1, &[TOPIC], "Shows the partitions, readers and writers of a topic."),
    tool("sample_records", Way::Search("topics/*/messages"), 1, &[
        TOPIC,
        ("where", "Text to find, or conditions such as: status = PAID and header.source ~ shop"),
        ("key", "Only records with exactly this key."),
        ("order", "newest or oldest."),
        ("from", "The earliest time, such as -15m or 2026-01-01T08:00Z."),
        ("limit", "How many records: 10 by default, at most 500."),
    ], "Reads committed records of a topic, decoded with their schemas. It moves no group's position."),
    tool("list_schemas", Way::Get("schemas"), 0, &[FILTER, SKIP], "Lists the subjects of the schema registry."),
    tool("describe_schema", Way::Get("schemas/*"), 1, &[("subject", "Such as orders-value."), ("version", "By default, the latest.")], "Shows a schema, and what uses it."),
    tool("query", Way::Sql, 1, &[SQL], "Runs SQL that changes nothing, in PostgreSQL's dialect. A topic can be selected by its name, in double quotes. \
        SHOW TABLES, SHOW JOBS, DESCRIBE name and EXPLAIN work too. Each value comes as text."),
    tool("list_groups", Way::Get("groups"), 0, &[FILTER, SKIP], "Lists consumer groups with their lag."),
    tool("describe_group", Way::Get("groups/*"), 1, &[("group", "The name of a consumer group.")], "Shows the lag of a group in each partition, and its members."),
    tool("list_connectors", Way::Get("connectors"), 0, &[], "Lists connectors with their states."),
    tool("dead_letters", Way::Get("dead-letters/*/*"), 2, &[("kind", "job for a view, sink or INSERT; or connector; or topic."), ("name", "Its name.")],
        "Shows the newest records that couldn't be processed, by cause, with examples."),
    tool("list_alerts", Way::Get("alerts"), 0, &[], "Lists the firing and pending alerts, worst first."),
    tool("list_pipelines", Way::Get("pipelines"), 0, &[], "Lists the pipelines that run, worst first."),
    tool("describe_pipeline", Way::Get("pipelines/*"), 1, &[("pipeline", "Its name.")], "Shows how data flows through a running pipeline, with the state of each job."),
    tool("doctor", Way::Command("doctor"), 0, &[], "Measures the cluster for a few seconds, and lists problems with their causes and remedies."),
    tool("pipeline_lineage", Way::Command("pipeline lineage"), 1, &[FOLDER, VARS, ("column", "Only what NAME.COLUMN comes from and flows into.")],
        "Shows where the columns of a pipeline come from, by its files."),
    tool("pipeline_lint", Way::Command("pipeline lint"), 1, &[FOLDER, VARS], "Checks the files of a pipeline."),
    tool("pipeline_plan", Way::Command("pipeline plan"), 1, &[FOLDER, VARS], "Lists what applying a pipeline would change in the cluster."),
    Tool { changes: true, ..tool("pipeline_apply", Way::Command("pipeline apply"), 1, &[FOLDER, VARS],
        "Applies a pipeline. Show the user pipeline_plan first. It refuses a change that loses data.") },
    Tool { changes: true, ..tool("execute_sql", Way::Sql, 1, &[SQL], "Runs any SQL, such as CREATE, INSERT and DROP. Show the user the statements first.") },
];

/// The values of the required arguments, and the others with their names.
pub(super) type Given = (Vec<String>, Vec<(&'static str, String)>);

impl Tool {
    pub(super) fn describe(&self) -> Value {
        let property = |(name, about): &(&str, &str)| {
            let kind = if NUMBERS.contains(name) {
                "integer"
            } else {
                "string"
            };
            (
                (*name).to_owned(),
                json!({"type": kind, "description": about}),
            )
        };
        let required = self.arguments[..self.required].iter().map(|it| it.0);
        json!({
            "name": self.name,
            "description": self.about,
            "inputSchema": {
                "type": "object",
                "properties": Map::from_iter(self.arguments.iter().map(property)),
                "required": Value::from_iter(required),
                "additionalProperties": false,
            },
            "annotations": {"readOnlyHint": !self.changes, "destructiveHint": self.changes},
        })
    }

    pub(super) fn read(&self, given: &Map<String, Value>) -> Result<Given, Failure> {
        let names = Vec::from_iter(self.arguments.iter().map(|it| it.0));
        let wrong = |message: String| {
            Failure::usage(
                message,
                format!("the arguments of {} are: {}", self.name, names.join(", ")),
            )
        };
        if let Some(name) = given.keys().find(|it| !names.contains(&it.as_str())) {
            return Err(wrong(format!("there is no argument {name:?}")));
        }
        let (mut required, mut others) = (Vec::new(), Vec::new());
        for (at, name) in names.iter().enumerate() {
            let value = match given.get(*name) {
                Some(Value::String(text)) if !text.is_empty() => text.clone(),
                // In JSON Schema, 5.0 is an integer. A float prints it as 5.
                Some(Value::Number(number)) => match number.as_f64() {
                    Some(float) if number.is_f64() && NUMBERS.contains(name) => float.to_string(),
                    _ => number.to_string(),
                },
                None | Some(Value::Null | Value::String(_)) if at >= self.required => continue,
                _ => {
                    return Err(wrong(format!(
                        "the argument {name} needs a text or a number"
                    )));
                }
            };
            match at < self.required {
                true => required.push(value),
                false => others.push((*name, value)),
            }
        }
        Ok((required, others))
    }

    pub(super) fn lateness(&self) -> Failure {
        let remedy = match self.changes {
            true => "a part may have taken effect, so look before you try again",
            false => "ask for less",
        };
        Failure::with_hint(
            format!("the call was stopped after {} seconds", CALL_TIME.as_secs()),
            remedy,
        )
    }
}
