//! Debezium's change events: a row before and after a change.
//!
//! With schemas, the event is the `payload` of a larger object. The same holds for record keys.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Cause;

/// Stands for a value that the database didn't send.
pub(super) const UNSENT: &str = "__debezium_unavailable_value";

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
    payload: Option<&'a RawValue>,
    #[serde(borrow)]
    before: Option<&'a RawValue>,
    #[serde(borrow)]
    after: Option<&'a RawValue>,
    #[serde(borrow)]
    op: Option<Cow<'a, str>>,
}

/// Finds the row in an event.
pub(super) fn change(value: &[u8]) -> Result<Change<'_>, Cause> {
    let mut event: Event<'_> = serde_json::from_slice(value).map_err(|_| Cause::NotJson)?;
    if let (None, Some(payload)) = (&event.op, event.payload) {
        event = serde_json::from_str(payload.get()).map_err(|_| Cause::NotChange)?;
    }
    match (event.op.as_deref(), event.before, event.after) {
        // Created, read from a snapshot, updated.
        (Some("c" | "r" | "u"), _, Some(after)) => Ok(Change::Row(after.get().as_bytes())),
        (Some("d"), Some(before), _) => Ok(Change::Deleted(before.get().as_bytes())),
        _ => Err(Cause::NotChange),
    }
}

/// The key of a record without a value.
pub(super) fn key(key: &[u8]) -> &[u8] {
    let event = serde_json::from_slice::<Event<'_>>(key);
    let payload = event.ok().and_then(|event| event.payload);
    payload.map_or(key, |payload| payload.get().as_bytes())
}
