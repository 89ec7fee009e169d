//! Keeps debug builds out of benchmarks.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow, ensure};

/// Parses an option that names a binary to measure. A debug build identifies itself when it prints its version.
pub(super) fn binary(path: &str) -> Result<PathBuf> {
    let version = Command::new(path).arg("--version").output();
    let version = version.map_err(|error| anyhow!("it doesn't start: {error}"))?;
    ensure!(
        !String::from_utf8_lossy(&version.stderr).contains("debug build"),
        "benchmarks refuse a debug build; run `cargo build --release`, and measure target/release/mainstem"
    );
    Ok(PathBuf::from(path))
}
