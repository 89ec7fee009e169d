//! `cargo xtask console`: checks and builds the console's pages. The result is committed, so that `cargo build` needs no npm.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::interop::{Profile, binary, must, target_dir};

const SOURCES: &str = "crates/products/console/web";
const ASSETS: &str = "crates/products/console/assets";

/// Options of `cargo xtask console`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Leave the committed pages as they are, and fail if a new build differs from them.
    #[arg(long)]
    check: bool,
    /// Also run the browser tests. They need Chromium.
    #[arg(long)]
    browser: bool,
    /// Also take the pictures in docs/pictures.
    #[arg(long)]
    pictures: bool,
    /// Use this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
}

pub fn run(options: &Options) -> Result<()> {
    let mainstem = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Dev), Ok)?;
    let mainstem = std::path::absolute(mainstem)?;
    let assets = crate::root().join(ASSETS);
    let npm = |arguments: &[&str]| {
        let mut command = Command::new("npm");
        command
            .args(arguments)
            .current_dir(crate::root().join(SOURCES))
            .env("MAINSTEM", &mainstem);
        if !options.check {
            // The binary still embeds the pages from before this build.
            command.env("ASSETS", &assets);
        }
        command
    };
    let script = |name| npm(&["run", "--silent", name, "--"]);

    must(&mut npm(&[
        "ci",
        "--prefer-offline",
        "--no-audit",
        "--no-fund",
    ]))?;
    for name in ["types", "check", "test"] {
        must(&mut script(name))?;
    }
    if options.check {
        let fresh = std::path::absolute(target_dir().join("console-assets"))?;
        must(script("build").arg("--outDir").arg(&fresh))?;
        let stale = differences(&read(&assets)?, &read(&fresh)?).join(", ");
        ensure!(
            stale.is_empty(),
            "{ASSETS} is out of date ({stale}); run `cargo xtask console` and commit the result"
        );
    } else {
        must(&mut script("build"))?;
    }
    if options.browser {
        must(&mut script("e2e"))?;
    }
    if options.pictures {
        must(&mut script("pictures"))?;
    }
    Ok(())
}

/// The content of each file, by name.
type Files = BTreeMap<String, Vec<u8>>;

fn read(folder: &Path) -> Result<Files> {
    let entries = std::fs::read_dir(folder).with_context(|| folder.display().to_string())?;
    entries
        .map(|entry| {
            let entry = entry?;
            Ok((
                entry.file_name().to_string_lossy().into_owned(),
                std::fs::read(entry.path())?,
            ))
        })
        .collect()
}

fn differences(committed: &Files, fresh: &Files) -> Vec<String> {
    let names: BTreeSet<_> = committed.keys().chain(fresh.keys()).collect();
    names
        .into_iter()
        .filter(|&name| committed.get(name) != fresh.get(name))
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::{Files, differences};

    #[test]
    fn added_changed_and_removed_files_are_differences() {
        let files = |files: [(&str, u8); 3]| {
            Files::from(files.map(|(name, byte)| (name.to_owned(), vec![byte])))
        };
        let committed = files([("same", 1), ("changed", 1), ("removed", 1)]);
        let fresh = files([("same", 1), ("changed", 2), ("added", 1)]);
        assert_eq!(
            differences(&committed, &fresh),
            ["added", "changed", "removed"]
        );
    }
}
