//! `cargo xtask bench connect`: our connectors beside Apache Kafka Connect with Debezium. The loads are in `interop/connect/bench.py`.

use std::path::PathBuf;

use anyhow::Result;

use crate::interop::{Profile, binary, must};

/// Each has a script `bench_NAME.py` with workers of its own, so that their peak memory is that of one connector.
const SEPARATE: [&str; 4] = ["iceberg", "mysql", "pipeline", "reconcile"];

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
    /// Measure only this connector beside its counterpart, only the pipeline through a view, or only `mainstem reconcile`.
    #[arg(long, value_parser = SEPARATE, conflicts_with = "only_file")]
    only: Option<String>,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let mainstem = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Dist), Ok)?;
    let measure = |file: &str| {
        let mut script = crate::connect::script(file, &mainstem)?;
        script.args([options.rows.to_string(), options.rounds.to_string()]);
        must(script.args(options.only_file.then_some("file")))
    };
    let separate = |name: &str| measure(&format!("bench_{name}.py"));
    match &options.only {
        Some(name) => separate(name),
        None if options.only_file => measure("bench.py"),
        None => measure("bench.py").and_then(|()| SEPARATE.into_iter().try_for_each(separate)),
    }
}
