//! Definitions as stored bytes. Pure.
//!
//! Version 2 is [`Definition`] itself. Version 1 has the same fields, apart from those that this module renames. It is read forever, and
//! written until the [migration](super::migration), because nodes of release 0.5 may still run.

use mainstem_client::stored::{FormatVersion, StoredValueError, field};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{Definition, Details};

pub(super) const VERSION: FormatVersion = FormatVersion(2);
pub(super) const PREVIOUS: FormatVersion = FormatVersion(1);

/// The key of the entry that says in which version definitions are written. It isn't UTF-8, so it is no name.
pub(super) const MARK: &[u8] = b"\xFFlevel";

/// In version 1, the field that says that this release has written the statement. See [`super::untyped`].
const HAS_DOMAINS: &str = "has_domains";
/// Where a definition contains others.
const INNER: [&str; 2] = ["/next/definition", "/trial/definition"];

pub(super) fn mark(format: FormatVersion) -> Vec<u8> {
    json!({"level": format.0, "version": 1})
        .to_string()
        .into_bytes()
}

pub(super) fn marked(stored: &[u8]) -> u64 {
    field(stored, "level")
}

/// An unreadable definition becomes a job without rows, which still protects the names that it uses.
pub(crate) fn decode(stored: &[u8]) -> Definition {
    read(stored).unwrap_or_else(|cause| Definition {
        number: field(stored, "number"),
        reads: field(stored, "reads"),
        ..Definition::new(Details::Unreadable {
            cause,
            writes: field(stored, "writes"),
            views: field(stored, "views"),
        })
    })
}

fn read(stored: &[u8]) -> Result<Definition, StoredValueError> {
    if !PREVIOUS.reads(stored) {
        return VERSION.decode(stored);
    }
    let mut value: Value = serde_json::from_slice(stored)?;
    let has_domains = value[HAS_DOMAINS] == true;
    upgrade(&mut value);
    let mut definition = Definition::deserialize(value)?;
    if !has_domains {
        super::untyped::respell(&mut definition);
    }
    Ok(definition)
}

/// Writes a definition in place of `old`, and keeps the fields that a later release has added to that one.
pub(super) fn encode(
    new: &Definition,
    old: Option<&[u8]>,
    format: FormatVersion,
) -> Result<Vec<u8>, StoredValueError> {
    if format == PREVIOUS {
        let mut value = serde_json::to_value(new)?;
        downgrade(new, &mut value);
        return Ok(PREVIOUS.encode(&value)?);
    }
    match old.filter(|it| !PREVIOUS.reads(it)) {
        Some(old) => VERSION.rewrite(old, new),
        None => Ok(VERSION.encode(new)?),
    }
}

fn take(fields: &mut Map<String, Value>, name: &str) -> Option<Value> {
    fields.remove(name).filter(|it| !it.is_null())
}

fn add(fields: &mut Map<String, Value>, more: Value) {
    if let Value::Object(more) = more {
        fields.extend(more);
    }
}

fn upgrade(value: &mut Value) {
    for path in INNER {
        value.pointer_mut(path).into_iter().for_each(upgrade);
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    let is_recent = take(fields, "is_since_release_5").is_some_and(|it| it == true);
    let waits_for = take(fields, "waits_for");
    let unfinished = match fields.get_mut("next").and_then(Value::as_object_mut) {
        Some(next) => take(next, "held_for"),
        None => waits_for,
    };
    let statement = if is_recent { "create" } else { "replace" };
    let unfinished = unfinished.map(|name| json!({statement: name}));
    add(
        fields,
        json!({"has_raw_keys": !is_recent, "unfinished": unfinished}),
    );
    if fields.get("trial").is_some_and(Value::is_object) {
        add(fields, json!({"kind": "trial"}));
    }
    let is_source = fields.get("kind").is_some_and(|it| it == "source");
    let Some(aside) = take(fields, "aside") else {
        return;
    };
    let renamed = if let Some(dropped) = aside.get("dropped") {
        json!({"dropped_by": dropped["root"]})
    } else if let Some(topic) = aside.get("leftover") {
        json!({"kind": "leftover", "id": topic["id"], "end": topic["end"]})
    } else if let Some(connector) = aside.get("connector") {
        json!({"kind": "connector", "is_source": is_source, "is_dropped": connector["is_dropped"]})
    } else {
        json!({"kind": aside})
    };
    add(fields, renamed);
}

fn downgrade(definition: &Definition, value: &mut Value) {
    let next = definition.next.as_ref().map(|it| &it.definition);
    let trial = definition.trial().map(|it| &it.definition);
    for (inner, path) in [next, trial].into_iter().zip(INNER) {
        if let Some((inner, value)) = inner.zip(value.pointer_mut(path)) {
            downgrade(inner, value);
        }
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    let is_recent = definition.query().is_some_and(|it| !it.has_raw_keys);
    let unfinished = take(fields, "unfinished");
    let name = unfinished
        .as_ref()
        .and_then(|it| it.as_object()?.values().next());
    if let Some(next) = fields.get_mut("next").and_then(Value::as_object_mut) {
        add(next, json!({"held_for": name}));
    }
    let aside = match (&definition.dropped_by, &definition.details) {
        (Some(root), _) => json!({"dropped": {"root": root}}),
        (_, Details::Function) => json!("function"),
        (_, Details::Leftover(topic)) => json!({"leftover": topic}),
        (_, Details::Connector { is_dropped, .. }) => {
            json!({"connector": {"is_dropped": is_dropped}})
        }
        _ => Value::Null,
    };
    // Release 0.5 would keep these as unknown fields, and they would become stale.
    for name in [
        "has_raw_keys",
        "dropped_by",
        "id",
        "end",
        "is_source",
        "is_dropped",
    ] {
        fields.remove(name);
    }
    add(
        fields,
        json!({
            "kind": definition.kind(),
            "aside": aside,
            "waits_for": definition.waits_for(),
            "is_since_release_5": is_recent,
            HAS_DOMAINS: true,
            "is_on_flink": definition.is_on_flink(),
        }),
    );
}

#[cfg(test)]
mod tests;
