//! What the monitor has found in a cluster.

mod health;

pub use health::{
    ApiLoad, ClientTraffic, ErrorCount, Latency, NodeHealth, Throughput, TopicTraffic,
};
