//! Turns a record into a change of a row.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use mainstem_plugin::{BadRecord, Origin, Record, Schema, Value};
use mainstem_sinks::{Action, DatabaseValue, RowChange, Table};

use super::class::Class;
use super::config::{KeyMode, Settings};
use super::debezium;
use super::limits::SHAPES_MAX;
use super::shape::{Parts, Shape};
use crate::columns::{self, TimeWarning, TimeWarnings, Typed, operation, unwrap_envelope};

/// Ends the signature of a truncate. UTF-8 doesn't use this byte.
const TRUNCATE: u8 = 0xf7;

pub(super) struct Mapper {
    pub(super) settings: Settings,
    /// True if the name of a table depends on more than the topic.
    is_routed: bool,
    /// The topics and partitions that the task has read from.
    pub(super) inputs: BTreeSet<(String, i32)>,
    shapes: Vec<Shape>,
    /// One for each shape.
    pub(super) tables: Vec<Table>,
    /// The indexes of shapes, by the signatures of their records.
    indexes: BTreeMap<Vec<u8>, usize>,
    /// Signatures contain the addresses of these schemas, so no other schema may get them.
    schemas: Vec<Arc<Schema>>,
    signature: Vec<u8>,
    /// The shapes and columns that lose digits if the database has a column of times there, and whether they got text.
    suspects: BTreeSet<(usize, usize, bool)>,
    doubts: TimeWarnings,
    key_warning: Option<String>,
    /// An update didn't have the old value of `pk.fields`, which isn't the record's key.
    has_missed_key: bool,
    /// The warnings about skipped records.
    skipped: BTreeSet<&'static str>,
}

impl Mapper {
    pub(super) fn new(settings: Settings) -> Self {
        Self {
            is_routed: settings.class == Class::Debezium
                && settings.table.contains(debezium::SOURCE),
            settings,
            inputs: BTreeSet::new(),
            shapes: Vec::new(),
            tables: Vec::new(),
            indexes: BTreeMap::new(),
            schemas: Vec::new(),
            signature: Vec::new(),
            suspects: BTreeSet::new(),
            doubts: TimeWarnings::default(),
            key_warning: None,
            has_missed_key: false,
            skipped: BTreeSet::new(),
        }
    }

    /// True for a record that Debezium's sink leaves out. Confluent's refuses it.
    pub(super) fn skips(&mut self, record: &Record) -> Result<bool, BadRecord> {
        if self.settings.class == Class::Confluent {
            return Ok(false);
        }
        let event = Typed::of(&record.value);
        debezium::check_event(event)?;
        let warning = match unwrap_envelope(event)? {
            None if !self.settings.may_truncate => {
                "truncates are skipped, so their rows stay; to apply them, set truncate.enabled=true"
            }
            Some(row) if row.value.is_null() && !self.settings.may_delete => {
                "deletes are skipped, so their rows stay; to apply them, set delete.enabled=true"
            }
            // A tombstone names no table. The delete event before it does.
            _ => return Ok(self.is_routed && event.value.is_null()),
        };
        self.skipped.insert(warning);
        Ok(true)
    }

