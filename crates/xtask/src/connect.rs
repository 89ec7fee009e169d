//! `cargo xtask connect`: checks the registry and the connectors with other people's programs. It prepares the environment and calls pytest.
//! `interop/connect/conftest.py` collects and runs the checks.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;

use crate::interop::{Against, Profile, binary, class_path, python_with, target_dir};

pub const FOLDER: &str = "interop/connect";

/// Options of `cargo xtask connect`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The checks to run, such as `pipeline`. By default, all.
    checks: Vec<String>,
    /// Whose log to use.
    #[arg(long, default_value = "mainstem")]
    against: Against,
    /// How many nodes the log has. In a cluster, a kill hits one of them.
    #[arg(long, default_value_t = 1)]
    nodes: u8,
    /// How often a check kills a worker, a node or a database.
    #[arg(long, default_value_t = 5)]
    kills: u32,
    /// Decides what is killed, and when.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Check this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
}

pub fn run(options: &Options) -> Result<()> {
    // Reject an unknown name before the build.
    let files = options.checks.iter().map(|name| file_of(name));
    let mut paths = files.collect::<Result<Vec<_>>>()?;
    if paths.is_empty() {
        paths.push(crate::root().join(FOLDER));
    }
    let mainstem = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Dev), Ok)?;
    let against = options
        .against
        .to_possible_value()
        .context("the system has no name")?;
    let report = target_dir().join("reports/connect.xml");
    let status = python(&mainstem)?
        .args(["-m", "pytest", "--capture=tee-sys"])
        .arg(format!("--against={}", against.get_name()))
        .arg(format!("--junit-xml={}", report.display()))
        .args(paths)
        .env("NODES", options.nodes.to_string())
        .env("KILLS", options.kills.to_string())
        .env("SEED", options.seed.to_string())
        .status()
        .context("pytest didn't start")?;
    ensure!(status.success(), "failed with seed {}", options.seed);
    Ok(())
}

fn file_of(name: &str) -> Result<PathBuf> {
    for prefix in ["check_", "test_"] {
        let file = crate::root()
            .join(FOLDER)
            .join(format!("{prefix}{name}.py"));
        if file.is_file() {
            return Ok(file);
        }
    }
    let all = [checks()?, names_after("test_")?].concat();
    bail!("there is no check {name}; choose from {}", all.join(", "))
}

/// A script with the packages that it needs.
pub fn script(file: &str, mainstem: &Path) -> Result<Command> {
    let mut command = python(mainstem)?;
    command.arg(crate::root().join(FOLDER).join(file));
    Ok(command)
}

fn python(mainstem: &Path) -> Result<Command> {
    let mut command = Command::new(python_with(FOLDER)?);
    command.env("MAINSTEM", std::path::absolute(mainstem)?);
    command.env("XTASK", std::env::current_exe()?);
    command.env("KAFKA_CLASS_PATH", class_path()?);
    Ok(command)
}

/// The names of the scripts `check_*.py`, in order.
pub fn checks() -> Result<Vec<String>> {
    names_after("check_")
}

fn names_after(prefix: &str) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in std::fs::read_dir(crate::root().join(FOLDER))? {
        let file = entry?.file_name().to_string_lossy().into_owned();
        names.extend(
            file.strip_prefix(prefix)
                .and_then(|name| name.strip_suffix(".py"))
                .map(str::to_owned),
        );
    }
    names.sort();
    Ok(names)
}
