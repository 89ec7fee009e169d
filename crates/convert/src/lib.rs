//! Converters, transforms and predicates of Kafka Connect.
//!
//! They take the class names and options of the Java originals, and give the same results. docs/transforms.md lists the exceptions.

mod cache;
pub mod decimal;
mod header;
pub mod java;
pub mod json;
mod limits;
mod predicates;
mod primitive;

use mainstem_plugin::{Converter, Plugin};

pub use cache::SchemaCache;
pub use predicates::PREDICATES;

/// All transforms.
pub static TRANSFORMS: &[Plugin<dyn mainstem_plugin::Transform>] = &[];

/// All converters. Each works for keys, values and headers.
pub static CONVERTERS: &[Plugin<dyn Converter>] = &[
    json::PLUGIN,
    primitive::STRING,
    primitive::BYTES,
    primitive::BOOLEAN,
    primitive::SHORT,
    primitive::INTEGER,
    primitive::LONG,
    primitive::FLOAT,
    primitive::DOUBLE,
    header::PLUGIN,
];
