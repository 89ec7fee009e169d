//! Compatibility of the keywords that have no subschemas: types, enums, bounds and patterns.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use jsonschema::JsonType;
use serde_json::{Number, Value};

use super::graph::Simple;
use super::keywords::Keywords;
use crate::comparison::{Reasons, at, reason};

struct Bound {
    keyword: &'static str,
    applies_to: JsonType,
    /// How a stricter value compares to a looser one.
    stricter: Ordering,
    added: &'static str,
    tightened: &'static str,
}

macro_rules! bounds {
    ($($json_type:ident: $min:literal $min_error:literal, $max:literal $max_error:literal;)*) => {
        &[$(
            Bound {
                keyword: $min,
                applies_to: JsonType::$json_type,
                stricter: Ordering::Greater,
                added: concat!($min_error, "_ADDED"),
                tightened: concat!($min_error, "_INCREASED"),
            },
            Bound {
                keyword: $max,
                applies_to: JsonType::$json_type,
                stricter: Ordering::Less,
                added: concat!($max_error, "_ADDED"),
                tightened: concat!($max_error, "_DECREASED"),
            },
        )*]
    };
}

const BOUNDS: &[Bound] = bounds! {
    Number: "minimum" "MINIMUM", "maximum" "MAXIMUM";
    Number: "exclusiveMinimum" "EXCLUSIVE_MINIMUM", "exclusiveMaximum" "EXCLUSIVE_MAXIMUM";
    String: "minLength" "MIN_LENGTH", "maxLength" "MAX_LENGTH";
    Array: "minItems" "MIN_ITEMS", "maxItems" "MAX_ITEMS";
    Array: "minContains" "MIN_CONTAINS", "maxContains" "MAX_CONTAINS";
    Object: "minProperties" "MIN_PROPERTIES", "maxProperties" "MAX_PROPERTIES";
};

pub(super) fn types(reader: &Simple, writer: &Simple) -> Reasons {
    let Some(read) = reader.json_type else {
        return Reasons::new();
    };
    let (error_type, written) = match writer.json_type {
        Some(_) if writer.may_be(read) => return Reasons::new(),
        Some(JsonType::Number) if read == JsonType::Integer => ("TYPE_NARROWED", "number"),
        Some(written) => ("TYPE_CHANGED", written.as_str()),
        None => ("TYPE_CHANGED", "any type"),
    };
    reason(
        error_type,
        format!(
            "The reader expects {read}, but the writer allows {written}. Keep the type, or allow both"
        ),
    )
}

pub(super) fn values(reader: &Keywords, writer: &Simple) -> Reasons {
    let both = |keyword| (reader.value(keyword), writer.keywords.value(keyword));
    let mut reasons = at("enum", enums(both("enum")));
    let mut restrict = |keyword, error_type| {
        let text = match both(keyword) {
            (read, Value::Null) => format!("Only the reader has {keyword} {read}. Remove it"),
            (read, written) => format!(
                "The reader has {keyword} {read}, but the writer has {written}. Use {written}, or remove it"
            ),
        };
        reasons.extend(at(keyword, reason(error_type, text)));
    };
    for bound in BOUNDS
        .iter()
        .filter(|bound| writer.may_be(bound.applies_to))
    {
        match both(bound.keyword) {
            (Value::Number(_), Value::Null) => restrict(bound.keyword, bound.added),
            (Value::Number(read), Value::Number(written))
                if order(read, written) == Some(bound.stricter) =>
            {
                restrict(bound.keyword, bound.tightened);
            }
            _ => {}
        }
    }
    match both("multipleOf") {
        (read, written)
            if read.is_null() || !writer.may_be(JsonType::Number) || divides(read, written) => {}
        (_, Value::Null) => restrict("multipleOf", "MULTIPLE_OF_ADDED"),
        (read, written) if divides(written, read) => restrict("multipleOf", "MULTIPLE_OF_EXPANDED"),
        _ => restrict("multipleOf", "MULTIPLE_OF_CHANGED"),
    }
    if writer.may_be(JsonType::Array)
        && let (Value::Bool(true), Value::Null | Value::Bool(false)) = both("uniqueItems")
    {
        restrict("uniqueItems", "UNIQUE_ITEMS_ADDED");
    }
    if writer.may_be(JsonType::String) {
        match both("pattern") {
            (read, written) if read.is_null() || read == written => {}
            (_, Value::Null) => restrict("pattern", "PATTERN_ADDED"),
            _ => restrict("pattern", "PATTERN_CHANGED"),
        }
        for keyword in ["format", "contentEncoding", "contentMediaType"] {
            let (read, written) = both(keyword);
            if !read.is_null() && read != written {
                reasons.extend(changed(keyword));
            }
        }
    }
    reasons
}

pub(super) fn changed(keyword: &str) -> Reasons {
    let text = format!(
        "The keyword '{keyword}' changed. The registry has no rule for it, so every change counts as incompatible. Keep it as it is, or set the compatibility level to NONE"
    );
    at(keyword, reason("KEYWORD_CHANGED", text))
}

fn enums((reader, writer): (&Value, &Value)) -> Reasons {
    let texts = |list: &Value| {
        Some(BTreeSet::from_iter(
            list.as_array()?.iter().map(Value::to_string),
        ))
    };
    match (texts(reader), texts(writer)) {
        (Some(_), None) => reason(
            "ENUM_ARRAY_NARROWED",
            "Only the reader lists the allowed values. Remove enum or const",
        ),
        (Some(read), Some(written)) if !written.is_subset(&read) => {
            let error_type = if read.is_subset(&written) {
                "ENUM_ARRAY_NARROWED"
            } else {
                "ENUM_ARRAY_CHANGED"
            };
            let missing: Vec<_> = written.difference(&read).map(String::as_str).collect();
            reason(
                error_type,
                format!(
                    "The reader lacks the values [{}]. Add them",
                    missing.join(", ")
                ),
            )
        }
        _ => Reasons::new(),
    }
}

/// Exact for integers above 2^53, too.
fn order(left: &Number, right: &Number) -> Option<Ordering> {
    match (left.as_i128(), right.as_i128()) {
        (Some(left), Some(right)) => Some(left.cmp(&right)),
        _ => left.as_f64().partial_cmp(&right.as_f64()),
    }
}

/// Allows for rounding: 0.3 / 0.1 isn't exactly 3 in binary.
fn divides(divisor: &Value, multiple: &Value) -> bool {
    let (Some(divisor), Some(multiple)) = (divisor.as_f64(), multiple.as_f64()) else {
        return false;
    };
    let quotient = multiple / divisor;
    (quotient - quotient.round()).abs() <= quotient * 2.0 * f64::EPSILON
}
