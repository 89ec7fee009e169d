//! Writes the data files of a table, and prepares changes of its metadata. The commit of an empty transaction does nothing.

use arrow_array::RecordBatch;
use arrow_schema::Schema;
use iceberg::Catalog;
use iceberg::arrow::arrow_schema_to_schema_auto_assign_ids;
use iceberg::spec::{DataFile, DataFileFormat, PartitionKey, StructType, Type};
use iceberg::table::Table;
use iceberg::transaction::{AddColumn, ApplyTransactionAction, Transaction};
use iceberg::writer::base_writer::data_file_writer::DataFileWriterBuilder;
use iceberg::writer::file_writer::ParquetWriterBuilder;
use iceberg::writer::file_writer::location_generator::{
    DefaultFileNameGenerator, DefaultLocationGenerator, LocationGenerator,
};
use iceberg::writer::file_writer::rolling_writer::RollingFileWriterBuilder;
use iceberg::writer::{IcebergWriter, IcebergWriterBuilder};
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

use super::{durable, split};
use crate::SinkError;
use crate::limits::FOLDER_NAME_BYTES_MAX;

pub(super) const CODEC: &str = "write.parquet.compression-codec";

/// Cuts the names of folders to a length that file systems allow. Readers take partitions from the manifests, not from these names.
#[derive(Clone)]
struct ShortFolders(DefaultLocationGenerator);

impl LocationGenerator for ShortFolders {
    fn generate_location(&self, key: Option<&PartitionKey>, file_name: &str) -> String {
        let key = key.filter(|key| !key.spec().is_unpartitioned());
        let folders = key.map(PartitionKey::to_path).unwrap_or_default();
        // The names are percent-encoded, so each character is one byte.
        let folders = folders.split_terminator('/');
        let folders = folders.map(|name| format!("{name:.FOLDER_NAME_BYTES_MAX$}/"));
        let path = folders.collect::<String>() + file_name;
        self.0.generate_location(None, &path)
    }
}

/// Refuses the rows that belong to no partition.
pub(super) fn check(table: &Table, rows: &RecordBatch) -> Result<(), SinkError> {
    SinkError::refuse(split::misfits(table.metadata(), rows)?)
}

/// Writes and syncs files. The rows have the columns of the table.
pub(super) async fn files(table: &Table, rows: RecordBatch) -> Result<Vec<DataFile>, SinkError> {
    super::metadata::check_writable(table)?;
    check(table, &rows)?;
    let metadata = table.metadata();
    let (schema, spec) = (metadata.current_schema(), metadata.default_partition_spec());
    let properties = WriterProperties::builder().set_compression(compression(table));
    let prefix = uuid::Uuid::new_v4().to_string();
    let writers = DataFileWriterBuilder::new(RollingFileWriterBuilder::new_with_default_file_size(
        ParquetWriterBuilder::new(properties.build(), schema.clone()),
        table.file_io().clone(),
        ShortFolders(DefaultLocationGenerator::new(metadata)?),
        DefaultFileNameGenerator::new(prefix, None, DataFileFormat::Parquet),
    ));
    let parts = match spec.is_unpartitioned() {
        true => vec![(split::only_partition(metadata), rows)],
        false => split::split(metadata, &rows)?,
    };
    // One partition at a time, so that only one file is open.
    let mut files = Vec::new();
    for (key, rows) in parts {
        let mut writer = writers.build(Some(key)).await?;
        writer.write(rows).await?;
        files.extend(writer.close().await?);
    }
    let path = table.identifier().to_string();
    // An object in a store is durable once it is uploaded.
    let is_local = |path: &&str| path.starts_with("file:") || !path.contains("://");
    let synced = durable::sync(files.iter().map(DataFile::file_path).filter(is_local));
    synced.map_err(|cause| SinkError::File { path, cause })?;
    Ok(files)
}

pub(super) fn append(table: &Table, files: Vec<DataFile>) -> iceberg::Result<Transaction> {
    let transaction = Transaction::new(table);
    // The library refuses an empty append.
    if files.is_empty() {
        return Ok(transaction);
    }
    // The names are random, and the check would read every manifest.
    let append = transaction.fast_append().with_check_duplicate(false);
    append.add_data_files(files).apply(transaction)
}

/// Finds out whether a commit failed because the partitioning has changed since its files were written for `table`.
pub(super) async fn explain(catalog: &dyn Catalog, table: &Table, error: SinkError) -> SinkError {
    let spec_id = |table: &Table| table.metadata().default_partition_spec_id();
    let is_invalid = matches!(&error, SinkError::Iceberg(cause) if cause.kind() == iceberg::ErrorKind::DataInvalid);
    if is_invalid
        && let Ok(now) = catalog.load_table(table.identifier()).await
        && spec_id(&now) != spec_id(table)
    {
        let table = table.identifier().to_string();
        return SinkError::Repartitioned { table };
    }
    error
}

/// Adds the columns of `wanted` that the table lacks, also inside structs.
pub(super) fn widen(table: &Table, wanted: &Schema) -> iceberg::Result<Transaction> {
    let wanted = arrow_schema_to_schema_auto_assign_ids(wanted)?;
    let mut missing = Vec::new();
    let found = table.metadata().current_schema().as_struct();
    find_missing(found, wanted.as_struct(), None, &mut missing);
    let transaction = Transaction::new(table);
    if missing.is_empty() {
        return Ok(transaction);
    }
    let update = transaction.update_schema();
    let update = missing
        .into_iter()
        .fold(update, |update, column| update.add_column(column));
    update.apply(transaction)
}

fn find_missing(
    found: &StructType,
    wanted: &StructType,
    parent: Option<&str>,
    missing: &mut Vec<AddColumn>,
) {
    for field in wanted.fields() {
        let name = &field.name;
        let Some(theirs) = found.field_by_name(name) else {
            let column = AddColumn::builder()
                .name(name)
                .field_type((*field.field_type).clone());
            missing.push(match parent {
                Some(parent) => column.parent(parent).build(),
                None => column.build(),
            });
            continue;
        };
        let mut path = parent.map_or(name.clone(), |parent| format!("{parent}.{name}"));
        let (mut theirs, mut ours) = (theirs, field);
        loop {
            (theirs, ours) = match (&*theirs.field_type, &*ours.field_type) {
                (Type::List(theirs), Type::List(ours)) => {
                    (&theirs.element_field, &ours.element_field)
                }
                (Type::Map(theirs), Type::Map(ours)) => (&theirs.value_field, &ours.value_field),
                (Type::Struct(theirs), Type::Struct(ours)) => {
                    break find_missing(theirs, ours, Some(&path), missing);
                }
                _ => break,
            };
            path = format!("{path}.{}", theirs.name);
        }
    }
}

fn compression(table: &Table) -> Compression {
    match table.metadata().properties().get(CODEC).map(String::as_str) {
        None | Some("uncompressed") => Compression::UNCOMPRESSED,
        Some("snappy") => Compression::SNAPPY,
        Some("gzip") => Compression::GZIP(Default::default()),
        Some(_) => Compression::ZSTD(Default::default()),
    }
}

#[cfg(test)]
mod tests;
