//! The options of `produce` and `consume`. Short options have the same meaning as in kcat.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use clap_complete::engine::ArgValueCandidates;

use super::complete;
use crate::limits::LAST_RECORDS_MAX;
use crate::spelling::{self, Layout, Place, Separator};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum InputFormat {
    /// Each line is a record.
    Lines,
    /// Each JSON value is a record. A file that is an array gives a record for each element.
    Json,
    /// Each row after the header becomes a JSON object.
    Csv,
    /// Like csv, with tabs between the cells.
    Tsv,
    /// Each row becomes a JSON object.
    Parquet,
    /// Each value of an object container file becomes JSON.
    Avro,
}

impl InputFormat {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Lines => "lines",
            Self::Json => "json",
            Self::Csv => "csv",
            Self::Tsv => "tsv",
            Self::Parquet => "parquet",
            Self::Avro => "avro",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum CodecName {
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

#[derive(Debug, Clone, Args)]
#[command(
    before_help = "Examples:
  echo hello | mainstem produce greetings
  echo 'alice:12' | mainstem produce orders -K : --header source=shop
  mainstem produce flights flights.csv --key tailnum --null NA",
    after_long_help = "Types of CSV columns:
  A column holds numbers if all its values in the first 10,000 rows are numbers (or in
  the rows of the first second, if they come slowly). Else it holds text. Numbers keep
  every digit. Whole numbers beyond 2^53 count as text, because many JSON readers round
  them. --number and --text decide for a column.

Files:
  CSV, TSV, JSON, JSON Lines, Parquet and Avro are recognised, also if they are
  compressed with gzip or zstd. Text may be UTF-8, or UTF-16 with a byte-order mark.
  All files are checked before the first record is sent. See docs/input-files.md."
)]
pub(crate) struct ProduceOptions {
    /// The topic. The cluster creates it if it doesn't exist and `auto.create.topics.enable` allows that.
    #[arg(add = ArgValueCandidates::new(complete::topics))]
    pub(crate) topic: String,
    /// Files to send, in this order. Without any, or for -, standard input is sent.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// What the input is. Without it, files are recognised, and text on standard input is lines.
    #[arg(long)]
    pub(crate) format: Option<InputFormat>,
    /// The text between key and value in each line, such as : or \t.
    #[arg(long, short = 'K', value_name = "TEXT", value_parser = spelling::separator)]
    pub(crate) key_separator: Option<Separator>,
    /// The field that holds the key (not for lines).
    #[arg(long, value_name = "FIELD")]
    pub(crate) key: Option<String>,
    /// Give every record this key.
    #[arg(long, short = 'k', value_name = "TEXT", conflicts_with_all = ["key", "key_separator"])]
    pub(crate) fixed_key: Option<String>,
    /// Add a header to every record. Can be repeated.
    #[arg(long, short = 'H', value_name = "NAME=VALUE", value_parser = spelling::header)]
    pub(crate) header: Vec<(String, Option<String>)>,
    /// Send an empty value as a tombstone (null), which deletes its key from a compacted topic (lines).
    #[arg(long, short = 'Z')]
    pub(crate) tombstones: bool,
    /// Keep this column as text, even if it looks like numbers (csv). Can be repeated.
    #[arg(long, value_name = "FIELD")]
    pub(crate) text: Vec<String>,
    /// Write this column as numbers (csv). Can be repeated.
    #[arg(long, value_name = "FIELD")]
    pub(crate) number: Vec<String>,
    /// Cells with this text are null. Empty cells always are (csv). Can be repeated.
    #[arg(long, value_name = "TEXT")]
    pub(crate) null: Vec<String>,
    /// The character between cells. Without it, the header decides: a comma, semicolon, tab or bar (csv).
    #[arg(long, value_name = "CHARACTER", value_parser = spelling::delimiter)]
    pub(crate) delimiter: Option<u8>,
    /// The names of the columns, for a file without a header (csv).
    #[arg(long, value_name = "A,B,C", value_delimiter = ',')]
    pub(crate) columns: Vec<String>,
    /// Leave out this many lines at the start, such as a title (csv).
    #[arg(long, value_name = "COUNT")]
    pub(crate) skip_lines: Option<u64>,
    /// Treat quotes as ordinary text, for a file that never quotes its cells (csv).
    #[arg(long)]
    pub(crate) no_quotes: bool,
    /// Read 12,5 as 12.5, and 1.234 as 1234 (csv).
    #[arg(long)]
    pub(crate) decimal_comma: bool,
    /// Send the bytes of the input as they are, even if it is compressed, binary or UTF-16 (lines).
    #[arg(long)]
    pub(crate) raw: bool,
    /// Leave out the first records, to continue after an error.
    #[arg(long, value_name = "COUNT")]
    pub(crate) skip_records: Option<u64>,
    /// Don't check the files first. That is faster, but the records before a mistake are sent.
    #[arg(long, requires = "files")]
    pub(crate) no_check: bool,
    /// Send to this partition. Without it, the key decides.
    #[arg(long, short = 'p', value_name = "NUMBER")]
    pub(crate) partition: Option<i32>,
    /// How batches are compressed.
    #[arg(long, short = 'z', default_value = "none")]
    pub(crate) codec: CodecName,
    /// When a record counts as sent: 0 at once, 1 in the leader's memory, all on disk.
    #[arg(long, default_value = "all", value_parser = ["0", "1", "all"])]
    pub(crate) acks: String,
    /// Encode values, given as JSON or CSV, by the latest schema of a subject or by a schema id. Alone, it means TOPIC-value.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "SUBJECT|ID", conflicts_with_all = ["text", "number", "decimal_comma"])]
    pub(crate) schema: Option<Option<String>>,
    /// Encode keys in the same way. Alone, it means TOPIC-key.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "SUBJECT|ID")]
    pub(crate) key_schema: Option<Option<String>>,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) registry: super::RegistryOptions,
}

