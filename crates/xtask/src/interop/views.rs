//! `cargo xtask interop views`: queries and views beside DuckDB, for the cases in `interop/views/`.

use std::process::Command;

use anyhow::Result;

use super::programs::{must, python};
use super::systems::{Profile, binary};

/// The script starts and kills its own nodes.
pub fn run(profile: Profile) -> Result<()> {
    let script = crate::root().join("interop/views/judge.py");
    must(Command::new(python()?).arg(script).arg(binary(profile)?))
}
