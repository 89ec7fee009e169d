//! Reads `sources` and `sinks`. An entry with `connector.class` is a connector of Connect, and any other sink becomes `CREATE SINK`.

use std::collections::BTreeMap;

use super::statements::{Statements, identifier, literal};
use crate::model::{Connector, Direction, Topic};
use crate::yaml::reader::Reader;
use crate::yaml::tree::Node;

const CLASS: &str = "connector.class";

pub(super) fn read(
    reader: &mut Reader,
    root: &Node,
    statements: &mut Statements,
) -> Vec<Connector> {
    let mut connectors: Vec<Connector> = Vec::new();
    for (key, direction) in [("sources", Direction::Source), ("sinks", Direction::Sink)] {
        for node in reader.entries(root.get(key)) {
            reader.check_name(node, &node.key);
            let config = reader.properties(Some(node));
            let has_class = config.contains_key(CLASS) || misspelled(node, CLASS).is_some();
            if direction == Direction::Sink && !has_class {
                lower_sink(reader, node, &config, statements);
                continue;
            }
            require(
                reader,
                node,
                CLASS,
                "io.debezium.connector.postgresql.PostgresConnector",
            );
            if direction == Direction::Sink && !config.contains_key("topics.regex") {
                require(reader, node, "topics", "raw.commerce.orders");
            }
            if config.get("name").is_some_and(|name| *name != node.key) {
                reader.report(
                    &node.place(),
                    format!("connector {} has a second name", node.key),
                    "remove the option \"name\"",
                );
            }
            if connectors.iter().any(|other| other.name == node.key) {
                reader.report(
                    &node.place(),
                    format!("a source has the name {} too", node.key),
                    "rename one",
                );
            }
            connectors.push(Connector {
                name: node.key.clone(),
                place: node.place(),
                direction,
                config,
                topics: Vec::new(),
            });
        }
    }
    connectors
}

/// Like [`Reader::require`], for maps whose other keys aren't known here. False if the key is missing.
fn require(reader: &mut Reader, node: &Node, key: &str, example: &str) -> bool {
    let Some(entry) = misspelled(node, key) else {
        return reader.require(node, key, example).is_some();
    };
    let message = format!("unknown key {:?}", entry.key);
    reader.report(&entry.place(), message, format!("did you mean {key:?}?"));
    false
}

/// The entry that stands for a missing key.
fn misspelled<'a>(node: &'a Node, key: &str) -> Option<&'a Node> {
    let is_near = |entry: &&Node| mainstem_stdx::nearest(&entry.key, [key]).is_some();
    let near = node.children().iter().find(is_near);
    near.filter(|_| node.get(key).is_none())
}

fn lower_sink(
    reader: &mut Reader,
    node: &Node,
    config: &BTreeMap<String, String>,
    statements: &mut Statements,
) {
    let Some(from) = config.get("from") else {
        if misspelled(node, "from").is_some() {
            require(reader, node, "from", "VIEW");
            return;
        }
        let remedy = "add from: VIEW and a connector such as sqlite, postgres or s3; or connector.class for a sink of Connect";
        return reader.report(
            &node.place(),
            format!("sink {} has no input", node.key),
            remedy,
        );
    };
    // SQL would report these too, but in its own spelling.
    let connector = config.get("connector").map(|name| name.to_lowercase());
    let (key, example) = match connector.as_deref() {
        Some("sqlite") => ("path", "live.db"),
        Some("postgres" | "postgresql") => (
            "url",
            "postgres://user:${env:MAINSTEM_DB_PASSWORD}@host/database",
        ),
        Some("mysql" | "mariadb") => (
            "url",
            "mysql://user:${env:MAINSTEM_DB_PASSWORD}@host/database",
        ),
        Some("iceberg") if !config.contains_key("url") => ("warehouse", "lake"),
        _ => ("connector", "sqlite"),
    };
    if !require(reader, node, key, example) {
        return;
    }
    let mut options = Vec::new();
    let mut lines = vec![node.get("from").unwrap_or(node).line];
    for (name, value) in config.iter().filter(|(name, _)| *name != "from") {
        let is_plain = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "._".contains(c));
        options.push(format!(
            "\n  {} = {}",
            if is_plain {
                name.clone()
            } else {
                literal(name)
            },
            literal(value)
        ));
        lines.push(node.get(name).unwrap_or(node).line);
    }
    let text = format!(
        "CREATE SINK {} FROM {} WITH ({})",
        identifier(&node.key),
        identifier(from),
        options.join(",")
    );
    statements.generate(reader, &text, lines);
}

