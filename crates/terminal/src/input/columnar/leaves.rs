//! What the columns of a Parquet file mean, where their Arrow types lose it.
//!
//! The library wraps an INT96 timestamp after the year 2262 around, and drops the months of an INTERVAL. Both are stored as 12 bytes, so this
//! changes the schema to read those bytes.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::DataType;
use parquet::arrow::parquet_to_arrow_schema;
use parquet::basic::{ConvertedType, LogicalType, Type as Physical};
use parquet::file::metadata::{FileMetaData, ParquetMetaData};
use parquet::schema::types::{ColumnDescriptor, SchemaDescriptor, Type, TypePtr};

use super::unreadable;
use crate::limits::PARQUET_DEPTH_MAX;
use crate::mistake::Mistake;

pub(super) enum Leaf {
    Plain,
    Int96,
    Interval,
    Uuid,
    Enum,
    Json,
    /// An integer for which the writer noted an Arrow type that Parquet lacks, such as a duration.
    Noted(DataType),
}

/// The footer to read with, and the meaning of each column without children, in the order of the schema.
pub(super) fn prepare(footer: ParquetMetaData) -> Result<(ParquetMetaData, Vec<Leaf>), Mistake> {
    let file = footer.file_metadata();
    let schema = file.schema_descr();
    let root = readable(&schema.root_schema_ptr(), 0)?;
    let mut noted = Vec::new();
    if let Ok(arrow) = parquet_to_arrow_schema(schema, file.key_value_metadata()) {
        arrow.fields().filter_leaves(|_, field| {
            noted.push(field.data_type().clone());
            true
        });
    }
    if noted.len() != schema.num_columns() {
        noted.clear();
    }
    let columns = schema.columns().iter().enumerate();
    let leaves = columns
        .map(|(at, column)| leaf(column, noted.get(at)))
        .collect();
    // Without the writer's notes, each Parquet type has one Arrow type.
    let schema = Arc::new(SchemaDescriptor::new(root));
    let file = FileMetaData::new(file.version(), file.num_rows(), None, None, schema, None);
    Ok((
        ParquetMetaData::new(file, footer.into_builder().take_row_groups()),
        leaves,
    ))
}

fn leaf(column: &ColumnDescriptor, noted: Option<&DataType>) -> Leaf {
    match (column.logical_type_ref(), column.converted_type(), noted) {
        _ if column.physical_type() == Physical::INT96 => Leaf::Int96,
        (_, ConvertedType::INTERVAL, _) => Leaf::Interval,
        (Some(LogicalType::Uuid), ..) => Leaf::Uuid,
        (_, ConvertedType::ENUM, _) => Leaf::Enum,
        (_, ConvertedType::JSON, _) => Leaf::Json,
        (None, ConvertedType::NONE, Some(noted)) if noted.is_temporal() => {
            Leaf::Noted(noted.clone())
        }
        _ => Leaf::Plain,
    }
}

fn readable(column: &TypePtr, depth: usize) -> Result<TypePtr, Mistake> {
    let (info, name) = (column.get_basic_info(), column.name());
    if column.is_primitive() {
        if column.get_physical_type() != Physical::INT96
            && info.converted_type() != ConvertedType::INTERVAL
        {
            return Ok(column.clone());
        }
        let bytes =
            Type::primitive_type_builder(name, Physical::FIXED_LEN_BYTE_ARRAY).with_length(12);
        return bytes
            .with_repetition(info.repetition())
            .build()
            .map(Arc::new)
            .map_err(unreadable);
    }
    if depth > PARQUET_DEPTH_MAX {
        return Err(Mistake::no(format!(
            "the schema has more than {PARQUET_DEPTH_MAX} levels"
        )));
    }
    if matches!(info.logical_type_ref(), Some(LogicalType::Variant { .. })) {
        return Err(Mistake::with_hint(
            format!("column {name:?} is a VARIANT, which can't be read"),
            "export it as JSON",
        ));
    }
    let mut names = BTreeSet::new();
    if let Some(second) = column
        .get_fields()
        .iter()
        .find(|field| !names.insert(field.name().to_owned()))
    {
        return Err(Mistake::with_hint(
            format!("two columns are called {:?}", second.name()),
            "rename one of them: a JSON object has each name only once",
        ));
    }
    let fields = column
        .get_fields()
        .iter()
        .map(|field| readable(field, depth + 1));
    Ok(Arc::new(Type::GroupType {
        basic_info: info.clone(),
        fields: fields.collect::<Result<_, _>>()?,
    }))
}
