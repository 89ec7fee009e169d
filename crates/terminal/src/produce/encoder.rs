//! Encodes keys and values by registered schemas, in Confluent's wire format.
//!
//! A CSV cell or a key is text without a type: `10115` may be a number or a string. The encoder tries both, so the schema decides.

use std::collections::BTreeSet;
use std::sync::Arc;

use mainstem_schema::{Schema, Violation, wire};
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use crate::error::TerminalError;
use crate::input::InputRecord;
use crate::options::InputFormat;

type Encoded = Result<Vec<u8>, Violation>;

#[derive(Default)]
pub struct SchemaEncoder {
    key: Option<SchemaTarget>,
    value: Option<SchemaTarget>,
    key_field: Option<String>,
}

/// The schema of the keys, or of the values.
pub struct SchemaTarget {
    part: &'static str,
    id: i32,
    schema: Arc<Schema>,
    /// Columns whose cells are strings, even if they look like JSON. Later rows start with what worked before.
    quoted: BTreeSet<String>,
    /// Columns whose empty cells are left out, because the schema refuses null.
    omitted: BTreeSet<String>,
}

impl SchemaEncoder {
    /// `key_field` is the field that the keys come from.
    pub fn new(
        key: Option<SchemaTarget>,
        value: Option<SchemaTarget>,
        key_field: Option<String>,
    ) -> Self {
        Self {
            key,
            value,
            key_field,
        }
    }

    /// Null keys and tombstones stay null.
    pub(super) fn encode(
        &mut self,
        mut record: InputRecord,
        format: InputFormat,
    ) -> Result<InputRecord, TerminalError> {
        if let (Some(target), Some(key)) = (&mut self.key, &mut record.key) {
            *key = target
                .key(key, self.key_field.as_deref())
                .map_err(|violation| target.failure(record.line, &violation))?;
        }
        if let (Some(target), Some(value)) = (&mut self.value, &mut record.value) {
            let encoded = match format.has_cells() {
                true => target.row(&serde_json::from_slice(value).expect("a CSV row is an object")),
                false => target.json(value),
            };
            *value = encoded.map_err(|violation| target.failure(record.line, &violation))?;
        }
        Ok(record)
    }
}

impl SchemaTarget {
    /// `part` is "key" or "value".
    pub fn new(part: &'static str, id: i32, schema: Arc<Schema>) -> Self {
        Self {
            part,
            id,
            schema,
            quoted: BTreeSet::new(),
            omitted: BTreeSet::new(),
        }
    }

    fn json(&self, json: &[u8]) -> Encoded {
        let mut out = Vec::with_capacity(wire::HEADER_BYTES + json.len());
        wire::write_header(self.id, &mut out);
        self.schema.encode_json(json, &mut out)?;
        Ok(out)
    }

    /// With `--key id`, the key `7` is tried as `7`, as `"7"`, and as the field `id` of an object.
    fn key(&mut self, key: &[u8], field: Option<&str>) -> Encoded {
        let text = str::from_utf8(key).map_err(|_| Violation::new("it isn't UTF-8"))?;
        let as_string = || self.json(Value::from(text).to_string().as_bytes());
        let plain = match is_literal(text) {
            true => self.json(key).or_else(|first| as_string().or(Err(first))),
            false => as_string(),
        };
        match (plain, field) {
            (Err(first), Some(field)) if first.field.is_empty() => {
                let wrapped = self.row(&Map::from_iter([(field.to_owned(), text.into())]));
                wrapped.map_err(|second| {
                    if second.field.is_empty() {
                        first
                    } else {
                        second
                    }
                })
            }
            (plain, _) => plain,
        }
    }

    /// Each cell is a string or null. If the schema refuses a cell, this tries the cell's other spelling.
    fn row(&mut self, cells: &Map<String, Value>) -> Encoded {
        let mut refusals: Vec<Violation> = Vec::new();
        loop {
            let violation = match self.json(self.spell(cells).as_bytes()) {
                Err(violation) => violation,
                encoded => return encoded,
            };
            let column = &violation.field;
            if let Some(first) = refusals.iter().find(|first| first.field == *column) {
                return Err(first.clone());
            }
            let columns = match cells.get(column) {
                None => return Err(violation),
                Some(Value::Null) => &mut self.omitted,
                Some(_) => &mut self.quoted,
            };
            if !columns.remove(column) {
                columns.insert(column.clone());
            }
            refusals.push(violation);
        }
    }

    fn spell(&self, cells: &Map<String, Value>) -> String {
        let members = cells.iter().filter_map(|(column, cell)| {
            let name = Value::from(column.as_str());
            match cell.as_str() {
                None if self.omitted.contains(column) => None,
                Some(text) if !self.quoted.contains(column) && is_literal(text) => {
                    Some(format!("{name}:{text}"))
                }
                _ => Some(format!("{name}:{cell}")),
            }
        });
        format!("{{{}}}", Vec::from_iter(members).join(","))
    }

    fn failure(&self, line: u64, violation: &Violation) -> TerminalError {
        let Self { part, id, .. } = self;
        TerminalError::at_line(
            line,
            format!(": the {part} doesn't match schema {id}: {violation}"),
            format!("see the schema: mainstem schema get --id {id}"),
        )
    }
}

/// True for a JSON number, boolean, array or object.
fn is_literal(text: &str) -> bool {
    !text.trim_start().starts_with(['"', 'n']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}
