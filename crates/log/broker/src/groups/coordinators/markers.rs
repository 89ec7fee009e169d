//! Writes the markers of a transaction that has ended: a control batch in each of its partitions.
//!
//! A member appends to the partitions that it leads, and sends the other markers to their leaders. It repeats that by the newest image until each is
//! committed, or until its shard ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arc_swap::ArcSwap;
use mainstem_coordinator::transaction::{
    MarkerResult, TopicPartition, TransactionInput, TransactionJob, TransactionOutcome,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;
use mainstem_stdx::lock;
use mainstem_storage::journal::in_one_group;
use tokio::time::{Instant, timeout, timeout_at};

use super::marker_queues::MarkerQueues;
use super::{Commit, GroupCoordinator, OFFSETS_TOPIC, ShardContext};
use crate::deployment::partition_state;
use crate::limits::{MARKER_PAUSE_MAX, MARKER_PAUSE_MIN, MARKER_WAIT, TURN_ENTRIES};
use crate::replica::partition::Marker;
use crate::replica::partitions::Partitions;

type Results = Vec<(TopicPartition, MarkerResult)>;

/// The parts of the node that take markers.
#[derive(Clone, Debug)]
pub(crate) struct MarkerWriter {
    metadata: Arc<ArcSwap<MetadataImage>>,
    partitions: Arc<Partitions>,
    /// Markers for committed offsets go through the shards of the groups, which have to apply them.
    groups: Arc<GroupCoordinator>,
    /// `None` on a standalone node.
    queues: Option<Arc<MarkerQueues>>,
    committing: Arc<Mutex<Committing>>,
}

/// The transactions whose commit markers are being written.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Committing {
    /// Grows whenever one begins or ends.
    changes: u64,
    pub(crate) producers: Vec<i64>,
}

/// Keeps a producer in [`Committing`].
struct Listed<'a>(&'a Mutex<Committing>, i64);

impl<'a> Listed<'a> {
    fn new(all: &'a Mutex<Committing>, producer: i64) -> Self {
        let mut committing = lock(all);
        committing.changes += 1;
        committing.producers.push(producer);
        Self(all, producer)
    }
}

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        let mut committing = lock(self.0);
        committing.changes += 1;
        if let Some(at) = committing.producers.iter().position(|it| *it == self.1) {
            committing.producers.swap_remove(at);
        }
    }
}

impl MarkerWriter {
    pub(super) fn new(context: &ShardContext, groups: Arc<GroupCoordinator>) -> Self {
        Self {
            metadata: context.metadata.clone(),
            partitions: context.partitions.clone(),
            groups,
            queues: MarkerQueues::of(&context.deployment).map(Arc::new),
            committing: Arc::default(),
        }
    }

    pub(super) fn committing(&self) -> Committing {
        lock(&self.committing).clone()
    }

