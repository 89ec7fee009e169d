//! The node: sockets, dispatch, handlers, partitions, and the tasks that run the state machines of other crates.
//!
//! Threads:
//! - Each CPU core has a single-threaded runtime that serves connections. A connection stays on its core. Produce and Fetch are handled there, except
//!   for work that would block the core.
//! - The control runtime runs the group shards and HTTP.
//! - The controller, the housekeeper, and those that sync and compact partitions are plain threads, because they block on the disk.
//! - With a bucket, one runtime uploads and another one downloads.
//! - A member of a cluster has more, see `control::cluster`.

mod bucket;
pub mod config;
mod control;
mod data_dir;
mod deployment;
mod groups;
mod guard;
mod handlers;
mod http;
mod lifecycle;
pub mod limits;
mod net;
mod node;
mod observe;
mod replica;
mod runtime;
mod tasks;

pub use bucket::{FolderStore, patient};
pub use config::{
    BUCKET, BrokerProperties, ClusterConfig, ClusterConfigError, Durability, Halt, Halted,
    Listener, ListenerError, NodeConfig, PropertyError, STANDARD_AUTHORIZER, SecurityProtocol,
};
pub use control::cluster::{ClusterError, QuorumRecovery};
pub use control::controller::{ImportError, ImportedSecurity};
pub use control::format::{FormatError, NewNode, format, random_id};
pub use data_dir::log_dirs::{DataDirError, Replay};
pub use guard::contract::{CatchUp, ContractChecker, ContractViolation, RecordCheck};
pub use guard::listeners::ListenerTlsError;
pub use guard::logins::OwnLogin;
pub use handlers::{ApiRange, api_ranges, not_served};
pub use lifecycle::{
    Restoration, RestoreError, RestoreOptions, RunningNode, StartError, StartReport, flush, recall,
    start,
};
pub use mainstem_metadata::config::cluster::LEAVING;
pub use mainstem_metadata::config::{
    ConfigError, Contract, PropertyDoc, PropertyScope, PropertySupport, TopicTable, markdown,
    property_docs,
};
pub use mainstem_metadata::control::{METADATA_FEATURE, METADATA_VERSION, SUPPORTED_FEATURES};
pub use mainstem_metadata::redacted;
pub use mainstem_storage::RecoveryRepair;
pub use mainstem_storage::disk;
pub use mainstem_storage::log_dir::file::JOURNAL;
pub use mainstem_storage::log_dir::{LogDirError, MetaProperties, read_meta};
pub use observe::holds::{HoldSource, HoldsReply, RetentionHold};
pub use observe::metrics::Text as MetricsText;
pub use observe::pages::{MoreMetrics, Pages};
pub use observe::telemetry::kept_client_metrics;
