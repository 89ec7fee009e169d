//! Finds the names that programs rely on in a command's output. A name has no spaces.

use std::collections::BTreeSet;

use serde_json::Value;

pub(super) type Names = BTreeSet<String>;

/// Whether a recorded name is among those found. Any JSON value may be null, because figures are missing until they are measured.
pub(super) fn has(found: &Names, name: &str) -> bool {
    let is_key = |(key, kind): (&str, &str)| {
        let mut others = found.iter().filter_map(|it| it.rsplit_once(':'));
        others.any(|other| other.0 == key && (kind == "null" || other.1 == "null"))
    };
    found.contains(name) || name.starts_with('.') && name.rsplit_once(':').is_some_and(is_key)
}

/// Calls `visit` with the path of a value, and of each value in it. Example of a path: `.tasks[].state`.
fn walk(path: &str, value: &Value, visit: &mut dyn FnMut(&str, &Value)) {
    visit(path, value);
    for item in value.as_array().into_iter().flatten() {
        walk(&format!("{path}[]"), item, visit);
    }
    for (key, item) in value.as_object().into_iter().flatten() {
        walk(&format!("{path}.{}", key.replace(' ', "_")), item, visit);
    }
}

fn walk_lines(out: &str, visit: &mut dyn FnMut(&str, &Value)) {
    for value in out.lines().filter_map(|line| line.parse::<Value>().ok()) {
        walk(if value.is_array() { "." } else { "" }, &value, visit);
    }
}

/// Examples: `.tasks[].state:text`, and `status=200` from `functions.sh`.
pub(super) fn of_json(out: &str) -> Names {
    let statuses = out.lines().filter(|line| line.starts_with("status="));
    let mut names: Names = statuses.map(str::to_owned).collect();
    walk_lines(out, &mut |path, value| {
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "bool",
            Value::Number(_) => "number",
            Value::String(_) => "text",
            Value::Array(_) => "array",
            Value::Object(_) => "object",
        };
        if !path.is_empty() {
            names.insert(format!("{path}:{kind}"));
        }
    });
    names
}

pub(super) fn of_key(out: &str, key: &str) -> Names {
    let mut names = Names::new();
    walk_lines(out, &mut |_, value| {
        names.extend(value[key].as_str().map(|name| name.replace(' ', "_")));
    });
    names
}

/// Examples: `create`, `-z`, `--codec`, `--codec=gzip`, `--bootstrap$MAINSTEM_BOOTSTRAP`.
pub(super) fn of_help(out: &str) -> Names {
    let commands = out.lines().skip_while(|line| *line != "Commands:").skip(1);
    let commands = commands.take_while(|line| !line.is_empty());
    let commands = commands.filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let mut names: Names = commands.map(str::to_owned).collect();
    // The text of each option, without line breaks.
    let mut options: Vec<String> = Vec::new();
    for line in out.lines().skip_while(|line| *line != "Options:") {
        let is_long = line.starts_with("      --") || line.get(4..8) == Some(", --");
        match options.last_mut() {
            _ if is_long || line.starts_with("  -") && line.get(4..6) == Some(" <") => {
                options.push(line.trim().to_owned());
            }
            Some(text) if line.starts_with("        ") => *text += &format!(" {}", line.trim()),
            _ => {}
        }
    }
    for text in &options {
        let flags = text.split(' ').take_while(|word| word.starts_with('-'));
        let flags: Vec<&str> = flags.map(|it| it.trim_end_matches([',', '.'])).collect();
        let flag = flags.last().unwrap();
        let between = |start, end| Some(text.split_once(start)?.1.split_once(end)?.0);
        names.extend(between("[env: ", '=').map(|variable| format!("{flag}${variable}")));
        let short = between("[possible values: ", ']').unwrap_or("").split(", ");
        let (_, long) = text.split_once("Possible values:").unwrap_or_default();
        let long = long
            .split(" - ")
            .filter_map(|it| it.split([':', ' ']).next());
        let choices = short.chain(long).filter(|choice| !choice.is_empty());
        names.extend(choices.map(|choice| format!("{flag}={choice}")));
        names.extend(flags.iter().map(|&flag| flag.to_owned()));
    }
    names.remove("");
    names
}

/// Examples: `mainstem_log_bytes:gauge`, `mainstem_log_bytes{topic}`.
pub(super) fn of_metrics(out: &str) -> Names {
    let mut names = Names::new();
    for line in out.lines() {
        if let Some(family) = line.strip_prefix("# TYPE ") {
            names.insert(family.replace(' ', ":"));
        } else if let Some((name, labels)) = line.split_once('{').filter(|_| !line.starts_with('#'))
        {
            let labels = labels.split("\",").filter_map(|it| it.split_once('='));
            names.extend(labels.map(|(label, _)| format!("{name}{{{label}}}")));
        }
    }
    names
}

/// Examples: `get:/api/groups`, `get:/api/groups?sort`, `get:/api/groups>GroupList`, `GroupList.groups`, `Severity=warning`.
pub(super) fn of_openapi(out: &str) -> Names {
    let document: Value = out.parse().unwrap_or_default();
    let entries = |value: &Value| value.as_object().cloned().unwrap_or_default();
    let mut owners: Vec<_> = entries(&document["components"]["schemas"])
        .into_iter()
        .collect();
    for (path, methods) in entries(&document["paths"]) {
        let methods = entries(&methods).into_iter();
        owners.extend(methods.map(|(method, call)| (format!("{method}:{path}"), call)));
    }
    let mut names = Names::new();
    for (owner, value) in owners {
        walk("", &value, &mut |_, part| {
            let mut add = |sign: char, name: Option<&str>| {
                names.extend(name.map(|name| format!("{owner}{sign}{name}").replace(' ', "_")));
            };
            add('?', part["name"].as_str());
            add(
                '>',
                part["$ref"].as_str().and_then(|it| it.rsplit('/').next()),
            );
            add('=', part["const"].as_str());
            for choice in part["enum"].as_array().into_iter().flatten() {
                add('=', choice.as_str());
            }
            for key in entries(&part["properties"]).keys() {
                add('.', Some(key));
            }
        });
        names.insert(owner);
    }
    names
}