#[derive(Debug, Args)]
#[command(
    before_help = "Examples:
  mainstem consume greetings --from-beginning
  mainstem consume orders --last 5 --layout '%k:%s\\n'
  mainstem consume orders --group billing
  mainstem consume tasks --share workers",
    after_long_help = "Where it starts:
  Without --group at the end, so it prints new records. With --until-end at the beginning.
  A group continues where it stopped. A new group starts at the beginning, so that it
  misses nothing. Another start can be given for it, such as --offset end.
  A new queue starts where its share.auto.offset.reset says, by default at the end.

Fields of --layout:
  %t topic   %p partition   %o offset   %T timestamp in milliseconds   %h headers
  %k key     %K its length in bytes     %s value     %S its length     %% percent sign
  \\n newline   \\t tab   \\r \\0 \\\\ \\xNN other bytes

From kcat:
  -e is --until-end, and -Z is --show-null."
)]
pub(crate) struct ConsumeOptions {
    /// The topic.
    #[arg(add = ArgValueCandidates::new(complete::topics))]
    pub(crate) topic: String,
    /// Read as a member of this group, and commit what was printed.
    #[arg(long, short = 'G', conflicts_with = "partition", add = ArgValueCandidates::new(complete::groups))]
    pub(crate) group: Option<String>,
    /// Read as a worker of this queue (share group), and accept each record once it is printed.
    #[arg(long, value_name = "GROUP", conflicts_with_all = ["group", "partition", "last"], add = ArgValueCandidates::new(complete::groups))]
    pub(crate) share: Option<String>,
    /// Start at the first record.
    #[arg(long, conflicts_with_all = ["offset", "from_time", "last"])]
    pub(crate) from_beginning: bool,
    /// Start at this offset, at beginning or end, or with -5 five records before the end of each partition.
    #[arg(
        long,
        value_name = "OFFSET",
        allow_negative_numbers = true,
        value_parser = spelling::place,
        conflicts_with_all = ["from_time", "last"]
    )]
    pub(crate) offset: Option<Place>,
    /// Start at this time: -1h, today, 2026-01-01, 2026-01-01T08:00Z.
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        value_parser = mainstem_client::when::time,
        conflicts_with = "last"
    )]
    pub(crate) from_time: Option<i64>,
    /// Print the newest records of the topic, ordered by time, and stop.
    #[arg(
        long,
        value_name = "COUNT",
        value_parser = clap::value_parser!(u64).range(..=LAST_RECORDS_MAX),
        conflicts_with_all = ["group", "max", "until_end"]
    )]
    pub(crate) last: Option<u64>,
    /// Stop after this many records.
    #[arg(long, short = 'c', value_name = "COUNT")]
    pub(crate) max: Option<u64>,
    /// Stop after the records that existed when the command started.
    #[arg(long, short_alias = 'e')]
    pub(crate) until_end: bool,
    /// Read only this partition.
    #[arg(long, short = 'p', value_name = "NUMBER")]
    pub(crate) partition: Option<i32>,
    /// How to print a record, such as '%t %p %o %k %h %s\n'. See --help for the fields.
    #[arg(long, short = 'f', alias = "format", value_name = "TEXT", value_parser = spelling::layout)]
    pub(crate) layout: Option<Layout>,
    /// Print the key before the value, with this text between them, such as : or \t.
    #[arg(long, short = 'K', value_name = "TEXT", value_parser = spelling::separator, conflicts_with = "layout")]
    pub(crate) key_separator: Option<Separator>,
    /// Print null keys and values as NULL. Without it, they look like empty ones.
    #[arg(long, short_alias = 'Z')]
    pub(crate) show_null: bool,
    /// Leave out the records of open and aborted transactions. Connectors and views write in transactions.
    #[arg(long)]
    pub(crate) committed: bool,
    /// Print keys and values as they are. Without it, those with a schema id are decoded into JSON, and a terminal shows control characters as escapes.
    #[arg(long)]
    pub(crate) raw: bool,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) registry: super::RegistryOptions,
}

impl ProduceOptions {
    pub(crate) fn has_value_schema(&self) -> bool {
        #[cfg(feature = "products")]
        return self.schema.is_some();
        #[cfg(not(feature = "products"))]
        false
    }
}
