//! Parquet files. Rows wait as Arrow batches, because an open row group needs a dictionary for each column.

use arrow_array::RecordBatch;
use arrow_schema::SchemaRef;
use mainstem_plugin::{BadRecord, Datum, Value};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

use super::{Content, S3Error, Spool};
use crate::columns::{self, Types};

pub struct Table {
    schema: SchemaRef,
    /// With their offsets.
    rows: Vec<(i64, Datum)>,
    batches: Vec<RecordBatch>,
    batch_bytes: usize,
    writer: ArrowWriter<Spool>,
}

impl Table {
    pub fn new(example: &Datum, codec: Compression) -> Result<Self, S3Error> {
        let schema = columns::schema(&[example]);
        Ok(Self {
            writer: writer(&schema, codec)?,
            schema,
            rows: Vec::new(),
            batches: Vec::new(),
            batch_bytes: 0,
        })
    }
}

impl Content for Table {
    fn push(&mut self, offset: i64, value: Datum, _: &[u8]) {
        self.rows.push((offset, value));
    }

    fn settle(&mut self) -> Vec<(i64, BadRecord)> {
        let (mut rows, mut refused) = (std::mem::take(&mut self.rows), Vec::new());
        while !rows.is_empty() {
            match columns::batch(
                &self.schema,
                Types::Declared,
                &Vec::from_iter(rows.iter().map(|(_, row)| row)),
            ) {
                Ok(batch) => {
                    self.batch_bytes += batch.rows.get_array_memory_size();
                    self.batches.push(batch.rows);
                    break;
                }
                Err(misfits) => {
                    refused.extend(misfits.into_iter().map(|(row, cause)| (rows[row].0, cause)));
                    refused.sort_by_key(|(offset, _)| *offset);
                    rows.retain(|(offset, _)| {
                        refused.binary_search_by_key(offset, |bad| bad.0).is_err()
                    });
                }
            }
        }
        refused
    }

    fn memory(&self) -> usize {
        self.batch_bytes
    }

    fn flush(&mut self) -> Result<&mut Spool, S3Error> {
        assert!(self.rows.is_empty(), "rows are settled before a flush");
        for batch in std::mem::take(&mut self.batches) {
            self.writer.write(&batch)?;
        }
        self.batch_bytes = 0;
        self.writer.flush()?;
        Ok(self.writer.inner_mut())
    }

    fn finish(mut self: Box<Self>) -> Result<Vec<u8>, S3Error> {
        self.flush()?;
        Ok(self.writer.into_inner()?.into_bytes()?)
    }
}

pub fn writer(schema: &SchemaRef, codec: Compression) -> Result<ArrowWriter<Spool>, S3Error> {
    let properties = WriterProperties::builder().set_compression(codec).build();
    Ok(ArrowWriter::try_new(
        Spool::default(),
        schema.clone(),
        Some(properties),
    )?)
}

/// Returns the codec and the extension of its files.
pub fn codec(name: &str) -> (Compression, &'static str) {
    match name {
        "snappy" => (Compression::SNAPPY, ".snappy.parquet"),
        "gzip" => (Compression::GZIP(Default::default()), ".gz.parquet"),
        "zstd" => (Compression::ZSTD(Default::default()), ".zstd.parquet"),
        _ => (Compression::UNCOMPRESSED, ".parquet"),
    }
}

/// About the bytes of a value in its columns. Converters bound the depth.
pub fn size(value: &Value) -> usize {
    8 + match value {
        Value::String(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        Value::Array(items) | Value::Struct(items) => items.iter().map(size).sum(),
        Value::Map(entries) => entries
            .iter()
            .map(|(key, value)| size(key) + size(value))
            .sum(),
        _ => 0,
    }
}
