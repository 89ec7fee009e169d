//! The monitor's loop: take a snapshot, record its samples, evaluate the rules, publish.
//!
//! Invariant: all readers share the snapshots. A hundred browser tabs cost the cluster as much as one.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use mainstem_client::ClientError;
use mainstem_client::when::now_ms;
use mainstem_schema::client::HttpSecurity;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

use crate::alerts::{Alerts, Observation, RULES_TOPIC, Role};
use crate::limits::{PAUSE_MAX, PAUSE_UNWATCHED, PAUSE_WATCHED, SAVE_INTERVAL, SNAPSHOT_GRACE};
use crate::series::SeriesStore;
use crate::{Collector, MonitorOptions, Snapshot};

type Outcome = Result<Arc<Snapshot>, ClientError>;

#[derive(Clone)]
struct Round {
    began: Instant,
    stale_at: Instant,
    outcome: Outcome,
}

struct Shared {
    options: MonitorOptions,
    node: Option<i32>,
    alerts: Alerts,
    /// Read from disk on first use, so that it doesn't delay the start.
    series: OnceLock<SeriesStore>,
    latest: watch::Sender<Option<Round>>,
    /// Somebody has asked for a snapshot.
    interest: Notify,
    /// Somebody waits for a new snapshot.
    demand: Notify,
    has_recorded: AtomicBool,
}

/// Watches a cluster while [`Monitor::run`] runs. Clones share it.
#[derive(Clone)]
pub struct Monitor(Arc<Shared>);

impl Monitor {
    pub fn new(options: MonitorOptions) -> Self {
        Self::on_node(options, None)
    }

    /// The monitors of a cluster's nodes share the notifications. One without a node sends them all.
    ///
    /// The first bootstrap address must be that of the node.
    pub fn on_node(mut options: MonitorOptions, node: Option<i32>) -> Self {
        Self(Arc::new(Shared {
            node,
            alerts: Alerts::new(
                std::mem::take(&mut options.alerts),
                options.directory.as_deref(),
            ),
            options,
            series: OnceLock::new(),
            latest: watch::Sender::new(None),
            interest: Notify::new(),
            demand: Notify::new(),
            has_recorded: AtomicBool::new(false),
        }))
    }

    /// Whom HTTP clients in this process trust, and where they log in.
    pub fn http_security(&self) -> &HttpSecurity {
        &self.0.options.http
    }

    pub fn alerts(&self) -> &Alerts {
        &self.0.alerts
    }

    pub fn series(&self) -> &SeriesStore {
        self.0
            .series
            .get_or_init(|| SeriesStore::open(self.0.options.directory.as_deref()))
    }

    /// The last snapshot, however old. `None` if the last attempt failed.
    pub fn latest(&self) -> Option<Arc<Snapshot>> {
        self.0.latest.borrow().as_ref()?.outcome.clone().ok()
    }

    /// A recent snapshot. The monitor takes one every second while somebody keeps asking.
    pub async fn snapshot(&self) -> Outcome {
        let now = Instant::now();
        self.0.interest.notify_one();
        self.wait_for(|round| round.stale_at > now).await
    }

    /// A snapshot that starts after this call, so that it shows the caller's changes.
    pub async fn refresh(&self) -> Outcome {
        let now = Instant::now();
        self.0.demand.notify_one();
        self.wait_for(|round| round.began >= now).await
    }

    async fn wait_for(&self, is_recent: impl Fn(&Round) -> bool) -> Outcome {
        let mut latest = self.0.latest.subscribe();
        loop {
            if let Some(round) = latest
                .borrow_and_update()
                .as_ref()
                .filter(|round| is_recent(round))
            {
                return round.outcome.clone();
            }
            let _ = latest.changed().await; // `self` keeps the sender alive
        }
    }

    pub fn run<'a>(&'a self, stop: BoxFuture<'a, ()>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            tokio::select! {
                () = self.watch() => {}
                () = self.0.alerts.deliver() => {}
                () = stop => {}
            }
            self.save();
        })
    }

    fn save(&self) {
        if self.0.has_recorded.swap(false, Ordering::Relaxed) {
            self.series().save();
        }
    }

    async fn watch(&self) {
        let (mut collector, started) = (None, Instant::now());
        let (mut saved, mut pauses) = (started, (Duration::ZERO, PAUSE_WATCHED));
        loop {
            self.pause(pauses).await;
            let began = Instant::now();
            let outcome = self.observe(&mut collector).await;
            if let Err(error) = &outcome {
                tracing::debug!(%error, "the monitor can't reach the cluster");
                self.0.alerts.evaluate(&Observation::unreachable(now_ms()));
                // A round without samples makes even a short outage a gap in the charts.
                self.series().record(now_ms(), &[]);
            }
            let cost = began.elapsed();
            pauses = next_pauses(
                if outcome.is_ok() {
                    cost
                } else {
                    Duration::ZERO
                },
                started.elapsed(),
            );
            let stale_at = Instant::now() + pauses.0 + cost + SNAPSHOT_GRACE;
            self.0.latest.send_replace(Some(Round {
                began,
                stale_at,
                outcome,
            }));
            if saved.elapsed() >= SAVE_INTERVAL {
                saved = Instant::now();
                self.save();
            }
        }
    }

    async fn pause(&self, (watched, unwatched): (Duration, Duration)) {
        let now = Instant::now();
        tokio::select! {
            () = self.0.demand.notified() => {}
            _ = async { tokio::join!(self.0.interest.notified(), sleep_until(now + watched)) } => {}
            () = sleep_until(now + unwatched) => {}
        }
    }

    async fn observe(&self, collector: &mut Option<Collector>) -> Outcome {
        let collector = match collector {
            Some(collector) => collector,
            None => collector.insert(Collector::connect(&self.0.options).await?),
        };
        collector.own_node = self.0.node;
        let snapshot = collector.collect().await?;
        self.0
            .alerts
            .read_store(&collector.cluster, snapshot.topic(RULES_TOPIC).is_some())
            .await;
        let feeds = self
            .0
            .alerts
            .read_feeds(&collector.cluster, &snapshot)
            .await;
        let samples: Vec<_> = snapshot.samples().collect();
        self.series().record(snapshot.at_ms, &samples);
        self.0.has_recorded.store(true, Ordering::Relaxed);
        let failed = snapshot.failures.iter().map(|(part, _)| *part);
        let unreadable = self.0.alerts.unreadable();
        let seen = Observation::new(snapshot.at_ms, samples)
            .without(failed)
            .with_unreadable(&unreadable);
        self.0.alerts.set_role(Role::of(&snapshot));
        self.0.alerts.evaluate(&seen.with_feeds(&feeds));
        Ok(Arc::new(snapshot))
    }
}

/// The pause if somebody watches, and if nobody does. Expensive snapshots are taken less often. A new monitor takes more, to fill its charts.
fn next_pauses(cost: Duration, uptime: Duration) -> (Duration, Duration) {
    let watched = (cost * 2).clamp(PAUSE_WATCHED, PAUSE_UNWATCHED);
    (
        watched,
        (cost * 20)
            .clamp(PAUSE_UNWATCHED, PAUSE_MAX)
            .min(uptime / 4)
            .max(watched),
    )
}
