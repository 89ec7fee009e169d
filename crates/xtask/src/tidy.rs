//! `cargo xtask tidy`: checks project rules that rustc and clippy don't cover. It also runs as a test.
//!
//! | rule | |
//! |---|---|
//! | head | every file starts with `//!` |
//! | length | a file has at most 800 lines, except tables and generated code |
//! | names | no file is called utils, common, helpers, impls, misc or types; a folder has its file beside it, not a `mod.rs` |
//! | words | no unfinished code, no ignored tests except slow ones, no fixed ports in tests |
//! | sleeping | tests sleep on a simulated clock only |
//! | queues | a channel has a capacity, or a comment says what else bounds it |
//! | own text | no code searches our own messages, except to read a stored form that has no kind |
//! | HTTP clients | only `mainstem_security::http` builds one |
//! | markup | the console's pages never turn text into markup |
//! | layers | crates depend on lower layers and earlier folders only; core crates use no clock, files, threads or randomness |
//! | cycles | modules of a crate import each other in one direction |
//! | dependencies | every external crate has a line in `docs/contributing/dependencies.md` |
//! | documents | `ARCHITECTURE.md` lists every crate once, in layer order, and their dependencies; paths and links in documents lead somewhere |
//! | changelog | `CHANGELOG.md` has at most 8 KB |
//! | checks | `interop/README.md` lists every script of `cargo xtask connect` |
//! | reachable | links lead from `README.md` to every page in `docs/` |
//! | examples | a test runs the examples of every page in `docs/`, unless the page says why it can't |

mod checks;
mod cycles;
mod documents;
mod examples;
mod http_clients;
mod layers;
mod markup;
mod own_text;
mod queues;
mod reachable;
mod sleeping;
mod text;

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// File, and line if there is one.
    pub place: String,
    /// What is wrong and how to fix it.
    pub what: String,
}

impl Finding {
    fn new(place: impl Into<String>, what: impl Into<String>) -> Self {
        Self {
            place: place.into(),
            what: what.into(),
        }
    }
}

/// Checks all rules and prints every broken one.
pub fn run() -> Result<()> {
    let found = check(&crate::root())?;
    for finding in &found {
        eprintln!("{}: {}", finding.place, finding.what);
    }
    if !found.is_empty() {
        bail!("tidy found {} problems", found.len());
    }
    println!("tidy found no problems");
    Ok(())
}

fn check(root: &Path) -> Result<Vec<Finding>> {
    let mut found = Vec::new();
    let mut read = Vec::new();
    for path in sources(root)? {
        let source = std::fs::read_to_string(root.join(&path))?;
        let path = path.to_string_lossy().into_owned();
        found.extend(text::check(&path, &source));
        found.extend(own_text::check(&path, &source));
        found.extend(queues::check(&path, &source));
        found.extend(http_clients::check(&path, &source));
        read.push((path, source));
    }
    found.extend(sleeping::check(&read));
    for path in files(root, markup::FOLDER, &["js", "ts", "tsx"])? {
        let source = std::fs::read_to_string(root.join(&path))?;
        found.extend(own_text::check(&path.to_string_lossy(), &source));
        found.extend(markup::check(&path.to_string_lossy(), &source));
    }
    found.extend(checks::check(root)?);
    found.extend(layers::check(root)?);
    found.extend(documents::check(root)?);
    Ok(found)
}

/// Every Rust file of the crates, relative to the root.
fn sources(root: &Path) -> Result<Vec<PathBuf>> {
    files(root, "crates", &["rs"])
}

fn files(root: &Path, folder: &str, extensions: &[&str]) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    let mut folders = vec![PathBuf::from(folder)];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(root.join(&folder))? {
            let entry = entry?;
            let path = folder.join(entry.file_name());
            if entry.file_type()?.is_dir() && entry.file_name() != "node_modules" {
                folders.push(path);
            } else if path
                .extension()
                .is_some_and(|extension| extensions.iter().any(|&wanted| extension == wanted))
            {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests;
