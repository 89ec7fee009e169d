//! Rewrites common spellings that the drafts forbid, but validators in Java or Python accept.
//!
//! Other registries hold such schemas, and their records must stay readable. The stored text never changes.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::Value;

/// What a URI's fragment can't contain. Generators write type names such as `Page<User>` there.
const NOT_IN_FRAGMENT: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b']')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// A copy with the same meaning, in the standard's spelling.
pub(super) fn standardized(schema: &Value) -> Value {
    let mut copy = schema.clone();
    rewrite(&mut copy);
    copy
}

/// The parser has already bounded the depth.
fn rewrite(schema: &mut Value) {
    let keywords = match schema {
        Value::Object(keywords) => keywords,
        Value::Array(schemas) => return schemas.iter_mut().for_each(rewrite),
        _ => return,
    };
    keywords.retain(|keyword, value| match keyword.as_str() {
        "examples" => value.is_array(),
        "required" => !value.as_array().is_some_and(Vec::is_empty),
        _ => true,
    });
    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("pattern", Value::String(text)) => *text = pattern(text),
            ("$ref", Value::String(target)) => {
                if let Some((document, fragment)) = target.split_once('#') {
                    let fragment = utf8_percent_encode(fragment, NOT_IN_FRAGMENT);
                    *target = format!("{document}#{fragment}");
                }
            }
            (
                "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies"
                | "dependentSchemas",
                Value::Object(named),
            ) => named.values_mut().for_each(rewrite),
            (
                "allOf"
                | "anyOf"
                | "oneOf"
                | "not"
                | "if"
                | "then"
                | "else"
                | "items"
                | "prefixItems"
                | "additionalItems"
                | "unevaluatedItems"
                | "contains"
                | "additionalProperties"
                | "unevaluatedProperties"
                | "propertyNames",
                schemas,
            ) => rewrite(schemas),
            _ => {}
        }
    }
}

/// Translates the anchors `\A` and `\z`, and the hyphen in `[\w-.]`, which isn't a range.
fn pattern(text: &str) -> String {
    let (mut out, mut is_in_class) = (String::new(), false);
    let mut chars = text.chars().peekable();
    while let Some(first) = chars.next() {
        match chars.next_if(|_| first == '\\') {
            Some('A') if !is_in_class => out.push('^'),
            Some('z') if !is_in_class => out.push('$'),
            Some(escaped) => {
                out.extend([first, escaped]);
                if is_in_class && "dDsSwW".contains(escaped) && chars.next_if_eq(&'-').is_some() {
                    out.push_str("\\-");
                }
            }
            None => {
                is_in_class = first == '[' || (is_in_class && first != ']');
                out.push(first);
            }
        }
    }
    out
}
