//! `cargo xtask budget`: compares the number of dependencies with `budget.toml`.
//!
//! Each dependency lengthens every user's first build, so the number changes only on purpose.

use std::collections::BTreeSet;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

const FILE: &str = "budget.toml";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Budget {
    dependencies: usize,
}

pub fn run() -> Result<()> {
    let text = std::fs::read_to_string(crate::root().join(FILE))?;
    let Budget { dependencies } = toml::from_str(&text).context(FILE)?;
    let output = crate::cargo()
        .args(["tree", "--locked", "--package", "mainstem"])
        .args(["--edges", "normal,build", "--prefix", "none"])
        .args(["--target", "x86_64-unknown-linux-gnu"])
        .current_dir(crate::root())
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "cargo tree failed");
    let found = count_external(&String::from_utf8(output.stdout)?);
    // A budget that is too high fails too, or it would hide the next dependency.
    ensure!(
        found == dependencies,
        "the binary has {found} dependencies, but {FILE} says {dependencies}"
    );
    println!("the binary has {found} dependencies");
    Ok(())
}

/// Counts each version of a crate once.
fn count_external(tree: &str) -> usize {
    let external = tree.lines().filter(|line| !line.starts_with("mainstem"));
    let versions = external.map(|line| line.split(" (").next());
    BTreeSet::from_iter(versions).len()
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_external_version_counts_once() {
        let tree = "mainstem v0.6.0 (/a)\nnix v0.31.4\nnix v0.32.0\nnix v0.32.0 (*)\nserde_derive v1.0.0 (proc-macro)\n";
        assert_eq!(super::count_external(tree), 3);
    }
}
