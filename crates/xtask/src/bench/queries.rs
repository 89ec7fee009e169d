//! `cargo xtask bench queries`: finite queries beside DuckDB. The load is in `interop/connect/bench_queries.py`.

use std::path::PathBuf;

use anyhow::Result;

use crate::interop::{Profile, binary, must};

/// Options of `cargo xtask bench queries`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Records of the topic.
    #[arg(long, default_value_t = 5_000_000)]
    rows: u32,
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let mainstem = (options.built.clone()).map_or_else(|| binary(Profile::Dist), Ok)?;
    let sizes = [options.rows, options.rounds].map(|it| it.to_string());
    must(crate::connect::script("bench_queries.py", &mainstem)?.args(sizes))
}
