//! The runtime of connectors, with Kafka Connect's API.
