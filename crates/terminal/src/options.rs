//! The options of `produce`. Short options have the same meaning as in kcat.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use mainstem_access::own_names::COLUMNS_PROPERTY;
use mainstem_stdx::text::Encoding;

use crate::error::TerminalError;
use crate::spelling::{self, Separator};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InputFormat {
    /// Each line is a record.
    Lines,
    /// Each JSON value is a record. A file that is an array gives a record for each element.
    Json,
    /// Each row after the header becomes a JSON object.
    Csv,
    /// Like csv, with tabs between the cells.
    Tsv,
    /// Like csv, for a sheet of an Excel workbook.
    Xlsx,
    /// Each row becomes a JSON object.
    Parquet,
    /// Each value of an object container file becomes JSON.
    Avro,
    /// The output of `consume --lossless`: records with their keys, headers and timestamps.
    Lossless,
}

impl InputFormat {
    pub fn name(self) -> &'static str {
        match self {
            Self::Lines => "lines",
            Self::Json => "json",
            Self::Csv => "csv",
            Self::Tsv => "tsv",
            Self::Xlsx => "xlsx",
            Self::Parquet => "parquet",
            Self::Avro => "avro",
            Self::Lossless => "lossless",
        }
    }

    /// True if its rows are cells of text below a header.
    pub(crate) fn has_cells(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv | Self::Xlsx)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CodecName {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Debug, Clone, Args)]
pub struct ProduceOptions {
    /// The topic. The cluster creates it if it doesn't exist and `auto.create.topics.enable` allows that.
    pub topic: String,
    /// Files to send, in this order, or folders of Parquet files. Without any, or for -, standard input is sent.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// What the input is. Without it, files are recognised, and text on standard input is lines.
    #[arg(long)]
    pub(crate) format: Option<InputFormat>,
    /// The text between key and value in each line, such as : or \t.
    #[arg(long, short = 'K', value_name = "TEXT", value_parser = spelling::separator)]
    pub key_separator: Option<Separator>,
    /// The field that holds the key (not for lines).
    #[arg(long, value_name = "FIELD")]
    pub key: Option<String>,
    /// Give every record this key.
    #[arg(long, short = 'k', value_name = "TEXT", conflicts_with_all = ["key", "key_separator"])]
    pub fixed_key: Option<String>,
    /// Add a header to every record. Can be repeated.
    #[arg(long, short = 'H', value_name = "NAME=VALUE", value_parser = spelling::header)]
    pub(crate) header: Vec<(String, Option<String>)>,
    /// Send an empty value as a tombstone (null), which deletes its key from a compacted topic (lines).
    #[arg(long, short = 'Z')]
    pub(crate) tombstones: bool,
    /// Keep this column as text, even if it looks like numbers (csv, xlsx). Can be repeated.
    #[arg(long, value_name = "FIELD")]
    pub(crate) text: Vec<String>,
    /// Write this column as numbers (csv, xlsx). Can be repeated.
    #[arg(long, value_name = "FIELD")]
    pub(crate) number: Vec<String>,
    /// Cells with this text are null. Empty cells always are (csv, xlsx). Can be repeated.
    #[arg(long, value_name = "TEXT")]
    pub(crate) null: Vec<String>,
    /// The character between cells. Without it, the header decides: a comma, semicolon, tab or bar (csv).
    #[arg(long, value_name = "CHARACTER", value_parser = spelling::delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// The names of the columns, for a file without a header (csv, xlsx).
    #[arg(long, value_name = "A,B,C", value_delimiter = ',')]
    pub(crate) columns: Vec<String>,
    /// Leave out this many lines at the start, such as a title (csv, xlsx).
    #[arg(long, value_name = "COUNT")]
    pub(crate) skip_lines: Option<u64>,
    /// Treat quotes as ordinary text, for a file that never quotes its cells (csv).
    #[arg(long)]
    pub(crate) no_quotes: bool,
    /// Read 12,5 as 12.5, and 1.234 as 1234 (csv, xlsx).
    #[arg(long)]
    pub(crate) decimal_comma: bool,
    /// The order of month, day and year, for dates that allow several.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "ORDER", value_parser = ["mdy", "dmy", "ymd"], ignore_case = true)]
    pub(crate) dates: Option<String>,
    /// Removed in 0.6. It is an error, because ignoring it would change the results of queries.
    #[arg(long, hide = true, env = "MAINSTEM_NO_TYPES", value_parser = clap::builder::FalseyValueParser::new())]
    no_types: bool,
    /// The array inside an object whose elements are the records, such as features or data.items (json).
    #[arg(long, value_name = "PATH")]
    pub(crate) rows: Option<String>,
    /// The sheet to read, if several have data (xlsx).
    #[arg(long, value_name = "NAME")]
    pub(crate) sheet: Option<String>,
    /// The encoding of text without a byte-order mark, if it isn't UTF-8: a WHATWG label such as windows-1252, shift_jis or utf-16le.
    #[arg(long, value_name = "LABEL", value_parser = spelling::encoding, conflicts_with = "raw")]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Delete the records that the topic has. It keeps its partitions and settings.
    #[arg(long, conflicts_with = "skip_records")]
    pub replace: bool,
    /// Send the bytes of the input as they are, even if it is compressed, binary or UTF-16 (lines).
    #[arg(long)]
    pub(crate) raw: bool,
    /// Leave out the first records, to continue after an error.
    #[arg(long, value_name = "COUNT")]
    pub(crate) skip_records: Option<u64>,
    /// Don't check the files first. That is faster, but a mistake is found only while they are sent.
    #[arg(long, requires = "files")]
    pub no_check: bool,
    /// Send to this partition. Without it, the key decides.
    #[arg(long, short = 'p', value_name = "NUMBER")]
    pub(crate) partition: Option<i32>,
    /// Send each record to the partition that it came from (lossless).
    #[arg(long, conflicts_with = "partition")]
    pub(crate) keep_partitions: bool,
    /// How batches are compressed.
    #[arg(long, short = 'z', default_value = "none")]
    pub(crate) codec: CodecName,
    /// When a record counts as sent: 0 at once, 1 in the leader's memory, all on disk.
    #[arg(long, default_value = "all", value_parser = ["0", "1", "all"])]
    pub(crate) acks: String,
    /// Encode values, given as JSON or CSV, by the latest schema of a subject or by a schema id. Alone, it means TOPIC-value.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "SUBJECT|ID", conflicts_with_all = ["text", "number", "decimal_comma"])]
    pub schema: Option<Option<String>>,
    /// Encode keys in the same way. Alone, it means TOPIC-key.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "SUBJECT|ID")]
    pub key_schema: Option<Option<String>>,
    /// Continue this survey, and print it and the records instead of sending them. The console reads files so, outside its own process.
    #[cfg(feature = "products")]
    #[arg(long, hide = true)]
    pub for_console: Option<String>,
}

