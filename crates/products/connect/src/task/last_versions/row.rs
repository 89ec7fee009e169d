//! The stored form of a row, and how it completes an event. Pure.
//!
//! Each field is a hash of its name and logical type, a length, and its value as JSON. So a row outlasts a migration of its table, and
//! a number never returns with another scale or unit.

use mainstem_convert::json::{DecimalFormat, read_typed, write_plain};
use mainstem_plugin::{Datum, Field, Schema, UnsentValues, Value};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The places of the rows in Debezium's envelope.
const BEFORE: usize = 0;
const AFTER: usize = 1;

/// It has no schema, so it stays the same if the key's type gets wider.
pub(super) fn key(key: &Datum) -> Vec<u8> {
    let mut json = Vec::new();
    // No event has a key that JSON can't express, so nothing looks for one.
    let _ = write_plain(
        key.schema.as_deref(),
        &key.value,
        DecimalFormat::Base64,
        &mut json,
    );
    json
}

/// Appends the event's `after`. Returns false if it has none.
pub(super) fn encode(event: &Datum, out: &mut Vec<u8>) -> bool {
    let after = parts(event.schema.as_deref(), &event.value).find(|it| it.0 == "after");
    let Some((_, schema, row)) = after.filter(|it| !it.2.is_null()) else {
        return false;
    };
    for (name, schema, value) in parts(schema, row) {
        let start = out.len();
        out.extend(tag(name, schema));
        out.extend([0; 4]);
        let written = write_plain(schema, value, DecimalFormat::Base64, out);
        match u32::try_from(out.len() - start - 12) {
            Ok(length) if written.is_ok() => {
                out[start + 8..start + 12].copy_from_slice(&length.to_be_bytes());
            }
            _ => out.truncate(start),
        }
    }
    true
}

/// Returns false if `after` still lacks a value. `before` stays as it is, unless the last version has all that it requires.
pub(super) fn fill(event: &mut Datum, unsent: &UnsentValues, last: &[u8]) -> bool {
    let (Some(schema), Value::Struct(envelope)) = (&event.schema, &mut event.value) else {
        return false;
    };
    let (fields, mut stored) = (
        schema.fields()[AFTER].schema.fields(),
        Vec::from_iter(stored_fields(last)),
    );
    stored.sort_unstable_by_key(|it| it.0);
    let find = |Field { name, schema }: &Field| {
        let mut tags = [Some(&**schema), None].into_iter().map(|it| tag(name, it));
        let at = tags.find_map(|tag| stored.binary_search_by_key(&tag, |it| it.0).ok())?;
        read_typed(schema, stored[at].1).ok()
    };
    let old = Vec::from_iter(fields.iter().map(find));
    let mut is_whole = true;
    for &at in &unsent.unchanged {
        match (&old[at], &mut envelope[AFTER]) {
            // An unchanged large value is never null.
            (Some(value), Value::Struct(after)) if !value.is_null() => after[at] = value.clone(),
            _ => is_whole = false,
        }
    }
    if unsent.lacks_before {
        let or_added = |(value, Field { schema, .. }): (Option<Value>, &Field)| {
            value
                .or_else(|| schema.is_optional.then_some(Value::Null))
                .or_else(|| schema.default.clone())
        };
        if let Some(before) = old.into_iter().zip(fields).map(or_added).collect() {
            envelope[BEFORE] = Value::Struct(before);
        }
    }
    is_whole
}

/// Appends a number to the last field of a key or a row.
pub(super) fn number(fields: &mut Value, number: u64) {
    if let Value::Struct(values) = fields
        && let Some(Value::String(key)) = values.last_mut()
    {
        key.push_str(&number.to_string());
    }
}

/// The same for the rows of an event.
pub(super) fn number_rows(event: &mut Datum, copy: u64) {
    if let Value::Struct(envelope) = &mut event.value {
        for at in [BEFORE, AFTER] {
            number(&mut envelope[at], copy);
        }
    }
}

