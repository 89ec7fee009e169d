//! Which local files connectors may use.

use std::path::{Component, Path, PathBuf};

use crate::error::Problem;

/// Which local files connectors may use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Files {
    Anywhere,
    /// Only in these directories, at any depth.
    Below(Vec<PathBuf>),
}

impl Files {
    /// Returns the absolute form of the path in an option, if it is permitted. The file needn't exist.
    pub fn permit(&self, option: &str, path: &str) -> Result<PathBuf, Problem> {
        let absolute = std::path::absolute(path);
        let absolute = absolute
            .map_err(|cause| Problem::new(option, format!("\"{path}\" isn't a path: {cause}")))?;
        let Self::Below(directories) = self else {
            return Ok(absolute);
        };
        let mut directories = directories
            .iter()
            .filter_map(|directory| resolve(directory));
        let permitted = resolve(&absolute)
            .filter(|real| directories.any(|directory| real.starts_with(directory)));
        permitted.ok_or_else(|| {
            Problem::new(
                option,
                format!("this worker may not use {path}; start it with --files DIRECTORY"),
            )
        })
    }
}

/// Follows the links in the part of a path that exists. `None` for a broken link, and if the rest has `..`.
fn resolve(path: &Path) -> Option<PathBuf> {
    let existing = path
        .ancestors()
        .find(|part| part.symlink_metadata().is_ok())?;
    let mut real = existing.canonicalize().ok()?;
    for part in path.strip_prefix(existing).ok()?.components() {
        match part {
            Component::Normal(name) => real.push(name),
            _ => return None,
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
        let files = Files::Below(vec![dir.path().to_owned()]);
        let cases = [
            ("a", true),
            ("new/a", true),
            ("../a", false),
            ("new/../../a", false),
            ("link/passwd", false),
            ("broken", false),
            ("/etc/passwd", false),
        ];
        for (path, is_permitted) in cases {
            let permitted = files.permit("file", dir.path().join(path).to_str().unwrap());
            assert_eq!(permitted.is_ok(), is_permitted, "{path}");
        }
    }
}
