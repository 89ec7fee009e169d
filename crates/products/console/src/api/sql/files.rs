//! `POST /sql` with an `Accept` header that asks for a file.
//!
//! Invariant: the file is complete before its first byte is sent. CSV and Parquet have no place for an error, a warning or a keep-alive.

use std::io::{self, Read, Seek, Write};
use std::sync::LazyLock;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::{IntoResponse, Response};
use futures::{StreamExt, stream};
use mainstem_sql::arrow::array::RecordBatch;
use mainstem_sql::arrow::datatypes::Schema;
use mainstem_sql::export::{Export, FileFormat, WARNINGS_HEADER, listing};
use serde_json::Value;
use tempfile::SpooledTempFile;

use super::remote::{self, Part};
use super::run::{Form, SqlRequest, Step};
use crate::console::UserConsole;
use crate::http::ApiError;
use crate::limits::{
    RESULT_FILE_BYTES_MAX, RESULT_FILE_MEMORY_BYTES, RESULT_FILES_MAX, RESULT_WARNINGS_BYTES,
    ROWS_PART_BYTES,
};
use crate::slots::{Slot, Slots};

static FILES: LazyLock<Slots> = LazyLock::new(|| {
    Slots::new(
        RESULT_FILES_MAX,
        "downloads",
        "Try again when one has ended.",
    )
});

/// Turns steps into the bytes of a file, where the statements run.
pub(super) struct Encoder {
    format: FileFormat,
    /// `None` until a statement gives a result.
    export: Option<Export>,
}

struct ResultFile {
    format: FileFormat,
    content: SpooledTempFile,
    length: usize,
    warnings: Vec<String>,
    _slot: Slot,
}

/// The format that the client prefers (RFC 9110, 12.5.1). `None` for the stream of objects.
pub(super) fn accepted(headers: &HeaderMap) -> Option<FileFormat> {
    let values = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok());
    let (mut best, mut best_rank) = (None, (0.0, true));
    for range in values.flat_map(|value| value.split(',')) {
        let range = range.to_ascii_lowercase();
        let parts = Vec::from_iter(range.split(';').map(str::trim));
        let format = match parts[0] {
            "text/csv" if parts.contains(&"raw=true") => Some(FileFormat::RawCsv),
            "text/csv" => Some(FileFormat::Csv),
            "application/jsonl" => Some(FileFormat::JsonLines),
            "application/vnd.apache.parquet" | "application/x-parquet" | "application/parquet" => {
                Some(FileFormat::Parquet)
            }
            "application/x-ndjson" | "application/json" | "application/*" | "*/*" => None,
            _ => continue,
        };
        let weight = parts
            .iter()
            .find_map(|part| part.strip_prefix("q=")?.parse::<f32>().ok());
        let rank = (weight.unwrap_or(1.0), !parts[0].ends_with('*'));
        if rank > best_rank {
            (best, best_rank) = (format, rank);
        }
    }
    best
}

pub(super) async fn respond(
    console: &UserConsole,
    request: SqlRequest,
    format: FileFormat,
) -> Result<Response, ApiError> {
    let mut file = ResultFile {
        format,
        content: SpooledTempFile::new(RESULT_FILE_MEMORY_BYTES),
        length: 0,
        warnings: Vec::new(),
        _slot: FILES.take(console.rights())?,
    };
    let mut parts = remote::start(console, request, Form::File(format)).await?;
    while let Some(part) = parts.next().await {
        match part {
            Part::Bytes(bytes) => file.append(&bytes)?,
            Part::Warning(warning) => file.warnings.push(warning),
            Part::Failed(error) => return Err(error),
        }
        // The console's other requests share this thread.
        tokio::task::yield_now().await;
    }
    file.finish()
}

impl Encoder {
    pub(super) fn new(format: FileFormat) -> Self {
        Self {
            format,
            export: None,
        }
    }

    pub(super) fn parts(&mut self, step: Step) -> Result<Vec<Part>, ApiError> {
        let mut parts = Vec::new();
        match step {
            Step::Columns { schema, .. } => self.begin(&schema)?,
            Step::Rows(batch) => parts.push(self.write(&batch)?),
            Step::Listing(names, rows) => {
                let batch = listing(names, &rows).map_err(ApiError::bad_request)?;
                self.begin(&batch.schema())?;
                parts.push(self.write(&batch)?);
            }
            Step::Warning(warning) => parts.push(Part::Warning(warning)),
            Step::Failed(error) => return Err(error.into()),
            Step::Progress { .. } | Step::Done(_) => {}
            Step::End => {
                if let Some(export) = self.export.take() {
                    parts.extend(export.warning().map(Part::Warning));
                    parts.push(Part::Bytes(export.finish().map_err(ApiError::bad_request)?));
                }
            }
        }
        Ok(parts)
    }

