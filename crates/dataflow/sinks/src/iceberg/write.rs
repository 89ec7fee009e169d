//! Writes the data files of a table.

use std::collections::HashMap;

use arrow_array::RecordBatch;
use iceberg::spec::{
    DataFile, DataFileBuilder, DataFileFormat, Datum, PartitionKey, PrimitiveLiteral,
};
use iceberg::table::Table;
use iceberg::writer::file_writer::ParquetWriterBuilder;
use iceberg::writer::file_writer::location_generator::{
    DefaultFileNameGenerator, DefaultLocationGenerator, LocationGenerator,
};
use iceberg::writer::file_writer::rolling_writer::{RollingFileWriter, RollingFileWriterBuilder};
use parquet::basic::Compression;
use parquet::file::properties::{WriterProperties, WriterPropertiesBuilder};

use super::{durable, names, split};
use crate::SinkError;
use crate::limits::{FOLDER_NAME_BYTES_MAX, ROW_GROUP_BYTES_MAX};

pub(super) const CODEC: &str = "write.parquet.compression-codec";

/// Writes the rows of one partition.
pub(super) struct Writer {
    files: RollingFileWriter<ParquetWriterBuilder, ShortFolders, DefaultFileNameGenerator>,
    key: PartitionKey,
}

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
    let parts = match metadata.default_partition_spec().is_unpartitioned() {
        true => vec![(split::only_partition(metadata), rows)],
        false => split::split(metadata, &rows)?,
    };
    // One partition at a time, so that only one file is open.
    let mut files = Vec::new();
    for (key, rows) in parts {
        let mut writer = writer(table, key)?;
        writer.write(rows).await?;
        files.extend(writer.close().await?);
    }
    sync(table, &files)?;
    Ok(files)
}

pub(super) fn writer(table: &Table, key: PartitionKey) -> iceberg::Result<Writer> {
    let metadata = table.metadata();
    let files = RollingFileWriterBuilder::new_with_default_file_size(
        ParquetWriterBuilder::new(properties(table).build(), metadata.current_schema().clone()),
        table.file_io().clone(),
        ShortFolders(DefaultLocationGenerator::new(metadata)?),
        DefaultFileNameGenerator::new(names::fresh(metadata), None, DataFileFormat::Parquet),
    );
    Ok(Writer {
        files: files.build(),
        key,
    })
}

impl Writer {
    pub(super) async fn write(&mut self, rows: RecordBatch) -> iceberg::Result<()> {
        self.files.write(&Some(self.key.clone()), &rows).await
    }

    /// The caller must [`sync`] the files.
    pub(super) async fn close(self) -> iceberg::Result<Vec<DataFile>> {
        let files = self.files.close().await?.into_iter();
        Ok(files.map(|file| describe(file, &self.key)).collect())
    }
}

pub(super) fn sync(table: &Table, files: &[DataFile]) -> Result<(), SinkError> {
    let path = table.identifier().to_string();
    durable::sync(files.iter().map(DataFile::file_path))
        .map_err(|cause| SinkError::File { path, cause })
}

pub(super) fn properties(table: &Table) -> WriterPropertiesBuilder {
    WriterProperties::builder()
        .set_compression(compression(table))
        .set_max_row_group_bytes(Some(ROW_GROUP_BYTES_MAX))
}

fn describe(mut file: DataFileBuilder, key: &PartitionKey) -> DataFile {
    const COMPLETE: &str = "the writer has set the other fields";
    file.partition(key.data().clone())
        .partition_spec_id(key.spec().spec_id());
    let found = file.build().expect(COMPLETE);
    if found
        .split_offsets()
        .is_some_and(|groups| groups.len() == 1)
    {
        return found;
    }
    // The crate skips a row group whose bound Parquet has shortened. Readers would miss its rows by the bounds of the other groups.
    let certain = |bounds: &HashMap<i32, Datum>| {
        let mut bounds = bounds.clone();
        bounds.retain(|_, bound| {
            !matches!(
                bound.literal(),
                PrimitiveLiteral::String(_) | PrimitiveLiteral::Binary(_)
            )
        });
        bounds
    };
    file.lower_bounds(certain(found.lower_bounds()))
        .upper_bounds(certain(found.upper_bounds()));
    file.build().expect(COMPLETE)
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
