//! Fuzz target for SASL messages and JAAS strings: see `login_messages::login_messages`.

#![no_main]

#[path = "../../crates/log/broker/tests/it/login_messages.rs"]
mod login_messages;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| login_messages::login_messages(bytes));
