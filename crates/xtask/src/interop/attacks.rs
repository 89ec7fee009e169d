//! `cargo xtask interop attacks`: floods a secured node's Kafka port, and checks its memory and that a legitimate client gets in.

use std::process::Command;

use anyhow::Result;

use super::programs::must;
use super::systems::{Profile, TempDir, Which, binary};

pub fn run(which: Which, profile: Profile) -> Result<()> {
    if which == Which::Kafka {
        println!("  skipped: the limits are Mainstem's");
        return Ok(());
    }
    let dir = TempDir::new("attacks")?;
    let mut script = Command::new("python3");
    script.arg(crate::root().join("interop/attacks/interop.py"));
    must(script.arg(binary(profile)?).current_dir(dir.path()))
}
