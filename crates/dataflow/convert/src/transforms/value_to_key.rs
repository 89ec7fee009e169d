//! Builds the key from fields of the value.

use std::sync::Arc;

use mainstem_plugin::{
    Config, Datum, Field, Kind, OptionDef, OptionType, Part, Plugin, Schema, Transform, Value,
};

use super::error::{Result, TransformError};
use super::path::{Path, SYNTAX};
use super::{Built, REPLACE_NULL, change, names, row};
use crate::cache::SchemaCache;

pub const PLUGIN: Plugin<dyn Transform> = Plugin {
    class: "org.apache.kafka.connect.transforms.ValueToKey",
    summary: "Replaces the key by a struct with fields of the value.",
    has_parts: false,
    options: &[
        OptionDef::required("fields", OptionType::List, "The fields of the new key."),
        SYNTAX,
        REPLACE_NULL,
    ],
    new,
};

fn new(config: &Config, _: Part) -> Built {
    let names = names(config, "fields")?;
    let paths = names.iter().map(|name| Path::parse(config, "fields", name));
    let mut paths = paths.collect::<Result<Vec<_>, _>>()?;
    let map_order = hash_order(&names);
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let value = &mut record.value;
        record.key = match &value.schema {
            _ if value.value.is_null() => return Err(TransformError::Null),
            Some(schema) => {
                let schema = schemas.get_or_try(schema, || key_schema(schema, &names, &paths))?;
                let values = paths.iter_mut().map(|path| Ok(path.copy(value)?.value));
                Datum::new(
                    schema.clone(),
                    Value::Struct(values.collect::<Result<_>>()?),
                )
            }
            None => {
                let entries = map_order.iter().map(|&index| {
                    Ok((
                        names[index].as_str().into(),
                        paths[index].copy(value)?.value,
                    ))
                });
                Datum::schemaless(Value::Map(entries.collect::<Result<_>>()?))
            }
        };
        Ok(())
    })
}

fn key_schema(value: &Arc<Schema>, names: &[String], paths: &[Path]) -> Result<Arc<Schema>> {
    let fields = names
        .iter()
        .zip(paths)
        .map(|(name, path)| Ok(Field::new(name, path.schema(value)?)));
    let unnamed = Schema::new(Kind::Struct(Vec::new()));
    row::with_fields(&unnamed, fields.collect::<Result<_>>()?).map(Arc::new)
}

/// The order of names in Java's `HashMap`. Another order would give the key other bytes, and so another partition.
fn hash_order(names: &[String]) -> Vec<usize> {
    let buckets = (names.len() * 4).div_ceil(3).next_power_of_two();
    let mut order = Vec::from_iter(0..names.len());
    order.sort_by_key(|index| {
        let units = names[*index].encode_utf16().map(u32::from);
        let hash = units.fold(0_u32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit));
        (hash ^ (hash >> 16)) as usize % buckets
    });
    order
}
