//! Sends markers to other nodes with WriteTxnMarkers.
//!
//! A few requests are in flight to each node, so that one slow partition doesn't delay every transaction. While all are, markers wait in the node's
//! queue and then share a request. A queue has at most one entry for each transaction that is ending.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};

use mainstem_coordinator::transaction::TopicPartition;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::WriteTxnMarkersRequest;
use mainstem_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use mainstem_protocol::messages::write_txn_markers_response::WritableTxnMarkerResult;
use mainstem_stdx::lock;
use tokio::sync::{Semaphore, oneshot};

use crate::deployment::Deployment;
use crate::limits::{MARKER_REQUEST_PARTITIONS, MARKER_REQUESTS_MAX, MARKER_WAIT};
use crate::replica::partition::{DECIDED_PREFIX, Marker};
use crate::runtime::tasks::erased;

/// The first version with the transaction version (KIP-1228).
const VERSION: i16 = 2;

/// The code of each partition that a node has reported.
pub(super) type Codes = BTreeMap<TopicPartition, ErrorCode>;

/// The marker of one transaction, for the partitions that one node leads.
#[derive(Debug)]
struct Entry {
    marker: Marker,
    partitions: Vec<TopicPartition>,
    reply: oneshot::Sender<Codes>,
}

#[derive(Debug)]
struct Queue {
    entries: Mutex<VecDeque<Entry>>,
    requests: Semaphore,
}

/// The queues of a member, by node id.
#[derive(Debug)]
pub(super) struct MarkerQueues {
    pub(super) deployment: Deployment,
    queues: Mutex<BTreeMap<i32, Arc<Queue>>>,
}

impl MarkerQueues {
    /// `None` on a standalone node.
    pub(super) fn of(deployment: &Deployment) -> Option<Self> {
        deployment.is_member().then(|| Self {
            deployment: deployment.clone(),
            queues: Mutex::default(),
        })
    }

    /// Queues a marker. The receiver fails if the request does. Dropping it withdraws a marker that wasn't sent yet.
    pub(super) fn send(
        &self,
        node_id: i32,
        marker: Marker,
        partitions: Vec<TopicPartition>,
    ) -> oneshot::Receiver<Codes> {
        let new = || {
            Arc::new(Queue {
                entries: Mutex::default(),
                requests: Semaphore::new(MARKER_REQUESTS_MAX),
            })
        };
        let queue = lock(&self.queues)
            .entry(node_id)
            .or_insert_with(new)
            .clone();
        let (reply, codes) = oneshot::channel();
        lock(&queue.entries).push_back(Entry {
            marker,
            partitions,
            reply,
        });
        // Each entry adds a task, and each task takes at least one entry if there is any. So none is left behind.
        let deployment = self.deployment.clone();
        tokio::spawn(erased(async move {
            let _in_flight = queue.requests.acquire().await;
            let entries = next_request(&mut lock(&queue.entries));
            if !entries.is_empty() {
                write(&deployment, node_id, entries).await;
            }
        }));
        codes
    }
}

/// Takes the entries for one request. Their producer ids differ, because the response names nothing else of a marker.
fn next_request(queue: &mut VecDeque<Entry>) -> Vec<Entry> {
    let (mut taken, mut producers, mut partitions) = (Vec::new(), BTreeSet::new(), 0);
    while let Some(entry) = queue.pop_front() {
        if entry.reply.is_closed() {
            continue;
        }
        if partitions >= MARKER_REQUEST_PARTITIONS || !producers.insert(entry.marker.producer_id) {
            queue.push_front(entry);
            break;
        }
        partitions += entry.partitions.len();
        taken.push(entry);
    }
    taken
}

async fn write(deployment: &Deployment, node_id: i32, entries: Vec<Entry>) {
    let request = WriteTxnMarkersRequest {
        markers: entries.iter().map(writable).collect(),
    };
    let Ok(response) = deployment
        .call(node_id, &request, VERSION, MARKER_WAIT)
        .await
    else {
        return;
    };
    let results = response.markers.into_iter();
    let mut results: BTreeMap<_, _> = results.map(|one| (one.producer_id, one)).collect();
    for entry in entries {
        if let Some(result) = results.remove(&entry.marker.producer_id) {
            let _ = entry.reply.send(codes(result));
        }
    }
}

fn writable(entry: &Entry) -> WritableTxnMarker {
    let topics = entry.partitions.chunk_by(|a, b| a.0 == b.0);
    let topics = topics.map(|partitions| WritableTxnMarkerTopic {
        name: partitions[0].0.clone(),
        partition_indexes: partitions.iter().map(|(_, index)| *index).collect(),
    });
    let marker = &entry.marker;
    let decided = marker.decided_ms.map(|time| WritableTxnMarkerTopic {
        name: format!("{DECIDED_PREFIX}{time}").into(),
        partition_indexes: Vec::new(),
    });
    WritableTxnMarker {
        producer_id: marker.producer_id,
        producer_epoch: marker.producer_epoch,
        transaction_result: marker.is_commit,
        topics: decided.into_iter().chain(topics).collect(),
        coordinator_epoch: marker.coordinator_epoch,
        transaction_version: marker.transaction_version,
    }
}

fn codes(result: WritableTxnMarkerResult) -> Codes {
    let mut codes = Codes::new();
    for topic in result.topics {
        for partition in topic.partitions {
            let key = (topic.name.clone(), partition.partition_index);
            codes.insert(key, ErrorCode::from_code(partition.error_code));
        }
    }
    codes
}

#[cfg(test)]
mod tests {
    //! Tests which markers share a request.

    use mainstem_protocol::Str;

    use super::*;

    #[test]
    fn a_request_has_each_producer_once_and_nothing_that_was_withdrawn() {
        let (mut queue, mut receivers) = (VecDeque::new(), Vec::new());
        let rows = [
            (1, 1),
            (9, 1),
            (2, 1),
            (1, MARKER_REQUEST_PARTITIONS),
            (3, 1),
        ];
        for (producer_id, count) in rows {
            let (reply, receiver) = oneshot::channel();
            receivers.extend((producer_id != 9).then_some(receiver));
            queue.push_back(Entry {
                marker: Marker {
                    producer_id,
                    producer_epoch: 0,
                    coordinator_epoch: 0,
                    is_commit: true,
                    transaction_version: 2,
                    decided_ms: None,
                },
                partitions: vec![(Str::from_static("t"), 0); count],
                reply,
            });
        }
        for expected in [&[1, 2][..], &[1], &[3], &[]] {
            let taken = next_request(&mut queue);
            let ids: Vec<_> = taken.iter().map(|entry| entry.marker.producer_id).collect();
            assert_eq!(ids, expected);
        }
    }
}
