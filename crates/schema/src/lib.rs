//! Avro, JSON Schema and Protobuf, and a client for schema registries.
