//! The runtime of connectors, with Kafka Connect's REST API and topics. See `docs/adr/0012-connect.md`.
//!
//! `rest` checks a configuration against its `plan` and writes it to the `topics`. Every `worker` follows them, and runs its share of the tasks.
//! A `task` moves records between a plugin and the log.
//!
//! Invariant: workers share nothing but the topics. There is no leader, so any worker serves any request.

mod abilities;
mod captures;
mod connect;
pub mod docs;
mod drill;
mod error;
mod kept;
mod limits;
mod loggers;
mod metrics;
mod needs;
mod options;
mod ownership;
mod plan;
mod readable;
mod reconciles;
mod redrives;
mod rest;
mod service;
mod task;
mod topics;
mod update;
mod upkeep;
mod worker;

pub use connect::Connect;
pub use drill::pause_all;
pub use kept::{DeclaredConnectors, DeclaredIn, KeptConnector, KeptState, KeptTask};
pub use metrics::TaskMetrics;
pub use needs::ConnectorNeeds;
pub use options::ConnectOptions;
pub use plan::options::{KEPT_PARTITION_BY, SQL_DISCARD};
pub use plan::secrets::Variables;
pub use readable::ReadableConnector;
pub use upkeep::decrypt_all;
