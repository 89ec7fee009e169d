//! PostgreSQL's literals for the values that travel as JSON: arrays without a schema, and `hstore`. Also those of pgvector.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

/// The deepest array that PostgreSQL stores.
const DIMENSIONS_MAX: usize = 6;

/// Chooses how a column of this type gets JSON. The function returns `None` for a text that stays as it is.
pub(super) fn reader(data_type: &str) -> fn(&str) -> Option<String> {
    match data_type.rsplit('.').next().unwrap_or_default() {
        "hstore" => hstore,
        "json[]" | "jsonb[]" => documents,
        _ if data_type.ends_with("[]") => |json| array(json, DIMENSIONS_MAX),
        name if matches!(name.split('(').next(), Some("vector" | "halfvec")) => vector,
        _ => |_| None,
    }
}

/// Example: `{"a":"x","b":null}` becomes `"a"=>"x","b"=>NULL`.
fn hstore(json: &str) -> Option<String> {
    let entries: BTreeMap<String, Option<String>> = serde_json::from_str(json).ok()?;
    let entries = entries.iter().map(|(key, value)| {
        let value = value.as_deref().map_or("NULL".to_owned(), quote);
        format!("{}=>{value}", quote(key))
    });
    // The space keeps an empty `hstore` apart from a text that wasn't converted.
    Some(Vec::from_iter(entries).join(",") + " ")
}

/// Example: `[["a",null],[1.50,true]]` becomes `{{"a",NULL},{"1.50","true"}}`.
fn array(json: &str, dimensions: usize) -> Option<String> {
    items(json, |item| match item.as_bytes() {
        [b'[', ..] if dimensions > 1 => array(item, dimensions - 1),
        [b'[', ..] => None,
        [b'"', ..] => Some(quote(&serde_json::from_str::<String>(item).ok()?)),
        _ => Some(quote(item)),
    })
}

/// pgvector reads JSON, but not the literal of an array: `{"1.5","2"}` becomes `[1.5,2]`. It refuses NULL, NaN and another length itself.
fn vector(literal: &str) -> Option<String> {
    let items = literal.strip_prefix('{')?.strip_suffix('}')?;
    Some(format!("[{}]", items.replace('"', "")))
}

/// Each item stays JSON.
fn documents(json: &str) -> Option<String> {
    items(json, |item| Some(quote(item)))
}

fn items(json: &str, literal: impl Fn(&str) -> Option<String>) -> Option<String> {
    let items: Vec<Option<&RawValue>> = serde_json::from_str(json).ok()?;
    let items = items.into_iter().map(|item| match item {
        Some(item) => literal(item.get()),
        None => Some("NULL".to_owned()),
    });
    Some(format!(
        "{{{}}}",
        items.collect::<Option<Vec<_>>>()?.join(",")
    ))
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    #[test]
    fn json_becomes_the_literal_of_its_column() {
        #[rustfmt::skip]
        let cases = [
            ("text[]", r#"["a,\"b\\","NULL",null]"#, Some(r#"{"a,\"b\\","NULL",NULL}"#)),
            ("numeric(30,2)[]", "[[1.50],[9007199254740993]]", Some(r#"{{"1.50"},{"9007199254740993"}}"#)),
            ("integer[]", "[]", Some("{}")),
            ("jsonb[]", r#"["a",[1]]"#, Some(r#"{"\"a\"","[1]"}"#)),
            ("public.hstore", r#"{"a":null}"#, Some(r#""a"=>NULL "#)),
            ("integer[]", "[0:1]={1,2}", None),
            ("integer[]", "[[[[[[[1]]]]]]]", None),
            ("text[]", r#"[{"a":1},1.10]"#, Some(r#"{"{\"a\":1}","1.10"}"#)),
            ("text", "[1]", None),
            ("extensions.vector(2)", r#"{"1.5","-2e-9"}"#, Some("[1.5,-2e-9]")),
            ("halfvec", "[1.5,2]", None),
        ];
        for (data_type, json, expected) in cases {
            let found = super::reader(data_type)(json);
            assert_eq!(found.as_deref(), expected, "{json}");
        }
    }
}