/// The topics that a connector names, and those of the pipeline that fit its patterns.
pub(super) fn topics(
    reader: &mut Reader,
    connector: &Connector,
    declared: &[Topic],
    derived: &[&str],
) -> Vec<String> {
    let config = &connector.config;
    let named = ["topics", "topic", "kafka.topic"]
        .iter()
        .filter_map(|option| config.get(*option));
    let named = named
        .flat_map(|list| list.split(','))
        .map(|name| name.trim().to_owned());
    if connector.direction == Direction::Sink {
        let Some(pattern) = config.get("topics.regex") else {
            return named.collect();
        };
        let Ok(pattern) = regex::Regex::new(&format!("^(?:{pattern})$")) else {
            reader.report(
                &connector.place,
                "topics.regex isn't a regular expression",
                "correct it, or list the topics under \"topics\"",
            );
            return Vec::new();
        };
        let all: std::collections::BTreeSet<_> = declared
            .iter()
            .map(|topic| &*topic.name)
            .chain(derived.iter().copied())
            .collect();
        return all
            .into_iter()
            .filter(|name| pattern.is_match(name))
            .map(str::to_owned)
            .collect();
    }
    let patterns = routes(config);
    if patterns.is_empty() {
        return named.collect();
    }
    let fits = |name: &&String| {
        patterns
            .iter()
            .any(|pattern| match pattern.split_once('$') {
                Some((start, _)) => {
                    !start.is_empty()
                        && name.starts_with(start)
                        && !derived.contains(&name.as_str())
                }
                None => pattern == *name,
            })
    };
    declared
        .iter()
        .filter(|topic| !topic.external)
        .map(|topic| &topic.name)
        .filter(fits)
        .cloned()
        .collect()
}

/// The patterns of the topics that a source routes to, such as `raw.shop.$1`.
fn routes(config: &BTreeMap<String, String>) -> Vec<String> {
    let routers = config.iter().filter(|(_, class)| class.ends_with("Router"));
    let routes = routers.filter_map(|(option, class)| {
        let transform = option.strip_suffix(".type")?;
        let mut options = [
            "route.topic.replacement",
            "topic.replacement",
            "replacement",
            "topic.format",
        ]
        .iter();
        let default = if class.ends_with("EventRouter") {
            "outbox.event.$"
        } else {
            "$"
        };
        let route = options.find_map(|option| config.get(&format!("{transform}.{option}")));
        Some(route.map_or(default, String::as_str).to_owned())
    });
    routes
        .chain(
            config
                .get("topic.prefix")
                .map(|prefix| format!("{prefix}.$")),
        )
        .chain(schema_change_topic(config))
        .collect()
}

/// The sources for MySQL and MariaDB write their DDL to a topic that has the name of the prefix.
fn schema_change_topic(config: &BTreeMap<String, String>) -> Option<String> {
    let class = config.get(CLASS)?.to_lowercase();
    let is_off = config
        .get("include.schema.changes")
        .is_some_and(|value| value.eq_ignore_ascii_case("false"));
    let has_topic = !is_off && ["mysql", "mariadb"].iter().any(|name| class.contains(name));
    config.get("topic.prefix").filter(|_| has_topic).cloned()
}
