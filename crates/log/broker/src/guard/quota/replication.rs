//! Slows the copying of replicas that are behind (KIP-73). A replica that has reached the high watermark is never slowed, because producers wait for it.

use std::sync::Mutex;
use std::time::Duration;

use mainstem_metadata::config::cluster::{FOLLOWER_RATE, LEADER_RATE, MOVE_RATE};
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::Str;
use mainstem_stdx::lock;

use super::bucket::TokenBucket;
use super::rate::Window;
use crate::runtime::clock::uptime_ms;

/// A bucket holds the bytes of this time.
const BURST: Window = Window {
    samples: 1,
    sample_ms: 100,
};

/// The buckets of one node.
#[derive(Debug, Default)]
pub(crate) struct CopyThrottles {
    sent: Mutex<TokenBucket>,
    received: Mutex<TokenBucket>,
    moved: Mutex<TokenBucket>,
}

/// The bucket that applies to a replica, and its bytes per second.
pub(crate) struct CopyThrottle<'a>(&'a Mutex<TokenBucket>, u64);

impl CopyThrottles {
    pub(crate) fn of_leader(
        &self,
        image: &MetadataImage,
        node_id: i32,
        partition: (&Str, i32),
    ) -> Option<CopyThrottle<'_>> {
        let names = ["leader.replication.throttled.replicas", LEADER_RATE];
        Some(CopyThrottle(
            &self.sent,
            listed_rate(image, node_id, partition, names)?,
        ))
    }

    /// An operator's throttle replaces the one that every move has.
    pub(crate) fn of_follower(
        &self,
        image: &MetadataImage,
        node_id: i32,
        partition: (&Str, i32),
    ) -> Option<CopyThrottle<'_>> {
        let state = image.topic(partition.0)?.partition(partition.1);
        let state = state.filter(|state| !state.isr.contains(&node_id))?;
        let names = ["follower.replication.throttled.replicas", FOLLOWER_RATE];
        if let Some(rate) = listed_rate(image, node_id, partition, names) {
            return Some(CopyThrottle(&self.received, rate));
        }
        let rate = image
            .copy_rate(node_id, MOVE_RATE)
            .filter(|_| state.adding.contains(&node_id));
        Some(CopyThrottle(&self.moved, rate?))
    }
}

/// The node's rate, if the topic lists this replica.
fn listed_rate(
    image: &MetadataImage,
    node_id: i32,
    (topic, index): (&Str, i32),
    [list, rate]: [&str; 2],
) -> Option<u64> {
    let list = image.config(&ConfigResource::topic(topic))?.get(list)?;
    let own = format!("{index}:{node_id}");
    list.split(',')
        .map(str::trim)
        .find(|it| *it == "*" || *it == own)?;
    image.copy_rate(node_id, rate)
}

impl CopyThrottle<'_> {
    /// The bytes to ask for at once. More would pass in one burst.
    pub(crate) fn step_bytes(&self) -> usize {
        usize::try_from(self.1 / (1_000 / BURST.sample_ms))
            .unwrap_or(usize::MAX)
            .max(1)
    }

    /// Counts bytes. Returns how long copying must pause.
    pub(crate) fn take(&self, bytes: usize) -> Duration {
        let (rate, now_ms) = (self.1.max(1) as f64, uptime_ms().cast_unsigned());
        Duration::from_millis(lock(self.0).take(BURST, rate, bytes as f64, now_ms))
    }
}