    /// Writes the markers, and waits until they are committed. Each partition has one result.
    pub(super) async fn write(&self, job: TransactionJob) -> TransactionInput {
        let TransactionJob::WriteMarkers {
            transactional_id,
            producer,
            coordinator_epoch,
            outcome,
            decided_ms,
            version,
            partitions,
            attempt,
        } = job;
        let marker = Marker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            coordinator_epoch,
            is_commit: outcome == TransactionOutcome::Commit,
            transaction_version: version.level(),
            decided_ms: Some(decided_ms),
        };
        let _listed = marker
            .is_commit
            .then(|| Listed::new(&self.committing, producer.id));
        let results = match &self.queues {
            None => self.write_alone(partitions, marker).await,
            Some(queues) => self.write_in_cluster(queues, partitions, marker).await,
        };
        TransactionInput::MarkersWritten {
            transactional_id,
            attempt,
            results,
        }
    }

    async fn write_alone(&self, partitions: Vec<TopicPartition>, marker: Marker) -> Results {
        let appended = self.append_all(partitions, &marker).await;
        let mut results = Vec::with_capacity(appended.len());
        for (partition, appended) in appended {
            let result = match settle(appended).await {
                MarkerResult::Refused(ErrorCode::InvalidProducerEpoch) => {
                    self.skip_stale(&partition, &marker)
                }
                MarkerResult::Refused(ErrorCode::TransactionCoordinatorFenced) => {
                    self.overrule(&partition, marker).await
                }
                result => result,
            };
            results.push((partition, result));
        }
        results
    }

    /// Retries here, not in the shard, because a new image should end the pause.
    async fn write_in_cluster(
        &self,
        queues: &MarkerQueues,
        mut left: Vec<TopicPartition>,
        marker: Marker,
    ) -> Results {
        let mut images = queues.deployment.published.subscribe();
        let mut results = Vec::with_capacity(left.len());
        let mut pause = MARKER_PAUSE_MIN;
        loop {
            images.mark_unchanged();
            let tried = self.try_leaders(queues, std::mem::take(&mut left), marker);
            for (partition, result) in tried.await {
                match result {
                    MarkerResult::Refused(ErrorCode::InvalidProducerEpoch) => {
                        let skipped = self.skip_stale(&partition, &marker);
                        results.push((partition, skipped));
                    }
                    MarkerResult::Refused(ErrorCode::TransactionCoordinatorFenced) => {
                        // Most likely another node has taken over, and this shard is about to end.
                        tracing::warn!(topic = %partition.0, partition = partition.1, producer_id = marker.producer_id, "a partition refused a marker, because it has one of a newer transaction coordinator");
                        results.push((partition, result));
                    }
                    MarkerResult::Refused(_) => left.push(partition),
                    _ => results.push((partition, result)),
                }
            }
            if left.is_empty() {
                return results;
            }
            let _ = timeout(pause, images.changed()).await;
            pause = MARKER_PAUSE_MAX.min(2 * pause);
        }
    }

    /// Gives the marker to the present leader of each partition, once.
    async fn try_leaders(
        &self,
        queues: &MarkerQueues,
        partitions: Vec<TopicPartition>,
        marker: Marker,
    ) -> Results {
        let deadline = Instant::now() + MARKER_WAIT;
        let mut results = Vec::with_capacity(partitions.len());
        let (mut here, mut elsewhere) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for partition in partitions {
            match queues.deployment.elsewhere(&partition.0, partition.1) {
                Some(leader) => elsewhere.entry(leader).or_default().push(partition),
                None => here.push(partition),
            }
        }
        let send = |(leader, led): (i32, Vec<_>)| (queues.send(leader, marker, led.clone()), led);
        let sent: Vec<_> = elsewhere.into_iter().map(send).collect();
        let unknown = MarkerResult::Refused(ErrorCode::RequestTimedOut);
        for (partition, appended) in self.append_all(here, &marker).await {
            let settled = timeout_at(deadline, settle(appended)).await;
            results.push((partition, settled.unwrap_or(unknown)));
        }
        for (codes, led) in sent {
            let codes = timeout_at(deadline, codes).await;
            let codes = codes.ok().and_then(Result::ok).unwrap_or_default();
            for partition in led {
                let result = match codes.get(&partition) {
                    Some(ErrorCode::None) => MarkerResult::Written,
                    // This includes UNKNOWN_TOPIC_OR_PARTITION: the leader's image may be older than ours.
                    Some(code) => MarkerResult::Refused(*code),
                    None => unknown,
                };
                results.push((partition, result));
            }
        }
        results
    }

    /// Appends to all partitions before the first wait, so that they share a sync.
    async fn append_all(
        &self,
        partitions: Vec<TopicPartition>,
        marker: &Marker,
    ) -> Vec<(TopicPartition, Result<Commit, MarkerResult>)> {
        let append = |partition| {
            let appended = self.append(&partition, marker);
            (partition, appended)
        };
        in_one_group(in_turns(partitions, append)).await
    }

    /// Skips a partition in which the producer has a newer epoch than the transaction had.
    ///
    /// A later transaction may be open there. Example with KIP-890: a transaction with epoch 4 has markers with epoch 5, and the next one has
    /// records with epoch 5. This marker must not commit them. A retry would be refused forever, and would block the transactional id.
    fn skip_stale(&self, (topic, index): &TopicPartition, marker: &Marker) -> MarkerResult {
        let any_epoch = Marker {
            producer_epoch: i16::MAX,
            ..*marker
        };
        let found = self.partitions.led(topic, *index);
        let open = found.map(|found| found.coordinator_of_open_transaction(&any_epoch));
        if matches!(open, Some(Ok(Some(_)))) {
            tracing::warn!(%topic, partition = index, producer_id = marker.producer_id, "a partition has an open transaction that its coordinator didn't begin; it may hang");
        }
        MarkerResult::Ended
    }

    /// Ends a transaction in a partition that knows a coordinator with a higher epoch.
    ///
    /// A standalone node is the only coordinator, so nobody has replaced it. But an administrator can write a marker with any coordinator epoch, and after
    /// that the partition refuses ours. So the marker gets the epoch that the partition knows. Apache Kafka gives up, and the transaction stays in
    /// `Prepare` (KAFKA-19999). So does a member, because it can't tell that marker from one of its successor.
    async fn overrule(&self, partition: &TopicPartition, marker: Marker) -> MarkerResult {
        assert!(self.queues.is_none(), "a member may have been replaced");
        let found = self.partitions.led(&partition.0, partition.1);
        let epoch = match found.map(|found| found.coordinator_of_open_transaction(&marker)) {
            Some(Ok(Some(epoch))) => epoch,
            Some(Ok(None)) => return MarkerResult::Ended,
            _ => return MarkerResult::Refused(ErrorCode::NotLeaderOrFollower),
        };
        let marker = Marker {
            coordinator_epoch: epoch,
            ..marker
        };
        settle(self.append(partition, &marker)).await
    }

    /// Appends a marker. The result completes when the marker is committed.
    fn append(
        &self,
        (topic, index): &TopicPartition,
        marker: &Marker,
    ) -> Result<Commit, MarkerResult> {
        let Some(partition) = self.partitions.led(topic, *index) else {
            let exists = partition_state(&self.metadata.load(), topic, *index).is_some();
            return Err(match exists {
                true => MarkerResult::Refused(ErrorCode::NotLeaderOrFollower),
                false => MarkerResult::Gone,
            });
        };
        if topic == OFFSETS_TOPIC {
            return Ok(Box::pin(self.groups.write_marker(*index, marker)));
        }
        match partition.append_marker(marker) {
            Ok(offset) => Ok(Box::pin(partition.committed_on_control(offset))),
            Err(error) => Err(MarkerResult::Refused(error.code())),
        }
    }
}

