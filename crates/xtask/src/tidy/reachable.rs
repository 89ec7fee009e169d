//! A reader who starts at README.md and follows links finds every page of the documentation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

use super::Finding;

/// `pages` has the text of each page, by its path from the root.
pub(super) fn check(pages: &BTreeMap<PathBuf, String>) -> Vec<Finding> {
    let mut unseen: BTreeSet<&Path> = pages.keys().map(PathBuf::as_path).collect();
    let mut next = vec![PathBuf::from("README.md")];
    while let Some(path) = next.pop() {
        let Some(text) = pages.get(&path) else {
            // A link to a folder shows its files.
            let inside = unseen.iter().filter(|page| page.parent() == Some(&path));
            next.extend(inside.map(|page| page.to_path_buf()));
            continue;
        };
        if unseen.remove(path.as_path()) {
            let links = text.lines().flat_map(targets);
            next.extend(links.filter_map(|target| resolve(&path, target)));
        }
    }
    let what = "no links lead here from README.md; add the page to docs/README.md";
    let lost = unseen.into_iter().filter(|page| page.starts_with("docs"));
    lost.map(|page| Finding::new(page.to_string_lossy(), what))
        .collect()
}

/// The targets of a line's links, except those to other sites.
pub(super) fn targets(line: &str) -> impl Iterator<Item = &str> {
    let rests = line.split("](").skip(1);
    let targets = rests.filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.contains("://"))
}

/// In `docs/sql/time.md`, the target `../how-to/groups.md#read-again` is `docs/how-to/groups.md`. `None` for a heading of the same page.
fn resolve(page: &Path, target: &str) -> Option<PathBuf> {
    let file = target.split('#').next().filter(|file| !file.is_empty())?;
    let mut path = page.with_file_name("");
    for part in Path::new(file).components() {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
    }
    Some(path)
}