    fn begin(&mut self, schema: &Schema) -> Result<(), ApiError> {
        match self.export.replace(Export::new(self.format, schema)) {
            None => Ok(()),
            Some(_) => Err(ApiError::bad_request(
                "A file holds one result, but the statements give several.",
            )
            .remedy("Run each query on its own.")),
        }
    }

    fn write(&mut self, batch: &RecordBatch) -> Result<Part, ApiError> {
        let export = self.export.as_mut().expect("columns come before rows");
        let bytes = export.write(batch).map_err(ApiError::bad_request)?;
        Ok(Part::Bytes(bytes))
    }
}

impl ResultFile {
    fn append(&mut self, bytes: &[u8]) -> Result<(), ApiError> {
        self.length += bytes.len();
        if self.length > RESULT_FILE_BYTES_MAX {
            let limit = RESULT_FILE_BYTES_MAX >> 30;
            return Err(
                ApiError::bad_request(format!("The file has more than {limit} GiB."))
                    .remedy("Select fewer rows, or read them as a stream of JSON."),
            );
        }
        self.content.write_all(bytes).map_err(no_room)
    }

    fn finish(mut self) -> Result<Response, ApiError> {
        self.content.rewind().map_err(no_room)?;
        let attachment = format!(
            "attachment; filename=\"result.{}\"",
            self.format.extension()
        );
        let headers = [
            ("content-type", self.format.media_type().to_owned()),
            ("content-length", self.length.to_string()),
            ("content-disposition", attachment),
            (WARNINGS_HEADER, header_of(&self.warnings)),
        ];
        let parts = std::iter::from_fn(move || self.read().transpose());
        Ok((headers, Body::from_stream(stream::iter(parts))).into_response())
    }

    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut part = vec![0; ROWS_PART_BYTES];
        let count = self.content.read(&mut part)?;
        part.truncate(count);
        Ok((count > 0).then_some(part))
    }
}

fn no_room(error: io::Error) -> ApiError {
    ApiError::unavailable("The node can't write a temporary file.")
        .why(error)
        .remedy("Give the node a directory with enough room in TMPDIR.")
}

/// A JSON array in printable ASCII, because warnings quote records.
fn header_of(warnings: &[String]) -> String {
    let ascii = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    let (mut items, mut bytes) = (Vec::new(), 0);
    for (at, warning) in warnings.iter().enumerate() {
        let json = Value::from(warning.as_str()).to_string();
        let item: String = json.encode_utf16().map(ascii).collect();
        bytes += item.len();
        if bytes > RESULT_WARNINGS_BYTES {
            let left = warnings.len() - at;
            items.push(format!(
                "\"warnings that don't fit here: {left}; the result as a stream of JSON has all\""
            ));
            break;
        }
        items.push(item);
    }
    format!("[{}]", items.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_format_wins() {
        for (accept, expected) in [
            ("*/*", None),
            ("text/html", None),
            ("application/json, text/csv", None),
            ("text/csv;q=0", None),
            ("*/*, Text/CSV; charset=utf-8", Some(FileFormat::Csv)),
            (
                "text/csv;q=0.5, application/x-parquet",
                Some(FileFormat::Parquet),
            ),
            (FileFormat::RawCsv.media_type(), Some(FileFormat::RawCsv)),
        ] {
            let headers = HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())]);
            assert_eq!(accepted(&headers), expected, "{accept}");
        }
    }

    #[test]
    fn any_warning_fits_a_header() {
        let warnings = ["a\r\n\u{7f}ö😀".to_owned(), "x".repeat(9_000)];
        let header = header_of(&warnings);
        assert!(header.bytes().all(|byte| (b' '..=b'~').contains(&byte)));
        let read: Vec<String> = serde_json::from_str(&header).unwrap();
        assert_eq!(read[0], warnings[0]);
        assert!(read[1].contains("don't fit here: 1"));
    }
}
