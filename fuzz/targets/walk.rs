//! See `targets::walk`.

#![no_main]
#![allow(dead_code)]

#[path = "../../crates/kafka/protocol/tests/it/catalogue.rs"]
mod catalogue;
#[path = "../../crates/kafka/protocol/tests/it/checksum.rs"]
mod checksum;
#[path = "../../crates/kafka/protocol/tests/it/sample.rs"]
mod sample;
#[rustfmt::skip]
#[path = "../../crates/kafka/protocol/tests/it/samples/mod.rs"]
mod samples;
#[path = "../../crates/kafka/protocol/tests/it/targets.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| targets::walk(bytes));
