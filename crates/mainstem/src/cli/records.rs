//! The options of `produce` and `consume`. Short options have the same meaning as in kcat.

use clap::{Arg, Args};
use clap_complete::engine::ArgValueCandidates;
use mainstem_terminal::ProduceOptions;
use mainstem_terminal::spelling::{self, RecordLayout, Separator, StartPosition};

use super::complete;
use crate::limits::LAST_RECORDS_MAX;

#[derive(Debug, Clone, Args)]
#[command(
    mut_args = complete_topic,
    before_help = "Examples:
  echo hello | mainstem produce greetings
  echo 'alice:12' | mainstem produce orders -K : --header source=shop
  mainstem produce flights flights.csv --key tailnum --null NA
  mainstem produce quakes earthquakes.json --rows features --replace",
    after_long_help = "Types of CSV columns:
  A column holds numbers if all its values in the first 10,000 rows are numbers (or in
  the rows of the first second, if they come slowly). Else it holds text. Numbers keep
  every digit. Whole numbers beyond 2^53 count as text, because many JSON readers round
  them. --number and --text decide for a column. SQL also reads dates, booleans and
  marks for NULL in a column of text, because the topic stores what was found.

Files:
  CSV, TSV, Excel, JSON, JSON Lines, Parquet and Avro are recognised, also if they are
  compressed with gzip or zstd. Text is UTF-8, unless a byte-order mark or --encoding
  says otherwise. All files are checked before the first record is sent. See docs/input-files.md."
)]
pub(crate) struct ProduceCommand {
    #[command(flatten)]
    pub(crate) options: ProduceOptions,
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
    pub(crate) offset: Option<StartPosition>,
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
    pub(crate) layout: Option<RecordLayout>,
    /// Print the key before the value, with this text between them, such as : or \t.
    #[arg(long, short = 'K', value_name = "TEXT", value_parser = spelling::separator, conflicts_with = "layout")]
    pub(crate) key_separator: Option<Separator>,
    /// Print null keys and values as NULL. Without it, they look like empty ones.
    #[arg(long, short_alias = 'Z')]
    pub(crate) show_null: bool,
    /// Use read_committed: skip aborted records, and read no further than the first open transaction. This is the default.
    #[arg(long)]
    pub(crate) committed: bool,
    /// Use read_uncommitted: also print the records of open and aborted transactions.
    #[arg(long, conflicts_with = "committed")]
    pub(crate) uncommitted: bool,
    /// Print keys and values as they are. Without it, those with a schema id are decoded into JSON, and a terminal shows control characters as escapes.
    #[arg(long)]
    pub(crate) raw: bool,
    /// Print each record exactly, with its key, headers and timestamp, as a line that `produce` reads back.
    #[arg(long, conflicts_with_all = ["layout", "key_separator", "show_null"])]
    pub(crate) lossless: bool,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) registry: super::RegistryOptions,
}

fn complete_topic(arg: Arg) -> Arg {
    match arg.get_id() == "topic" {
        true => arg.add(ArgValueCandidates::new(complete::topics)),
        false => arg,
    }
}
