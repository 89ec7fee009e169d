//! Repeats a check that may have failed because of KAFKA-20734, a bug of Apache Kafka 4.4.0.
//!
//! While a killed broker restarts, its partitions have no leader. The coordinator treats them as deleted, and completes prepared transactions
//! without their markers. Readers of committed records then hang.
//!
//! Invariant: a check is repeated only if Apache Kafka itself has logged that it skipped markers. The check must still pass in the end.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::Result;

/// JVM options that make a broker log nothing but the work on markers.
pub(super) const LOGGING: [&str; 2] = [
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
    "-Dorg.slf4j.simpleLogger.log.kafka.coordinator.transaction.TransactionMarkerChannelManager=info",
];
/// The launcher exits with this code if Apache Kafka skipped markers. A script that has failed passes it on.
const EXIT_CODE: i32 = 75;
const SKIPPED: &str = "likely deleted already and hence can be skipped";
/// The bug strikes in about one of three runs of `copier`.
const ATTEMPTS: usize = 5;

/// Global, because a failed check deletes its logs.
static ARE_LOST: AtomicBool = AtomicBool::new(false);

pub(super) fn look_in(log: &str) {
    if log.contains(SKIPPED) {
        ARE_LOST.store(true, Ordering::Relaxed);
    }
}

pub(super) fn exit_if_lost() {
    if ARE_LOST.load(Ordering::Relaxed) {
        std::process::exit(EXIT_CODE);
    }
}

/// Runs one check. No other may run at the same time.
pub fn retry(mut check: impl FnMut() -> Result<()>) -> Result<()> {
    for _ in 1..ATTEMPTS {
        ARE_LOST.store(false, Ordering::Relaxed);
        match check() {
            Err(error) if ARE_LOST.load(Ordering::Relaxed) => {
                println!("  {error:#}");
                println!("  Apache Kafka lost transaction markers (KAFKA-20734); retrying");
            }
            result => return result,
        }
    }
    check()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failure_after_skipped_markers_is_repeated() {
        let cases: [(&[(&str, bool)], bool); 5] = [
            (&[("", false)], false),
            (&[(SKIPPED, true)], true),
            (&[(SKIPPED, false), ("", true)], true),
            (&[(SKIPPED, false), ("", false)], false),
            (&[(SKIPPED, false); ATTEMPTS], false),
        ];
        for (runs, passes) in cases {
            let mut rest = runs.iter();
            let result = retry(|| {
                let (log, passes) = rest.next().expect("no more attempts");
                look_in(log);
                anyhow::ensure!(passes);
                Ok(())
            });
            assert_eq!((result.is_ok(), rest.len()), (passes, 0), "{runs:?}");
        }
    }
}
