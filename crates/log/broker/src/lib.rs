//! The node: sockets, dispatch, handlers, partitions, and the tasks that run the state machines of other crates.
//!
//! Threads:
//! - Each CPU core has a single-threaded runtime that serves connections. A connection stays on its core. Produce and Fetch are handled there, except
//!   for work that would block the core.
//! - The control runtime runs the group shards and HTTP.
//! - The controller, the housekeeper, and those that sync and compact partitions are plain threads, because they block on the disk.
//! - A member of a cluster has more, see `cluster`.

mod audit;
mod authorization;
mod clock;
mod cluster;
mod compaction;
pub mod config;
mod connection_limits;
mod context;
mod contract;
mod controller;
mod coordinators;
mod deployment;
mod descriptors;
mod disk_watch;
mod fetch_sessions;
mod follow;
mod format;
mod handlers;
mod housekeeping;
mod http;
mod journal;
mod lifecycle;
pub mod limits;
mod listeners;
mod log_dirs;
mod logins;
mod memory;
mod metrics;
mod net;
mod node;
mod offload;
mod pages;
mod partition;
mod partitions;
mod peers;
mod queue_task;
mod queues;
mod quota;
mod replicas;
mod response_budget;
mod space;
mod strangers;
mod sync;
mod telemetry;
mod threads;
mod topic_pattern;
mod wakeups;
mod warnings;

pub use cluster::{ClusterError, QuorumRecovery};
pub use config::{
    ClusterConfig, ClusterConfigError, Durability, Halt, Halted, Listener, ListenerError,
    NodeConfig, Properties, PropertyError, STANDARD_AUTHORIZER, SecurityProtocol,
};
pub use contract::{Breach, CatchUp, ContractChecker, RecordCheck};
pub use controller::{ImportError, ImportedSecurity};
pub use format::{FormatError, NewNode, format, random_id};
pub use handlers::{ApiRange, api_ranges, not_served};
pub use lifecycle::{RunningNode, StartError, StartReport, flush, start};
pub use listeners::ListenerTlsError;
pub use log_dirs::{DataDirError, Replay};
pub use logins::OwnLogin;
pub use mainstem_metadata::config::cluster::LEAVING;
pub use mainstem_metadata::config::{
    ConfigError, Contract, PropertyDoc, Scope, Served, TopicTable, markdown, property_docs,
};
pub use mainstem_metadata::control::{METADATA_FEATURE, METADATA_VERSION, SUPPORTED_FEATURES};
pub use mainstem_metadata::redacted;
pub use mainstem_storage::Repair;
pub use mainstem_storage::disk;
pub use mainstem_storage::log_dir::file::JOURNAL;
pub use mainstem_storage::log_dir::{LogDirError, MetaProperties, read_meta};
pub use metrics::Text as MetricsText;
pub use pages::{MoreMetrics, Pages};
pub use telemetry::kept_client_metrics;
