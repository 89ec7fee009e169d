//! Runs the fuzz target `schemas` on its first inputs, without libFuzzer.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod fuzz_target;

#[test]
fn the_fuzz_target_passes_on_its_samples() {
    let samples = fuzz_target::samples();
    let checked = samples
        .iter()
        .filter_map(|sample| fuzz_target::check(sample))
        .count();
    assert!(
        checked > samples.len() / 4,
        "{checked} of {}",
        samples.len()
    );
}
