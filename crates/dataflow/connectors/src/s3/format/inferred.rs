//! Parquet files of values without a schema. The last row can still add a column, so rows wait as JSON lines.
//!
//! Invariant: a row is refused when it arrives, or never. At the upload it would be too late for its dead letter.

use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef, Schema, SchemaRef};
use mainstem_convert::json;
use mainstem_plugin::{BadRecord, Datum};
use parquet::basic::Compression;
use parquet::errors::ParquetError;

use super::{Content, S3Error, Spool};
use crate::columns::{self, Types};
use crate::s3::limits::{INFERRED_BATCH_ROWS, INFERRED_COLUMNS_MAX};

pub struct Table {
    schema: SchemaRef,
    lines: Spool,
    refused: Vec<(i64, BadRecord)>,
    codec: Compression,
}

impl Table {
    pub fn new(example: &Datum, codec: Compression) -> Result<Self, BadRecord> {
        let schema = widen(&Schema::empty(), example)?;
        Ok(Self {
            schema: schema.ok_or_else(|| BadRecord::new(columns::NO_TYPES))?,
            lines: Spool::default(),
            refused: Vec::new(),
            codec,
        })
    }
}

impl Content for Table {
    fn push(&mut self, offset: i64, value: Datum, encoded: &[u8]) {
        match widen(&self.schema, &value) {
            Ok(None) => {}
            Ok(Some(wider)) => self.schema = wider,
            Err(cause) => return self.refused.push((offset, cause)),
        }
        self.lines.tail.extend(encoded);
    }

    fn settle(&mut self) -> Vec<(i64, BadRecord)> {
        std::mem::take(&mut self.refused)
    }

    fn memory(&self) -> usize {
        self.lines.tail.capacity()
    }

    fn flush(&mut self) -> Result<&mut Spool, S3Error> {
        Ok(&mut self.lines)
    }

    fn finish(self: Box<Self>) -> Result<Vec<u8>, S3Error> {
        let (lines, mut schema) = (self.lines.into_bytes()?, self.schema);
        if let Ok(file) = write(&lines, &schema, self.codec) {
            return Ok(file);
        }
        for_each_batch(&lines, |rows| {
            let fields = schema
                .fields()
                .iter()
                .map(|field| text_unless_fits(field, rows));
            schema = Arc::new(Schema::new(Vec::from_iter(fields)));
            Ok(())
        })?;
        write(&lines, &schema, self.codec)
    }
}

/// `None` if the row needs no other columns.
fn widen(known: &Schema, row: &Datum) -> Result<Option<SchemaRef>, BadRecord> {
    match columns::widen_schema(known, row) {
        Some(wider) if wider.flattened_fields().len() > INFERRED_COLUMNS_MAX => {
            Err(BadRecord::new(format!(
                "the file would have more than {INFERRED_COLUMNS_MAX} columns; drop fields with the transform ReplaceField, or use JsonFormat"
            )))
        }
        wider => Ok(wider.map(Arc::new)),
    }
}

fn write(lines: &[u8], schema: &SchemaRef, codec: Compression) -> Result<Vec<u8>, S3Error> {
    let mut writer = super::parquet::writer(schema, codec)?;
    for_each_batch(lines, |rows| {
        let batch = columns::batch(schema, Types::Inferred, rows)
            .map_err(|mut misfits| unwritable(misfits.swap_remove(0).1))?;
        Ok(writer.write(&batch.rows)?)
    })?;
    Ok(writer.into_inner()?.into_bytes()?)
}

/// Text holds any value. Example: `1` and `[2]` or `"007"` in one field.
fn text_unless_fits(field: &FieldRef, rows: &[&Datum]) -> FieldRef {
    match columns::batch(
        &Arc::new(Schema::new([field.clone()])),
        Types::Inferred,
        rows,
    ) {
        Ok(_) => field.clone(),
        Err(_) => Arc::new(Field::new(field.name(), DataType::Utf8, true)),
    }
}

fn for_each_batch(
    lines: &[u8],
    mut visit: impl FnMut(&[&Datum]) -> Result<(), S3Error>,
) -> Result<(), S3Error> {
    let mut lines = lines.split_inclusive(|byte| *byte == b'\n').peekable();
    while lines.peek().is_some() {
        let rows = lines.by_ref().take(INFERRED_BATCH_ROWS);
        let rows = rows.map(|line| json::read_plain(line).map(Datum::schemaless));
        let rows = rows.collect::<Result<Vec<_>, _>>().map_err(unwritable)?;
        visit(&Vec::from_iter(&rows))?;
    }
    Ok(())
}

fn unwritable(BadRecord { cause, .. }: BadRecord) -> S3Error {
    ParquetError::General(cause).into()
}
