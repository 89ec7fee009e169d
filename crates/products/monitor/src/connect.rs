//! Talks to Mainstem's or Apache Kafka's Connect through its REST API.

mod client;
mod collector;
mod limits;
pub mod secrets;
mod status;
mod trial;

pub use client::{ConnectClient, ConnectError, items, text};
pub use collector::ConnectorCollector;
pub use status::{connector_state, part_state};
pub use trial::{ConnectorTrial, TrialProblem};
