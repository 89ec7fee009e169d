//! Keeps the names in a map unique.

use std::collections::HashSet;

use mainstem_plugin::Value;

/// Up to this many entries, comparing all pairs is faster than building a set.
const FEW: usize = 64;

/// Keeps only the last entry of each name. All keys must be strings.
pub fn deduplicate(entries: &mut Vec<(Value, Value)>) {
    let names = entries.iter().map(|(key, _)| key.as_str());
    let repeats = |(index, name)| names.clone().take(index).any(|earlier| earlier == name);
    if entries.len() <= FEW && !names.clone().enumerate().any(repeats) {
        return;
    }
    let mut seen = HashSet::with_capacity(entries.len());
    let mut is_last: Vec<bool> = names.rev().map(|name| seen.insert(name)).collect();
    entries.retain(|_| is_last.pop() == Some(true));
}