/// Waits until a marker is committed.
async fn settle(appended: Result<Commit, MarkerResult>) -> MarkerResult {
    match appended {
        Ok(commit) => match commit.await {
            Ok(()) => MarkerResult::Written,
            Err(code) => MarkerResult::Refused(code),
        },
        Err(result) => result,
    }
}

/// Calls `work` for each item, and lets other tasks of the runtime run in between. A transaction can have tens of thousands of partitions.
///
/// Markers are independent of each other: if the task ends early, the next coordinator writes all of them again.
async fn in_turns<T, R>(
    items: impl IntoIterator<Item = T>,
    mut work: impl FnMut(T) -> R,
) -> Vec<R> {
    let mut results = Vec::new();
    for item in items {
        results.push(work(item));
        if results.len().is_multiple_of(TURN_ENTRIES) {
            tokio::task::yield_now().await;
        }
    }
    results
}

#[cfg(test)]
mod tests {
    //! Tests that large transactions leave time for others.

    use std::cell::Cell;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn other_tasks_run_between_the_markers_of_a_large_transaction() {
        let written = Cell::new(0);
        let mut writing =
            pin!(in_turns(0..2 * TURN_ENTRIES + 1, |_| written.set(written.get() + 1)));
        let mut cx = Context::from_waker(Waker::noop());
        for turn in 1..=2 {
            assert!(writing.as_mut().poll(&mut cx).is_pending());
            assert_eq!(written.get(), turn * TURN_ENTRIES);
        }
        let done = writing.as_mut().poll(&mut cx);
        assert!(matches!(done, Poll::Ready(all) if all.len() == written.get()));
    }
}
