//! See `fuzz_target::check`.

#![no_main]

#[path = "../shared/corpus.rs"]
mod corpus;
#[path = "../../crates/dataflow/convert/tests/it/fuzz_target.rs"]
mod fuzz_target;

libfuzzer_sys::fuzz_target!(init: corpus::add("records", &fuzz_target::samples()), |text: &str| {
    let _ = fuzz_target::check(text);
});
