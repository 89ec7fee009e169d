//! `mainstem sql` and `mainstem worker`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use mainstem_jobs::limits::COMMIT_INTERVAL_MAX;
use mainstem_monitor::Unit;
use mainstem_monitor::alerts::parse_quantity;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum ResultFormat {
    /// With a header. NULL is an empty cell, and empty text is "".
    Csv,
    /// One object per line. Arrays and rows are always JSON.
    Json,
    /// One result, with its types.
    Parquet,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem sql
  mainstem sql -e \"CREATE SOURCE o (id BIGINT, amount BIGINT) WITH (topic='orders'); SELECT sum(amount) FROM o\"
  mainstem sql report.sql --json
  mainstem sql report.sql --format csv > report.csv")]
pub(crate) struct SqlOptions {
    /// Files with statements, run in order. Without files and -e: a shell, or statements from standard input.
    #[arg(value_name = "FILE")]
    pub(crate) files: Vec<PathBuf>,
    /// Statements to run, separated by semicolons. They run after those of the files.
    #[arg(
        short = 'e',
        long = "execute",
        value_name = "SQL",
        allow_hyphen_values = true
    )]
    pub(crate) execute: Vec<String>,
    /// Wait until views and sinks have processed everything that exists now: before each query that reads them, and at the end.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Write results in this format. Without it: a table on a terminal, and lines with tabs in a pipe.
    #[arg(long)]
    pub(crate) format: Option<ResultFormat>,
    /// Keep text such as =1+1 unchanged. Without it, a ' in front stops spreadsheets from running it (csv).
    #[arg(long)]
    pub(crate) raw: bool,
    /// Let the node with this console run the statements. Users who aren't admins need it, unless --command-config names the console.
    #[arg(long, value_name = "URL", help_heading = super::CONNECTION)]
    pub(crate) console_url: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct WorkerOptions {
    /// A unique name. A worker that restarts under the same name gets its jobs back at once.
    #[arg(long, value_parser = name)]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) services: super::ServiceOptions,
    /// Where sinks and connectors may use files. Can be repeated [default: the current directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) files: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) state: StateOptions,
    #[command(flatten)]
    pub(crate) flink: super::flink::FlinkFlags,
    /// Stop when the process that started the worker ends.
    #[arg(long, hide = true)]
    pub(crate) with_parent: bool,
}

#[derive(Debug, Default, clap::Args)]
pub(crate) struct StateOptions {
    /// Memory for the state of all views, such as 4GiB. If they need more, the largest moves to disk [default: half of the machine's]
    #[arg(long, value_name = "SIZE", value_parser = memory)]
    pub(crate) state_memory: Option<u64>,
    /// Where views keep large states. It is only a cache [default: sql-state in a node's data directory; none for a worker]
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Disk space for those states, such as 100GiB. With 0, a view fails when it outgrows memory [default: all but 1GiB of what is free]
    #[arg(long, value_name = "SIZE", value_parser = memory)]
    state_disk: Option<u64>,
    /// The shortest time between two commits of views, from 1ms to 10s. With a longer one, results are older and cost less [default: 25ms, or 7ms for views over a captured database]
    #[arg(long, value_name = "TIME", value_parser = commit_interval)]
    pub(crate) commit_interval: Option<Duration>,
}

impl StateOptions {
    pub(crate) fn disk(&self) -> mainstem_sql::StateDisk {
        mainstem_sql::StateDisk {
            directory: self.state_dir.clone(),
            bytes: self.state_disk,
        }
    }
}

fn commit_interval(text: &str) -> Result<Duration, &'static str> {
    let time = mainstem_client::when::duration(text).ok();
    let time = time.filter(|time| !time.is_zero() && *time <= COMMIT_INTERVAL_MAX);
    time.ok_or("expected a time from 1ms to 10s, such as 100ms")
}

/// Parses a size, with the units of alert rules. A bare number counts MiB.
fn memory(text: &str) -> Result<u64, &'static str> {
    let bytes = match text.parse::<u32>() {
        Ok(count) => Ok(u64::from(count) << 20),
        Err(_) => parse_quantity(text, Unit::Bytes).map(|bytes| bytes as u64),
    };
    let bytes = bytes.ok().filter(|bytes| *bytes >= 1 << 20 || text == "0");
    bytes.ok_or("expected 0 or a size of at least 1MiB, such as 512MiB or 4GiB")
}

/// The name becomes part of a group instance id or of a topic, so it follows the rules for those.
pub(super) fn name(text: &str) -> Result<String, &'static str> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    match (1..=200).contains(&text.len()) && text.bytes().all(is_valid) {
        true => Ok(text.to_owned()),
        false => Err("expected 1 to 200 letters, digits, '.', '_' or '-'"),
    }
}
