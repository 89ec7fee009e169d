//! What the thread that reads the input hands to the thread that sends records.

use std::io;

use mainstem_stdx::text::EncodingError;

use crate::error::TerminalError;
use crate::options::InputFormat;

/// A part of the input, with the number of the line where it starts.
#[derive(Debug)]
pub(crate) enum InputChunk {
    /// Comes before the first line, value or row.
    Format {
        format: InputFormat,
        /// True if only the first lines suggest it.
        is_guess: bool,
    },
    Line {
        line: u64,
        bytes: Vec<u8>,
    },
    /// A valid JSON value. It may be an element of an array at the top.
    Value {
        line: u64,
        text: String,
        is_element: bool,
    },
    Row {
        line: u64,
        cells: Cells,
    },
    Warning(String),
    /// What the schema of a binary file says about its fields.
    #[cfg(feature = "products")]
    Types(Vec<(String, mainstem_rows::guess::InferredType)>),
}

impl InputChunk {
    /// A row of a binary file, as JSON. `line` counts the rows.
    #[cfg(feature = "products")]
    pub(super) fn element(line: u64, json: Vec<u8>) -> Self {
        Self::Value {
            line,
            text: String::from_utf8(json).expect("JSON is UTF-8"),
            is_element: true,
        }
    }

    /// Size in bytes.
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Format { .. } => 0,
            #[cfg(feature = "products")]
            Self::Types(_) => 0,
            Self::Line { bytes, .. } => bytes.len(),
            Self::Value { text, .. } | Self::Warning(text) => text.len(),
            Self::Row { cells, .. } => cells.text.len(),
        }
    }
}

/// Takes a piece. Returns false if the rest of the input isn't needed.
pub(super) type Take<'a> = &'a mut dyn FnMut(InputChunk) -> bool;

/// The cells of a CSV row, without their quotes.
#[derive(Debug)]
pub(crate) struct Cells {
    /// All cells, with the delimiter between them.
    pub(super) text: String,
    pub(super) ends: Vec<usize>,
    pub(super) delimiter: u8,
    /// The indexes of the cells that a workbook stores as text, in ascending order. CSV has no types.
    pub(super) strings: Vec<usize>,
}

impl Cells {
    pub(super) fn count(&self) -> usize {
        self.ends.len()
    }

    pub(super) fn get(&self, at: usize) -> Option<&str> {
        let end = *self.ends.get(at)?;
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before] + 1);
        Some(&self.text[start..end])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &str> {
        let mut start = 0;
        self.ends
            .iter()
            .map(move |end| &self.text[std::mem::replace(&mut start, end + 1)..*end])
    }
}

/// Why the rest of the input can't be split.
#[derive(Debug)]
pub(crate) enum SplitError {
    /// The piece that starts in this line exceeds the limit.
    TooLong {
        line: u64,
    },
    /// The same for an object whose array at this path may have the rows.
    HasRows {
        line: u64,
        path: String,
    },
    Failed(TerminalError),
}

impl From<TerminalError> for SplitError {
    fn from(failure: TerminalError) -> Self {
        Self::Failed(failure)
    }
}

impl From<io::Error> for SplitError {
    fn from(error: io::Error) -> Self {
        Self::Failed(EncodingError::of(&error).map_or_else(|| error.into(), not_text))
    }
}

/// A delimiter as `--delimiter` takes it in a shell.
pub(super) fn spelled(delimiter: u8) -> String {
    format!("'{}'", delimiter.escape_ascii())
}

pub(super) fn not_text(error: EncodingError) -> TerminalError {
    TerminalError::with_hint(
        error.cause(),
        "name the encoding, such as --encoding windows-1252 for Excel's CSV or --encoding utf-16le   ·   or convert the input to UTF-8",
    )
}
