//! Functions on texts and arrays that only `rewrite.rs` and `tables.sql` call. They also take a NULL without a type, which `empty.rs` leaves.

use pgwire::api::Type;
use serde_json::{Value, json};

use super::Facts;
use super::function::Definition;

pub(super) static FUNCTIONS: &[Definition] = &[
    ("like_escape", Type::TEXT, with_backslashes),
    ("pg_concat", Type::TEXT_ARRAY, |_, it| {
        let arrays = it.as_array()?.iter().filter_map(Value::as_array);
        Some(arrays.flatten().map(Value::as_str).collect())
    }),
    ("pg_has_element", Type::BOOL, |_, it| {
        Some(it[0].as_array()?.contains(&it[1]).into())
    }),
    ("pg_zeros", Type::INT4_ARRAY, |_, it| {
        Some(vec![0; it[0].as_array()?.len()].into())
    }),
    ("pg_subscripts", Type::INT4_ARRAY, |_, it| {
        Some((1..=it[0].as_array()?.len()).collect())
    }),
    ("pg_numbered", Type::RECORD_ARRAY, |_, it| {
        let pairs = it[0].as_array()?.iter().zip(1..);
        Some(pairs.map(|(x, n)| json!({"x": x, "n": n})).collect())
    }),
];

/// Respells a pattern of `LIKE` that has another escape character.
fn with_backslashes(_: &Facts, arguments: &Value) -> Option<Value> {
    let (mut rest, escape) = (arguments[0].as_str()?.chars(), arguments[1].as_str()?);
    let mut pattern = String::new();
    while let Some(next) = rest.next() {
        match next {
            _ if escape.starts_with(next) => pattern.extend(['\\', rest.next()?]),
            '\\' => pattern.extend([next, next]),
            _ => pattern.push(next),
        }
    }
    Some(pattern.into())
}
