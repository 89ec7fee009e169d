//! Converters, transforms and predicates of Kafka Connect.
//!
//! They take the class names and options of the Java originals, and give the same results. docs/connectors/differences.md lists the exceptions.

mod auto;
pub mod avro;
mod cache;
mod cloud_events;
pub mod decimal;
mod entries;
mod header;
pub mod java;
pub mod json;
mod json_schema;
mod limits;
pub mod number;
mod placeholder;
mod predicates;
mod primitive;
mod protobuf;
mod registry;
mod transforms;
pub mod unfit;

use mainstem_plugin::{Converter, Plugin};

pub use cache::SchemaCache;
pub use placeholder::{Placeholder, UNSENT};
pub use predicates::PREDICATES;
pub use transforms::TRANSFORMS;

/// All converters. Each works for keys, values and headers.
pub static CONVERTERS: &[Plugin<dyn Converter>] = &[
    json::PLUGIN,
    avro::PLUGIN,
    json_schema::PLUGIN,
    protobuf::PLUGIN,
    cloud_events::PLUGIN,
    primitive::STRING,
    primitive::BYTES,
    primitive::BOOLEAN,
    primitive::SHORT,
    primitive::INTEGER,
    primitive::LONG,
    primitive::FLOAT,
    primitive::DOUBLE,
    header::PLUGIN,
    auto::PLUGIN,
];

#[cfg(test)]
mod tests;
