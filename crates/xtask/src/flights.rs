//! `cargo xtask flights`: runs the flights example on a new node, as `examples/flights/README.md` describes it.

use std::process::Command;

use anyhow::Result;

use crate::interop::{Profile, binary, must, python};

/// Options of `cargo xtask flights`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Build profile of the node.
    #[arg(long, default_value = "release")]
    profile: Profile,
    /// Use only the first N flights.
    #[arg(long, value_name = "N")]
    rows: Option<usize>,
}

/// Runs the example. It fails if a count, the order or a checksum is wrong.
pub fn run(options: &Options) -> Result<()> {
    let mut command = Command::new(python()?);
    command
        .arg(crate::root().join("examples/flights/run.py"))
        .arg("--mainstem")
        .arg(binary(options.profile)?);
    command
        .arg("--cache")
        .arg(crate::codegen::cache_dir()?.join("flights"));
    if let Some(rows) = options.rows {
        command.arg("--rows").arg(rows.to_string());
    }
    must(&mut command)
}
