//! Rules about documentation: the list of crates, the list of dependencies, the size of the changelog, paths and links.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Result;

use super::layers::{dependencies, dependency_list, manifest, read};
use super::{Finding, examples, files, reachable};

const OUTSIDE_DOCS: [&str; 8] = [
    "README.md",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "examples/flights/README.md",
    "examples/postgres-to-lake/README.md",
    "interop/README.md",
    "interop/judges/README.md",
    "fuzz/README.md",
];

/// People read the changelog whole, so it stays short. Upgrade steps don't count, because a limit must never cost one.
const CHANGELOG_BYTES_MAX: usize = 8000;

pub(super) fn check(root: &Path) -> Result<Vec<Finding>> {
    let mut found = map(root)?;
    found.extend(external(root)?);
    let changes = std::fs::read_to_string(root.join("CHANGELOG.md"))?;
    found.extend(changelog(&changes));
    let mut documents = Vec::from(OUTSIDE_DOCS.map(PathBuf::from));
    documents.extend(files(root, "docs", &["md"])?);
    let runner = std::fs::read_to_string(root.join(examples::RUNNER))?;
    let mut pages = BTreeMap::new();
    for page in documents {
        let text = std::fs::read_to_string(root.join(&page))?;
        let document = page.to_string_lossy();
        found.extend(paths(&document, &text, |path| root.join(path).exists()));
        let folder = root.join(&page).with_file_name("");
        found.extend(links(&document, &text, |path| {
            let path = folder.join(path);
            // A folder has no headings.
            path.exists()
                .then(|| std::fs::read_to_string(path).unwrap_or_default())
        }));
        if page.starts_with("docs") {
            found.extend(examples::check(&document, &text, &runner));
        }
        pages.insert(page, text);
    }
    found.extend(reachable::check(&pages));
    Ok(found)
}

pub(super) fn changelog(text: &str) -> Option<Finding> {
    let parts = text.split("\n##");
    let steps = parts.filter(|part| part.starts_with("# Upgrade steps\n"));
    let bytes = text.len() - steps.map(str::len).sum::<usize>();
    (bytes > CHANGELOG_BYTES_MAX).then(|| {
        let what = format!(
            "{bytes} bytes without the upgrade steps; the limit is {CHANGELOG_BYTES_MAX}. Shorten older releases"
        );
        Finding::new("CHANGELOG.md", what)
    })
}

/// ARCHITECTURE.md has a heading for every crate, in layer order.
fn map(root: &Path) -> Result<Vec<Finding>> {
    let text = std::fs::read_to_string(root.join("ARCHITECTURE.md"))?;
    let layers = read(root)?;
    let mut found = Vec::new();
    let list = dependency_list(&layers);
    if !text.contains(&format!("```text\n{list}```")) {
        let what = format!("the list of dependencies must be:\n{list}");
        found.push(Finding::new("ARCHITECTURE.md", what));
    }
    let mut last = 0;
    let mut named = Vec::new();
    for line in text.lines().filter_map(|line| line.strip_prefix("### ")) {
        let Some(name) = line.split('`').nth(1) else {
            continue;
        };
        let Some(layer) = layers.get(name) else {
            found.push(Finding::new(
                "ARCHITECTURE.md",
                format!("there is no crate {name}"),
            ));
            continue;
        };
        if named.contains(&name.to_owned()) {
            found.push(Finding::new(
                "ARCHITECTURE.md",
                format!("{name} is listed twice"),
            ));
        }
        named.push(name.to_owned());
        let own = layer.layer.unwrap_or(u8::MAX);
        if own < last {
            found.push(Finding::new(
                "ARCHITECTURE.md",
                format!("{name} is out of order: crates are listed by layer"),
            ));
        }
        last = own;
    }
    for name in layers.keys().filter(|name| !named.contains(name)) {
        found.push(Finding::new(
            "ARCHITECTURE.md",
            format!("crate {name} is missing"),
        ));
    }
    Ok(found)
}

/// Every external crate has a line in docs/contributing/dependencies.md.
fn external(root: &Path) -> Result<Vec<Finding>> {
    let text = std::fs::read_to_string(root.join("docs/contributing/dependencies.md"))?;
    let rows: Vec<&str> = text
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split(" |").next())
        .collect();
    let listed: Vec<&str> = rows
        .iter()
        .flat_map(|row| row.split([',', ' ', '(', ')']))
        .collect();
    let mut found = Vec::new();
    for (name, layer) in &read(root)? {
        let manifest = manifest(root, &layer.directory(name))?;
        for section in ["dependencies", "dev-dependencies"] {
            for dependency in dependencies(&manifest, section) {
                if !dependency.starts_with("mainstem-") && !listed.contains(&dependency.as_str()) {
                    let what = format!(
                        "{dependency} (used by {name}) is missing; say why we use it and what you rejected"
                    );
                    found.push(Finding::new("docs/contributing/dependencies.md", what));
                }
            }
        }
    }
    Ok(found)
}

/// Paths in backticks must exist if they point into this repository.
pub(super) fn paths(document: &str, text: &str, exists: impl Fn(&str) -> bool) -> Vec<Finding> {
    let mut found = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        for quoted in line.split('`').skip(1).step_by(2) {
            let path = quoted.split(['<', '*', '{']).next().unwrap_or(quoted);
            let is_ours = ["crates/", "docs/", "interop/", "examples/", ".ci/"]
                .iter()
                .any(|folder| path.starts_with(folder));
            if is_ours && !path.contains(' ') && !exists(path) {
                found.push(Finding::new(
                    format!("{document}:{number}"),
                    format!("{path} does not exist"),
                ));
            }
        }
    }
    found
}

/// Links to other pages and to headings must lead somewhere. `read` returns the text of a page, if it exists.
pub(super) fn links(
    document: &str,
    text: &str,
    read: impl Fn(&str) -> Option<String>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        for target in reachable::targets(line) {
            let (path, heading) = target.split_once('#').unwrap_or((target, ""));
            let page = match path {
                "" => Some(text.to_owned()),
                _ => read(path),
            };
            let has_heading = |page: String| {
                let mut headings = page.lines().filter(|line| line.starts_with('#'));
                heading.is_empty() || headings.any(|line| anchor(line) == heading)
            };
            if !page.is_some_and(has_heading) {
                let place = format!("{document}:{number}");
                found.push(Finding::new(place, format!("{target} leads nowhere")));
            }
        }
    }
    found
}

/// The name that GitHub gives to a heading: `## Read as a group` becomes `read-as-a-group`.
fn anchor(heading: &str) -> String {
    let heading = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = heading
        .chars()
        .filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().replace(' ', "-")
}
