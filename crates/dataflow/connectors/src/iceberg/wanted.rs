//! The columns that the changes of a commit need.

use arrow_schema::{DataType, Field, Schema, TimeUnit};
use mainstem_plugin::{BadRecord, Value};
use mainstem_sinks::{ColumnNames, INFERRED, Misnamed, PartitionField};

use super::change::{Action, Change};
use super::limits::COLUMNS_MAX;
use crate::columns;

/// The fields of the rows, then the id columns that only the records' keys have.
pub(super) fn columns(changes: &[&Change], id_columns: &[String]) -> Schema {
    let puts = changes.iter().filter(|change| change.action == Action::Put);
    let rows = Vec::from_iter(puts.map(|change| &change.row));
    let schema = columns::schema(&rows);
    let is_declared = rows.iter().all(|row| matches!(row.value, Value::Struct(_)));
    let own = schema
        .fields()
        .iter()
        .map(|field| marked((**field).clone(), is_declared));
    let missing = id_columns
        .iter()
        .filter(|name| schema.fields().find(name).is_none());
    let of_keys = missing.filter_map(|name| {
        let id = changes
            .iter()
            .rev()
            .find_map(|change| change.id(name, id_columns))?;
        Some(marked(
            Field::new(name, columns::data_type(id)?, true),
            id.schema.is_some(),
        ))
    });
    Schema::new(Vec::from_iter(own.chain(of_keys)))
}

/// Like [`columns()`], or the indexes of the changes whose new columns the table can't get. Of two similar names, the first one wins.
pub(super) fn admitted(
    table: &Schema,
    changes: &[&Change],
    id_columns: &[String],
) -> Result<Schema, Vec<(usize, BadRecord)>> {
    let (all, mut names) = (columns(changes, id_columns), ColumnNames::of(table));
    let Err(cause) = names.add(&all, &mut 0, COLUMNS_MAX) else {
        return Ok(all);
    };
    let refusal = |cause: &Misnamed| {
        BadRecord::new(format!(
            "{cause}; rename or drop the field with the transform ReplaceField"
        ))
    };
    let (mut added, mut refused) = (0, Vec::new());
    for (at, change) in changes.iter().enumerate() {
        let own = names.add(&columns(&[change], id_columns), &mut added, COLUMNS_MAX);
        refused.extend(own.err().map(|cause| (at, refusal(&cause))));
    }
    // Without a refusal, the commit would store the positions and no rows.
    if refused.is_empty() {
        refused.extend((0..changes.len()).map(|at| (at, refusal(&cause))));
    }
    Err(refused)
}

fn marked(field: Field, is_declared: bool) -> Field {
    match is_declared {
        true => field,
        false => field.with_metadata([(INFERRED.to_owned(), String::new())].into()),
    }
}

/// JSON has no timestamps. But `day(at)` shows that the text or number in `at` is one.
pub(super) fn with_times(schema: &Schema, partition_by: &[PartitionField]) -> Schema {
    let fields = schema.fields().iter().map(|field| {
        let mut times = partition_by.iter().filter_map(PartitionField::time_column);
        let data_type = match field.data_type() {
            DataType::Utf8 | DataType::Int64 if times.any(|name| name == field.name()) => {
                DataType::Timestamp(TimeUnit::Microsecond, Some("+00:00".into()))
            }
            other => other.clone(),
        };
        Field::new(field.name(), data_type, true)
    });
    Schema::new(fields.collect::<Vec<_>>())
}
