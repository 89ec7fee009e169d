//! Debezium's change events, for the sinks that keep one row for each key.

use mainstem_plugin::BadRecord;

use super::Typed;

pub(crate) const UNORDERED_TRUNCATE: &str = "the change event truncates a table that gets rows from several partitions, and these have no order; give the table one topic with one partition";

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
