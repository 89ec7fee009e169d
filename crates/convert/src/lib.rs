//! Converters, transforms and predicates of Kafka Connect.
