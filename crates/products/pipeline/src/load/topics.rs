//! Reads `topics`, and turns `retention`, `cleanup` and `contract` into topic properties.

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_metadata::config::{check_topic_value, listed_topic_configs, topic_config};
use mainstem_metadata::control::check_topic_name;
use mainstem_metadata::own_names;
use mainstem_monitor::Unit;
use mainstem_monitor::alerts::parse_quantity;
use mainstem_schema::{Schema, SchemaType};

use super::switches::switches;
use crate::diagnostic::{one_of, suggest};
use crate::model::{SchemaFile, Topic};
use crate::yaml::reader::{Reader, duration};
use crate::yaml::tree::Node;

pub(super) const KEYS: &str = "partitions key retention cleanup config schema compatibility contract owner description events load consumers external lint";
/// Only the owner of a topic sets these.
const OWNER_KEYS: [&str; 6] = [
    "partitions",
    "retention",
    "cleanup",
    "config",
    "compatibility",
    "contract",
];
const COMPATIBILITIES: [&str; 7] = [
    "backward",
    "backward_transitive",
    "forward",
    "forward_transitive",
    "full",
    "full_transitive",
    "none",
];

pub(super) fn read(reader: &mut Reader, root: &Node, owner: Option<&str>) -> Vec<Topic> {
    let (mut topics, mut names) = (Vec::new(), BTreeMap::new());
    for node in reader.entries(root.get("topics")) {
        if let Err(error) = check_topic_name(&node.key) {
            reader.report(
                &node.place(),
                error.to_string(),
                "choose a name such as raw.commerce.orders",
            );
        }
        if let Some(other) = names.insert(node.key.replace('.', "_"), &node.key) {
            let message = format!("topic {} collides with {other}", node.key);
            reader.report(
                &node.place(),
                message,
                "rename one; a cluster treats \".\" and \"_\" as the same",
            );
        }
        let topic = topic(reader, node, owner);
        check(reader, node, &topic);
        topics.push(topic);
    }
    topics
}

fn topic(reader: &mut Reader, node: &Node, owner: Option<&str>) -> Topic {
    reader.keys(node, KEYS);
    let external = reader.flag(node.get("external")).unwrap_or(false);
    let count = |text: &str| text.parse().ok().filter(|count| *count > 0);
    let rate = |text: &str| {
        let size = text.strip_suffix("/s").filter(|size| size.ends_with('B'))?;
        parse_quantity(size, Unit::Bytes).ok()
    };
    Topic {
        name: node.key.clone(),
        place: node.place(),
        lines: node
            .children()
            .iter()
            .map(|entry| (entry.key.clone(), entry.line))
            .collect(),
        external,
        partitions: node
            .get("partitions")
            .and_then(|node| reader.parsed(node, "a whole number from 1", count)),
        key: reader.texts(node.list("key")),
        configs: configs(reader, node),
        schema: schema(reader, node),
        owner: reader
            .optional(node, "owner")
            .or(owner.filter(|_| !external).map(str::to_owned)),
        events: reader.texts(node.list("events")),
        load: node.get("load").and_then(|node| {
            reader.parsed(node, "bytes per second, such as 500kB/s or 2MB/s", rate)
        }),
        consumers: reader.texts(node.list("consumers")),
        lint: switches(reader, node),
    }
}

