//! Gives a JSON document a schema, by Debezium's rules: objects become structs, and everything is optional.

use std::collections::HashMap;

use mainstem_plugin::{Field, Kind, Schema, Value};
use mainstem_stdx::float::parse_exact;

use crate::json::read_plain;
use crate::limits::EXPANSION_BYTES_MAX;
use crate::number;

/// Nulls and empty arrays show no type. Their fields are left out, or get a fixed type.
#[derive(Clone, Copy)]
pub struct Expansion {
    pub keeps_nulls: bool,
    pub keeps_empty_arrays: bool,
}

impl Expansion {
    /// `None` unless the text is an object that one schema can describe. `{"a":[1,"x"]}` isn't.
    pub fn expand(self, name: &str, text: &str) -> Option<(Schema, Value)> {
        let document @ Value::Map(_) = read_plain(text.as_bytes()).ok()? else {
            return None;
        };
        let mut budget = EXPANSION_BYTES_MAX;
        let schema = self.infer(name, &[&document], &mut budget)?;
        let value = fit(&schema, document, &mut budget)?;
        Some((schema, value))
    }

    /// The schema for all values at one place, such as the items of an array. `None` if they show no type.
    fn infer(self, name: &str, values: &[&Value], budget: &mut usize) -> Option<Schema> {
        let is_wide = |value: &&Value| {
            value
                .as_int()
                .is_some_and(|number| i32::try_from(number).is_err())
        };
        let long = || values.iter().filter_map(|value| number::long(None, value));
        let kind = match values.iter().find(|value| !value.is_null()) {
            None if values.is_empty() => self.keeps_empty_arrays.then_some(Kind::String)?,
            None => self.keeps_nulls.then_some(Kind::Bytes)?,
            Some(Value::Boolean(_)) => Kind::Boolean,
            // Text keeps the digits that a double would lose.
            Some(_) if long().any(|text| parse_exact::<f64>(text).is_none()) => Kind::String,
            Some(_) if long().next().is_some() => Kind::Float64,
            Some(_) if values.iter().any(|value| matches!(value, Value::Float(_))) => Kind::Float64,
            Some(Value::Int(_)) if values.iter().any(is_wide) => Kind::Int64,
            Some(Value::Int(_)) => Kind::Int32,
            Some(Value::Array(_)) => {
                let items = values.iter().flat_map(|value| match value {
                    Value::Array(items) => items.as_slice(),
                    Value::Null => &[],
                    // It shows a type, so that `fit` refuses the field instead of leaving it out.
                    other => std::slice::from_ref(*other),
                });
                Kind::Array(self.infer(name, &Vec::from_iter(items), budget)?.into())
            }
            Some(Value::Map(_)) => {
                let fields = members(values).into_iter().filter_map(|(field, values)| {
                    // Once the budget is used up, `fit` fails.
                    spend(budget, name.len() + size_of::<Schema>())?;
                    Some(Field::new(
                        field,
                        self.infer(&format!("{name}.{field}"), &values, budget)?,
                    ))
                });
                return Some(
                    Schema::new(Kind::Struct(fields.collect()))
                        .named(name)
                        .optional(),
                );
            }
            Some(_) => Kind::String,
        };
        Some(Schema::new(kind).optional())
    }
}

/// The values of each name in these objects, in the order in which the names first appear.
fn members<'a>(objects: &[&'a Value]) -> Vec<(&'a str, Vec<&'a Value>)> {
    let (mut members, mut indexes) = (Vec::new(), HashMap::new());
    for object in objects {
        let Value::Map(entries) = object else {
            continue;
        };
        for (key, value) in entries {
            let name = key.as_str().unwrap_or_default();
            let index = *indexes.entry(name).or_insert(members.len());
            match members.get_mut(index) {
                None => members.push((name, vec![value])),
                Some((_, values)) => values.push(value),
            }
        }
    }
    members
}

fn fit(schema: &Schema, value: Value, budget: &mut usize) -> Option<Value> {
    spend(budget, size_of::<Value>())?;
    if let Some(text) = number::long(None, &value) {
        return match schema.kind {
            Kind::Float64 => parse_exact::<f64>(text).map(Value::Float),
            Kind::String => Some(text.into()),
            _ => None,
        };
    }
    match (&schema.kind, value) {
        (Kind::Struct(fields), Value::Map(mut entries)) => {
            let mut by_name: HashMap<_, _> = entries
                .iter_mut()
                .map(|(key, value)| (key.as_str(), std::mem::take(value)))
                .collect();
            let values = fields.iter().map(|field| {
                let value = by_name.remove(&Some(field.name.as_str()));
                fit(&field.schema, value.unwrap_or_default(), budget)
            });
            values.collect::<Option<_>>().map(Value::Struct)
        }
        (Kind::Array(schema), Value::Array(items)) => {
            let items = items.into_iter().map(|item| fit(schema, item, budget));
            items.collect::<Option<_>>().map(Value::Array)
        }
        (Kind::Float64, Value::Int(number)) => Some(Value::Float(number as f64)),
        (_, value @ Value::Null)
        | (Kind::Boolean, value @ Value::Boolean(_))
        | (Kind::Int32 | Kind::Int64, value @ Value::Int(_))
        | (Kind::Float64, value @ Value::Float(_))
        | (Kind::String, value @ Value::String(_)) => Some(value),
        _ => None,
    }
}

fn spend(budget: &mut usize, bytes: usize) -> Option<()> {
    *budget = budget.saturating_sub(bytes);
    (*budget > 0).then_some(())
}
