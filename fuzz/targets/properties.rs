//! Fuzz target for properties files: see `properties::properties`.

#![no_main]

#[path = "../../crates/log/broker/tests/it/properties.rs"]
mod properties;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| properties::properties(bytes));
