//! Files of position deletes. Each row names a data file and a position in it. All these data files are in the delete file's partition.

use std::collections::BTreeMap;
use std::iter::repeat_n;
use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use futures::TryStreamExt;
use iceberg::Error;
use iceberg::arrow::schema_to_arrow_schema;
use iceberg::metadata_columns::{delete_file_path_field, delete_file_pos_field};
use iceberg::spec::{DataContentType, DataFile, Schema, Struct};
use iceberg::table::Table;
use iceberg::writer::file_writer::location_generator::{
    DefaultLocationGenerator, LocationGenerator,
};
use iceberg::writer::file_writer::{FileWriter, FileWriterBuilder, ParquetWriterBuilder};

use super::{names, scan, write};
use crate::SinkError;
use crate::limits::SCAN_ROWS_MAX;

/// Calls `each` with the data file and the position of every deleted row.
pub(super) async fn read(
    table: &Table,
    file: &DataFile,
    mut each: impl FnMut(&str, u64),
) -> Result<(), SinkError> {
    let invalid = || scan::unreadable(file, "it isn't a list of paths and positions");
    let mut batches = scan::open(table, file)
        .await?
        .build()
        .map_err(Error::from)?;
    while let Some(batch) = batches.try_next().await.map_err(Error::from)? {
        let paths = batch.column_by_name(&delete_file_path_field().name);
        let paths = paths.and_then(|paths| paths.as_string_opt::<i32>());
        let rows = batch.column_by_name(&delete_file_pos_field().name);
        let rows = rows.and_then(|rows| rows.as_primitive_opt::<Int64Type>());
        let (paths, rows) = paths.zip(rows).ok_or_else(invalid)?;
        for pair in paths.iter().zip(rows) {
            let (Some(path), Some(row @ 0..)) = pair else {
                return Err(invalid());
            };
            each(path, row.unsigned_abs());
        }
    }
    Ok(())
}

/// Writes and syncs one file. There must be at least one position.
pub(super) async fn write(
    table: &Table,
    spec_id: i32,
    partition: &Struct,
    positions: &BTreeMap<String, Vec<u64>>,
) -> Result<DataFile, SinkError> {
    let fields = [delete_file_path_field(), delete_file_pos_field()].map(Arc::clone);
    let schema = Arc::new(Schema::builder().with_fields(fields).build()?);
    let columns = Arc::new(schema_to_arrow_schema(&schema)?);
    let name = format!("{}-deletes.parquet", names::fresh(table.metadata()));
    let location = DefaultLocationGenerator::new(table.metadata())?.generate_location(None, &name);
    // Readers skip delete files by the bounds of their paths, and these differ only at the end.
    let properties = write::properties(table)
        .set_statistics_truncate_length(None)
        .set_column_dictionary_enabled(delete_file_pos_field().name.as_str().into(), false);
    let output = table.file_io().new_output(location)?;
    let mut writer = ParquetWriterBuilder::new(properties.build(), schema)
        .build(output)
        .await?;
    for (path, rows) in positions {
        // The specification demands this order.
        let mut rows = Vec::from_iter(rows.iter().map(|row| row.cast_signed()));
        rows.sort_unstable();
        rows.dedup();
        for rows in rows.chunks(SCAN_ROWS_MAX) {
            let paths: ArrayRef =
                Arc::new(StringArray::from_iter_values(repeat_n(path, rows.len())));
            let both = vec![paths, Arc::new(Int64Array::from(rows.to_vec()))];
            writer
                .write(&RecordBatch::try_new(columns.clone(), both)?)
                .await?;
        }
    }
    let mut file = writer.close().await?.pop().expect("there is a position");
    let file = file
        .content(DataContentType::PositionDeletes)
        .partition(partition.clone())
        .partition_spec_id(spec_id)
        .build()
        .expect("the writer has set the other fields");
    write::sync(table, std::slice::from_ref(&file))?;
    Ok(file)
}
