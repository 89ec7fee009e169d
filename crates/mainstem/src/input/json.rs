//! Converts JSON values to records. The text of a value isn't changed. A number that is the key also keeps its text: as 64-bit floats, two
//! large numbers could become the same key.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::InputRecord;
use crate::failure::Failure;

/// The fields of an object, with the text of their values.
struct Fields<'a>(Vec<(Cow<'a, str>, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Object;
        impl<'de> Visitor<'de> for Object {
            type Value = Fields<'de>;

            fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut fields = Vec::new();
                while let Some((Name(name), value)) = map.next_entry()? {
                    fields.push((name, value));
                }
                Ok(Fields(fields))
            }
        }
        deserializer.deserialize_map(Object)
    }
}

/// The name of a field. Borrowed from the input unless it has escapes.
#[derive(Deserialize)]
struct Name<'a>(#[serde(borrow)] Cow<'a, str>);

/// Converts a line. `None` if it's blank.
pub(super) fn record(
    key: Option<&str>,
    line: u64,
    bytes: Vec<u8>,
) -> Result<Option<InputRecord>, Failure> {
    let Ok(text) = str::from_utf8(&bytes) else {
        return Err(Failure::with_hint(
            format!("line {line} is not UTF-8, so it is not JSON"),
            "send other text with --format lines",
        ));
    };
    if text.trim().is_empty() {
        return Ok(None);
    }
    let value: &RawValue = serde_json::from_str(text).map_err(|error| {
        Failure::with_hint(
            format!("line {line} is not JSON: {}", reason(&error)),
            match line == 1 && text.trim_start().starts_with('[') {
                true => "each line must be a whole JSON value; jq -c '.[]' writes a line for each element of an array",
                false => "each line must be a whole JSON value; jq -c . writes such lines",
            },
        )
    })?;
    let key = match key {
        Some(field) => key_of(value, field, line)?,
        None => None,
    };
    Ok(Some(InputRecord {
        line,
        key,
        value: Some(bytes),
    }))
}

/// The cause and its column. The line number of `error` is always 1, so it's left out.
fn reason(error: &serde_json::Error) -> String {
    let text = error.to_string();
    let words = text.split(" at line ").next().unwrap_or_default();
    format!("{words} in column {}", error.column())
}

/// The key in a field: the content of a string, or the text of any other value. Null means no key.
fn key_of(value: &RawValue, field: &str, line: u64) -> Result<Option<Vec<u8>>, Failure> {
    let Ok(Fields(fields)) = serde_json::from_str(value.get()) else {
        return Err(Failure::with_hint(
            format!("line {line} is not an object, so it has no field {field:?}"),
            "leave --key out for values without keys",
        ));
    };
    // If two fields have the same name, JSON readers use the last one.
    let Some((_, value)) = fields.iter().rev().find(|(name, _)| name == field) else {
        let names: Vec<&str> = fields.iter().map(|(name, _)| name.as_ref()).collect();
        return Err(Failure::with_hint(
            format!("line {line} has no field {field:?}"),
            format!("its fields are {}", names.join(", ")),
        ));
    };
    if value.get() == "null" {
        return Ok(None);
    }
    let text = serde_json::from_str::<String>(value.get());
    Ok(Some(
        text.unwrap_or_else(|_| value.get().to_owned()).into_bytes(),
    ))
}
