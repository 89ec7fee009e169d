//! Turns the table in `quickstarts.txt` into Avro schemas with rules.

use serde_json::{Value as Json, json};

/// The schema of a quickstart, and the field that is its key.
pub fn find(name: &str) -> Option<(String, &'static str)> {
    include_str!("quickstarts.txt")
        .split("\n\n")
        .find_map(|block| {
            let mut lines = block.lines().filter(|line| !line.starts_with('#'));
            let (_, key) = lines
                .next()?
                .split_once(' ')
                .filter(|(found, _)| *found == name)?;
            let fields = Vec::from_iter(lines.map(|line| field(line).expect("the table is valid")));
            Some((
                json!({"type": "record", "name": name, "fields": fields}).to_string(),
                key,
            ))
        })
}

fn field(line: &str) -> Option<Json> {
    let (name, rest) = line.split_once(' ')?;
    let (kind, rule) = rest.split_once(' ')?;
    let mut schema = match kind {
        "decimal" => json!({"type": "bytes", "logicalType": kind, "precision": 4, "scale": 2}),
        _ => json!({"type": kind}),
    };
    let number = |text: &str| text.parse::<i64>().ok();
    schema["arg.properties"] = match rule.split_once("..") {
        Some((start, "")) => json!({"iteration": {"start": number(start)?}}),
        Some((min, max)) => json!({"range": {"min": number(min)?, "max": number(max)?}}),
        None => json!({"regex": rule}),
    };
    Some(json!({"name": name, "type": schema}))
}
