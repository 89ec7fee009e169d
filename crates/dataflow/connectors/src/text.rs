//! Keys and values as text, for systems that have no types.

use mainstem_convert::{decimal, json};
use mainstem_plugin::{BadRecord, Datum, Schema, Value};

/// The logical type of a date such as `2026-01-31`.
pub const DATE_TEXT: &str = "mainstem.DateText";

/// Strings and bytes stay as they are. Everything else becomes JSON.
pub fn of_value(schema: Option<&Schema>, value: Value) -> Result<Vec<u8>, BadRecord> {
    match value {
        Value::String(text) => Ok(text.into_bytes()),
        Value::Bytes(bytes) if schema.and_then(decimal::scale_of).is_none() => Ok(bytes),
        value => {
            let mut text = Vec::new();
            json::write_plain(schema, &value, json::DecimalFormat::Numeric, &mut text)?;
            Ok(text)
        }
    }
}

/// A key with a single field counts as that field, so the key `{"id": 7}` of a database row becomes `7`. A NULL there becomes `[null]`.
pub fn of_key(key: Datum) -> Result<Vec<u8>, BadRecord> {
    let schema = key.schema.as_deref();
    let (schema, value) = match (schema.map(Schema::fields), key.value) {
        (Some([_]), Value::Struct(values)) if values == [Value::Null] => {
            return Ok(b"[null]".into());
        }
        (Some([field]), Value::Struct(mut values)) => {
            (Some(&*field.schema), values.pop().unwrap_or_default())
        }
        (None, Value::Map(mut entries)) if entries.len() == 1 => (None, entries.remove(0).1),
        (_, value) => (schema, value),
    };
    if value.is_null() {
        return Err(BadRecord::new(
            "the record has no key; the transform ValueToKey can take one from the value",
        ));
    }
    of_value(schema, value)
}
