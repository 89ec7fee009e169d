//! The built-in connectors, one folder each. `docs/connectors/write-a-connector.md` shows how to add one.
//!
//! Invariant: a connector talks only to its own system. The runtime reads and writes the log.

mod cdc;
mod certificate;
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
use mainstem_plugin::{Connector, Extras};

pub use columns::PRECISION;
pub use iceberg::{CONNECTOR as ICEBERG_SINK, lake_writer};
pub use jdbc::jdbc_table;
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

/// What a connector can do besides copying.
pub fn extras(connector: &Connector) -> Extras {
    let all = [
        (&clickhouse::CONNECTOR, clickhouse::EXTRAS),
        (&elasticsearch::CONNECTOR, elasticsearch::EXTRAS),
        (&iceberg::CONNECTOR, iceberg::EXTRAS),
        (&jdbc::debezium::CONNECTOR, jdbc::debezium::EXTRAS),
        (&jdbc::CONNECTOR, jdbc::EXTRAS),
        (&mqtt::SOURCE, mqtt::EXTRAS),
        (&mysql::MYSQL, mysql::MYSQL_EXTRAS),
        (&mysql::MARIADB, mysql::MARIADB_EXTRAS),
        (&postgres::CONNECTOR, postgres::EXTRAS),
        (&redis::CONNECTOR, redis::EXTRAS),
    ];
    let found = all.into_iter().find(|(it, _)| it.class == connector.class);
    Extras {
        has_trusted_certificate: certificate::is_trusted,
        ..found.map_or(Extras::NONE, |(_, extras)| extras)
    }
}

#[cfg(doctest)]
#[doc = include_str!("../../../../docs/connectors/write-a-connector.md")]
struct Tutorial;
