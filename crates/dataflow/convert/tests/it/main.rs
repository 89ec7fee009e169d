//! Runs the fuzz target `records` on its first inputs, without libFuzzer.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod fuzz_target;

#[test]
fn the_fuzz_target_passes_on_its_samples() {
    let samples = fuzz_target::samples();
    let checked = samples
        .iter()
        .filter_map(|sample| fuzz_target::check(str::from_utf8(sample).unwrap()))
        .count();
    assert!(
        checked > samples.len() / 4,
        "{checked} of {}",
        samples.len()
    );
}
