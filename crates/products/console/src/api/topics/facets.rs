//! Counts topics by the prefixes of their names.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use crate::limits::FACETS_MAX;

const SEPARATORS: [char; 3] = ['.', '-', '_'];

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicFacet {
    /// Ends with its separator, such as `raw.web.`.
    pub(super) prefix: String,
    pub(super) topics: usize,
}

/// The most common prefixes that are one word longer than `parent`, by name.
pub(super) fn facets<'a>(
    names: impl IntoIterator<Item = &'a str>,
    parent: &str,
) -> Vec<TopicFacet> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for prefix in names
        .into_iter()
        .filter_map(|name| next_prefix(name, parent))
    {
        *counts.entry(prefix).or_default() += 1;
    }
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, topics)| Reverse(*topics));
    counts.truncate(FACETS_MAX);
    counts.sort_unstable();
    counts
        .into_iter()
        .map(|(prefix, topics)| TopicFacet {
            prefix: prefix.to_owned(),
            topics,
        })
        .collect()
}

fn next_prefix<'a>(name: &'a str, parent: &str) -> Option<&'a str> {
    let rest = name.strip_prefix(parent)?.trim_start_matches(SEPARATORS);
    let (_, tail) = rest
        .split_once('.')
        .or_else(|| rest.split_once(SEPARATORS))?;
    name.strip_suffix(tail)
}
