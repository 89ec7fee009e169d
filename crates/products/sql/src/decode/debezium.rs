//! Debezium's change events: a row before and after a change.
//!
//! With schemas, the event is the `payload` of a larger object. The same holds for record keys.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Cause;
use super::mapping::{self, Mapping};
use super::value::Scalar;
use crate::limits::INLINE_SCHEMAS_MAX;
use crate::schema::TopicSchema;

/// The forms of the placeholder for a value that the database didn't send: as text, bytes, map, and arrays of texts, UUIDs and numbers.
const UNSENT: [&str; 6] = [
    "__debezium_unavailable_value",
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
    r#"["__debezium_unavailable_value"]"#,
    r#"["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]"#,
    "[95,95,100,101,98,101,122,105,117,109,95,117,110,97,118,97,105,108,97,98,108,101,95,118,97,108,117,101]",
];

/// What a record does to a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change<'a> {
    /// The row as it is now.
    Row(&'a [u8]),
    /// An object or a text with the primary key of the deleted row.
    Deleted(&'a [u8]),
}

#[derive(Debug, Deserialize)]
struct Event<'a> {
    #[serde(borrow)]
    schema: Option<&'a RawValue>,
    #[serde(borrow)]
    payload: Option<&'a RawValue>,
    #[serde(borrow)]
    before: Option<&'a RawValue>,
    #[serde(borrow)]
    after: Option<&'a RawValue>,
    #[serde(borrow)]
    op: Option<Cow<'a, str>>,
}

/// The mappings for the last few schemas in events. Comparing their texts is much faster than parsing them.
#[derive(Debug, Default)]
pub(super) struct InlineSchemas(Vec<(String, Mapping)>);

impl InlineSchemas {
    pub(super) fn mapping(&mut self, topic: &TopicSchema, schema: &str) -> Result<Mapping, Cause> {
        if let Some((_, mapping)) = self.0.iter().find(|(text, _)| text == schema) {
            return Ok(mapping.clone());
        }
        let parsed = serde_json::from_str(schema).map_err(|_| Cause::NotChange)?;
        let mapping = mapping::of_connect(topic, &parsed);
        self.0.insert(0, (schema.to_owned(), mapping.clone()));
        self.0.truncate(INLINE_SCHEMAS_MAX);
        Ok(mapping)
    }
}

pub(super) fn is_unsent(scalar: &Scalar<'_>) -> bool {
    match scalar {
        Scalar::Text(text) => UNSENT.contains(&&**text),
        Scalar::Nested(json) => UNSENT.contains(json),
        _ => false,
    }
}

/// Finds the row in an event. Also returns the event's schema, if it has one.
pub(super) fn change(value: &[u8]) -> Result<(Change<'_>, Option<&str>), Cause> {
    let mut event: Event<'_> = serde_json::from_slice(value).map_err(|_| Cause::NotJson)?;
    let schema = event.schema.map(RawValue::get);
    if let (None, Some(payload)) = (&event.op, event.payload) {
        event = serde_json::from_str(payload.get()).map_err(|_| Cause::NotChange)?;
    }
    match (event.op.as_deref(), event.before, event.after) {
        // Created, read from a snapshot, updated.
        (Some("c" | "r" | "u"), _, Some(after)) => {
            Ok((Change::Row(after.get().as_bytes()), schema))
        }
        (Some("d"), Some(before), _) => Ok((Change::Deleted(before.get().as_bytes()), schema)),
        _ => Err(Cause::NotChange),
    }
}

/// The same for the key of a record without a value.
pub(super) fn deletion(key: &[u8]) -> (Change<'_>, Option<&str>) {
    match serde_json::from_slice(key) {
        Ok(Event {
            payload: Some(payload),
            schema,
            ..
        }) => (
            Change::Deleted(payload.get().as_bytes()),
            schema.map(RawValue::get),
        ),
        _ => (Change::Deleted(key), None),
    }
}