/// The fields of a struct, or of JSON without a schema.
fn parts<'a>(
    schema: Option<&'a Schema>,
    value: &'a Value,
) -> impl Iterator<Item = (&'a str, Option<&'a Schema>, &'a Value)> {
    let (values, entries) = match value {
        Value::Struct(values) => (&values[..], &[][..]),
        Value::Map(entries) => (&[][..], &entries[..]),
        _ => Default::default(),
    };
    let typed = schema.map_or(&[][..], Schema::fields).iter().zip(values);
    let plain = entries
        .iter()
        .filter_map(|(name, value)| Some((name.as_str()?, None, value)));
    typed
        .map(|(field, value)| (&*field.name, Some(&*field.schema), value))
        .chain(plain)
}

fn stored_fields(mut row: &[u8]) -> impl Iterator<Item = ([u8; 8], &[u8])> {
    std::iter::from_fn(move || {
        let tag = row.split_off(..8)?.try_into().ok()?;
        let length = u32::from_be_bytes(row.split_off(..4)?.try_into().ok()?);
        Some((tag, row.split_off(..length as usize)?))
    })
}

fn tag(name: &str, schema: Option<&Schema>) -> [u8; 8] {
    let hash = |text: Option<&str>| xxh3_64(text.unwrap_or_default().as_bytes());
    let of_type = schema.map_or(0, |it| {
        hash(it.name.as_deref()) ^ hash(it.parameter("scale")).rotate_left(1)
    });
    xxh3_64_with_seed(name.as_bytes(), of_type).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use mainstem_plugin::Kind;

    use super::*;

    fn event(row: &[(&str, Schema, Value)]) -> Datum {
        let fields = row
            .iter()
            .map(|(name, schema, _)| Field::new(*name, schema.clone()));
        let schema = Arc::new(Schema::new(Kind::Struct(fields.collect())).optional());
        let envelope = ["before", "after"].map(|name| Field::new(name, schema.clone()));
        let after = Value::Struct(row.iter().map(|it| it.2.clone()).collect());
        Datum::new(
            Schema::new(Kind::Struct(envelope.into())),
            Value::Struct(vec![Value::Null, after]),
        )
    }

    #[test]
    fn a_last_version_fills_only_the_fields_that_still_mean_the_same() {
        let body = |name, text: &str| {
            (
                name,
                Schema::new(Kind::String).optional(),
                Value::from(text),
            )
        };
        let number = |kind, value| ("n", Schema::new(kind), Value::Int(value));
        let price = |schema: Schema| ("price", schema, Value::Bytes(vec![5]));
        let mut last = Vec::new();
        assert!(encode(
            &event(&[
                body("body", "long"),
                number(Kind::Int32, 1),
                price(Schema::decimal(2))
            ]),
            &mut last
        ));
        let unsent = UnsentValues {
            old_key: None,
            lacks_before: true,
            unchanged: vec![0],
            is_repairable: true,
            copy_number: None,
        };
        let row = |values: &[Value]| Value::Struct(values.to_vec());
        for (fields, before, filled) in [
            (
                [body("body", "?"), number(Kind::Int64, 2)],
                row(&["long".into(), Value::Int(1)]),
                "long",
            ),
            (
                [body("body", "?"), body("added", "x")],
                row(&["long".into(), Value::Null]),
                "long",
            ),
            (
                [body("body", "?"), price(Schema::decimal(3))],
                Value::Null,
                "long",
            ),
            (
                [body("renamed", "?"), price(Schema::decimal(2))],
                row(&[Value::Null, Value::Bytes(vec![5])]),
                "?",
            ),
        ] {
            let mut update = event(&fields);
            assert_eq!(
                fill(&mut update, &unsent, &last),
                filled != "?",
                "{fields:?}"
            );
            assert_eq!(
                update.value,
                row(&[before, row(&[filled.into(), fields[1].2.clone()])]),
                "{fields:?}"
            );
        }
    }
}