fn check(reader: &mut Reader, node: &Node, topic: &Topic) {
    if topic.external {
        for entry in OWNER_KEYS.iter().filter_map(|key| node.get(key)) {
            let message = format!(
                "{} is external, so its owner sets {:?}",
                topic.name, entry.key
            );
            reader.report(&entry.place(), message, "remove this key, or \"external\"");
        }
    } else if topic.name.starts_with("__") || topic.name == own_names::SCHEMAS_TOPIC {
        reader.report(
            &topic.place,
            format!("the name {} is reserved for the cluster", topic.name),
            "start it with a letter",
        );
    }
    let contract = node
        .get("contract")
        .filter(|_| topic.configs.contains_key("mainstem.contract.violation"));
    if let Some(entry) = contract.or(node.get("compatibility"))
        && node.get("schema").is_none()
    {
        reader.report(
            &entry.place(),
            format!("{:?} needs a schema", entry.key),
            "add one, such as schema: schemas/order.json",
        );
    }
    if let Some(schema) = topic
        .schema
        .as_ref()
        .filter(|schema| !schema.fields.is_empty())
    {
        for field in topic
            .key
            .iter()
            .filter(|field| !schema.fields.contains(field))
        {
            let remedy = one_of(field, schema.fields.iter().map(String::as_str));
            reader.report(
                &topic.place_of("key"),
                format!("{} has no field {field:?} for the key", schema.path),
                remedy,
            );
        }
    }
}

fn configs(reader: &mut Reader, node: &Node) -> BTreeMap<String, String> {
    let mut configs = reader.properties(node.get("config"));
    for entry in node.get("config").map_or(&[][..], Node::children) {
        let name = &entry.key;
        if let Some(Err(error)) = configs
            .get(name)
            .map(|value| check_topic_value(name, value))
        {
            let known = listed_topic_configs(|_| true).map(|row| row.name);
            let remedy = match topic_config(name) {
                Some(_) => format!("see mainstem config docs {name}"),
                None => suggest(
                    name,
                    known,
                    "list the properties: mainstem config docs --topic",
                ),
            };
            reader.report(&entry.place(), error.to_string(), remedy);
        }
    }
    let retention = node.get("retention").and_then(|node| {
        reader.parsed(
            node,
            "a time such as 12h or 7d, or forever",
            |text| match text {
                "forever" => Some("-1".to_owned()),
                _ => Some(duration(text)?.as_millis().to_string()),
            },
        )
    });
    let cleanup = reader.choice(
        node.get("cleanup"),
        &["delete", "compact", "compact,delete"].map(|name| (name, name)),
    );
    let contract = reader.choice(
        node.get("contract"),
        &["reject", "divert", "off"].map(|name| (name, name)),
    );
    // Apache Kafka has no contracts, so `off` sets nothing.
    let contract = contract.filter(|contract| *contract != "off");
    for (key, property, value) in [
        ("retention", "retention.ms", retention.as_deref()),
        ("cleanup", "cleanup.policy", cleanup),
        (
            "contract",
            "mainstem.contract",
            contract.and(Some("payload")),
        ),
        ("contract", "mainstem.contract.violation", contract),
    ] {
        if let Some(value) = value
            && configs.insert(property.into(), value.into()).is_some()
        {
            let place = node.get(key).unwrap_or(node).place();
            reader.report(
                &place,
                format!("{key:?} and \"config\" both set {property}"),
                "remove one",
            );
        }
    }
    configs
}

fn schema(reader: &mut Reader, topic: &Node) -> Option<SchemaFile> {
    let compatibility = reader.choice(
        topic.get("compatibility"),
        &COMPATIBILITIES.map(|name| (name, name)),
    );
    let node = topic.get("schema")?;
    let (path, kind) =
        reader.parsed(node, "the path of a .json, .avsc or .proto file", |path| {
            let kind = match path.to_lowercase().rsplit_once('.')?.1 {
                "json" => SchemaType::Json,
                "avsc" => SchemaType::Avro,
                "proto" => SchemaType::Protobuf,
                _ => return None,
            };
            Some((path.to_owned(), kind))
        })?;
    let (path, text) = reader.file(node, &path)?;
    let parsed = match Schema::parse(kind, &text, &[])
        .and_then(|schema| schema.check_new().map(|()| schema))
    {
        Ok(schema) => Arc::new(schema),
        Err(error) => {
            return reader.refuse(
                node,
                format!("{path}: {error}"),
                "correct the schema; it can't refer to other files",
            );
        }
    };
    let fields = mainstem_sql::schema_fields(&parsed)
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    Some(SchemaFile {
        path,
        text,
        kind,
        compatibility: compatibility.map(str::to_uppercase),
        fields,
        parsed,
    })
}
