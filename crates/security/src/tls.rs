//! TLS with the keystores and properties of Apache Kafka.
