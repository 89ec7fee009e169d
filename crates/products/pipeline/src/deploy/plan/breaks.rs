//! Lists the ways in which a new version of a schema can break its readers and writers.

use std::collections::BTreeMap;

use mainstem_schema::{Incompatibility, Schema};
use mainstem_sql::schema_fields;

pub(super) struct Break {
    pub change: String,
    /// The field at the top level, if the change is within one.
    pub field: Option<String>,
    /// Code for the old version may fail on new records.
    pub hurts_readers: bool,
    /// Records of the old version may not fit the new one.
    pub hurts_writers: bool,
}

pub(super) fn between(old: &Schema, new: &Schema) -> Vec<Break> {
    let mut breaks = of_columns(old, new);
    let columns = breaks.len();
    for (reader, writer, is_forward) in [(old, new, true), (new, old, false)] {
        for problem in reader.can_read(writer) {
            let path = field_path(reader, &problem);
            let mut known = breaks[..columns].iter_mut();
            if let Some(known) = known.find(|known| known.field.as_ref() == path.first()) {
                known.hurts_writers |= !is_forward;
                continue;
            }
            let place = match path.is_empty() {
                true => problem.path,
                false => format!("field {}", path.join(".")),
            };
            let effect = match is_forward {
                true => "the old version can't read new records",
                false => "the new version can't read old records",
            };
            breaks.push(Break {
                change: format!("{place}: {effect}: {}", problem.description),
                field: path.into_iter().next(),
                hurts_readers: is_forward,
                hurts_writers: !is_forward,
            });
        }
    }
    breaks
}

/// The fields at the top level that are removed, or whose columns get another type.
fn of_columns(old: &Schema, new: &Schema) -> Vec<Break> {
    let after = BTreeMap::from_iter(schema_fields(new));
    let changed = schema_fields(old)
        .into_iter()
        .filter_map(|(field, before)| {
            let change = match after.get(&field) {
                None => format!("field {field} is removed"),
                Some(after) if *after != before => {
                    format!("field {field} changes from {before} to {after}")
                }
                Some(_) => return None,
            };
            Some(Break {
                change,
                field: Some(field),
                hurts_readers: true,
                hurts_writers: false,
            })
        });
    changed.collect()
}

/// Example: `addr` and `city` for `#/properties/addr/properties/city`. Avro's paths have numbers, so only the first name is looked up.
fn field_path(reader: &Schema, problem: &Incompatibility) -> Vec<String> {
    let (mut steps, mut names) = (problem.path.split('/'), Vec::new());
    while let Some(step) = steps.next() {
        match (reader, step) {
            (Schema::Json(_), "properties" | "required") => {
                names.extend(steps.next().map(str::to_owned));
            }
            (Schema::Avro(_), "fields") => {
                let index = steps.next().and_then(|index| index.parse().ok());
                let field = index.and_then(|index| schema_fields(reader).into_iter().nth(index));
                return Vec::from_iter(field.map(|(name, _)| name));
            }
            _ => {}
        }
    }
    names
}
