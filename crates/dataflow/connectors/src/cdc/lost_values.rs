//! A column that has lost a value gets a record among [the descriptions](super::descriptions), so that its warning outlasts the task.
//!
//! The key is the topic and the column, and the value is the loss.

use std::sync::{Arc, Mutex};

use mainstem_plugin::{Datum, Kind, Record, Schema, Value};
use mainstem_stdx::lock;

/// The records for the lost values of all tables, until the task takes them. Clones share them.
#[derive(Clone)]
pub struct LostValues {
    topic: Option<Arc<str>>,
    records: Arc<Mutex<Vec<Record>>>,
}

impl LostValues {
    /// Without a topic for descriptions, it keeps nothing.
    pub(super) fn new(topic: Option<Arc<str>>) -> Self {
        let records = Arc::default();
        Self { topic, records }
    }

    pub(super) fn note(&self, table: &str, column: &str, loss: &str) {
        if let Some(topic) = &self.topic {
            lock(&self.records).push(Record {
                topic: topic.clone(),
                key: text(&format!("{table} {column}")),
                value: text(loss),
                ..Record::default()
            });
        }
    }

    pub fn move_to(&self, records: &mut Vec<Record>) {
        records.append(&mut lock(&self.records));
    }
}

pub(super) fn text(text: &str) -> Datum {
    Datum::new(
        Arc::new(Schema::new(Kind::String)),
        Value::String(text.into()),
    )
}
