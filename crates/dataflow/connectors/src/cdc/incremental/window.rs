//! Holds a chunk until the stream has passed the moment at which it was read.
//!
//! Invariant: a row that leaves the window has the values of the table at the closing watermark.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{Datum, Field, Record, Schema, Value};

use super::plan::Cursor;
use crate::cdc::envelope::{AFTER, OPERATION};

/// Some rows of one table, as `r` events in the order of their keys.
#[derive(Default)]
pub struct Chunk {
    pub records: Vec<Record>,
    /// For each field, what stands in an update for a value that the database didn't send. Null or missing if nothing does.
    pub placeholders: Vec<Value>,
    /// `None` if no rows follow.
    pub rest: Option<Cursor>,
}

pub struct Window {
    /// The id of the closing watermark.
    pub id: String,
    /// Why the chunk is empty. It counts only at the watermark: until then, the cause may be DDL that the stream has yet to reach.
    pub failure: Option<String>,
    chunk: Chunk,
    /// The indexes of the rows that no change has replaced, by record key. A lossy type can give several rows one key.
    standing: BTreeMap<String, Vec<usize>>,
    /// The last envelope of the stream that had the columns of the chunk.
    compared: Option<Arc<Schema>>,
}

impl Window {
    pub fn new(id: String, chunk: Chunk) -> Self {
        let mut standing = BTreeMap::<_, Vec<_>>::new();
        for (index, record) in chunk.records.iter().enumerate() {
            standing.entry(key(record)).or_default().push(index);
        }
        Self {
            id,
            failure: None,
            chunk,
            standing,
            compared: None,
        }
    }

    /// Applies a record of the stream. Returns false if the table was truncated or altered, so that the chunk must be read again.
    pub fn apply(&mut self, change: &Record) -> bool {
        let first = self.chunk.records.first();
        let (Some(first), Some(schema)) = (
            first.filter(|first| first.topic == change.topic),
            &change.value.schema,
        ) else {
            return true;
        };
        if operation(change) == Some("t") {
            return false;
        }
        if !self
            .compared
            .as_ref()
            .is_some_and(|known| Arc::ptr_eq(known, schema))
        {
            if !columns(first).eq(columns(change)) {
                return false;
            }
            self.compared = Some(schema.clone());
        }
        let Chunk {
            records,
            placeholders,
            ..
        } = &mut self.chunk;
        let is_missing = |(field, value): &(usize, &Value)| {
            !value.is_null() && placeholders.get(*field) == Some(*value)
        };
        let values = after(change).iter().enumerate();
        if !values.clone().any(|value| is_missing(&value)) {
            self.standing.remove(&key(change));
            return true;
        }
        // A reader may have no other source of the missing values, so the row stays, with the others brought up to date.
        for &index in self.standing.get(&key(change)).into_iter().flatten() {
            let Datum {
                schema: held,
                value,
            } = &mut records[index].value;
            if let Value::Struct(envelope) = value
                && let Value::Struct(row) = &mut envelope[AFTER]
            {
                for (field, value) in values.clone().filter(|value| !is_missing(value)) {
                    row[field] = value.clone();
                }
                // It allows the nulls of the change.
                *held = Some(schema.clone());
            }
        }
        true
    }

    /// Appends the rows that are left, and returns where the copy continues.
    pub fn close(self, records: &mut Vec<Record>) -> Option<Cursor> {
        let mut stands = vec![false; self.chunk.records.len()];
        for index in self.standing.into_values().flatten() {
            stands[index] = true;
        }
        let rows = self.chunk.records.into_iter().zip(stands);
        records.extend(rows.filter_map(|(row, stands)| stands.then_some(row)));
        self.chunk.rest
    }
}

/// `None` for a tombstone.
pub fn operation(record: &Record) -> Option<&str> {
    items(&record.value.value).get(OPERATION)?.as_str()
}

pub fn after(record: &Record) -> &[Value] {
    items(&record.value.value).get(AFTER).map_or(&[], items)
}

fn items(value: &Value) -> &[Value] {
    match value {
        Value::Struct(items) => items,
        _ => &[],
    }
}

/// Values have no order, because they may be floats. Their exact text has one.
fn key(record: &Record) -> String {
    format!("{:?}", items(&record.key.value))
}

/// The names and types of the key and the row. Defaults, NOT NULL and an enum's labels may differ between catalog and stream for good.
fn columns(record: &Record) -> impl Iterator<Item = impl PartialEq> {
    fn fields(datum: &Datum) -> &[Field] {
        datum.schema.as_deref().map_or(&[], Schema::fields)
    }
    let row = fields(&record.value).get(AFTER).into_iter();
    let all = fields(&record.key)
        .iter()
        .chain(row.flat_map(|row| row.schema.fields()));
    all.map(|Field { name, schema }| {
        (
            name,
            std::mem::discriminant(&schema.kind),
            &schema.name,
            schema.parameter("scale"),
        )
    })
}
