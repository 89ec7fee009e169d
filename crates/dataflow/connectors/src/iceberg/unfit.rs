//! A value that Iceberg's type can't hold, such as NaN in a decimal or the time 24:00, becomes NULL, and MySQL's zero date `-infinity`.
//! A further column gets its exact text.

use arrow_schema::DataType;
use mainstem_convert::unfit::is_allowed;
use mainstem_plugin::{Datum, Field, Kind, Schema, Value};
use mainstem_rows::limits::DAY;
use mainstem_rows::scalar::calendar::{is_outside_calendar, is_zero_date};
use mainstem_sinks::{DatabaseValue, TEXT_PREFIX};

use crate::columns::{self, LogicalType, Typed};

/// Moves each such value of a row to a new field.
pub(super) fn move_to_texts(row: &mut Datum) {
    let (Some(schema), Value::Struct(values)) = (&row.schema, &mut row.value) else {
        return;
    };
    let mut added = Vec::new();
    for (field, value) in schema.fields().iter().zip(&mut *values) {
        if let Some(text) = unfit_text(&field.schema, value) {
            if !is_zero_date(&text) {
                *value = Value::Null;
            }
            let name = format!("{TEXT_PREFIX}{}", field.name);
            added.push((
                Field::new(name, Schema::new(Kind::String).optional()),
                Value::String(text),
            ));
        }
    }
    if !added.is_empty() {
        let (fields, texts): (Vec<_>, Vec<_>) = added.into_iter().unzip();
        values.extend(texts);
        row.schema = Some(Schema::new(Kind::Struct([schema.fields(), &fields].concat())).into());
    }
}

fn unfit_text(schema: &Schema, value: &Value) -> Option<String> {
    // Most values end here.
    let is_suspect = match value {
        Value::Int(count) => matches!(*count, DAY | 86_400_000),
        Value::String(text) => schema.kind != Kind::String || is_outside_calendar(text),
        _ => false,
    };
    let typed = is_suspect.then_some(Typed {
        schema: Some(schema),
        value,
    })?;
    let meaning = LogicalType::of(Some(schema));
    let cell = meaning.cell(typed).ok()?;
    let is_unfit = match cell {
        DatabaseValue::Time(micros) => micros == DAY,
        DatabaseValue::Text(_) => is_allowed(schema) || meaning == LogicalType::ZonedTimestamp,
        _ => false,
    };
    (is_unfit && columns::data_type(typed)? != DataType::Utf8).then(|| cell.to_string())
}
