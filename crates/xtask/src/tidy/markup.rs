//! Finds code in the console's pages that turns text into markup. Anybody who can produce a record controls such text.

use super::Finding;

pub(super) const FOLDER: &str = "crates/products/console/web/src";

const SINKS: &[&str] = &[
    "innerHTML",
    "outerHTML",
    "dangerouslySetInnerHTML",
    "insertAdjacentHTML",
    "document.write",
];

pub(super) fn check(path: &str, source: &str) -> Vec<Finding> {
    (1..)
        .zip(source.lines())
        .filter_map(|(number, line)| {
            let sink = SINKS.iter().find(|&sink| line.contains(sink))?;
            Some(Finding::new(
                format!("{path}:{number}"),
                format!("{sink} can run a payload; build elements with TSX"),
            ))
        })
        .collect()
}
