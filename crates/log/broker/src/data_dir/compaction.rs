//! Chooses the logs to compact, on threads of their own. Retention and checkpoints have another thread, so a long pass doesn't delay them.
//!
//! Internal topics go first: they are small, and a start has to read all of `__consumer_offsets`. Otherwise the log with the highest dirty ratio is
//! next, as in Apache Kafka. Logs whose last pass failed go last.

mod pace;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{Builder, ScopedJoinHandle};
use std::time::Duration;

use arc_swap::ArcSwap;
use mainstem_metadata::MetadataImage;
use mainstem_stdx::lock;
use mainstem_storage::{CompactionLimits, CompactionStats};

use crate::config::{BrokerProperties, effective};
use crate::limits::COMPACTION_BACKOFF_MIN;
use crate::replica::partition::{PartitionError, Pass, PassError};
use crate::replica::partitions::Partitions;
use crate::runtime::trusted_clock::TrustedClock;
use pace::Pace;

/// What the threads share with the rest of the node. The counters begin when the node starts.
#[derive(Debug, Default)]
pub(crate) struct CompactionState {
    pub(crate) pace: Pace,
    /// Size of the rewritten segments before.
    pub(crate) bytes_before: AtomicU64,
    /// Their size after.
    pub(crate) bytes_after: AtomicU64,
}

/// What the threads share.
#[derive(Debug)]
pub(crate) struct Compactor {
    pub(crate) node_id: i32,
    /// The properties that the node was started with.
    pub(crate) properties: BrokerProperties,
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) partitions: Arc<Partitions>,
    pub(crate) clock: Arc<TrustedClock>,
    pub(crate) state: Arc<CompactionState>,
    /// Held while a thread chooses a log, so that no other thread chooses the same.
    pub(crate) choosing: Mutex<()>,
}

/// The settings in effect. Clients can change them while the node runs.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Settings {
    threads: usize,
    /// How long to wait if there is nothing to compact.
    backoff: Duration,
    /// For all threads together.
    bytes_per_second: f64,
    /// For each thread.
    limits: CompactionLimits,
}

impl Settings {
    fn of(properties: &BrokerProperties) -> Self {
        let count = |name| usize::try_from(properties.number(name)).unwrap_or(0);
        let decimal = |name| -> f64 {
            let value = properties.text(name).unwrap_or_default();
            value.trim().parse().unwrap_or(f64::MAX)
        };
        let threads = count("log.cleaner.threads");
        let backoff_ms = u64::try_from(properties.number("log.cleaner.backoff.ms")).unwrap_or(0);
        Self {
            threads,
            backoff: Duration::from_millis(backoff_ms).max(COMPACTION_BACKOFF_MIN),
            bytes_per_second: decimal("log.cleaner.io.max.bytes.per.second"),
            limits: CompactionLimits {
                key_map_bytes: count("log.cleaner.dedupe.buffer.size") / threads.max(1),
                load_factor: decimal("log.cleaner.io.buffer.load.factor"),
                // One half for reading, one for writing.
                read_bytes: count("log.cleaner.io.buffer.size") / threads.max(1) / 2,
            },
        }
    }
}

impl Compactor {
    /// Compacts logs until the node stops. This thread starts the others, because clients can change their number.
    pub(crate) fn run(&self) {
        std::thread::scope(|scope| {
            let mut others: Vec<ScopedJoinHandle<'_, ()>> = Vec::new();
            self.work(|settings| {
                others.retain(|thread| !thread.is_finished());
                for index in others.len() + 1..settings.threads {
                    let thread = Builder::new().name(format!("compactor-{index}"));
                    let work = move || self.work(|settings| index < settings.threads);
                    match thread.spawn_scoped(scope, work) {
                        Ok(thread) => others.push(thread),
                        Err(error) => {
                            tracing::warn!(%error, "can't start another thread for compaction");
                            break;
                        }
                    }
                }
                true
            });
        });
    }

    /// Compacts one log after the other while `goes_on` returns true.
    fn work(&self, mut goes_on: impl FnMut(&Settings) -> bool) {
        loop {
            let properties = effective(&self.properties, &self.metadata.load(), self.node_id);
            let settings = Settings::of(&properties);
            if !goes_on(&settings) {
                return;
            }
            let has_compacted = settings.threads > 0 && self.compact_next(&settings);
            let wait = if has_compacted {
                Duration::ZERO
            } else {
                settings.backoff
            };
            if !self.state.pace.wait(wait) {
                return;
            }
        }
    }

    /// Compacts the log that needs it most. Returns false if there is none, or if the pass ended early.
    fn compact_next(&self, settings: &Settings) -> bool {
        let Some(mut pass) = self.choose(settings) else {
            return false;
        };
        let ended = loop {
            match pass.step() {
                Ok(Some(bytes)) => {
                    if !self.state.pace.spend(bytes, settings.bytes_per_second) {
                        return false; // the node stops
                    }
                }
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };
        self.count(pass.stats());
        match &ended {
            Ok(())
            | Err(
                PassError::Outdated
                | PassError::NotCompacted
                | PassError::Partition(PartitionError::Deleted),
            ) => {}
            Err(error) => {
                let partition = &pass.partition;
                tracing::error!(topic = %partition.topic, partition = partition.index, %error, "compaction failed");
            }
        }
        ended.is_ok()
    }

    fn choose(&self, settings: &Settings) -> Option<Pass> {
        let _one_at_a_time = lock(&self.choosing);
        let now_ms = self.clock.now_ms()?;
        let partitions = self.partitions.all().into_iter();
        let due = partitions
            .inspect(|partition| partition.close_overdue_segment(now_ms))
            .filter_map(|partition| Some((partition.compaction_need(now_ms)?, partition)));
        let (_, next) = due.max_by(|(one, _), (other, _)| {
            let order = one.partial_cmp(other);
            order.unwrap_or(std::cmp::Ordering::Equal)
        })?;
        next.begin_pass(settings.limits, now_ms).ok()
    }

    fn count(&self, stats: CompactionStats) {
        let (before, after) = (stats.bytes_before, stats.bytes_after);
        self.state.bytes_before.fetch_add(before, Ordering::Relaxed);
        self.state.bytes_after.fetch_add(after, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    //! The settings of the threads.

    use super::*;

    #[test]
    fn the_threads_share_memory() {
        let check = |options: &[&str], threads, key_map_bytes, read_bytes, backoff_ms| {
            let mut properties = BrokerProperties::default();
            for option in options {
                properties.set(option).unwrap();
            }
            let settings = Settings::of(&properties);
            let limits = settings.limits;
            assert_eq!(settings.threads, threads);
            assert_eq!(
                (limits.key_map_bytes, limits.read_bytes),
                (key_map_bytes, read_bytes)
            );
            assert_eq!(settings.backoff, Duration::from_millis(backoff_ms));
            (settings.bytes_per_second, limits.load_factor)
        };
        assert_eq!(check(&[], 1, 128 << 20, 256 << 10, 15_000), (f64::MAX, 0.9));
        let options = [
            "log.cleaner.threads=4",
            "log.cleaner.io.max.bytes.per.second=1e6",
            "log.cleaner.io.buffer.load.factor=0.5",
            "log.cleaner.backoff.ms=200",
        ];
        assert_eq!(check(&options, 4, 32 << 20, 64 << 10, 200), (1e6, 0.5));
    }
}
