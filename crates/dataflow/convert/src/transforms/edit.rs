//! The frame of transforms that replace single values: named fields, or the whole key or value. Nulls stay null.

use std::sync::Arc;

use mainstem_plugin::{Config, Part, Schema, Value};

use super::error::Result;
use super::row::{self, Row, part_of};
use super::{Built, REPLACE_NULL, change};
use crate::cache::SchemaCache;

pub trait Edit: 'static {
    fn schema(&self, old: &Schema) -> Result<Schema>;

    /// `old` isn't null.
    fn value(&self, schema: Option<&Schema>, old: &Value) -> Result<Value>;
}

pub fn whole(part: Part, edit: impl Edit) -> Built {
    let mut schemas = SchemaCache::default();
    change(move |record| {
        let datum = part_of(record, part);
        apply(&edit, datum.schema.as_deref(), &mut datum.value)?;
        if let Some(schema) = &mut datum.schema {
            *schema = schemas
                .get_or_try(schema, || edit.schema(schema).map(Arc::new))?
                .clone();
        }
        Ok(())
    })
}

/// As in Kafka, a field that the schema lacks is skipped, and a field that a map lacks is added as null.
pub fn fields(config: &Config, part: Part, edits: Vec<(String, impl Edit)>) -> Built {
    let replaces_null = config.boolean(REPLACE_NULL.name);
    let mut plans = SchemaCache::default();
    change(move |record| {
        match Row::of(part_of(record, part), replaces_null)? {
            Row::Null => {}
            Row::Map(entries) => {
                for (name, edit) in &edits {
                    apply(edit, None, row::entry(entries, name))
                        .map_err(|cause| cause.within(name))?;
                }
            }
            Row::Struct(schema, values) => {
                let plan = plans.get_or_try(schema, || plan(schema, &edits))?;
                for &(field, edit) in &plan.steps {
                    let (name, edit) = &edits[edit];
                    apply(
                        edit,
                        Some(&schema.fields()[field].schema),
                        &mut values[field],
                    )
                    .map_err(|cause| cause.within(name))?;
                }
                *schema = plan.schema.clone();
            }
        }
        Ok(())
    })
}

struct Plan {
    schema: Arc<Schema>,
    /// The index of a field, and that of its edit.
    steps: Vec<(usize, usize)>,
}

fn plan(old: &Schema, edits: &[(String, impl Edit)]) -> Result<Plan> {
    let (mut fields, mut steps) = (old.fields().to_vec(), Vec::new());
    for (index, field) in fields.iter_mut().enumerate() {
        if let Some(edit) = edits.iter().rposition(|(name, _)| *name == field.name) {
            let schema = edits[edit].1.schema(&field.schema);
            field.schema = schema.map_err(|cause| cause.within(&field.name))?.into();
            steps.push((index, edit));
        }
    }
    let schema = Arc::new(Schema {
        is_optional: old.is_optional,
        ..row::with_fields(old, fields)?
    });
    Ok(Plan { schema, steps })
}

pub fn apply(edit: &impl Edit, schema: Option<&Schema>, value: &mut Value) -> Result {
    if !value.is_null() {
        *value = edit.value(schema, value)?;
    }
    Ok(())
}
