//! The built-in connectors, one folder each. `docs/connectors/write-a-connector.md` shows how to add one.
//!
//! Invariant: a connector talks only to its own system. The runtime reads and writes the log.

mod cdc;
mod clickhouse;
mod columns;
mod datagen;
mod elasticsearch;
mod failure;
mod file;
#[cfg(test)]
mod fixtures;
mod http_sink;
mod iceberg;
mod jdbc;
mod mqtt;
mod mysql;
mod postgres;
mod redis;
mod refused;
mod s3;
mod sqlite_file;
mod template;
mod text;
mod unsupported;

use mainstem_outbound::{http, tls};
use mainstem_plugin::Connector;

pub use columns::PRECISION;
pub use iceberg::{CONNECTOR as ICEBERG_SINK, lake_writer};
pub use text::DATE_TEXT;

/// All connectors, in the order of the docs.
pub static CONNECTORS: &[&Connector] = &[
    &postgres::CONNECTOR,
    &mysql::MYSQL,
    &mysql::MARIADB,
    &jdbc::CONNECTOR,
    &jdbc::debezium::CONNECTOR,
    &iceberg::CONNECTOR,
    &clickhouse::CONNECTOR,
    &s3::CONNECTOR,
    &elasticsearch::CONNECTOR,
    &redis::CONNECTOR,
    &mqtt::SOURCE,
    &mqtt::SINK,
    &http_sink::CONNECTOR,
    &file::SOURCE,
    &file::SINK,
    &datagen::CONNECTOR,
];

#[cfg(doctest)]
#[doc = include_str!("../../../../docs/connectors/write-a-connector.md")]
struct Tutorial;
