//! Reads a table's metadata for the iceberg crate, and refuses the tables that the crate can't append to.

use iceberg::spec::{
    Literal, NestedField, PartitionField, PrimitiveLiteral, PrimitiveType, TableMetadata,
    Transform, Type,
};
use iceberg::table::Table;
use iceberg::{Error, ErrorKind, Result};
use serde::Deserialize;
use serde_json::Value;

use crate::SinkError;

/// Partition fields whose names the crate can't use get others. No commit stores these, and readers match the fields by their ids.
pub fn read_metadata(json: &Value) -> Result<TableMetadata> {
    let metadata = TableMetadata::deserialize(json).map_err(|cause| explain(json, cause))?;
    let fields = metadata.default_partition_spec().fields();
    if fields.iter().all(|field| has_usable_name(&metadata, field)) {
        return Ok(metadata);
    }
    let mut fields = fields.to_vec();
    for field in &mut fields {
        if !has_usable_name(&metadata, field) {
            let name = field.name.replace(|letter| !is_avro_letter(letter), "_");
            field.name = format!("_{name}_{}", field.field_id);
        }
    }
    let mut json = json.clone();
    let fields = serde_json::to_value(fields)?;
    match json.get_mut("partition-specs") {
        Some(Value::Array(specs)) => {
            let id = metadata.default_partition_spec_id();
            for spec in specs.iter_mut().filter(|spec| spec["spec-id"] == id) {
                spec["fields"] = fields.clone();
            }
        }
        _ => json["partition-spec"] = fields,
    }
    Ok(TableMetadata::deserialize(json)?)
}

/// Refuses a table once, before the crate fails or panics in each commit.
pub(super) fn check_writable(table: &Table) -> std::result::Result<(), SinkError> {
    let refuse = |why: String| {
        let table = table.identifier().to_string();
        Err(SinkError::Unwritable { table, why })
    };
    let metadata = table.metadata();
    let (schema, spec) = (metadata.current_schema(), metadata.default_partition_spec());
    let (fields, types) = (spec.fields(), metadata.default_partition_type().fields());
    for (at, (field, result)) in fields.iter().zip(types).enumerate() {
        let column = schema.name_by_field_id(field.source_id).unwrap_or_default();
        let is_like = |other: &PartitionField| {
            other.source_id == field.source_id
                && other.transform.dedup_name() == field.transform.dedup_name()
        };
        let why = match (field.transform, &*result.field_type) {
            (Transform::Identity, Type::Primitive(PrimitiveType::Uuid)) => {
                "an identity partition of a uuid isn't supported; use bucket"
            }
            (Transform::Unknown | Transform::Bucket(0) | Transform::Truncate(0), _) => {
                "its partition has an unknown transform"
            }
            (Transform::Void, _) if fields[..at].iter().any(is_like) => {
                "two dropped partition fields of one column aren't supported; upgrade the table to format version 2, and remove them"
            }
            _ if fields[..at].iter().any(is_like) => {
                "two partition fields of one kind, such as day and hour, aren't supported; drop one"
            }
            _ => continue,
        };
        return refuse(format!("column \"{column}\": {why}"));
    }
    let mut columns = schema.field_id_to_fields().values();
    match columns.find(|column| has_unprintable_default(column)) {
        Some(column) => refuse(format!(
            "column \"{}\": a default with a fraction of a second before 1970 isn't supported",
            column.name
        )),
        None => Ok(()),
    }
}

/// A manifest needs a name that is valid in Avro. And the crate reserves the names of columns for identity fields, although a field that is
/// dropped in version 1 keeps its name.
fn has_usable_name(metadata: &TableMetadata, field: &PartitionField) -> bool {
    let column = metadata.current_schema().field_by_name(&field.name);
    is_avro_name(&field.name)
        && column.is_none_or(|column| {
            column.id == field.source_id && field.transform == Transform::Identity
        })
}

pub(super) fn is_avro_name(name: &str) -> bool {
    name.chars().all(is_avro_letter) && name.starts_with(|first: char| !first.is_ascii_digit())
}

fn is_avro_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// The crate panics when it writes such a schema.
fn has_unprintable_default(column: &NestedField) -> bool {
    let second = match *column.field_type {
        Type::Primitive(PrimitiveType::Timestamptz) => 1_000_000,
        Type::Primitive(PrimitiveType::TimestamptzNs) => 1_000_000_000,
        _ => return false,
    };
    let mut defaults = column.initial_default.iter().chain(&column.write_default);
    defaults.any(
        |value| matches!(value, Literal::Primitive(PrimitiveLiteral::Long(time)) if time % second < 0),
    )
}

/// The crate's own error says only that no format version matches.
fn explain(json: &Value, cause: serde_json::Error) -> Error {
    let schemas = json["schemas"].as_array().into_iter().flatten();
    let mut columns = schemas.flat_map(|schema| schema["fields"].as_array().into_iter().flatten());
    match columns.find(|column| NestedField::deserialize(*column).is_err()) {
        Some(column) => {
            let (name, kind) = (&column["name"], column["type"].to_string());
            let message =
                format!("column {name} has a type or a default that isn't supported: {kind:.200}");
            Error::new(ErrorKind::FeatureUnsupported, message)
        }
        None => cause.into(),
    }
}
