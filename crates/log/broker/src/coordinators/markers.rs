//! Writes the markers of a transaction that has ended: a control batch in each of its partitions.

use std::sync::Arc;

use arc_swap::ArcSwap;
use mainstem_coordinator::transaction::{
    MarkerResult, Outcome, TopicPartition, TransactionInput, TransactionJob,
};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::ErrorCode;

use super::{Commit, GroupCoordinator, OFFSETS_TOPIC};
use crate::limits::TURN_ENTRIES;
use crate::partition::Marker;
use crate::partitions::Partitions;

/// The parts of the node that take markers.
#[derive(Clone, Debug)]
pub(crate) struct MarkerWriter {
    pub(crate) metadata: Arc<ArcSwap<MetadataImage>>,
    pub(crate) partitions: Arc<Partitions>,
    /// Markers for committed offsets go through the shards of the groups, which have to apply them.
    pub(crate) groups: Arc<GroupCoordinator>,
}

impl MarkerWriter {
    /// Writes the markers, and waits until they are committed. Each partition has one result.
    pub(super) async fn write(&self, job: TransactionJob) -> TransactionInput {
        let TransactionJob::WriteMarkers {
            transactional_id,
            producer,
            coordinator_epoch,
            outcome,
            version,
            partitions,
            attempt,
        } = job;
        let marker = Marker {
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            coordinator_epoch,
            is_commit: outcome == Outcome::Commit,
            transaction_version: version.level(),
        };
        // Append to all partitions before the first wait, so that they share a sync.
        let append = |partition| {
            let appended = self.append(&partition, &marker);
            (partition, appended)
        };
        let appended = in_turns(partitions, append).await;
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
        TransactionInput::MarkersWritten {
            transactional_id,
            attempt,
            results,
        }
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
        let found = self.partitions.by_name(topic, *index);
        let open = found.map(|found| found.coordinator_of_open_transaction(&any_epoch));
        if matches!(open, Some(Ok(Some(_)))) {
            tracing::warn!(%topic, partition = index, producer_id = marker.producer_id, "a partition has an open transaction that its coordinator didn't begin; it may hang");
        }
        MarkerResult::Ended
    }

    /// Ends a transaction in a partition that knows a coordinator with a higher epoch.
    ///
    /// This node is the only coordinator, so nobody has replaced it. But an administrator can write a marker with any coordinator epoch, and after
    /// that the partition refuses ours. So the marker gets the epoch that the partition knows. Apache Kafka gives up, and the transaction stays in
    /// `Prepare` (KAFKA-19999).
    async fn overrule(&self, partition: &TopicPartition, marker: Marker) -> MarkerResult {
        let found = self.partitions.by_name(&partition.0, partition.1);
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
        let Some(partition) = self.partitions.by_name(topic, *index) else {
            let image = self.metadata.load();
            let count = image.topic(topic).map_or(0, |topic| topic.partitions.len());
            let exists = usize::try_from(*index).is_ok_and(|index| index < count);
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