impl ProduceOptions {
    /// rpk separates the name of a header from its value with a colon.
    pub fn header_warning(&self) -> Option<String> {
        let (name, _) = self.header.iter().find(|(name, _)| name.contains(':'))?;
        Some(format!(
            "the header is named {name:?}; to separate a name from its value, write -H NAME=VALUE"
        ))
    }

    pub(crate) fn refuse_removed(&self) -> Result<(), TerminalError> {
        if !self.no_types {
            return Ok(());
        }
        let hint = format!(
            "leave out the option, and unset the variable. To keep a column as text, add --text FIELD (csv, xlsx)   ·   \
             or remove all types after the load: mainstem config unset --topic {} {COLUMNS_PROPERTY}",
            self.topic
        );
        let message = "--no-types and MAINSTEM_NO_TYPES were removed in 0.6";
        Err(TerminalError::usage(message, hint))
    }

    /// True if SQL reads the numbers in a column of text, because the survey tells it to.
    pub(crate) fn surveys_cells(&self) -> bool {
        cfg!(feature = "products") && !self.decimal_comma
    }

    /// The most that a packed Parquet file or workbook may take in `TMPDIR`. An upload uses the node's disk.
    #[cfg(feature = "products")]
    pub(crate) fn copied_bytes_max(&self) -> Option<u64> {
        (self.for_console.is_some()).then_some(crate::limits::UPLOAD_BYTES_MAX as u64)
    }

    pub(crate) fn has_key_schema(&self) -> bool {
        #[cfg(feature = "products")]
        return self.key_schema.is_some();
        #[cfg(not(feature = "products"))]
        false
    }

    pub(crate) fn has_value_schema(&self) -> bool {
        #[cfg(feature = "products")]
        return self.schema.is_some();
        #[cfg(not(feature = "products"))]
        false
    }
}
