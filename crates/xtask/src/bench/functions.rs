//! `cargo xtask bench functions`: a job that calls a slow service. The load is in `interop/connect/bench_functions.py`.

use std::path::PathBuf;

use anyhow::Result;

use crate::interop::{Profile, binary, must};

/// Options of `cargo xtask bench functions`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<()> {
    let mainstem = (options.built.clone()).map_or_else(|| binary(Profile::Release), Ok)?;
    must(&mut crate::connect::script(
        "bench_functions.py",
        &mainstem,
    )?)
}
