//! Builds the binary that a check runs.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::Result;
use clap::ValueEnum;

use crate::interop::programs::{must, target_dir};

/// A build of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// What `cargo run` and the tests use: mostly unoptimised, with assertions.
    #[value(alias = "checked", alias = "debug")]
    Dev,
    /// What `cargo run --release` gives.
    Release,
    /// What the packages have.
    Dist,
}

/// The binary of each profile.
static BUILT: [OnceLock<PathBuf>; 3] = [const { OnceLock::new() }; 3];

/// Makes [`binary`] return a finished build for every profile.
pub fn use_built(path: &Path) {
    for built in &BUILT {
        built.get_or_init(|| path.to_owned());
    }
}

/// The Mainstem binary. Builds it only once, so that restarts don't wait for a build.
pub fn binary(profile: Profile) -> Result<PathBuf> {
    let built = &BUILT[profile as usize];
    if let Some(binary) = built.get() {
        return Ok(binary.clone());
    }
    let binary = build(profile)?;
    Ok(built.get_or_init(|| binary).clone())
}

fn build(profile: Profile) -> Result<PathBuf> {
    let (options, folder): (&[&str], _) = match profile {
        Profile::Dev => (&[], target_dir().join("debug")),
        Profile::Release => (&["--release"], target_dir().join("release")),
        Profile::Dist => (&["--profile", "dist"], target_dir().join("dist")),
    };
    let mut build = crate::cargo();
    build
        .args(["build", "--quiet", "--bin", "mainstem"])
        .args(options)
        .current_dir(crate::root());
    must(&mut build)?;
    Ok(folder.join("mainstem"))
}
