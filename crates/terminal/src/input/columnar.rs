//! Reads a Parquet file. Each row becomes a JSON object.
//!
//! Invariant: memory holds the footer, a page and the dictionary of each column, and one small batch.

mod cells;
mod leaves;

use std::fmt::Display;
use std::fs::File;
use std::io;
use std::sync::Arc;

use arrow::array::{Array, StructArray};
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};

use super::Origin;
use super::open::Input;
use super::pieces::{Piece, SplitError, Take};
use crate::limits::{PARQUET_BATCH_BYTES, PARQUET_BATCH_ROWS};
use crate::mistake::Mistake;

/// The schema is at the end of the file. So an input that isn't a plain file is copied to one.
pub(super) fn split(
    mut input: Input<'_>,
    origin: Origin<'_>,
    take: Take<'_>,
) -> Result<(), SplitError> {
    let file = match origin.file {
        Some(file) => file.try_clone()?,
        None => {
            let copied = tempfile::tempfile()
                .and_then(|mut copy| io::copy(&mut input, &mut copy).map(|_| copy));
            copied.map_err(|error| {
                Mistake::with_hint(
                    format!("the Parquet file can't be copied to a temporary file: {error}"),
                    "name a file that isn't compressed, or choose another directory with TMPDIR",
                )
            })?
        }
    };
    Ok(read(file, origin, take)?)
}

fn read(file: File, origin: Origin<'_>, take: Take<'_>) -> Result<(), Mistake> {
    let footer = ParquetMetaDataReader::new()
        .parse_and_finish(&file)
        .map_err(unreadable)?;
    let (footer, leaves) = leaves::prepare(footer)?;
    let groups = footer
        .row_groups()
        .iter()
        .map(|group| group.num_rows().unsigned_abs());
    let (total, batch_rows) = (groups.fold(0, u64::saturating_add), batch_rows(&footer));
    let metadata = ArrowReaderMetadata::try_new(Arc::new(footer), ArrowReaderOptions::new());
    let builder =
        ParquetRecordBatchReaderBuilder::new_with_metadata(file, metadata.map_err(unreadable)?);
    let (mut line, mut has_warned) = (0u64, false);
    let mut out = cells::Json::default();
    for batch in builder
        .with_batch_size(batch_rows)
        .build()
        .map_err(unreadable)?
    {
        let rows = StructArray::from(batch.map_err(unreadable)?);
        let write = cells::writer(&rows, &mut leaves.iter())?;
        for row in 0..rows.len() {
            line += 1;
            out.bytes.clear();
            write(row, &mut out);
            if out.has_odd_time && !std::mem::replace(&mut has_warned, true) {
                take(Piece::Warning(format!(
                    "row {line} has a date or time that the calendar doesn't have, such as infinity; such values are sent as numbers"
                )));
            }
            if !take(Piece::element(line, out.bytes.clone())) {
                return Ok(());
            }
        }
        (origin.on_progress)(line, total);
    }
    match line == total {
        true => Ok(()),
        false => Err(unreadable(format!(
            "its footer counts {total} rows, but it has {line}"
        ))),
    }
}

fn batch_rows(footer: &ParquetMetaData) -> usize {
    let groups = footer.row_groups().iter();
    let widest = groups
        .map(|group| group.total_byte_size() / group.num_rows().max(1))
        .max();
    let widest = usize::try_from(widest.unwrap_or(0)).unwrap_or(0);
    (PARQUET_BATCH_BYTES / widest.max(1)).clamp(1, PARQUET_BATCH_ROWS)
}

fn unreadable(cause: impl Display) -> Mistake {
    let cause = cause.to_string();
    let cause = cause.rsplit("Parquet error: ").next().unwrap_or_default();
    Mistake::with_hint(
        format!("the Parquet file can't be read: {cause}"),
        "copy or export it again",
    )
}
