//! `cargo xtask codegen --oracle`: checks our codec with Apache Kafka's own code.
//!
//! A test of the protocol crate writes claims, because this crate can't depend on it. A Java program checks them with Apache
//! Kafka's jars.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use super::jars::cache_dir;

/// The test that writes the claims.
const TEST: &str = "codec_claims::claims_for_apache_to_judge_are_written";
/// The Java program, relative to the root of the workspace.
const JUDGE: &str = "interop/java-oracle/CodecOracle.java";

/// Writes claims about every message and checks them.
pub fn run(root: &Path, libs: &Path) -> Result<()> {
    let claims = cache_dir()?.join("codec-claims.txt");
    // Claims of an earlier run must not pass for new ones.
    std::fs::write(&claims, "")?;
    // All packages, because one alone would select other features of the dependencies, and build them again.
    let status = crate::cargo()
        .args(["tests", "--quiet", "--test", "it"])
        .args(["--", "--exact", TEST])
        .env("MAINSTEM_CODEC_CLAIMS", &claims)
        .current_dir(root)
        .status()
        .context("cargo didn't start")?;
    if !status.success() || std::fs::metadata(&claims)?.len() == 0 {
        bail!("{TEST} failed, or wrote no claims");
    }
    let status = Command::new("java")
        .arg("-cp")
        .arg(libs.join("*"))
        .arg(root.join(JUDGE))
        .arg(&claims)
        .status()
        .context("java didn't start; is a JDK installed?")?;
    if !status.success() {
        bail!("our codec and Apache Kafka's disagree, see above");
    }
    Ok(())
}
