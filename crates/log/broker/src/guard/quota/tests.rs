//! The arithmetic of throttle times.

use super::bucket::TokenBucket;
use super::rate::{Rate, Window};

const WINDOW: Window = Window {
    samples: 11,
    sample_ms: 1_000,
};

/// The time, the amount, and the expected throttle time.
type Step = (u64, f64, u64);

fn check<M: Default>(cases: &[(&str, &[Step])], charge: fn(&mut M, Window, f64, f64, u64) -> u64) {
    for (case, steps) in cases {
        let mut meter = M::default();
        for (now_ms, amount, expected) in *steps {
            let wait_ms = charge(&mut meter, WINDOW, 100.0, *amount, *now_ms);
            assert_eq!(wait_ms, *expected, "{case}, at {now_ms}");
        }
    }
}

#[test]
fn a_rate_of_100_per_second() {
    let cases: &[(&str, &[Step])] = &[
        (
            "ten seconds' worth is free",
            &[(0, 1_000.0, 0), (0, 1.0, 10)],
        ),
        ("the excess decides", &[(0, 1_500.0, 5_000)]),
        (
            "a begun sample extends the window",
            &[(0, 1_000.0, 0), (2_400, 100.0, 600)],
        ),
        (
            "the window grows past ten seconds",
            &[(0, 1_100.0, 1_000), (10_900, 0.0, 100)],
        ),
        (
            "old samples expire",
            &[(0, 9_000.0, 80_000), (11_000, 1_000.0, 0)],
        ),
        (
            "a sample expires by its last amount",
            &[
                (0, 2_000.0, 10_000),
                (900, 0.0, 9_100),
                (11_500, 0.0, 8_500),
            ],
        ),
    ];
    check(cases, Rate::record);
}

#[test]
fn a_rejected_amount_does_not_count() {
    let steps: &[Step] = &[
        (0, 900.0, 0),
        (0, 200.0, 1_000),
        (0, 200.0, 1_000),
        (0, 100.0, 0),
    ];
    check(&[("rejected twice", steps)], Rate::try_record);
}

#[test]
fn a_client_that_waits_gets_its_quota() {
    let (mut rate, mut now_ms, mut sent) = (Rate::default(), 0, 0.0);
    while now_ms < 1_000_000 {
        now_ms += 1 + rate.record(WINDOW, 100.0, 10.0, now_ms);
        sent += 10.0;
    }
    assert!((95_000.0..110_000.0).contains(&sent), "{sent}");
}

#[test]
fn a_bucket_of_100_per_second() {
    let cases: &[(&str, &[Step])] = &[
        ("it starts full", &[(5, 1_100.0, 0), (5, 1.0, 10)]),
        (
            "it goes below zero and refills",
            &[(0, 1_600.0, 5_000), (2_000, 0.0, 3_000), (6_000, 100.0, 0)],
        ),
        (
            "it doesn't overflow",
            &[(0, 10.0, 0), (900_000, 1_200.0, 1_000)],
        ),
    ];
    check(cases, TokenBucket::take);
}
