//! Which local files sinks and connectors may use.
//!
//! Invariant: a path counts as the place that its links lead to. A link can appear at any time, so callers ask before each open.

mod site;

use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};

pub use site::{Home, Site};

/// An option that the user must change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{option}: {message}")]
pub struct InvalidOption {
    pub option: String,
    pub message: String,
}

impl InvalidOption {
    pub fn new(option: &str, message: impl Into<String>) -> Self {
        Self {
            option: option.to_owned(),
            message: message.into(),
        }
    }
}

/// Which local files sinks and connectors may use. Workers tell each other in its JSON form.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Files {
    Anywhere,
    /// Only in these directories, at any depth.
    Below(Vec<PathBuf>),
}

impl Files {
    /// Returns the absolute form of the path in an option, if it is permitted. The file needn't exist.
    pub fn permit(&self, option: &str, path: &str) -> Result<PathBuf, InvalidOption> {
        self.permit_path(Path::new(path))
            .map_err(|message| InvalidOption::new(option, message))
    }

    /// Returns the path to open, or the reason for a refusal. The file needn't exist.
    pub fn permit_path(&self, path: &Path) -> Result<PathBuf, String> {
        let shown = path.display();
        let absolute = std::path::absolute(path);
        let absolute = absolute.map_err(|cause| format!("\"{shown}\" isn't a path: {cause}"))?;
        let Self::Below(directories) = self else {
            return Ok(absolute);
        };
        let is_inside = |real: &PathBuf| {
            let mut directories = directories.iter().filter_map(|it| resolve(it));
            directories.any(|directory| real.starts_with(directory))
        };
        let is_link_inside = |part: &&Path| {
            part.is_symlink()
                && part
                    .parent()
                    .and_then(resolve)
                    .is_some_and(|it| is_inside(&it))
        };
        resolve(&absolute).filter(is_inside).ok_or_else(|| {
            match absolute.ancestors().find(is_link_inside) {
                Some(link) => format!(
                    "this worker may not use {shown}: the link {} leads out of --files, or nowhere",
                    link.display()
                ),
                None => format!("this worker may not use {shown}; start it with --files DIRECTORY"),
            }
        })
    }
}

/// Follows the links in the part of a path that exists. `None` if the rest has a link or `..`.
fn resolve(path: &Path) -> Option<PathBuf> {
    let (existing, mut real) = path
        .ancestors()
        .find_map(|part| Some((part, part.canonicalize().ok()?)))?;
    for part in path.strip_prefix(existing).ok()?.components() {
        match part {
            Component::Normal(name) => real.push(name),
            _ => return None,
        }
        // Writing to a dangling link would create its target.
        if real.is_symlink() {
            return None;
        }
    }
    Some(real)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_leads_out_of_the_permitted_directory() {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("/etc", dir.path().join("link")).unwrap();
        std::os::unix::fs::symlink("/no/such/file", dir.path().join("broken")).unwrap();
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("file")).unwrap();
        std::os::unix::fs::symlink(".", dir.path().join("inner")).unwrap();
        let files = Files::Below(vec![dir.path().to_owned()]);
        let cases = [
            ("a", true),
            ("new/a", true),
            ("../a", false),
            ("new/../../a", false),
            ("link/passwd", false),
            ("broken", false),
            ("broken/", false),
            ("broken/a", false),
            ("file/", false),
            ("inner/a", true),
            ("/etc/passwd", false),
        ];
        for (path, is_permitted) in cases {
            let permitted = files.permit("file", dir.path().join(path).to_str().unwrap());
            assert_eq!(permitted.is_ok(), is_permitted, "{path}");
        }
        let refused = files
            .permit_path(&dir.path().join("link/passwd"))
            .unwrap_err();
        assert!(refused.contains("/link leads out of --files"), "{refused}");
    }
}
