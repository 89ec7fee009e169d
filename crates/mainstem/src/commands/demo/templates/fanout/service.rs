//! A service with its own consumer group. It handles events first and commits their offsets afterwards, so a crash repeats events.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::{ClientError, Cluster, GroupConsumer, GroupOptions};
use mainstem_protocol::Str;
use serde::Deserialize;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};

use super::TOPIC;
use crate::commands::demo::events::Checksum;
use crate::commands::demo::screen::number;
use crate::commands::demo::templates::{TICK, announce};

/// The slow service speeds up after this many seconds, so that a long demo ends on time.
const SLOW_SECONDS_MAX: u64 = 60;
const DOWNTIME_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Copy)]
pub(super) enum Behaviour {
    Steady,
    Slow {
        per_event: Duration,
        until: Instant,
    },
    Crashing {
        after_events: u64,
        downtime: Duration,
    },
}

impl Behaviour {
    /// Reads at half of the workload's rate until the workload ends.
    pub(super) fn slower_than(rate: u64, seconds: u64) -> Self {
        Self::Slow {
            per_event: Duration::from_micros(2_000_000 / rate),
            until: Instant::now() + Duration::from_secs(seconds.min(SLOW_SECONDS_MAX)),
        }
    }

    /// Stays down for a fifth of the demo.
    pub(super) fn crashing(after_events: u64, seconds: u64) -> Self {
        let downtime = DOWNTIME_MAX.min(Duration::from_secs(seconds) / 5);
        Self::Crashing {
            after_events,
            downtime,
        }
    }
}

#[derive(Deserialize)]
struct Event {
    order_id: i64,
    sequence: u64,
}

/// Stands for the service's database, which survives a crash.
#[derive(Default)]
struct Store {
    /// The last handled sequence of each order.
    sequences: BTreeMap<i64, u64>,
    handled: Checksum,
    skipped: u64,
    /// The next offset of each partition. Only the demo uses it: the service resumes at its group's committed offsets.
    positions: BTreeMap<i32, u64>,
}

impl Store {
    /// Handles only the next event of an order. An event that comes too early is therefore missing from the checksum.
    fn handle(&mut self, payload: &[u8]) {
        let Ok(event) = serde_json::from_slice::<Event>(payload) else {
            return;
        };
        let last = self.sequences.entry(event.order_id).or_default();
        if event.sequence == *last + 1 {
            *last = event.sequence;
            self.handled.add(payload);
        } else {
            self.skipped += 1;
        }
    }
}

/// Runs until it is dropped.
pub(super) struct Service {
    pub(super) group: &'static str,
    store: watch::Receiver<Store>,
}

impl Service {
    pub(super) fn start(cluster: &Cluster, group: &'static str, mut behaviour: Behaviour) -> Self {
        let (writer, store) = watch::channel(Store::default());
        let cluster = cluster.clone();
        tokio::spawn(async move {
            while !writer.is_closed() {
                if let Err(error) = consume(&cluster, group, behaviour, &writer).await {
                    announce(&format!("{group} restarts: {error}"));
                    sleep(TICK).await;
                } else if let Behaviour::Crashing { downtime, .. } = behaviour {
                    announce(&format!("{group} crashes before it commits its offsets"));
                    sleep(downtime).await;
                    announce(&format!("{group} resumes at its committed offsets"));
                    behaviour = Behaviour::Steady;
                }
            }
        });
        Self { group, store }
    }

    pub(super) fn handled(&self) -> Checksum {
        self.store.borrow().handled
    }

    pub(super) fn lag(&self, published: u64) -> u64 {
        published.saturating_sub(self.store.borrow().positions.values().sum())
    }

    pub(super) fn status(&self, published: u64) -> String {
        let lag = number(self.lag(published));
        format!(
            "{} lag {lag}, copies {}",
            self.group,
            number(self.store.borrow().skipped)
        )
    }
}

/// Reads until the service crashes or is dropped.
async fn consume(
    cluster: &Cluster,
    group: &str,
    behaviour: Behaviour,
    store: &watch::Sender<Store>,
) -> Result<(), ClientError> {
    let mut options = GroupOptions::new(group);
    // A static member gets its partitions back without waiting for its old session to expire.
    options.member.instance = Some(format!("{group}-1"));
    let mut consumer = GroupConsumer::join(cluster, options, &[Str::from(TOPIC)])?;
    while !store.is_closed() {
        let records = consumer.poll(TICK).await?;
        if records.is_empty() {
            continue;
        }
        let mut due = Instant::now();
        for record in records {
            if let Behaviour::Slow { per_event, until } = behaviour {
                due += per_event;
                sleep_until(due.min(until)).await;
            }
            store.send_modify(|store| {
                store.handle(&record.value.unwrap_or_default());
                store
                    .positions
                    .insert(record.partition, record.offset.unsigned_abs() + 1);
            });
        }
        if let Behaviour::Crashing { after_events, .. } = behaviour
            && store.borrow().handled.count >= after_events
        {
            break;
        }
        consumer.commit().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::{Checksum, Store};

    #[test]
    fn only_a_complete_history_in_order_reconciles() {
        let event = |sequence: u64| format!(r#"{{"order_id":7,"sequence":{sequence}}}"#);
        let cases: [(&[u64], bool); 4] = [
            (&[1, 2], true),
            (&[1, 2, 1, 2], true),
            (&[2, 1], false),
            (&[1, 1], false),
        ];
        for (sequences, reconciles) in cases {
            let mut store = Store::default();
            for sequence in sequences {
                store.handle(event(*sequence).as_bytes());
            }
            assert_eq!(
                store.handled == Checksum::of([1, 2].map(event)),
                reconciles,
                "{sequences:?}"
            );
        }
    }
}
