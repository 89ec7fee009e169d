//! Charges one request to its client's quotas. Its throttle time is the longest that any of them demands.

use std::hash::BuildHasher;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use mainstem_metadata::QuotaKey;
use mainstem_stdx::lock;

use super::{Limit, Limits, Quotas};

/// The field in responses has 32 bits.
const THROTTLE_MS_MAX: u64 = i32::MAX as u64;

#[derive(Debug)]
pub(crate) struct Usage {
    quotas: Arc<Quotas>,
    limits: Limits,
    network: IpAddr,
    /// Shared with the connection.
    muted_until_ms: Arc<AtomicU64>,
    frame_bytes: usize,
    /// See [`super::Throttle::paces_itself`].
    paces_itself: bool,
    longest: Mutex<Option<(QuotaKey, u64)>>,
}

/// Runs a future, and charges the time in which it keeps the thread busy. Waiting is free.
pub(crate) fn measure<F: Future>(
    usage: Option<&Usage>,
    mut future: Pin<&mut F>,
) -> impl Future<Output = F::Output> {
    let usage = usage.filter(|usage| usage.limits.request.is_some());
    std::future::poll_fn(move |cx| {
        let Some(usage) = usage else {
            return future.as_mut().poll(cx);
        };
        let began = Instant::now();
        let polled = future.as_mut().poll(cx);
        usage.charge_time_since(began);
        polled
    })
}

impl Usage {
    pub(super) fn new(
        quotas: Arc<Quotas>,
        limits: Limits,
        network: IpAddr,
        muted_until_ms: Arc<AtomicU64>,
        frame_bytes: usize,
        paces_itself: bool,
    ) -> Self {
        Self {
            quotas,
            limits,
            network,
            muted_until_ms,
            frame_bytes,
            paces_itself,
            longest: Mutex::default(),
        }
    }

    /// Charges the whole request as produced bytes. The connection is muted from now on, not only once the batches are committed.
    pub(crate) fn charge_produce(&self) {
        let (quotas, bytes) = (&self.quotas, self.frame_bytes as f64);
        if let Some(limit) = self.limits.produce {
            let wait_ms = quotas.rates.with(limit.meter, |rate| {
                rate.record(quotas.window, limit.per_second, bytes, quotas.now_ms())
            });
            self.throttle(QuotaKey::Produce, wait_ms);
            if wait_ms > 0 {
                let until_ms = quotas.now_ms() + wait_ms.min(THROTTLE_MS_MAX);
                self.with_debt(limit, |end_ms| *end_ms = until_ms.max(*end_ms));
            }
            // A job isn't held for the debt of earlier connections, so its response must report it.
            if self.paces_itself {
                self.throttle(QuotaKey::Produce, self.produce_debt_ms());
            }
        }
    }

    /// What is left of the throttle times that the client has got for produced bytes, on any connection.
    pub(super) fn produce_debt_ms(&self) -> u64 {
        let end_ms = self
            .limits
            .produce
            .map_or(0, |limit| self.with_debt(limit, |end_ms| *end_ms));
        end_ms.saturating_sub(self.quotas.now_ms())
    }

    /// A new value of the quota forgives the debt. Other machines that share the quota don't owe it: their first request could time out.
    fn with_debt<R>(&self, limit: Limit, update: impl FnOnce(&mut u64) -> R) -> R {
        let debtor = (limit.meter, limit.per_second.to_bits(), self.network);
        self.quotas
            .debts
            .with(self.quotas.hasher.hash_one(debtor), update)
    }

    /// The most that an idle client can fetch without being throttled.
    pub(crate) fn fetch_bytes_max(&self) -> Option<i32> {
        let seconds = self.quotas.window.shortest_ms() as f64 / 1e3;
        self.limits
            .fetch
            .map(|limit| (limit.per_second * seconds) as i32)
    }

