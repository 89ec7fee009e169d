//! Arrays and `hstore`.

use std::sync::Arc;

use mainstem_plugin::{Config, Kind, Schema, Value};
use mainstem_rows::scalar::array::{has_shape, items, split};
use serde_json::Value as Json;

use super::{Mapping, debezium, map_to};

/// The type of a column doesn't fix the dimensions of its values, so all arrays become flat.
pub fn array(mut element: Mapping, delimiter: char) -> Mapping {
    let item_loss = element.loss.take();
    let loss = move |text: &str| {
        if has_shape(text) {
            return Some("an array lost its dimensions or its bounds. Use a column of type jsonb");
        }
        let loss = item_loss.as_ref()?;
        items(text, delimiter)?
            .iter()
            .flatten()
            .find_map(|item| loss(item))
    };
    let schema = Schema::new(Kind::Array(Arc::new(element.schema.clone().optional())));
    Mapping::of(schema, "{}", move |text| {
        let items = items(text, delimiter)?.into_iter();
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
