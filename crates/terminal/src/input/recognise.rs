//! Finds the format of a file: by its first bytes if it is binary, then by the options and its name, and last by its first lines.

use std::path::Path;

use mainstem_stdx::csv::DELIMITERS;
use mainstem_stdx::text::Binary;
use serde::de::IgnoredAny;

use crate::limits::RECOGNISED_LINES;
use crate::options::{InputFormat, ProduceOptions};

pub(super) fn by_signature(start: &[u8]) -> Option<InputFormat> {
    match (Binary::of(start)?, start.get(..3)?) {
        (Binary::Table(_), b"PAR") => Some(InputFormat::Parquet),
        (Binary::Table(_), b"Obj") => Some(InputFormat::Avro),
        // The reader of workbooks also names `.xls`, encrypted files and other Office files in its errors.
        (Binary::Table(name), _) if name.contains("Excel") => Some(InputFormat::Xlsx),
        _ => None,
    }
}

pub(super) fn by_options(options: &ProduceOptions) -> Option<InputFormat> {
    let has_lines = (options.files.is_empty() && options.sheet.is_none())
        || options.raw
        || options.tombstones
        || options.key_separator.is_some();
    options.format.or(has_lines.then_some(InputFormat::Lines))
}

pub(super) fn by_name(path: &Path) -> Option<InputFormat> {
    let name = path.file_name()?.to_string_lossy().to_lowercase();
    let mut extensions = name.split_once('.')?.1.rsplit('.');
    match extensions.find(|it| !["gz", "gzip", "zst", "zstd"].contains(it))? {
        "csv" => Some(InputFormat::Csv),
        "tsv" | "tab" => Some(InputFormat::Tsv),
        "json" | "jsonl" | "ndjson" => Some(InputFormat::Json),
        "xlsx" => Some(InputFormat::Xlsx),
        "parquet" => Some(InputFormat::Parquet),
        "avro" => Some(InputFormat::Avro),
        // Commas in a log make no table, and a line of JSON is the same record either way.
        "log" => Some(InputFormat::Lines),
        _ => None,
    }
}

/// `start` is UTF-8, and may end anywhere.
pub(super) fn by_text(options: &ProduceOptions, start: &[u8]) -> InputFormat {
    let is_table =
        options.delimiter.is_some() || options.skip_lines.is_some() || !options.columns.is_empty();
    let start = start.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_slice(start).into_iter::<IgnoredAny>();
    // Half a number is a syntax error, so allow one in the last byte.
    let is_cut = |error: serde_json::Error| {
        error.is_eof() || start.last().is_some_and(|last| b"+-.eE".contains(last))
    };
    let is_json =
        matches!(start, [b'{' | b'[', ..]) && values.find_map(Result::err).is_none_or(is_cut);
    match () {
        () if options.rows.is_some() => InputFormat::Json,
        () if is_table || start.starts_with(b"sep=") => InputFormat::Csv,
        () if is_json || start.starts_with(b"{\"") || start.starts_with(b"[{\"") => {
            InputFormat::Json
        }
        () if DELIMITERS
            .iter()
            .any(|delimiter| has_columns(start, *delimiter)) =>
        {
            InputFormat::Csv
        }
        () => InputFormat::Lines,
    }
}

/// True if there are at least two rows, and all have the same number of delimiters outside quotes.
fn has_columns(start: &[u8], delimiter: u8) -> bool {
    let (mut counts, mut row, mut is_quoted) = (Vec::<usize>::new(), None, false);
    for &byte in start {
        is_quoted ^= byte == b'"';
        match byte {
            b'\n' | b'\r' if !is_quoted => counts.extend(row.take()),
            b' ' => {}
            _ => *row.get_or_insert(0usize) += usize::from(byte == delimiter && !is_quoted),
        }
    }
    // A table may have a title. Its reader then asks for `--skip-lines`.
    let title = counts.iter().take_while(|count| **count == 0).count();
    if counts.len() - title >= RECOGNISED_LINES {
        counts.drain(..title);
    }
    // The last row may be cut, so it counts only if it is needed.
    if counts.len() < 2 {
        counts.extend(row);
    }
    counts.len() > 1
        && counts
            .iter()
            .all(|count: &usize| *count > 0 && *count == counts[0])
}
