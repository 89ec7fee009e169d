//! Converts JSON values to records. The text of a value isn't changed. A number that is the key also keeps its text: as 64-bit floats, two
//! large numbers could become the same key.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::{InputRecord, Output};
use crate::error::TerminalError;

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

pub(super) struct Json {
    key: Option<String>,
    is_first: bool,
    /// An array that is the first value, with its line. If no other value follows, its elements are the records.
    array: Option<(u64, String)>,
}

impl Json {
    pub(super) fn new(key: Option<String>) -> Self {
        Self {
            key,
            is_first: true,
            array: None,
        }
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.array.is_some()
    }

    pub(super) fn take(
        &mut self,
        line: u64,
        text: String,
        is_element: bool,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        if std::mem::take(&mut self.is_first) && !is_element && text.starts_with('[') {
            self.array = Some((line, text));
            return Ok(());
        }
        if let Some((line, array)) = self.array.take() {
            if array[1..].trim_start().starts_with('{') {
                out.warnings.push(format!("line {line} is an array among other values, so each array is one record; jq -c '.[]' gives their elements"));
            }
            self.convert(line, array, out)?;
        }
        self.convert(line, text, out)
    }

    /// Converts the array that waits.
    pub(super) fn settle(
        &mut self,
        has_ended: bool,
        out: &mut Output,
    ) -> Result<(), TerminalError> {
        let Some((line, array)) = self.array.take() else {
            return Ok(());
        };
        if !has_ended {
            out.warnings.push(format!(
                "line {line} is an array, and more lines may follow, so it is one record"
            ));
            return self.convert(line, array, out);
        }
        let elements: Vec<&RawValue> = serde_json::from_str(&array).expect("the array was checked");
        let mut elements = elements.into_iter();
        elements.try_for_each(|element| self.convert(line, element.get().to_owned(), out))
    }

    fn convert(&self, line: u64, text: String, out: &mut Output) -> Result<(), TerminalError> {
        let key = match &self.key {
            Some(field) => key_of(&text, field, line)?,
            None => None,
        };
        let value = Some(text.into_bytes());
        out.records.push(InputRecord {
            line,
            key,
            value,
            original: None,
        });
        Ok(())
    }
}

/// The key in a field: the content of a string, or the text of any other value. Null means no key.
fn key_of(value: &str, field: &str, line: u64) -> Result<Option<Vec<u8>>, TerminalError> {
    let Ok(Fields(fields)) = serde_json::from_str(value) else {
        return Err(TerminalError::at_line(
            line,
            format!(" is not an object, so it has no field {field:?}"),
            "leave --key out for values without keys",
        ));
    };
    // If two fields have the same name, JSON readers use the last one.
    let Some((_, value)) = fields.iter().rev().find(|(name, _)| name == field) else {
        let names: Vec<&str> = fields.iter().map(|(name, _)| name.as_ref()).collect();
        return Err(TerminalError::at_line(
            line,
            format!(" has no field {field:?}"),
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
