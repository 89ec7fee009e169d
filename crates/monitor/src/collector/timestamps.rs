//! Finds the age of the oldest unread record in each partition of a group.
//!
//! A lookup fetches a batch, so each snapshot makes a limited number of them. Every group's worst partition goes first. A position that
//! hasn't moved needs no new lookup.

use std::cmp::Reverse;
use std::collections::HashMap;

use futures::{StreamExt, stream};
use mainstem_client::Cluster;

use crate::limits::{LOOKUPS_MAX, REQUEST_TIMEOUT, REQUESTS_IN_FLIGHT};
use crate::model::{Group, GroupPartition, Snapshot, Topic};
use crate::when::now_ms;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Position {
    topic: String,
    topic_id: String,
    partition: i32,
    offset: i64,
}

#[derive(Clone, Copy)]
enum Unread {
    Record {
        timestamp: i64,
        /// When the monitor first saw it. It is at least that old, whatever its timestamp claims.
        seen_ms: i64,
    },
    /// Only markers and aborted records follow, up to this end offset.
    Nothing { end: i64 },
}

/// A partition with lag.
struct Lagging<'a> {
    position: Position,
    end: i64,
    read: &'a mut GroupPartition,
}

#[derive(Default)]
pub(super) struct Timestamps(HashMap<Position, Unread>);

impl Timestamps {
    pub(super) async fn add_ages(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        groups: &mut [Group],
    ) {
        let lagging = worst_first(snapshot, groups);
        let (before, mut wanted) = (std::mem::take(&mut self.0), HashMap::new());
        for Lagging { position, end, .. } in &lagging {
            let is_stale =
                |unread: &Unread| matches!(unread, Unread::Nothing { end: then } if then != end);
            if let Some(known) = before.get(position).filter(|known| !is_stale(known)) {
                self.0.insert(position.clone(), *known);
            } else if wanted.len() < LOOKUPS_MAX {
                wanted.insert(position.clone(), *end);
            }
        }
        let lookups = stream::iter(wanted)
            .map(|(position, end)| look_up(cluster, position, end))
            .buffer_unordered(REQUESTS_IN_FLIGHT);
        let found: Vec<_> = lookups
            .take_until(tokio::time::sleep(REQUEST_TIMEOUT))
            .collect()
            .await;
        self.0.extend(found.into_iter().flatten());
        for Lagging { position, read, .. } in lagging {
            match self.0.get(&position) {
                Some(Unread::Nothing { .. }) => {
                    (read.lag, read.behind_seconds) = (Some(0), Some(0.0));
                }
                Some(&Unread::Record { timestamp, seen_ms }) => {
                    let is_credible = (0..=seen_ms).contains(&timestamp);
                    let since_ms = if is_credible { timestamp } else { seen_ms };
                    read.behind_seconds = Some((snapshot.at_ms - since_ms).max(0) as f64 / 1000.0);
                    read.is_lower_bound |= !is_credible;
                }
                None => {}
            }
        }
    }
}

async fn look_up(cluster: &Cluster, position: Position, end: i64) -> Option<(Position, Unread)> {
    let found = cluster
        .next_timestamp(&position.topic, position.partition, position.offset)
        .await
        .ok()?;
    Some((
        position,
        found.map_or(Unread::Nothing { end }, |timestamp| Unread::Record {
            timestamp,
            seen_ms: now_ms(),
        }),
    ))
}

fn worst_first<'a>(snapshot: &Snapshot, groups: &'a mut [Group]) -> Vec<Lagging<'a>> {
    let mut ranked = Vec::new();
    for read in groups.iter_mut().flat_map(|group| &mut group.topics) {
        let Some(topic) = snapshot.topic(&read.topic) else {
            continue;
        };
        let mut partitions: Vec<_> = read
            .partitions
            .iter_mut()
            .filter_map(|read| lagging(topic, read))
            .collect();
        partitions.sort_by_key(|lagging| Reverse(lagging.read.lag));
        ranked.extend(partitions.into_iter().enumerate());
    }
    ranked.sort_by_key(|(rank, lagging)| (*rank, Reverse(lagging.read.lag)));
    ranked.into_iter().map(|(_, lagging)| lagging).collect()
}

fn lagging<'a>(topic: &Topic, read: &'a mut GroupPartition) -> Option<Lagging<'a>> {
    let (end, lag) = (read.end?.0, read.lag.filter(|lag| *lag > 0)?);
    let position = Position {
        topic: topic.name.clone(),
        topic_id: topic.id.clone(),
        partition: read.index,
        offset: end.checked_sub_unsigned(lag)?,
    };
    Some(Lagging {
        position,
        end,
        read,
    })
}
