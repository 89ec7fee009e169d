//! Functions on texts and arrays, in the forms that catalog queries use. They also take a NULL without a type, which `empty.rs` leaves.

use pgwire::api::Type;
use serde_json::{Value, json};

use super::Facts;
use super::function::Definition;
use super::ids::{name_parts, quote};
use crate::limits::FUNCTION_BYTES_MAX;

/// A call of one of these doesn't make a query one of the catalog.
pub(super) static FUNCTIONS: &[Definition] = &[
    ("array_to_string", Type::TEXT, joined),
    ("array_lower", Type::INT4, |_, it| {
        it[0].as_array()?.first().map(|_| json!(1))
    }),
    ("array_upper array_length", Type::INT4, |_, it| {
        Some(it[0].as_array().filter(|it| !it.is_empty())?.len().into())
    }),
    ("string_to_array", Type::TEXT_ARRAY, |_, it| {
        let text = it[0].as_str()?;
        let parts = text.split(it[1].as_str()?).filter(|_| !text.is_empty());
        Some(
            parts
                .take(FUNCTION_BYTES_MAX / size_of::<Value>())
                .collect(),
        )
    }),
    ("parse_ident", Type::TEXT_ARRAY, |_, it| {
        Some(name_parts(it[0].as_str()?)?.into())
    }),
    ("quote_literal", Type::TEXT, |_, it| {
        Some(literal(&text(&it[0])?).into())
    }),
    ("format", Type::TEXT, formatted),
    // Only `rewrite.rs` and `tables.sql` call the others.
    ("like_escape", Type::TEXT, with_backslashes),
    ("pg_concat", Type::TEXT_ARRAY, |_, it| {
        let arrays = it.as_array()?.iter().filter_map(Value::as_array);
        Some(arrays.flatten().map(text).collect())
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

fn text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text.clone()),
        other => Some(other.to_string()),
    }
}

fn literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    let escaped = text.replace('\'', "''").replace('\\', "\\\\");
    format!("{prefix}'{escaped}'")
}

fn formatted(_: &Facts, arguments: &Value) -> Option<Value> {
    let mut rest = arguments[0].as_str()?.chars();
    let mut values = arguments.as_array()?.iter().skip(1).map(text);
    let mut out = String::new();
    while let Some(next) = rest.next() {
        if next != '%' {
            out.push(next);
            continue;
        }
        out += &match rest.next()? {
            '%' => "%".to_owned(),
            's' => values.next()?.unwrap_or_default(),
            'I' => quote(&values.next()??),
            'L' => values.next()?.map_or("NULL".to_owned(), |it| literal(&it)),
            _ => return None,
        };
    }
    Some(out.into())
}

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

/// It stops above the limit, which the caller then reports.
fn joined(_: &Facts, arguments: &Value) -> Option<Value> {
    let mut text = String::new();
    for (at, element) in arguments[0]
        .as_array()?
        .iter()
        .filter(|it| !it.is_null())
        .enumerate()
    {
        if text.len() <= FUNCTION_BYTES_MAX {
            text += if at > 0 { arguments[1].as_str()? } else { "" };
            text += &element
                .as_str()
                .map_or_else(|| element.to_string(), str::to_owned);
        }
    }
    Some(text.into())
}
