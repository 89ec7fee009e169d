//! `mainstem sql --format`: writes results to standard output as a file.

use std::io::Write;
use std::sync::atomic::{AtomicBool, Ordering};

use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::datatypes::Schema;
use mainstem_sql::arrow::error::ArrowError;
use mainstem_sql::export::{Export, FileFormat, WARNINGS_HEADER};
use mainstem_terminal::streams::{stdout, stdout_is_terminal};
use serde_json::Value;

use crate::cli::{Global, ResultFormat, SqlOptions};
use crate::failure::Failure;
use crate::output::warn;

/// Whether standard output has a whole Parquet file. Readers would see only the last of two.
static HAS_PARQUET: AtomicBool = AtomicBool::new(false);

/// The global options with the format that the user chose.
pub(super) fn choose(global: &Global, options: &SqlOptions) -> Result<Global, Failure> {
    let mut global = global.clone();
    if options.raw && options.format != Some(ResultFormat::Csv) {
        return Err(Failure::usage(
            "--raw has no effect without --format csv",
            "leave it out",
        ));
    }
    match options.format {
        None => {}
        Some(ResultFormat::Json) => {
            global.json = true;
            global.file_format = Some(FileFormat::JsonLines);
        }
        Some(_) if global.json => {
            return Err(Failure::usage(
                "--json and --format name different formats",
                "leave out one of the two",
            ));
        }
        Some(ResultFormat::Csv) if options.raw => global.file_format = Some(FileFormat::RawCsv),
        Some(ResultFormat::Csv) => global.file_format = Some(FileFormat::Csv),
        Some(ResultFormat::Parquet) if stdout_is_terminal() => {
            return Err(Failure::usage(
                "a terminal can't show Parquet",
                "write it to a file: > result.parquet",
            ));
        }
        Some(ResultFormat::Parquet) => global.file_format = Some(FileFormat::Parquet),
    }
    Ok(global)
}

/// CSV can be read while it grows, but Parquet can't.
pub(super) fn check(global: &Global, rows: &mainstem_sql::Rows) -> Result<(), Failure> {
    match rows.is_endless && global.file_format == Some(FileFormat::Parquet) {
        true => Err(super::failure(&mainstem_sql::export::endless(), "")),
        false => Ok(()),
    }
}

/// One result on standard output.
pub(super) struct File {
    format: FileFormat,
    export: Export,
}

impl File {
    pub(super) fn new(format: FileFormat, schema: &Schema) -> Self {
        let export = Export::new(format, schema);
        Self { format, export }
    }

    pub(super) fn batch(&mut self, batch: &RecordBatch) -> Result<(), Failure> {
        write(&self.export.write(batch).map_err(failed)?)
    }

    pub(super) fn finish(self) -> Result<(), Failure> {
        let warning = self.export.warning();
        write(&self.export.finish().map_err(failed)?)?;
        end(self.format, warning.as_slice());
        Ok(())
    }
}

pub(super) fn listing(
    format: FileFormat,
    names: &[&str],
    rows: &[Vec<Value>],
) -> Result<(), Failure> {
    let batch = mainstem_sql::export::listing(names, rows).map_err(failed)?;
    let mut file = File::new(format, &batch.schema());
    file.batch(&batch)?;
    file.finish()
}

/// Copies the file that a console has made.
pub(super) async fn download(
    format: FileFormat,
    mut response: reqwest::Response,
) -> Result<(), Failure> {
    let header = response.headers().get(WARNINGS_HEADER);
    let warnings =
        header.and_then(|header| serde_json::from_slice::<Vec<String>>(header.as_bytes()).ok());
    let warnings = warnings.ok_or_else(|| {
        Failure::with_hint(
            "the console ran the statements, but sent no file",
            "upgrade its node, or use --json",
        )
    })?;
    if response.content_length() == Some(0) {
        // No statement gave a result.
        warnings.iter().for_each(|warning| warn(warning));
        return Ok(());
    }
    while let Some(chunk) = response
        .chunk()
        .await
        .map_err(|error| super::remote::unreachable(&error))?
    {
        write(&chunk)?;
    }
    end(format, &warnings);
    Ok(())
}

fn write(bytes: &[u8]) -> Result<(), Failure> {
    if HAS_PARQUET.load(Ordering::Relaxed) {
        return Err(Failure::with_hint(
            "a Parquet file holds one result, but the statements give several",
            "the file has the first; run each query on its own",
        ));
    }
    let mut out = stdout();
    out.write_all(bytes)?;
    Ok(out.flush()?)
}

fn end(format: FileFormat, warnings: &[String]) {
    HAS_PARQUET.store(format == FileFormat::Parquet, Ordering::Relaxed);
    warnings.iter().for_each(|warning| warn(warning));
}

fn failed(error: ArrowError) -> Failure {
    Failure::no(format!("the result can't be written: {error}"))
}
