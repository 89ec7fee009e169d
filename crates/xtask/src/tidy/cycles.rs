//! Checks that the modules of a crate import each other in one direction only.
//!
//! This covers every module that the whole crate can name, without tests and generated code: the top-level modules, and at any depth those that
//! a folder declares `pub` or `pub(crate)`. A module counts with all files below it, and is compared with the others in its folder. So
//! `guard::audit` and `guard::quota` can't import each other in a circle, and neither can `guard` and `net`. A folder's private files may.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;

/// The names from the crate's root to a module or an item.
type Path = Vec<String>;
/// For each module, the modules that it imports, each with one file that does so.
type Graph = BTreeMap<String, BTreeMap<String, String>>;

/// What the files of a crate declare and import.
#[derive(Default)]
pub(super) struct Imports {
    /// The paths that each file names.
    named: BTreeMap<String, Vec<Path>>,
    /// The modules that are `pub` or `pub(crate)`.
    visible: BTreeSet<Path>,
    /// An import such as `crate::Log` counts for the module that `lib.rs` exports the name from.
    exports: BTreeMap<Path, String>,
}

impl Imports {
    /// Adds one file. `file` is its path below `src`.
    pub(super) fn add(&mut self, file: &str, source: &str) {
        let module = module_of(file);
        let is_generated = module.first().is_some_and(|name| name == "generated");
        if is_generated || file.ends_with("tests.rs") || file.contains("/tests/") {
            return;
        }
        let source = source.split("#[cfg(test)]\nmod tests {").next();
        let lines = source.unwrap_or_default().lines();
        let code: Vec<&str> = lines.filter_map(|line| line.split("//").next()).collect();
        let code = code.join("\n");
        let after = |start: &str| {
            let found = code.match_indices(start);
            let found = found.filter(|(at, _)| !code[..*at].ends_with(|c| c == ':' || is_name(c)));
            let rests = found.map(|(at, _)| &code[at + start.len()..]);
            rests.flat_map(paths).collect::<Vec<_>>()
        };
        for declared in [after("pub mod "), after("pub(crate) mod ")].concat() {
            self.visible.insert([module.clone(), declared].concat());
        }
        for export in [after("pub use "), after("pub(crate) use ")].concat() {
            // A function may have the name of a module.
            if let [from, .., name] = &export[..]
                && name.starts_with(char::is_uppercase)
            {
                let path = [module.clone(), vec![name.clone()]].concat();
                self.exports.insert(path, from.clone());
            }
        }
        let relative = after("super::").into_iter().map(|path| {
            let steps = path.iter().take_while(|name| *name == "super").count();
            [
                &module[..module.len().saturating_sub(steps + 1)],
                &path[steps..],
            ]
            .concat()
        });
        let named = after("crate::").into_iter().chain(relative).collect();
        self.named.insert(file.to_owned(), named);
    }

    /// Reports one cycle, if there is any.
    pub(super) fn check(&self, directory: &str) -> Option<Finding> {
        let mut graph = Graph::new();
        for (file, named) in &self.named {
            let module = module_of(file);
            for (from, to) in named.iter().filter_map(|path| self.edge(&module, path)) {
                let imported = graph.entry(from).or_default();
                imported.entry(to).or_insert_with(|| file.clone());
            }
        }
        let mut done = BTreeSet::new();
        let cycle = graph
            .keys()
            .find_map(|module| find(&graph, module, &mut Vec::new(), &mut done))?;
        let steps = cycle.iter().zip(cycle.iter().cycle().skip(1));
        let steps = steps.map(|(from, to)| format!("{} imports {to}", graph[*from][*to]));
        let steps: Vec<String> = steps.collect();
        Some(Finding::new(
            format!("{directory}/src"),
            format!(
                "modules import each other in a circle: {}",
                steps.join(", ")
            ),
        ))
    }

    /// The two modules of one folder that an import connects. `None` if the rule doesn't cover them.
    fn edge(&self, module: &[String], path: &[String]) -> Option<(String, String)> {
        let depth = module.iter().zip(path).take_while(|(a, b)| a == b).count();
        let from = module.get(..=depth)?;
        let mut to = path.get(..=depth)?.to_vec();
        if let Some(exporter) = self.exports.get(&to) {
            to[depth] = exporter.clone();
        }
        let is_covered = depth == 0 || (self.visible.contains(from) && self.visible.contains(&to));
        (is_covered && from != to).then(|| (from.join("::"), to.join("::")))
    }
}

fn module_of(file: &str) -> Path {
    match file.trim_end_matches(".rs").trim_end_matches("/mod") {
        "lib" | "main" => Path::new(),
        module => module.split('/').map(str::to_owned).collect(),
    }
}

fn is_name(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// The paths at the start of a text. Example: `a::X`, `b::Y` and `b::Z` in `{a::X, b::{Y, Z}}`.
fn paths(text: &str) -> Vec<Path> {
    if let Some(list) = text.strip_prefix('{') {
        return items(list).flat_map(paths).collect();
    }
    let (name, rest) = text.split_at(text.find(|c| !is_name(c)).unwrap_or(text.len()));
    if name.is_empty() {
        return Vec::new();
    }
    let mut found = rest.strip_prefix("::").map(paths).unwrap_or_default();
    if found.is_empty() {
        found.push(Path::new());
    }
    for path in &mut found {
        path.insert(0, name.to_owned());
    }
    found
}

/// The text from each item of a list on. `list` starts after the opening brace.
fn items(list: &str) -> impl Iterator<Item = &str> {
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
    starts.into_iter().map(|start| list[start..].trim_start())
}

/// Follows the imports of `module`. `path` leads to it. Returns the first cycle that it finds.
fn find<'a>(
    graph: &'a Graph,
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
    let next = graph.get(module).into_iter().flat_map(BTreeMap::keys);
    for name in next {
        if let Some(cycle) = find(graph, name, path, done) {
            return Some(cycle);
        }
    }
    path.pop();
    None
}
