//! `cargo xtask package`: builds a static binary, and has `packaging/assemble` pack it. See `docs/adr/0028-packages.md`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::interop::{must, target_dir};

/// For the final crate only. Macros and build scripts can't be linked statically.
const STATIC: [&str; 4] = [
    "-Ctarget-feature=+crt-static",
    // Why the address is fixed: `crates/mainstem/build.rs`.
    "-Crelocation-model=static",
    "-Clink-arg=packaging/names.c",
    // Not `-lc`: after its own libraries, rustc tells the linker to prefer shared ones again.
    "-Clink-arg=-l:libc.a",
];

#[derive(Debug, clap::Args)]
pub struct Options {
    /// Pack this static binary instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
    /// Then check the packages with lintian, systemd, dpkg, skopeo, umoci and kcat. Needs root.
    #[arg(long)]
    check: bool,
}

pub fn run(options: &Options) -> Result<()> {
    let binary = options.built.clone().map_or_else(build, Ok)?;
    let packages = target_dir().join("packages");
    let script = |path| must(Command::new(crate::root().join(path)).args([&binary, &packages]));
    script("packaging/assemble")?;
    if options.check {
        script("interop/package/run")?;
    }
    Ok(())
}

fn build() -> Result<PathBuf> {
    let mut build = crate::cargo();
    build
        .current_dir(crate::root())
        .args(["rustc", "--locked", "--profile", "dist"])
        .args(["--package", "mainstem", "--bin", "mainstem", "--"])
        .args(STATIC);
    must(build.env("CARGO_ENCODED_RUSTFLAGS", neutral_paths()?.join("\x1f")))?;
    Ok(target_dir().join("dist/mainstem"))
}

/// Flags that keep this machine's directories out of the binary's panic messages. The registry's directory exists, because xtask was built from it.
fn neutral_paths() -> Result<Vec<String>> {
    let home = std::env::var_os("CARGO_HOME").context("run this as `cargo xtask package`")?;
    let registries = PathBuf::from(home).join("registry/src");
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(&registries).with_context(|| registries.display().to_string())? {
        paths.push((entry?.path(), "/crates"));
    }
    paths.sort();
    paths.insert(0, (crate::root(), "/mainstem"));
    let flag = |(from, to): (PathBuf, &str)| format!("--remap-path-prefix={}={to}", from.display());
    Ok(paths.into_iter().map(flag).collect())
}
