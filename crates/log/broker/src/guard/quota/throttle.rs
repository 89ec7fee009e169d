//! Mutes a connection (KIP-219). The response to a request over the quota leaves at once, and the next request isn't read until the throttle time is
//! over. So a client that ignores the throttle time fills its own socket, not the node's memory.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use mainstem_access::Principal;
use mainstem_protocol::Str;
use mainstem_security::network_of;

use super::{Quotas, Usage};

/// The quota state of one connection.
#[derive(Debug)]
pub(crate) struct Throttle {
    quotas: Arc<Quotas>,
    /// The end of the throttle time on the clock of [`Quotas`], or 0. Requests in flight raise it.
    muted_until_ms: Arc<AtomicU64>,
    latest: Option<Arc<Usage>>,
    network: IpAddr,
    has_produced: bool,
    /// True for the node's jobs. They wait between their transactions, so Produce doesn't mute them: a transaction would time out meanwhile, and
    /// so would each retry.
    pub(crate) paces_itself: bool,
}

impl Throttle {
    pub(crate) fn new(quotas: &Arc<Quotas>, peer: IpAddr) -> Self {
        Self {
            quotas: quotas.clone(),
            muted_until_ms: Arc::default(),
            latest: None,
            network: network_of(peer),
            has_produced: false,
            paces_itself: false,
        }
    }

    /// Starts to measure a request. `None` if no quota applies to it.
    pub(crate) fn begin(
        &mut self,
        principal: &Principal,
        client_id: Option<&Str>,
        frame_bytes: usize,
    ) -> Option<Arc<Usage>> {
        let limits = self.quotas.limits(principal, client_id);
        self.latest = limits.map(|limits| {
            let (quotas, mute) = (self.quotas.clone(), self.muted_until_ms.clone());
            Arc::new(Usage::new(
                quotas,
                limits,
                self.network,
                mute,
                frame_bytes,
                self.paces_itself,
            ))
        });
        self.latest.clone()
    }

    /// The latest request. It pays for the time of writing and encrypting responses.
    pub(crate) fn latest(&self) -> Option<&Usage> {
        self.latest.as_deref()
    }

    /// How long the latest request, a Produce request, must wait for the throttle times of the client's other connections. Only the first one under a
    /// quota waits. After it, the connection has a throttle time of its own.
    pub(crate) fn inherit_debt(&mut self) -> Option<Duration> {
        let usage = self
            .latest
            .as_ref()
            .filter(|_| !self.has_produced && !self.paces_itself)?;
        self.has_produced = true;
        let debt_ms = usage.produce_debt_ms();
        (debt_ms > 0).then(|| Duration::from_millis(debt_ms))
    }

    /// Whether requests must wait. Ends a throttle time that is over.
    pub(crate) fn is_muted(&self) -> bool {
        let until_ms = self.muted_until_ms.load(Ordering::Relaxed);
        if until_ms == 0 {
            return false;
        }
        // The exchange fails if a request has just raised the time.
        let mute = &self.muted_until_ms;
        self.quotas.now_ms() < until_ms
            || mute
                .compare_exchange(until_ms, 0, Ordering::Relaxed, Ordering::Relaxed)
                .is_err()
    }

    /// Waits until the caller should ask [`Self::is_muted`] again. That is never, if it returned false.
    pub(crate) async fn unmuted(&self) {
        let until_ms = self.muted_until_ms.load(Ordering::Relaxed);
        if until_ms == 0 {
            return std::future::pending().await;
        }
        let until: Instant = self.quotas.started_at + Duration::from_millis(until_ms);
        tokio::time::sleep_until(until.into()).await;
    }
}
