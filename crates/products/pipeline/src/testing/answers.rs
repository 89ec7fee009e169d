//! Reads what the services of a case answer. No test calls a real one.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_sql::{BadRecord, StandIn};
use serde_json::Value;

use super::case::{json, plain, rows};
use crate::Pipeline;
use crate::diagnostic::suggest;
use crate::yaml::reader::Reader;
use crate::yaml::tree::Node;

/// The entries of each function, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Answers(BTreeMap<String, Vec<Entry>>);

#[derive(Clone, Debug)]
struct Entry {
    /// A call must have these.
    arguments: Vec<(String, Value)>,
    answer: Result<String, BadRecord>,
}

impl Answers {
    pub(super) fn read(reader: &mut Reader, pipeline: &Pipeline, case: &Node) -> Self {
        let known = pipeline.script.functions().keys();
        let known = Vec::from_iter(known.map(|key| key.trim_end_matches("()")));
        let mut all = BTreeMap::new();
        for node in reader.entries(case.get("functions")) {
            if !known.contains(&&*node.key) {
                let remedy = suggest(&node.key, known.iter().copied(), "create it in a SQL file");
                reader.report(
                    &node.place(),
                    format!("there is no function {:?}", node.key),
                    remedy,
                );
            }
            let entries = rows(reader, node)
                .iter()
                .filter_map(|row| entry(reader, row));
            all.insert(node.key.clone(), entries.collect());
        }
        Self(all)
    }

    /// The first entry that matches decides. A call without one is a dead letter, so its case fails.
    pub(super) fn stand_in(&self) -> StandIn {
        let all = self.0.clone();
        Arc::new(move |function, row| {
            let given: Value = serde_json::from_str(row).unwrap_or_default();
            let matches = |entry: &&Entry| {
                entry
                    .arguments
                    .iter()
                    .all(|(name, it)| given.get(name).is_some_and(|found| is_same(it, found)))
            };
            match all.get(function).into_iter().flatten().find(matches) {
                Some(entry) => entry.answer.clone(),
                None => Err(BadRecord::new(format!(
                    "the test has no answer for {row}; add one to \"functions\""
                ))),
            }
        })
    }
}

fn entry(reader: &mut Reader, row: &Node) -> Option<Entry> {
    let answer = match row.get("_error") {
        Some(cause) => Err(BadRecord::new(plain(cause))),
        None => Ok(json(reader.require(row, "_result", "0.5")?)),
    };
    let arguments = reader.entries(Some(row)).iter();
    let arguments = arguments.filter(|it| !["_result", "_error"].contains(&&*it.key));
    let arguments = arguments.map(|it| (it.key.clone(), json(it).parse().unwrap_or_default()));
    Some(Entry {
        arguments: arguments.collect(),
        answer,
    })
}

/// `12` equals `12.00`.
fn is_same(wanted: &Value, found: &Value) -> bool {
    wanted == found || ((wanted.is_f64() || found.is_f64()) && wanted.as_f64() == found.as_f64())
}
