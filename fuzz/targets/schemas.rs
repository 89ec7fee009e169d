//! See `fuzz_target::check`.

#![no_main]

#[path = "../shared/corpus.rs"]
mod corpus;
#[path = "../../crates/dataflow/schema/tests/it/fuzz_target.rs"]
mod fuzz_target;

libfuzzer_sys::fuzz_target!(init: corpus::add("schemas", &fuzz_target::samples()), |bytes: &[u8]| {
    let _ = fuzz_target::check(bytes);
});
