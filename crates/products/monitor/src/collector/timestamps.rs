//! Finds the age of the oldest unread record in each partition of a group, and takes the offsets without a record out of its lag.
//!
//! A lookup fetches a batch, so each snapshot makes a limited number of them. Every group's worst partition goes first. A position that
//! hasn't moved rarely needs a new lookup.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use futures::{StreamExt, stream};
use mainstem_client::Cluster;
use mainstem_client::when::now_ms;

use crate::limits::{LOOKUPS_MAX, REQUEST_TIMEOUT, REQUESTS_IN_FLIGHT};
use crate::model::{Group, GroupPartition, Snapshot, Topic};

#[derive(Clone, PartialEq, Eq, Hash)]
struct Position {
    topic: String,
    topic_id: String,
    partition: i32,
    offset: i64,
}

/// What a lookup found.
#[derive(Clone, Copy)]
struct Unread {
    /// `None` if only markers and aborted records follow.
    timestamp: Option<i64>,
    /// Unread offsets without a record.
    gaps: u64,
    /// True if another lookup would find the gaps among newer offsets.
    counts_on: bool,
    /// When the monitor first saw the record. It is at least that old, whatever its timestamp claims.
    seen_ms: i64,
    end_at_lookup: i64,
    /// The end offset in the latest snapshot.
    end: i64,
}

impl Unread {
    fn holds_at(&self, end: i64) -> bool {
        self.timestamp.is_some() || self.end_at_lookup == end
    }

    /// The record's transaction may have been aborted since. One more lookup finds that out, once the log has come to rest.
    /// A short lag with gaps is counted again whenever it grows.
    fn needs_check_at(&self, end: i64) -> bool {
        self.end_at_lookup != end && (self.end == end || self.counts_on)
    }

    fn apply(&self, at_ms: i64, read: &mut GroupPartition) {
        let Some(timestamp) = self.timestamp else {
            (read.lag, read.behind_seconds) = (Some(0), Some(0.0));
            return;
        };
        read.lag = read.lag.map(|lag| lag.saturating_sub(self.gaps));
        let is_credible = (0..=self.seen_ms).contains(&timestamp);
        let since_ms = if is_credible { timestamp } else { self.seen_ms };
        read.behind_seconds = Some((at_ms - since_ms).max(0) as f64 / 1000.0);
        read.is_lower_bound |= !is_credible;
    }
}

/// A partition with lag.
struct Lagging<'a> {
    position: Position,
    end: i64,
    read: &'a mut GroupPartition,
}

#[derive(Default)]
pub(super) struct Timestamps {
    known: HashMap<Position, Unread>,
    /// The positions that the last snapshot had no lookup left for.
    skipped: HashSet<Position>,
}

impl Timestamps {
    pub(super) async fn add_ages(
        &mut self,
        cluster: &Cluster,
        snapshot: &Snapshot,
        groups: &mut [Group],
    ) {
        let lagging = worst_first(snapshot, groups);
        let (before, mut wanted) = (std::mem::take(&mut self.known), Vec::new());
        for Lagging { position, end, .. } in &lagging {
            let known = before.get(position).filter(|known| known.holds_at(*end));
            if let Some(known) = known {
                self.known.insert(
                    position.clone(),
                    Unread {
                        end: *end,
                        ..*known
                    },
                );
            }
            if known.is_none_or(|known| known.needs_check_at(*end)) {
                wanted.push((position, *end));
            }
        }
        let lookups = stream::iter(self.choose(&wanted))
            .map(|(position, end)| self.look_up(cluster, position, end))
            .buffer_unordered(REQUESTS_IN_FLIGHT);
        let found: Vec<_> = lookups
            .take_until(tokio::time::sleep(REQUEST_TIMEOUT))
            .collect()
            .await;
        self.known.extend(found.into_iter().flatten());
        for Lagging { position, read, .. } in lagging {
            if let Some(unread) = self.known.get(&position) {
                unread.apply(snapshot.at_ms, read);
            }
        }
    }

    /// Half of the lookups go to positions that were skipped and haven't moved. Otherwise busy groups would hide a stuck one with few records.
    fn choose(&mut self, wanted: &[(&Position, i64)]) -> HashMap<Position, i64> {
        let before = std::mem::take(&mut self.skipped);
        let stuck = wanted
            .iter()
            .filter(|(position, _)| before.contains(position));
        let mut chosen = HashMap::new();
        for &(position, end) in stuck.take(LOOKUPS_MAX / 2).chain(wanted) {
            if chosen.len() < LOOKUPS_MAX {
                chosen.insert(position.clone(), end);
            } else if !chosen.contains_key(position) {
                self.skipped.insert(position.clone());
            }
        }
        chosen
    }

    async fn look_up(
        &self,
        cluster: &Cluster,
        position: Position,
        end: i64,
    ) -> Option<(Position, Unread)> {
        let found = cluster
            .unread(&position.topic, position.partition, position.offset..end)
            .await
            .ok()?;
        let timestamp = found.oldest;
        let same = self
            .known
            .get(&position)
            .filter(|known| known.timestamp == timestamp);
        let unread = Unread {
            timestamp,
            gaps: found.gaps,
            counts_on: found.is_complete && found.gaps > 0,
            seen_ms: same.map_or_else(now_ms, |known| known.seen_ms),
            end_at_lookup: end,
            end,
        };
        Some((position, unread))
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stuck_position_gets_its_turn_among_busy_ones() {
        let at = |partition, offset| Position {
            topic: "orders".to_owned(),
            topic_id: String::new(),
            partition,
            offset,
        };
        let (mut timestamps, stuck) = (Timestamps::default(), at(1000, 7));
        for (round, is_chosen) in [(0, false), (1, true)] {
            let busy: Vec<_> = (0..1000).map(|partition| at(partition, round)).collect();
            let wanted: Vec<_> = busy.iter().chain([&stuck]).map(|it| (it, 9)).collect();
            let chosen = timestamps.choose(&wanted);
            assert_eq!(chosen.len(), LOOKUPS_MAX);
            assert_eq!(chosen.contains_key(&stuck), is_chosen);
        }
    }
}
