//! The node's configuration: Kafka's properties from a file and from options, and the settings that follow from them.

mod authorizer;
mod bucket;
mod changing;
mod cluster;
mod dynamic;
mod groups;
mod listeners;
mod oidc;
mod properties;
mod sasl;
mod unsupported;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use mainstem_backup::BackupStore;
use mainstem_metadata::config::{INTERNAL_SEGMENT_BYTES, TOPIC_CONFIGS};
use mainstem_protocol::Str;
use mainstem_protocol::batch::TimestampType;
use mainstem_protocol::compress::Codec;
use mainstem_storage::disk::Disk;
use mainstem_storage::{CompressionPolicy, LogConfig};

use crate::observe::holds::HoldSource;
use crate::observe::pages::Pages;

pub(crate) use authorizer::POLICY_PROPERTIES;
pub use authorizer::STANDARD_AUTHORIZER;
pub use bucket::BUCKET;
pub(crate) use bucket::{BucketConfig, split_retention};
pub(crate) use changing::{check_change, warn_of_idle_values};
pub use cluster::{ClusterConfig, ClusterConfigError, Halt, Halted};
pub(crate) use dynamic::{changed_source, dynamic_configs, effective, note_endpoints};
pub(crate) use groups::{GroupConfig, check_group_type};
pub(crate) use listeners::{CLUSTER_LISTENER, address_text, listener_text};
pub use listeners::{Listener, ListenerError, SecurityProtocol};
pub use oidc::OidcError;
pub(crate) use properties::definition;
pub use properties::{BrokerProperties, PropertyError};
pub use sasl::SaslError;
pub(crate) use sasl::{Offer, SaslSettings};

/// When a record counts as committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// When it's on stable storage.
    #[default]
    Disk,
    /// When it's in the page cache, as in Apache Kafka.
    PageCache,
}

/// What a node needs to start.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    pub data_dir: PathBuf,
    /// A host and a port that replace those of the first listener. An empty host means all addresses, and port 0 picks a free one.
    pub listen: Option<(String, u16)>,
    /// The disk with `data_dir`. Tests use a faulty or a small one. `None` is the real disk, with a limit on open files.
    pub disk: Option<Arc<dyn Disk>>,
    /// The store that [`BUCKET`] names.
    pub store: Option<Arc<dyn BackupStore>>,
    /// The address for HTTP, or `None` for no HTTP.
    pub http: Option<SocketAddr>,
    /// Start without HTTP if its port is taken.
    pub http_optional: bool,
    /// `None` for a standalone node.
    pub cluster: Option<ClusterConfig>,
    /// Pages of other parts of the binary.
    pub pages: Pages,
    /// Without it, nothing holds records beyond the default retention.
    pub holds: Option<Arc<dyn HoldSource>>,
    /// All other settings, under Kafka's names.
    pub properties: BrokerProperties,
}

impl NodeConfig {
    /// The listeners for clients, at least one.
    pub fn listeners(&self) -> Result<Vec<Listener>, PropertyError> {
        listeners::listeners(&self.properties, self.listen.as_ref())
    }

    /// Whether clients can be told apart or refused: by SASL, by certificates, or by ACLs. Then every product demands a login.
    pub fn has_logins(&self) -> bool {
        let listeners = self.listeners().unwrap_or_default();
        self.properties.has_authorizer() || listeners.iter().any(Listener::has_logins)
    }

    /// A node for tests and tools, on a free port of the loopback address.
    pub fn for_tests(data_dir: PathBuf) -> Self {
        Self {
            data_dir,
            listen: Some(("127.0.0.1".to_owned(), 0)),
            disk: None,
            store: None,
            http: None,
            http_optional: false,
            cluster: None,
            pages: Pages::default(),
            holds: None,
            properties: BrokerProperties::default(),
        }
    }
}

/// True if neither the topic nor the node has a value for `retention.ms`.
pub(crate) fn has_default_retention(
    properties: &BrokerProperties,
    own: Option<&BTreeMap<Str, Str>>,
) -> bool {
    matches!(
        topic_value(properties, own, "retention.ms").1,
        ValueSource::Default
    )
}

