//! `cargo xtask interop views`: queries and views beside DuckDB, for the cases in `interop/views/`.

use std::process::Command;

use anyhow::Result;

use super::programs::{must, python};
use super::systems::{Profile, binary};

/// The script starts and kills its own nodes.
pub fn run(profile: Profile) -> Result<()> {
    let script = crate::root().join("interop/views/judge.py");
    let mut judge = Command::new(python()?);
    must(judge.arg(script).arg(binary(profile)?))?;
    // Once more, with every state on disk.
    must(judge.arg("--node=--state-memory=0"))
}
