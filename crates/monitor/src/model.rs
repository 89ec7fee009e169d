//! What the monitor has found in a cluster.

mod connector;
mod health;

pub use connector::{Connector, ConnectorKind, ConnectorState, ConnectorTask};
pub use health::{
    ApiLoad, ClientTraffic, ErrorCount, Latency, NodeHealth, Throughput, TopicTraffic,
};