/// The log settings of a topic. Its own values override the node's.
pub(crate) fn log_config(
    properties: &BrokerProperties,
    own: Option<&BTreeMap<Str, Str>>,
) -> LogConfig {
    let value = |name: &str| -> String { topic_value(properties, own, name).0 };
    let number = |name: &str| -> i64 { value(name).trim().parse().unwrap_or(0) };
    let ratio = value("min.cleanable.dirty.ratio");
    let decompressed_max = usize::try_from(number("max.decompressed.message.bytes"));
    let cleanup = value("cleanup.policy");
    let codec = value("compression.type");
    let policy = match Codec::from_name(&codec) {
        Some(codec) => CompressionPolicy::Codec(codec),
        None => CompressionPolicy::Producer,
    };
    let level = match policy {
        CompressionPolicy::Codec(Codec::Gzip) => number("compression.gzip.level"),
        CompressionPolicy::Codec(Codec::Zstd) => number("compression.zstd.level"),
        _ => -1,
    };
    let segment_bytes = match number(INTERNAL_SEGMENT_BYTES) {
        ..1 => number("segment.bytes"),
        bytes => bytes,
    };
    LogConfig {
        segment_bytes: u64::try_from(segment_bytes).unwrap_or(1 << 30),
        segment_ms: number("segment.ms"),
        segment_jitter_ms: number("segment.jitter.ms"),
        segment_index_bytes: usize::try_from(number("segment.index.bytes")).unwrap_or(10 << 20),
        index_interval_bytes: u64::try_from(number("index.interval.bytes")).unwrap_or(4_096),
        retention_ms: number("retention.ms"),
        retention_bytes: number("retention.bytes"),
        delete: cleanup.split(',').any(|policy| policy.trim() == "delete"),
        compact: cleanup.split(',').any(|policy| policy.trim() == "compact"),
        min_dirty_ratio: ratio.trim().parse().unwrap_or(0.5),
        min_compaction_lag_ms: number("min.compaction.lag.ms"),
        max_compaction_lag_ms: number("max.compaction.lag.ms"),
        delete_retention_ms: number("delete.retention.ms"),
        max_decompressed_message_bytes: decompressed_max.unwrap_or(usize::MAX),
        max_message_bytes: usize::try_from(number("max.message.bytes")).unwrap_or(1_048_588),
        timestamp_type: match value("message.timestamp.type").as_str() {
            "LogAppendTime" => TimestampType::LogAppendTime,
            _ => TimestampType::CreateTime,
        },
        timestamp_before_max_ms: number("message.timestamp.before.max.ms"),
        timestamp_after_max_ms: number("message.timestamp.after.max.ms"),
        compression: policy,
        compression_level: i32::try_from(level).ok().filter(|level| *level != -1),
        flush_messages: number("flush.messages"),
        flush_ms: number("flush.ms"),
        producer_id_expiration_ms: properties.number("producer.id.expiration.ms"),
        verify_transactions: properties.flag("transaction.partition.verification.enable"),
    }
}

/// Where the value of a topic setting comes from, with the numbers of DescribeConfigs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueSource {
    Topic = 1,
    DynamicBroker = 2,
    DynamicCluster = 3,
    StaticBroker = 4,
    Default = 5,
}

/// The value of a topic setting and its source: the topic, a broker property, or the default.
pub(crate) fn topic_value(
    properties: &BrokerProperties,
    own: Option<&BTreeMap<Str, Str>>,
    name: &str,
) -> (String, ValueSource) {
    if let Some(value) = own.and_then(|own| own.get(name)) {
        return (value.to_string(), ValueSource::Topic);
    }
    let Some(row) = TOPIC_CONFIGS.iter().find(|row| row.name == name) else {
        return (String::new(), ValueSource::Default);
    };
    for synonym in row.synonyms {
        if let Some(value) = properties.given(synonym) {
            return (scaled(synonym, value), ValueSource::StaticBroker);
        }
    }
    (row.default.to_owned(), ValueSource::Default)
}

/// Converts hours and minutes to milliseconds.
fn scaled(name: &str, value: &str) -> String {
    let factor = match name {
        _ if name.ends_with(".hours") => 3_600_000,
        _ if name.ends_with(".minutes") => 60_000,
        _ => return value.to_owned(),
    };
    match value.trim().parse::<i64>() {
        Ok(number) if number >= 0 => number.saturating_mul(factor).to_string(),
        _ => value.to_owned(),
    }
}

#[cfg(test)]
mod tests;
