//! The topic properties that describe its columns, and keep it as an Iceberg table. Apache Kafka doesn't have them, so they are listed only where they are set.

use std::collections::BTreeMap;

use mainstem_access::own_names::COLUMNS_PROPERTY;
use mainstem_protocol::Str;
use mainstem_security::providers::placeholders;
use mainstem_stdx::partitioning;

use super::contract::row;
use super::{ConfigError, TopicConfig, ValueType};

/// The property that turns a table on. The names of the others start with it.
pub const TABLE: &str = "mainstem.table";
const COMMIT_MS: &str = "mainstem.table.commit.ms";
const DEFAULT_COMMIT_MS: &str = "60000";
pub(super) const PARTITION_BY: &str = "mainstem.table.partition.by";
/// The names of the table, its connector and its dead letters contain the topic's.
const TOPIC_BYTES_MAX: usize = 190;

/// Each property with its description.
pub(super) const TABLE_CONFIGS: &[(TopicConfig, &str)] = &[
    (
        row(COLUMNS_PROPERTY, ValueType::String, "", &[]),
        "The columns that `mainstem produce` has found in the topic's files, as JSON. SQL and the topic's table take their types from it.",
    ),
    (
        row(
            TABLE,
            ValueType::String,
            "none",
            &["none", "append", "upsert"],
        ),
        "Keeps the topic as the Iceberg table `topics.TOPIC`, from its first record on. `append`: a row for each record. `upsert`: a row for each key.",
    ),
    (
        TopicConfig {
            min: Some(100),
            ..row(COMMIT_MS, ValueType::Long, DEFAULT_COMMIT_MS, &[])
        },
        "The time between two commits to the table, in milliseconds.",
    ),
    (
        row(PARTITION_BY, ValueType::String, "", &[]),
        "The partitions of a new table, such as `region, hour(_timestamp)`. If empty, `append` has `day(_timestamp)`, and `upsert` has none.",
    ),
];

/// The table that a topic asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicTable {
    pub topic: String,
    pub is_upsert: bool,
    pub commit_ms: String,
    pub partition_by: String,
    pub columns: Option<String>,
}

impl TopicTable {
    /// Reads the properties of a topic.
    pub fn of(topic: &str, values: &BTreeMap<Str, Str>) -> Option<Self> {
        let text = |name: &str| {
            values
                .get(name)
                .map(|value| value.trim())
                .filter(|value| !value.is_empty())
        };
        let (is_upsert, partitions) = match text(TABLE)? {
            "append" => (false, "day(_timestamp)"),
            "upsert" => (true, ""),
            _ => return None,
        };
        Some(Self {
            topic: topic.to_owned(),
            is_upsert,
            commit_ms: text(COMMIT_MS).unwrap_or(DEFAULT_COMMIT_MS).to_owned(),
            partition_by: text(PARTITION_BY).unwrap_or(partitions).to_owned(),
            columns: text(COLUMNS_PROPERTY).map(str::to_owned),
        })
    }

    pub(crate) fn check(&self, is_internal: bool) -> Result<(), ConfigError> {
        if !is_internal && self.topic.len() <= TOPIC_BYTES_MAX {
            return Ok(());
        }
        Err(ConfigError::Rule {
            name: TABLE.to_owned(),
            value: if self.is_upsert { "upsert" } else { "append" }.to_owned(),
            rule: format!(
                "{TABLE} needs a topic that isn't internal, with a name of at most {TOPIC_BYTES_MAX} characters"
            ),
        })
    }
}

pub(super) fn check_partition_by(value: &str) -> Result<(), ConfigError> {
    let rule = match partitioning::parse(value) {
        _ if placeholders(value).next().is_some() => "a topic's property can't have a placeholder",
        None => partitioning::EXPECTED,
        Some(_) => return Ok(()),
    };
    Err(ConfigError::Rule {
        name: PARTITION_BY.to_owned(),
        value: value.to_owned(),
        rule: rule.to_owned(),
    })
}
