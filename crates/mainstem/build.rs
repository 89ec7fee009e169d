//! Gives the program its version with the commit, and links it at a fixed address.
//!
//! Only this crate reads the commit, so a new commit compiles nothing below it again.

#![allow(
    clippy::print_stdout,
    reason = "a build script talks to cargo this way"
)]

use std::path::Path;
use std::process::Command;

const ROOT: &str = "../..";
const COMMIT_DIGITS: usize = 8;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let suffix = commit().map_or_else(String::new, |commit| format!(" ({commit})"));
    let version = env!("CARGO_PKG_VERSION");
    println!("cargo::rustc-env=VERSION_WITH_COMMIT={version}{suffix}");
    // SQL adds 300,000 relocations, which would otherwise cost a plain node 10 ms and 5 MB at each start. Libraries, heap and stack still get random
    // addresses.
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

/// The commit that is checked out. `None` without git, or outside a clone.
fn commit() -> Option<String> {
    // Otherwise git would find any repository that the sources were unpacked in.
    if !Path::new(ROOT).join(".git").exists() {
        return None;
    }
    let commit = git(&["rev-parse", "HEAD"])?;
    watch("HEAD");
    match git(&["config", "extensions.refStorage"]).as_deref() {
        Some("reftable") => watch("reftable"),
        _ => git(&["symbolic-ref", "HEAD"]).map_or((), |branch| watch(&branch)),
    }
    commit.get(..COMMIT_DIGITS).map(str::to_owned)
}

/// Runs this script again when one of git's files changes.
fn watch(name: &str) {
    let Some(path) = git(&["rev-parse", "--git-path", name]) else {
        return;
    };
    // A packed branch has no file until its next commit, and cargo would run the script for a missing file at every build. So watch the folder.
    let path = Path::new(ROOT).join(path);
    if let Some(existing) = path.ancestors().find(|it| it.exists()) {
        println!("cargo::rerun-if-changed={}", existing.display());
    }
}

fn git(arguments: &[&str]) -> Option<String> {
    let mut git = Command::new("git");
    let done = git.current_dir(ROOT).args(arguments).output().ok()?;
    let printed = String::from_utf8(done.stdout).ok()?;
    done.status.success().then(|| printed.trim_end().to_owned())
}
