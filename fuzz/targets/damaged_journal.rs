//! See `targets::damaged_journal`.

#![no_main]
#![allow(dead_code)]

#[path = "../../crates/kafka/protocol/tests/it/checksum.rs"]
mod checksum;
#[path = "../../crates/log/storage/tests/it/targets.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| targets::damaged_journal(bytes));
