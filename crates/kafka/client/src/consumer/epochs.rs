//! Where leader epochs end (KIP-320). A reader that stores the epoch of its last batch can tell whether the log still has that batch.
//!
//! Example: a reader has read up to offset 110 in epoch 3. The node is restored from a snapshot with 100 records, and takes 15 more in
//! epoch 4. Now epoch 3 ends at 100. So offsets 100 to 109 hold other records, which the reader has never seen.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use mainstem_protocol::messages::OffsetForLeaderEpochRequest;
use mainstem_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};

use crate::admin::check;
use crate::cluster::retry;
use crate::consumer::Place;
use crate::error::RequestSubject;
use crate::{ClientError, Cluster};

/// A leader epoch for some partitions.
pub type Epochs = BTreeMap<(mainstem_protocol::Str, i32), i32>;

/// The last leader epoch up to a requested one, and the offset after its last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The leader epoch.
    pub epoch: i32,
    /// The first offset of the next epoch, or else the log end offset.
    pub end: i64,
}

impl Cluster {
    /// Where these epochs end, with one request to each leader. `None` asks for the present epoch. A partition is left out if its leader
    /// has no such epoch.
    pub fn epoch_ends<'a>(
        &'a self,
        epochs: &'a BTreeMap<Place, Option<i32>>,
    ) -> BoxFuture<'a, Result<BTreeMap<Place, EpochEnd>, ClientError>> {
        let attempt = move || async move {
            let mut by_leader: BTreeMap<i32, Vec<(Place, i32)>> = BTreeMap::new();
            for (place, epoch) in epochs {
                let leader = self.leader(&place.0, place.1).await?;
                let epoch = epoch.or_else(|| self.known_epoch(&place.0, place.1));
                let asked = by_leader.entry(leader).or_default();
                asked.extend(epoch.map(|epoch| (place.clone(), epoch)));
            }
            let mut ends = BTreeMap::new();
            for (leader, asked) in by_leader {
                ends.extend(self.ask_epoch_ends(leader, &asked).await?);
            }
            Ok(ends)
        };
        Box::pin(retry(self.deadline(), attempt))
    }

    /// One request. The places of a topic follow each other.
    pub(crate) async fn ask_epoch_ends(
        &self,
        leader: i32,
        asked: &[(Place, i32)],
    ) -> Result<BTreeMap<Place, EpochEnd>, ClientError> {
        let forget = |_: &ClientError| asked.iter().for_each(|(place, _)| self.forget(&place.0));
        let partition = |((topic, partition), epoch): &(Place, i32)| OffsetForLeaderPartition {
            partition: *partition,
            current_leader_epoch: self.leader_epoch(topic, *partition),
            leader_epoch: *epoch,
        };
        let topics = asked.chunk_by(|(left, _), (right, _)| left.0 == right.0);
        let topics = topics.map(|places| OffsetForLeaderTopic {
            topic: places[0].0.0.clone(),
            partitions: places.iter().map(partition).collect(),
        });
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: topics.collect(),
        };
        let response = self.ask_broker(leader, request).await.inspect_err(forget)?;
        let mut ends = BTreeMap::new();
        for topic in response.topics {
            let name = topic.topic.detached();
            for found in topic.partitions {
                let what = RequestSubject::partition(&name, found.partition);
                check(&what, found.error_code, None).inspect_err(forget)?;
                let (epoch, end) = (found.leader_epoch, found.end_offset);
                if epoch >= 0 && end >= 0 {
                    ends.insert((name.clone(), found.partition), EpochEnd { epoch, end });
                }
            }
        }
        Ok(ends)
    }
}