    /// Charges fetched bytes. Returns false if the client is throttled, and the response must be empty.
    ///
    /// An idle client gets its records and is throttled afterwards. Otherwise it would never get a batch that is larger than its quota allows for a
    /// whole window.
    pub(crate) fn admit_fetch(&self, bytes: usize) -> bool {
        if self.check_time() {
            return false;
        }
        let Some(limit) = self.limits.fetch else {
            return true;
        };
        let (window, now_ms) = (self.quotas.window, self.quotas.now_ms());
        let (was_idle, wait_ms) =
            self.quotas
                .rates
                .with(limit.meter, |rate| match rate.is_idle(window, now_ms) {
                    true => (
                        true,
                        rate.record(window, limit.per_second, bytes as f64, now_ms),
                    ),
                    false => (
                        false,
                        rate.try_record(window, limit.per_second, bytes as f64, now_ms),
                    ),
                });
        self.throttle(QuotaKey::Fetch, wait_ms);
        was_idle || wait_ms == 0
    }

    /// Charges created or deleted partitions. If `may_reject` is set, returns false instead while the bucket is below zero. Older clients don't know
    /// the error for that, so they are only throttled.
    pub(crate) fn admit_mutation(&self, partitions: usize, may_reject: bool) -> bool {
        let Some(limit) = self.limits.mutation else {
            return true;
        };
        let (window, now_ms) = (self.quotas.mutation_window, self.quotas.now_ms());
        let wait_ms = self.quotas.buckets.with(limit.meter, |bucket| {
            let wait_ms = bucket.wait_ms(window, limit.per_second, now_ms);
            if may_reject && wait_ms > 0 {
                return wait_ms;
            }
            let wait_ms = bucket.take(window, limit.per_second, partitions as f64, now_ms);
            if may_reject { 0 } else { wait_ms }
        });
        self.throttle(QuotaKey::Mutation, wait_ms);
        !may_reject || wait_ms == 0
    }

    /// Only the controller counts a client's partitions. The node that forwarded the request enforces the result.
    pub(crate) fn obey_controller(&self, throttle_ms: i32) {
        self.throttle(QuotaKey::Mutation, u64::try_from(throttle_ms).unwrap_or(0));
    }

    /// Charges the thread's time without throttling.
    pub(crate) fn charge_time_since(&self, began: Instant) {
        self.record_time(began.elapsed().as_secs_f64() * 100.0);
    }

    /// Throttles the client if it has used too much time, and returns true if so.
    pub(crate) fn check_time(&self) -> bool {
        let wait_ms = self.record_time(0.0).min(self.quotas.window.sample_ms);
        self.throttle(QuotaKey::Request, wait_ms);
        wait_ms > 0
    }

    /// Counts the request in the metrics. Returns the throttle time for its response.
    pub(crate) fn finish(&self) -> i32 {
        let Some((key, wait_ms)) = self.longest().take() else {
            return 0;
        };
        self.quotas.count(key, wait_ms);
        i32::try_from(wait_ms).unwrap_or(i32::MAX)
    }

    fn record_time(&self, percent_seconds: f64) -> u64 {
        let quotas = &self.quotas;
        self.limits.request.map_or(0, |limit| {
            quotas.rates.with(limit.meter, |rate| {
                rate.record(
                    quotas.window,
                    limit.per_second,
                    percent_seconds,
                    quotas.now_ms(),
                )
            })
        })
    }

    fn throttle(&self, key: QuotaKey, wait_ms: u64) {
        let wait_ms = wait_ms.min(THROTTLE_MS_MAX);
        if wait_ms == 0 {
            return;
        }
        if !(self.paces_itself && key == QuotaKey::Produce) {
            self.muted_until_ms
                .fetch_max(self.quotas.now_ms() + wait_ms, Ordering::Relaxed);
        }
        let mut longest = self.longest();
        if longest.is_none_or(|(_, longest_ms)| longest_ms < wait_ms) {
            *longest = Some((key, wait_ms));
        }
    }

    fn longest(&self) -> MutexGuard<'_, Option<(QuotaKey, u64)>> {
        lock(&self.longest)
    }
}