    pub(super) fn change(
        &mut self,
        origin: &Origin,
        record: &Record,
    ) -> Result<RowChange<'static>, BadRecord> {
        let Some(value) = unwrap_envelope(Typed::of(&record.value))? else {
            return self.truncate(origin, record);
        };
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
        let shape = &self.shapes[table];
        let cells = shape.cells(&self.settings, origin, parts)?;
        for at in shape.finer(parts) {
            match &cells[at] {
                DatabaseValue::Time(_) | DatabaseValue::Timestamp(_) => {
                    self.doubts.note(TimeWarning::Nanoseconds, shape.name(at));
                }
                cell => drop(self.suspects.insert((
                    table,
                    at,
                    matches!(cell, DatabaseValue::Text(_)),
                ))),
            }
        }
        Ok(RowChange {
            table,
            action,
            cells,
        })
    }

    /// The move that must precede a change, if its update gives the row another value in the columns of `pk.fields`.
    pub(super) fn moved(
        &mut self,
        origin: &Origin,
        record: &Record,
        change: &RowChange<'static>,
    ) -> Result<Option<RowChange<'static>>, BadRecord> {
        let event = Typed::of(&record.value);
        // The source sends a change of the record's own key as a delete and a create.
        if self.settings.key_mode != KeyMode::RecordValue
            || change.action == Action::Insert
            || operation(event) != Some("u")
        {
            return Ok(None);
        }
        let Some(before) = event.field("before").filter(|before| before.has_fields()) else {
            let key = Typed::of(&record.key);
            let mut names = self.settings.key_fields.iter();
            self.has_missed_key |= key.has_fields() && names.any(|name| key.field(name).is_none());
            return Ok(None);
        };
        // No stored row has a key with a null in it.
        let is_null = |name: &String| before.field(name).is_none_or(|field| field.value.is_null());
        if self.settings.key_fields.iter().any(is_null) {
            return Ok(None);
        }
        let parts = Parts {
            topic: &record.topic,
            key: before,
            value: Typed::NULL,
        };
        let table = self.shape_of(record, parts)?;
        let mut cells = self.shapes[table].cells(&self.settings, origin, parts)?;
        let new = self.tables[change.table].key().iter();
        let new: Vec<DatabaseValue> = new.map(|at| change.cells[*at].clone()).collect();
        if cells == new || cells.len() != new.len() {
            return Ok(None);
        }
        cells.extend(new);
        Ok(Some(RowChange {
            table,
            action: Action::Move,
            cells,
        }))
    }

    fn truncate(
        &mut self,
        origin: &Origin,
        record: &Record,
    ) -> Result<RowChange<'static>, BadRecord> {
        if !self.settings.may_truncate {
            return Err(BadRecord::truncate(
                "the change event truncates the table; set truncate.enabled=true, or keep the rows with skipped.operations=t on its source",
            ));
        }
        let format = &self.settings.table;
        let has_one_table = !format.contains("${topic}") && !format.contains("${source.table}");
        let inputs = self.inputs.iter();
        let writers =
            inputs.filter(|(topic, _)| has_one_table || **topic == *origin.partition.topic);
        if writers.count() > 1 {
            return Err(BadRecord::truncate(columns::UNORDERED_TRUNCATE));
        }
        let parts = Parts {
            topic: &record.topic,
            key: Typed::NULL,
            value: Typed::NULL,
        };
        self.sign(parts);
        self.signature.push(TRUNCATE);
        Ok(RowChange {
            table: self.cached(record, Shape::bare)?,
            action: Action::Truncate,
            cells: Vec::new(),
        })
    }

    pub(super) fn warning(&self) -> Option<String> {
        const MISSED_KEY: &str = "pk.fields isn't the record key, and updates lack its old value, so a row stays twice if that changes; use pk.mode=record_key, or set REPLICA IDENTITY FULL on the source table";
        let missed = self.has_missed_key.then(|| MISSED_KEY.to_owned());
        let skipped = self.skipped.iter().map(|&it| it.to_owned());
        self.doubts
            .warning(skipped.chain(missed).chain(self.key_warning.clone()))
    }

    /// Follows a commit, when the tables know their columns and no change refers to them. It bounds the cache.
    pub(super) fn settle(&mut self) {
        for (table, column, as_text) in std::mem::take(&mut self.suspects) {
            if self.tables[table].rounds_times(column, as_text) {
                self.doubts
                    .note(TimeWarning::Nanoseconds, self.shapes[table].name(column));
            }
        }
        if self.key_warning.is_none() {
            self.key_warning = self.tables.iter().find_map(Table::key_warning);
        }
        if self.shapes.len() > SHAPES_MAX {
            self.shapes.clear();
            self.tables.clear();
            self.indexes.clear();
            self.schemas.clear();
        }
    }

    fn shape_of(&mut self, record: &Record, parts: Parts<'_>) -> Result<usize, BadRecord> {
        self.sign(parts);
        self.cached(record, |settings, table| {
            Shape::derive(settings, table, parts)
        })
    }

    fn sign(&mut self, parts: Parts<'_>) {
        self.signature.clear();
        sign(parts.value, &mut self.signature);
        sign(parts.key, &mut self.signature);
        self.signature.extend(parts.topic.as_bytes());
    }

    fn table_name(&self, record: &Record) -> Result<String, BadRecord> {
        super::naming::table_name(&self.settings, record)
    }

    /// The index of the shape that has the current signature.
    fn cached(
        &mut self,
        record: &Record,
        derive: impl FnOnce(&Settings, &str) -> Result<(Shape, Table), BadRecord>,
    ) -> Result<usize, BadRecord> {
        if self.is_routed {
            let table = self.table_name(record)?;
            self.signature.push(0xff);
            self.signature.extend(table.bytes());
        }
        if let Some(index) = self.indexes.get(&self.signature) {
            return Ok(*index);
        }
        let (shape, table) = derive(&self.settings, &self.table_name(record)?)?;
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
        Value::Struct(_) => 0xf7,
        Value::Array(_) | Value::Map(_) => 0xfe,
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
