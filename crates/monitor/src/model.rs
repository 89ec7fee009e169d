//! What the monitor has found in a cluster.

mod connector;
mod health;
mod job;

pub use connector::{Connector, ConnectorKind, ConnectorState, ConnectorTask};
pub use health::{
    ApiLoad, ClientTraffic, ErrorCount, Latency, NodeHealth, Throughput, TopicTraffic,
};
pub use job::{Job, JobDeadLetters, JobGuarantee, JobInput, JobKind, JobOutput, JobState};
