//! Checks that the modules of a crate import each other in one direction only.
//!
//! This covers the top-level modules of each crate, without tests and generated code. Inside a module, files may import each other.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;

/// For each module, the modules that it imports, each with one file that does so.
pub(super) type Imports = BTreeMap<String, BTreeMap<String, String>>;

/// Adds the imports of one file. `file` is its path below `src`.
pub(super) fn add(imports: &mut Imports, file: &str, source: &str) {
    let module = file.split('/').next().unwrap_or(file);
    let module = module.trim_end_matches(".rs");
    if matches!(module, "lib" | "main" | "generated")
        || file.ends_with("tests.rs")
        || file.contains("/tests/")
    {
        return;
    }
    let source = source.split("#[cfg(test)]\nmod tests {").next();
    let lines = source.unwrap_or_default().lines();
    let code: Vec<&str> = lines.filter_map(|line| line.split("//").next()).collect();
    let code = code.join("\n");
    let named = code.split("crate::").skip(1).flat_map(first_names);
    for name in named.filter(|name| *name != module) {
        let from = imports.entry(module.to_owned()).or_default();
        from.entry(name.to_owned())
            .or_insert_with(|| file.to_owned());
    }
}

/// An import such as `crate::Log` counts for the module that `lib.rs` exports the name from.
pub(super) fn follow_exports(imports: &mut Imports, library: &str) {
    let exports = library.split("\npub use ").skip(1);
    for (module, path) in exports.filter_map(|export| export.split_once("::")) {
        let names = first_names(path).into_iter();
        // A function may have the name of a module.
        for name in names.filter(|name| name.starts_with(char::is_uppercase)) {
            for (from, imported) in imports.iter_mut() {
                if let Some(file) = imported.remove(name)
                    && from != module
                {
                    imported.entry(module.to_owned()).or_insert(file);
                }
            }
        }
    }
}

/// The first names of a path, or of each path in a list. Example: `a` and `b` in `{a::X, b::{Y, Z}}`.
fn first_names(path: &str) -> Vec<&str> {
    let is_name = |character: char| character.is_alphanumeric() || character == '_';
    let name = |text: &'_ str| text.find(|c| !is_name(c)).unwrap_or(text.len());
    let Some(list) = path.strip_prefix('{') else {
        return vec![&path[..name(path)]];
    };
    let mut depth = 1;
    let mut starts = vec![0];
    for (at, character) in list.char_indices() {
        match character {
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 1 => starts.push(at + 1),
            _ => {}
        }
        if depth == 0 {
            break;
        }
    }
    let items = starts.into_iter().map(|start| list[start..].trim_start());
    let names = items.map(|item| &item[..name(item)]);
    names.filter(|name| !name.is_empty()).collect()
}

/// Reports one cycle, if there is any.
pub(super) fn check(directory: &str, imports: &Imports) -> Option<Finding> {
    let mut done = BTreeSet::new();
    let cycle = imports
        .keys()
        .find_map(|module| find(imports, module, &mut Vec::new(), &mut done))?;
    let steps = cycle.iter().zip(cycle.iter().cycle().skip(1));
    let steps = steps.map(|(from, to)| format!("{} imports {to}", imports[*from][*to]));
    let steps: Vec<String> = steps.collect();
    Some(Finding::new(
        format!("{directory}/src"),
        format!(
            "modules import each other in a circle: {}",
            steps.join(", ")
        ),
    ))
}

/// Follows the imports of `module`. `path` leads to it. Returns the first cycle that it finds.
fn find<'a>(
    imports: &'a Imports,
    module: &'a str,
    path: &mut Vec<&'a str>,
    done: &mut BTreeSet<&'a str>,
) -> Option<Vec<&'a str>> {
    if let Some(start) = path.iter().position(|above| *above == module) {
        return Some(path.split_off(start));
    }
    if !done.insert(module) {
        return None;
    }
    path.push(module);
    let next = imports.get(module).into_iter().flat_map(BTreeMap::keys);
    for name in next {
        if let Some(cycle) = find(imports, name, path, done) {
            return Some(cycle);
        }
    }
    path.pop();
    None
}
