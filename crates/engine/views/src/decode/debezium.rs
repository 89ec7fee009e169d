//! Debezium's change events: a row before and after a change.
//!
//! With schemas, the event is the `payload` of an envelope, or [names its types](compact).

use std::borrow::Cow;

use mainstem_schema::compact;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::DecodeErrorCause;
use super::json::Fields;
use super::value::{Scalar, ScalarValue};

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
    Update {
        before: Option<&'a [u8]>,
        after: &'a [u8],
    },
    /// A new or updated row without its event.
    Flattened(&'a [u8]),
    /// The row as it was.
    Deleted(&'a [u8]),
    /// The key of a record without a value.
    Tombstone(&'a [u8]),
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

pub(super) fn is_unsent(scalar: &Scalar<'_>) -> bool {
    match scalar {
        Scalar::Text(text) => is_placeholder(text),
        Scalar::Nested(json) => is_placeholder(json),
        _ => false,
    }
}

pub(super) fn is_placeholder(text: &str) -> bool {
    UNSENT.contains(&text)
}

/// The same for the items of an array. The form with numbers has one for each letter.
pub(super) fn may_be_placeholder(items: &[ScalarValue<'_>]) -> bool {
    match items {
        [ScalarValue::Text(only)] => UNSENT
            .iter()
            .any(|it| it.get(2..it.len() - 2) == Some(only)),
        _ => items.len() == UNSENT[0].len(),
    }
}

/// `source.ts_ms` of an event: when the database made the change.
pub(super) fn committed_at(event: &[u8]) -> Option<i64> {
    let event: serde_json::Value = serde_json::from_slice(event).ok()?;
    event["source"]["ts_ms"].as_i64().filter(|it| *it > 0)
}

/// Finds the row in an event. Also returns the event's schema, if it has one.
pub(super) fn change(value: &[u8]) -> Result<(Change<'_>, Option<Cow<'_, str>>), DecodeErrorCause> {
    let event: Event<'_> = serde_json::from_slice(value).map_err(|_| DecodeErrorCause::NotJson)?;
    let mut is_truncate = event.op.as_deref() == Some("t");
    let change = match (&event.op, event.payload) {
        (None, Some(payload)) => {
            let inner = serde_json::from_str::<Event<'_>>(payload.get()).ok();
            is_truncate = inner.as_ref().and_then(|inner| inner.op.as_deref()) == Some("t");
            let change = inner.and_then(|inner| inner.change());
            change.or_else(|| {
                event
                    .schema
                    .and_then(|_| flattened(payload.get().as_bytes()))
            })
        }
        _ => event.change(),
    };
    Ok((
        change.ok_or(if is_truncate {
            DecodeErrorCause::Truncate
        } else {
            DecodeErrorCause::NotChange
        })?,
        event
            .schema
            .map(|it| it.get().into())
            .or_else(|| compact::schema(value).map(Cow::Owned)),
    ))
}

impl<'a> Event<'a> {
    fn change(&self) -> Option<Change<'a>> {
        let row = |raw: Option<&'a RawValue>| {
            let json = raw?.get();
            json.starts_with('{').then_some(json.as_bytes())
        };
        let (before, after) = (row(self.before), row(self.after));
        Some(match self.op.as_deref()? {
            // Created, or read from a snapshot.
            "c" | "r" => Change::Row(after?),
            "u" => Change::Update {
                before,
                after: after?,
            },
            "d" => Change::Deleted(before?),
            _ => return None,
        })
    }
}

/// The row that `ExtractNewRecordState` leaves of an event. `None` for an event without a row, such as a truncation.
fn flattened(payload: &[u8]) -> Option<Change<'_>> {
    let fields = Fields::parse(payload).ok()?;
    let has_source = fields.get("source").is_some_and(|it| it.starts_with('{'));
    match fields.get("__deleted") {
        _ if has_source && fields.get("op").is_some() => None,
        Some("\"true\"" | "true") => Some(Change::Deleted(payload)),
        _ => Some(Change::Flattened(payload)),
    }
}
