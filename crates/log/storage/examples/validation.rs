//! Measures the cost of checking records: CPU seconds per GB of received batches, for `docs/adr/0002-batches-are-opaque.md`.
//!
//! `cargo run --profile dist -p mainstem-storage --example validation`

#![allow(clippy::print_stdout, reason = "the figures are its output")]

use std::hint::black_box;
use std::time::Duration;

use bytes::Bytes;
use mainstem_protocol::batch::{
    BatchBuilder, BatchOptions, RecordRules, check_produced, check_records,
};
use mainstem_protocol::compress::Codec;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Minimum CPU time per measurement; enough for three digits.
const CPU_MIN: Duration = Duration::from_millis(400);
const GB: f64 = 1e9;

fn main() {
    if cfg!(debug_assertions) {
        panic!("benchmarks refuse a debug build; add --profile dist");
    }
    println!("codec, record, batch bytes, ratio: header and CRC + records, CPU-seconds per GB");
    for codec in [
        Codec::None,
        Codec::Lz4,
        Codec::Zstd,
        Codec::Snappy,
        Codec::Gzip,
    ] {
        for (record_bytes, unpacked_bytes) in [
            (1_000, 128 << 10),
            (100, 128 << 10),
            (1_000, 16 << 10),
            (100, 16 << 10),
            (1_000, 1_000),
        ] {
            measure(codec, record_bytes, unpacked_bytes);
        }
    }
}

fn measure(codec: Codec, record_bytes: usize, unpacked_bytes: usize) {
    let batch = batch(codec, record_bytes, unpacked_bytes);
    let header = check_produced(&batch).expect("a sound batch");
    let rules = RecordRules {
        needs_keys: false,
        timestamps: Some(0..=i64::MAX),
    };
    let checked = seconds_per_gb(batch.len(), || {
        black_box(check_produced(black_box(&batch)).is_ok());
    });
    let walked = seconds_per_gb(batch.len(), || {
        black_box(check_records(&header, black_box(&batch), &rules, 1 << 30).is_ok());
    });
    let ratio = unpacked_bytes as f64 / batch.len() as f64;
    println!(
        "{codec:6} {record_bytes:5} {:7} {ratio:4.1}: {checked:.3} + {walked:.3}",
        batch.len()
    );
}

/// Records like log lines: words and numbers, which compress to about a quarter.
fn batch(codec: Codec, record_bytes: usize, unpacked_bytes: usize) -> Bytes {
    const WORDS: [&str; 8] = [
        "\"status\":",
        "\"user\":",
        "GET /orders/",
        "checkout ",
        "\"price\":",
        "eu-west-1 ",
        "retry ",
        "latency_ms=",
    ];
    let mut builder = BatchBuilder::new(BatchOptions {
        codec,
        ..BatchOptions::default()
    });
    let mut random = 1_u64;
    for at in 0..(unpacked_bytes / record_bytes).max(1) {
        let mut value = String::new();
        while value.len() < record_bytes - 20 {
            random = random
                .wrapping_mul(6_364_136_223_846_793_005)
                .wrapping_add(1);
            value.push_str(WORDS[(random >> 61) as usize]);
            value.push_str(&(random >> 40 & 0xffff).to_string());
        }
        builder.append(at as i64, Some(b"key-12345"), Some(value.as_bytes()), &[]);
    }
    builder.build().expect("a batch")
}

fn seconds_per_gb(bytes: usize, mut work: impl FnMut()) -> f64 {
    let began = cpu();
    let mut rounds = 0_usize;
    while cpu() - began < CPU_MIN {
        (0..100).for_each(|_| work());
        rounds += 100;
    }
    (cpu() - began).as_secs_f64() * GB / (rounds * bytes) as f64
}

/// CPU time of this thread. The first number in `schedstat` is its time on a CPU in nanoseconds.
fn cpu() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux");
    let nanos = stat.split(' ').next().and_then(|first| first.parse().ok());
    Duration::from_nanos(nanos.expect("a number"))
}
