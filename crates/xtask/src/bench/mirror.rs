//! `cargo xtask bench mirror`: a mirror beside MirrorMaker 2. The load is in `interop/connect/bench_mirror.py`.

use std::path::PathBuf;

use anyhow::Result;

use crate::interop::{Profile, binary, must};

/// Options of `cargo xtask bench mirror`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Rounds of 0.5 GB in which MirrorMaker warms up.
    #[arg(long, default_value_t = 10)]
    warm_up: u32,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let mainstem = (options.built.clone()).map_or_else(|| binary(Profile::Dist), Ok)?;
    let sizes = [options.rounds, options.warm_up].map(|it| it.to_string());
    must(crate::connect::script("bench_mirror.py", &mainstem)?.args(sizes))
}
