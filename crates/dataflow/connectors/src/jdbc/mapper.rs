//! Turns a record into a change of a row.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_plugin::{BadRecord, Origin, Record, Schema, Value};
use mainstem_sinks::{Action, Change, Table};

use super::config::{KeyMode, Settings};
use super::limits::SHAPES_MAX;
use super::shape::{Parts, Shape};
use crate::columns::{self, Typed};

pub(super) struct Mapper {
    settings: Settings,
    shapes: Vec<Shape>,
    /// One for each shape.
    pub(super) tables: Vec<Table>,
    /// The indexes of shapes, by the signatures of their records.
    indexes: BTreeMap<Vec<u8>, usize>,
    /// Signatures contain the addresses of these schemas, so no other schema may get them.
    schemas: Vec<Arc<Schema>>,
    signature: Vec<u8>,
}

impl Mapper {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            settings,
            shapes: Vec::new(),
            tables: Vec::new(),
            indexes: BTreeMap::new(),
            schemas: Vec::new(),
            signature: Vec::new(),
        }
    }

    pub(super) fn change(
        &mut self,
        origin: &Origin,
        record: &Record,
    ) -> Result<Change<'static>, BadRecord> {
        let value = unwrap_envelope(Typed::of(&record.value))?;
        let action = match value.value {
            Value::Null if self.settings.may_delete => Action::Delete,
            Value::Null => {
                return Err(BadRecord::new(
                    "the record deletes a row; set delete.enabled=true and pk.mode=record_key, or drop it with the transform Filter",
                ));
            }
            _ => columns::check_row(&record.value).map(|()| self.settings.action)?,
        };
        let key = match self.settings.key_mode {
            KeyMode::RecordKey => Typed::of(&record.key),
            _ => Typed::NULL,
        };
        let parts = Parts {
            topic: &record.topic,
            key,
            value,
        };
        let table = self.shape_of(record, parts)?;
        let cells = self.shapes[table].cells(&self.settings, origin, parts)?;
        Ok(Change {
            table,
            action,
            cells,
        })
    }

    /// Bounds the cache. Changes refer to its tables, so none may be pending.
    pub(super) fn evict(&mut self) {
        if self.shapes.len() > SHAPES_MAX {
            self.shapes.clear();
            self.tables.clear();
            self.indexes.clear();
            self.schemas.clear();
        }
    }

    fn shape_of(&mut self, record: &Record, parts: Parts<'_>) -> Result<usize, BadRecord> {
        self.signature.clear();
        sign(parts.value, &mut self.signature);
        sign(parts.key, &mut self.signature);
        self.signature.extend(parts.topic.as_bytes());
        if let Some(index) = self.indexes.get(&self.signature) {
            return Ok(*index);
        }
        let (shape, table) = Shape::derive(&self.settings, parts)?;
        let index = self.shapes.len();
        self.shapes.push(shape);
        self.tables.push(table);
        self.indexes.insert(self.signature.clone(), index);
        self.schemas.extend(record.key.schema.clone());
        self.schemas.extend(record.value.schema.clone());
        Ok(index)
    }
}

/// Appends all that the shape depends on. The separators are bytes that UTF-8 doesn't use.
fn sign(typed: Typed<'_>, out: &mut Vec<u8>) {
    let tag = |value: &Value| match value {
        Value::Null => 0xf8,
        Value::Boolean(_) => 0xf9,
        Value::Int(_) => 0xfa,
        Value::Float(_) => 0xfb,
        Value::String(_) => 0xfc,
        Value::Bytes(_) => 0xfd,
        Value::Array(_) | Value::Map(_) | Value::Struct(_) => 0xfe,
    };
    let address = typed
        .schema
        .map_or(0, |schema| std::ptr::from_ref(schema).addr());
    out.extend(address.to_ne_bytes());
    out.push(tag(typed.value));
    if let Value::Map(_) = typed.value {
        for (name, field) in typed.fields() {
            out.extend(name.as_bytes());
            out.push(tag(field.value));
        }
    }
    out.push(0xff);
}

/// The new row in a change event of Debezium. Any other value is the row itself.
fn unwrap_envelope(value: Typed<'_>) -> Result<Typed<'_>, BadRecord> {
    let is_envelope = match value.schema {
        Some(schema) => schema
            .name
            .as_ref()
            .is_some_and(|name| name.ends_with(".Envelope")),
        None => value
            .field("source")
            .is_some_and(|source| source.field("connector").is_some()),
    };
    if !is_envelope {
        return Ok(value);
    }
    match (
        value.field("op").and_then(|op| op.value.as_str()),
        value.field("after"),
    ) {
        (Some("c" | "r" | "u"), Some(after)) if after.has_fields() => Ok(after),
        (Some("d"), _) => Ok(Typed::NULL),
        (Some(_), _) => Err(BadRecord::new(
            "the change event is no insert, update or delete of a row; set skipped.operations=t on its source",
        )),
        (None, _) => Ok(value),
    }
}
