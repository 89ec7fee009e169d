//! Debezium's change event: an envelope with the fields `before`, `after`, `source` and `op`.

use std::sync::Arc;

use mainstem_plugin::{Config, Datum, Field, InvalidOption, Schema, Value};

use super::path::Place;
use super::row;

/// Debezium checks the name of the schema. Without a schema, the fields decide.
/// The Protobuf converter drops the package, so the name may have none.
pub fn is_change_event(datum: &Datum) -> bool {
    match &datum.schema {
        Some(schema) => schema
            .name
            .as_ref()
            .is_some_and(|name| name.rsplit('.').next() == Some("Envelope")),
        None => ["before", "after", "source", "op"]
            .iter()
            .all(|name| row::get(&datum.value, name).is_some()),
    }
}

/// A part of the envelope that the user wants to keep, such as `op`, `table` or `source.ts_ms:committed`.
pub struct Extra {
    pub name: String,
    path: Vec<String>,
}

impl Extra {
    /// Reads the list in `option`, and its prefix.
    pub fn list(config: &Config, option: &str) -> Result<Vec<Self>, InvalidOption> {
        let prefix = config.text(&format!("{option}.prefix"));
        let extras = config.list(option).into_iter().map(|item| {
            Self::parse(prefix, item).ok_or_else(|| {
                InvalidOption::new(
                    option,
                    format!("expected [STRUCT.]FIELD[:NAME], not {item}"),
                )
            })
        });
        extras.collect()
    }

    fn parse(prefix: &str, item: &str) -> Option<Self> {
        let (path, name) = match Vec::from_iter(item.split(':'))[..] {
            [path] => (path, path.replace('.', "_")),
            [path, name] => (path, name.to_owned()),
            _ => return None,
        };
        let path: &[&str] = match Vec::from_iter(path.split('.'))[..] {
            ["op" | "ts_ms" | "ts_us" | "ts_ns"] => &[path],
            ["id" | "total_order" | "data_collection_order"] => &["transaction", path],
            [_] => &["source", path],
            [parent, field] => &[parent, field],
            _ => return None,
        };
        Some(Self {
            name: format!("{prefix}{name}"),
            path: path.iter().map(ToString::to_string).collect(),
        })
    }

    pub fn is_operation(&self) -> bool {
        self.path == ["op"]
    }

    /// If the struct lacks the field, the envelope itself may have it.
    fn paths(&self) -> impl Iterator<Item = &[String]> {
        (0..self.path.len()).map(|skipped| &self.path[skipped..])
    }

    /// The new field, and where its value is.
    pub fn in_schema(&self, envelope: &Arc<Schema>) -> Option<(Field, Place)> {
        let place = self
            .paths()
            .find_map(|path| Place::find(envelope, path).ok())?;
        let schema = Schema {
            default: None,
            ..Schema::clone(&place.schema).optional()
        };
        Some((Field::new(&self.name, schema), place))
    }

    pub fn in_map(&self, envelope: &Value) -> Value {
        let follow = |path: &[String]| {
            path.iter()
                .try_fold(envelope, |map, name| row::get(map, name))
        };
        self.paths().find_map(follow).cloned().unwrap_or_default()
    }
}
