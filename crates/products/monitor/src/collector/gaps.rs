//! Takes the offsets without a record out of the size of small partitions: transaction markers, aborted records, and the gaps of compaction. It also takes out those that a restore has skipped.
//!
//! A count fetches batches, so each snapshot makes a limited number of them. A partition is counted again once it has changed and come to rest.

use std::collections::HashMap;
use std::ops::Range;

use futures::{StreamExt, stream};
use mainstem_client::Cluster;
use mainstem_protocol::batch::SEAL_OFFSETS;

use crate::limits::{COUNTED_OFFSETS_MAX, COUNTS_MAX, REQUEST_TIMEOUT, REQUESTS_IN_FLIGHT};
use crate::model::{Partition, Topic};

/// A topic's id and a partition's index.
type Place = (String, i32);

#[derive(Default)]
pub(super) struct GapCollector(HashMap<Place, Count>);

struct Count {
    offsets: Range<i64>,
    gaps: u64,
    /// The end offset in the latest snapshot.
    end: i64,
}

impl GapCollector {
    pub(super) async fn subtract(&mut self, cluster: &Cluster, topics: &mut [Topic]) {
        let counts = stream::iter(self.stale(topics))
            .map(|(name, place, offsets)| count(cluster, name, place, offsets))
            .buffer_unordered(REQUESTS_IN_FLIGHT);
        let found: Vec<_> = counts
            .take_until(tokio::time::sleep(REQUEST_TIMEOUT))
            .collect()
            .await;
        self.0.extend(found);
        for topic in topics {
            let small = topic.partitions.iter().filter(|it| offsets(it).is_some());
            let known = small.filter_map(|it| self.0.get(&(topic.id.clone(), it.index)));
            let gaps: u64 = known.map(|count| count.gaps).sum();
            topic.records = topic.records.map(|records| records.saturating_sub(gaps));
        }
    }

    /// Drops the counts that no longer hold, and returns the partitions to count, with the names of their topics.
    fn stale(&mut self, topics: &[Topic]) -> Vec<(String, Place, Range<i64>)> {
        let (mut before, mut stale) = (std::mem::take(&mut self.0), Vec::new());
        for topic in topics.iter().filter(|topic| !topic.is_internal) {
            for partition in &topic.partitions {
                let Some(now) = offsets(partition) else {
                    continue;
                };
                let place = (topic.id.clone(), partition.index);
                let known = before
                    .remove(&place)
                    .filter(|it| it.offsets.start == now.start && it.offsets.end <= now.end);
                let is_due = known
                    .as_ref()
                    .is_none_or(|it| it.offsets != now && it.end == now.end);
                if let Some(known) = known {
                    let end = now.end;
                    self.0.insert(place.clone(), Count { end, ..known });
                }
                if is_due && stale.len() < COUNTS_MAX {
                    stale.push((topic.name.clone(), place, now));
                }
            }
        }
        stale
    }
}

/// `None` unless the partition is worth counting.
fn offsets(partition: &Partition) -> Option<Range<i64>> {
    let is_small = (1..=COUNTED_OFFSETS_MAX).contains(&partition.records()?);
    let may_be_sealed = partition.records()? >= SEAL_OFFSETS as u64;
    (is_small || may_be_sealed).then_some(partition.start?.0..partition.end?.0)
}

/// A partition that can't be read has no known gaps, and isn't tried again until it changes.
async fn count(
    cluster: &Cluster,
    topic: String,
    place: Place,
    offsets: Range<i64>,
) -> (Place, Count) {
    let unread = cluster.unread(&topic, place.1, offsets.clone()).await;
    let count = Count {
        gaps: unread.map_or(0, |unread| unread.gaps),
        end: offsets.end,
        offsets,
    };
    (place, count)
}
