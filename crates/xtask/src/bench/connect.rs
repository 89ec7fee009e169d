//! `cargo xtask bench connect`: our connectors beside Apache Kafka Connect with Debezium. The loads are in `interop/connect/bench.py`.

use std::path::PathBuf;

use anyhow::Result;

use crate::interop::{Profile, binary, must};

/// Options of `cargo xtask bench connect`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Rows of each load.
    #[arg(long, default_value_t = 200_000)]
    rows: u32,
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Measure only the file sink.
    #[arg(long)]
    only_file: bool,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let mainstem = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Dist), Ok)?;
    let mut script = crate::connect::script("bench.py", &mainstem)?;
    script.args([options.rows.to_string(), options.rounds.to_string()]);
    must(script.args(options.only_file.then_some("file")))
}
