//! `interop/README.md` lists every script of `cargo xtask connect`, with the first line of its docstring. `UPDATE=1` rewrites the table.

use std::path::Path;

use anyhow::{Context, Result};

use super::Finding;
use crate::connect::{FOLDER, checks};

const PAGE: &str = "interop/README.md";
const HEAD: &str = "| check | what it does |\n|---|---|\n";

pub(super) fn check(root: &Path) -> Result<Option<Finding>> {
    let mut rows = String::new();
    for name in checks()? {
        let script = std::fs::read_to_string(root.join(FOLDER).join(format!("check_{name}.py")))?;
        rows += &row(&name, &script)
            .with_context(|| format!("{FOLDER}/check_{name}.py must start with a docstring"))?;
    }
    let page = std::fs::read_to_string(root.join(PAGE))?;
    let expected =
        with_rows(&page, &rows).with_context(|| format!("{PAGE} has no table of checks"))?;
    if page == expected {
        return Ok(None);
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(root.join(PAGE), expected)?;
        return Ok(None);
    }
    let what = "the table of checks is out of date; UPDATE=1 cargo xtask tidy writes it";
    Ok(Some(Finding::new(PAGE, what)))
}

pub(super) fn row(name: &str, script: &str) -> Option<String> {
    let line = script.lines().next()?.strip_prefix("\"\"\"")?;
    let summary = line.trim_end_matches("\"\"\"");
    Some(format!("| `{name}` | {summary} |\n"))
}

/// The page with other rows in its table of checks.
pub(super) fn with_rows(page: &str, rows: &str) -> Option<String> {
    let (before, rest) = page.split_once(HEAD)?;
    let lines = rest.split_inclusive('\n');
    let after: String = lines.skip_while(|line| line.starts_with('|')).collect();
    Some(format!("{before}{HEAD}{rows}{after}"))
}
