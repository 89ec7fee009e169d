//! Arrays and `hstore`.

use std::borrow::Cow;
use std::sync::Arc;

use mainstem_plugin::{Config, Kind, Schema, Value};
use serde_json::Value as Json;

use super::{Mapping, debezium, map_to};

/// The type of a column doesn't fix the dimensions of its values, so all arrays become flat.
pub fn array(mut element: Mapping, delimiter: char) -> Mapping {
    let item_loss = element.loss.take();
    let loss = move |text: &str| {
        if text.starts_with('[') || text.starts_with("{{") {
            return Some("an array lost its dimensions or its bounds. Use a column of type jsonb");
        }
        let loss = item_loss.as_ref()?;
        let items = split(text, &['{', '}', delimiter])?;
        items.iter().flatten().find_map(|item| loss(item))
    };
    let schema = Schema::new(Kind::Array(Arc::new(element.schema.clone().optional())));
    Mapping::of(schema, "{}", move |text| {
        // Bounds may come first: `[0:1]={4,5}`.
        let items = split(text.split_once('{')?.1, &['{', '}', delimiter])?.into_iter();
        let values = items.map(|item| item.map_or(Some(Value::Null), |text| element.parse(&text)));
        values.collect::<Option<_>>().map(Value::Array)
    })
    .with_loss(loss)
}

pub fn hstore(config: &Config) -> Mapping {
    let is_map = config.text("hstore.handling.mode") == "map";
    let schema = match is_map {
        true => Schema::new(map_to(Schema::new(Kind::String).optional())),
        false => debezium(Kind::String, "data.Json"),
    };
    let parse = move |text: &str| {
        let items = split(text, &['=', '>', ',', ' '])?;
        let pairs = items.as_chunks().0.iter();
        let pairs =
            pairs.map(|[key, value]| (key.as_deref().unwrap_or_default(), value.as_deref()));
        Some(match is_map {
            true => Value::Map(
                pairs
                    .map(|(key, value)| (key.into(), value.map_or(Value::Null, Value::from)))
                    .collect(),
            ),
            false => Value::String(Json::from_iter(pairs).to_string()),
        })
    };
    Mapping {
        is_hstore: true,
        ..Mapping::of(schema, "", parse)
    }
}

/// The items between punctuation. They may have quotes and backslashes. A bare `NULL` is `None`.
fn split<'a>(mut text: &'a str, punctuation: &[char]) -> Option<Vec<Option<Cow<'a, str>>>> {
    let mut items = Vec::new();
    loop {
        text = text.trim_start_matches(punctuation);
        let mut characters = text.chars();
        match characters.next() {
            None => return Some(items),
            Some('"') => {
                let mut item = String::new();
                loop {
                    match characters.next()? {
                        '"' => break,
                        '\\' => item.push(characters.next()?),
                        other => item.push(other),
                    }
                }
                items.push(Some(item.into()));
                text = characters.as_str();
            }
            Some(_) => {
                let (item, rest) = text.split_once(punctuation).unwrap_or((text, ""));
                items.push((item != "NULL").then(|| item.into()));
                text = rest;
            }
        }
    }
}
