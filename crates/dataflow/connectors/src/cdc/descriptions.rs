//! The descriptions of the captured tables, in the topic that `tables.topic` names. SQL reads them, so it knows a table without a row too.
//!
//! The key of a record is the table's topic. The value has the fields `key` and `row`. Both are null, and their schemas are those of the table.
//! Each parameter of the value's schema is a remark on what the events don't show: its name is a kind and a subject, such as `generated total`.
//! There is one for [each column](mainstem_rows::description::DescribedColumn), and in PostgreSQL `id` has the oid of the table.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Datum, DriftKind, Field, Kind, Record, Schema, TopicDrift, Value};
use mainstem_rows::description::HIDDEN_KEY;

use super::lost_values::text;
use super::rules::Rules;
use super::shape::Shape;

/// The descriptions that a task has sent.
#[derive(Default)]
pub struct TableDescriptions {
    sent: BTreeMap<Arc<str>, Schema>,
    /// The topics that may not exist yet.
    pub new_topics: Vec<String>,
}

impl TableDescriptions {
    /// Adds the record of a table, unless it is known as it is.
    pub fn update(
        &mut self,
        rules: &Rules,
        (shape, remarks): (&Shape, Vec<String>),
        records: &mut Vec<Record>,
    ) {
        let Some(topic) = &rules.tables_topic else {
            return;
        };
        let field = |name, schema: &Schema| Field::new(name, schema.clone().optional());
        let fields = vec![field("key", &shape.key), field("row", &shape.row)];
        let mut schema = Schema::new(Kind::Struct(fields));
        let hidden = shape.has_hidden_key().then(|| HIDDEN_KEY.to_owned());
        for remark in remarks.into_iter().chain(hidden) {
            schema.parameters.push((remark, String::new()));
        }
        match self.sent.insert(shape.topic.clone(), schema.clone()) {
            Some(old) if old == schema => return,
            Some(_) => {}
            None => self.new_topics.push(shape.topic.to_string()),
        }
        records.push(Record {
            topic: topic.clone(),
            key: text(&shape.topic),
            value: Datum::new(Arc::new(schema), Value::Struct(vec![Value::Null; 2])),
            ..Record::default()
        });
    }
}

/// Readers find a row by one key for the whole topic. A repair would delete the old keys, and with them the rows.
pub const OTHER_KEY: &str =
    "the table has another primary key. To follow it, drop the source and create it again";

/// The drift of a topic that has lost its table.
pub fn without_table(topic: String) -> TopicDrift {
    TopicDrift {
        topic,
        kinds: vec![DriftKind::Rows],
        cause: "the table was dropped, renamed or left out".to_owned(),
        version: 0,
        is_final: true,
    }
}

/// The status of a snapshot. `left` has the names of the tables that aren't complete, with the current one first.
pub fn progress(mut left: impl ExactSizeIterator<Item = String>) -> Option<String> {
    let current = left.next()?;
    Some(format!(
        "copying {current}; tables after it: {}",
        left.len()
    ))
}
