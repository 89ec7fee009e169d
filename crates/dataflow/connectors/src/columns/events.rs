//! Debezium's change events, for the sinks that keep one row for each key.

use mainstem_plugin::{BadRecord, Value};
use md5::{Digest, Md5};

use super::Typed;

pub(crate) const UNORDERED_TRUNCATE: &str = "the change event truncates a table that gets rows from several partitions, and these have no order; give the table one topic with one partition";

/// What Debezium sends instead of a large value that an update didn't change. Its form depends on the type of the column.
pub(crate) struct Placeholder {
    texts: [String; 5],
    bytes: Vec<u8>,
}

impl Placeholder {
    pub(crate) fn new(text: &str) -> Self {
        use base64::prelude::{BASE64_STANDARD, Engine};
        let uuid = uuid::Builder::from_md5_bytes(Md5::digest(text).into());
        Self {
            texts: [
                text.to_owned(),
                // Bytes as text.
                BASE64_STANDARD.encode(text),
                text.bytes().map(|byte| format!("{byte:02x}")).collect(),
                // An item of `uuid[]`, and an `hstore` as JSON.
                uuid.into_uuid().to_string(),
                serde_json::json!({ text: text }).to_string(),
            ],
            bytes: text.into(),
        }
    }

    pub(crate) fn matches(&self, value: &Value) -> bool {
        let is_scalar = |value: &Value| match value {
            Value::String(text) => self.texts.contains(text),
            Value::Bytes(bytes) => *bytes == self.bytes,
            _ => false,
        };
        match value {
            Value::Array(items) if items.len() == 1 => is_scalar(&items[0]),
            Value::Array(items) => {
                let is_code = |(item, &code): (&Value, &u8)| {
                    [Value::Int(code.into()), Value::Float(code.into())].contains(item)
                };
                items.len() == self.bytes.len() && items.iter().zip(&self.bytes).all(is_code)
            }
            Value::Map(entries) => matches!(&entries[..], [(key, _)] if is_scalar(key)),
            _ => is_scalar(value),
        }
    }
}

/// The operation, if the value is a change event of Debezium.
pub(crate) fn operation(value: Typed<'_>) -> Option<&str> {
    let is_envelope = match value.schema {
        Some(schema) => schema
            .name
            .as_ref()
            .is_some_and(|name| name.ends_with(".Envelope")),
        None => value
            .field("source")
            .is_some_and(|source| source.field("connector").is_some()),
    };
    is_envelope.then(|| value.field("op")?.value.as_str())?
}

/// The new row in a change event. Any other value is the row itself. `None` for a truncate.
pub(crate) fn unwrap_envelope(value: Typed<'_>) -> Result<Option<Typed<'_>>, BadRecord> {
    let Some(operation) = operation(value) else {
        return Ok(Some(value));
    };
    match (operation, value.field("after")) {
        ("c" | "r" | "u", Some(after)) if after.has_fields() => Ok(Some(after)),
        ("d", _) => Ok(Some(Typed::NULL)),
        ("t", _) => Ok(None),
        _ => Err(BadRecord::new(
            "the change event is no insert, update, delete or truncate; drop it with the transform Filter",
        )),
    }
}
