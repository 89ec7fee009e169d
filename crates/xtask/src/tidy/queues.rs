//! Checks that every queue has a bound. A channel without a capacity needs a comment that says what else bounds it.

use super::Finding;

const COMMENT: &str = "// Bound: ";

pub(super) fn check(path: &str, source: &str) -> Vec<Finding> {
    if path.contains("/tests/") || path.ends_with("tests.rs") || path.starts_with("crates/xtask/") {
        return Vec::new();
    }
    let product = source.split("#[cfg(test)]\nmod tests {").next();
    let mut found = Vec::new();
    let mut is_explained = false;
    for (number, line) in (1..).zip(product.unwrap_or_default().lines()) {
        let line = line.trim_start();
        if line.starts_with("//") {
            is_explained |= line.starts_with(COMMENT);
        } else if !std::mem::take(&mut is_explained) && opens_unbounded(line) {
            let what = format!(
                "this channel has no capacity; give it one from limits.rs, or say above it what else bounds it: {COMMENT}..."
            );
            found.push(Finding::new(format!("{path}:{number}"), what));
        }
    }
    found
}

/// True for the channels of std, tokio and futures that take no capacity.
fn opens_unbounded(line: &str) -> bool {
    let line = line.replace("oneshot::channel", "");
    ["channel", "mpsc::unbounded"].iter().any(|name| {
        let mut calls = line.split(name).skip(1);
        calls.any(|call| call.starts_with("()") || call.starts_with("::<") && call.contains(">()"))
    })
}
