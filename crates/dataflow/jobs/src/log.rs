//! What a job needs of a log. The implementations are [`ClusterLog`], one that only reads a cluster, and [`crate::MemoryLog`] for tests.

mod cluster;
mod error;
pub(crate) mod points;
pub(crate) mod topic_watch;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use mainstem_client::cut::{TransactionCut, UncutTopics};
use mainstem_client::{Epochs, NewRecord, NewTopic, Record, RecordList, Recovery};
use mainstem_protocol::Str;
use tokio::sync::watch;

use crate::limits::LOOK;
pub use cluster::{ClusterLog, grow_topic};
pub use error::LogError;
use points::{CommitPointEntry, PointIndex};

/// A partition of a topic.
pub type TopicPartition = (Str, i32);

/// An offset for each of some partitions.
pub type PartitionOffsets = BTreeMap<TopicPartition, i64>;

/// An existing topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogTopic {
    pub name: Str,
    /// Changes if the topic is deleted and created again. A mirror has that of its source.
    pub id: Str,
    /// See [`Record::growths`].
    pub growths: u16,
    /// The log start offset and the log end offset of each partition.
    pub partitions: BTreeMap<i32, Range<i64>>,
}

impl LogTopic {
    pub fn places(&self) -> impl Iterator<Item = TopicPartition> {
        self.partitions
            .keys()
            .map(|index| (self.name.clone(), *index))
    }

    /// The log end offset of each partition.
    pub fn ends(&self) -> impl Iterator<Item = (TopicPartition, i64)> {
        self.places().zip(self.partitions.values().map(|it| it.end))
    }

    /// True if both lists have the same topics with the same partitions, whatever their offsets are.
    pub fn are_same(left: &BTreeMap<Str, Self>, right: &BTreeMap<Str, Self>) -> bool {
        let is_same = |(left, right): (&Self, &Self)| {
            left.id == right.id && left.partitions.keys().eq(right.partitions.keys())
        };
        left.keys().eq(right.keys()) && left.values().zip(right.values()).all(is_same)
    }
}

/// A log, as the only worker of a job sees it.
///
/// After an error, the job calls `claim` and starts from there. Callers may stop waiting for `poll`, `rest`, `sleep` and lookups at any point. No other
/// future may be dropped, unless `claim` comes next.
pub trait JobLog {
    /// The time in milliseconds since 1970.
    fn now(&self) -> i64;

    /// Waits.
    fn sleep(&mut self, time: Duration) -> impl Future<Output = ()>;

    /// Becomes the only worker with this transactional id. The transactions of its predecessor have ended when this returns. Nothing is read
    /// until the next `assign`.
    fn claim(&mut self, id: &Str) -> impl Future<Output = Result<(), LogError>>;

    /// Like [`Self::claim`], for a caller that only reads.
    fn connect(&mut self) -> impl Future<Output = Result<(), LogError>>;

    /// Fences whoever has another transactional id, and ends their transaction.
    fn fence(&mut self, id: &Str) -> impl Future<Output = Result<(), LogError>>;

    /// The names of all topics, except the cluster's own.
    fn topics(&mut self) -> impl Future<Output = Result<Vec<Str>, LogError>>;

    /// Looks for topics. The number of requests doesn't depend on theirs.
    fn find_all(
        &mut self,
        topics: &[Str],
    ) -> impl Future<Output = Result<BTreeMap<Str, LogTopic>, LogError>>;

    /// Looks for a topic.
    fn find(&mut self, topic: &Str) -> impl Future<Output = Result<Option<LogTopic>, LogError>> {
        async {
            let found = self.find_all(std::slice::from_ref(topic)).await?;
            Ok(found.into_values().next())
        }
    }

    /// The last stable offsets of these partitions.
    fn stable_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> impl Future<Output = Result<PartitionOffsets, LogError>>;

    /// A cut of these partitions that splits no transaction, and includes their last stable offsets. A topic that has further partitions has none.
    fn cut(
        &mut self,
        places: &[TopicPartition],
    ) -> impl Future<Output = Result<Result<TransactionCut, UncutTopics>, LogError>>;

    /// Those of the topics whose metadata shows that they take no records now. It needs no claim.
    fn unwritable(&mut self, _topics: &[Str]) -> impl Future<Output = Result<Vec<Str>, LogError>> {
        async { Ok(Vec::new()) }
    }

    /// True if the topic still gets its records from another cluster.
    fn is_mirror(&mut self, _topic: &Str) -> impl Future<Output = Result<bool, LogError>> {
        async { Ok(false) }
    }

    /// For how many milliseconds compaction keeps the tombstones of a topic. Kafka's default is a day.
    fn tombstone_retention(&mut self, _topic: &Str) -> impl Future<Output = Result<i64, LogError>> {
        async { Ok(24 * 60 * 60 * 1000) }
    }

    /// Creates a topic. False if it exists already.
    fn create(&mut self, topic: &NewTopic) -> impl Future<Output = Result<bool, LogError>>;

    /// Adds partitions to a topic that has fewer than this.
    fn grow(
        &mut self,
        topic: &Str,
        partitions: usize,
    ) -> impl Future<Output = Result<(), LogError>>;

    /// Finds where the stored leader epochs of these topics end now. A position after that end follows records that the log has lost.
    /// Records that a mirror has copied count as part of every earlier epoch.
    ///
    /// Call it before `assign`. From then on, `poll` fails if the log loses records that were read.
    fn rejoin(
        &mut self,
        _topics: &BTreeMap<Str, LogTopic>,
        _stored: &Epochs,
    ) -> impl Future<Output = Result<BTreeMap<TopicPartition, i64>, LogError>> {
        async { Ok(BTreeMap::new()) }
    }

    /// Where those `positions` must go back to that follow records which a failover or a resync has dropped. They have the `stored` epochs.
    fn lost(
        &mut self,
        _positions: &PartitionOffsets,
        _stored: &Epochs,
    ) -> impl Future<Output = Result<PartitionOffsets, LogError>> {
        async { Ok(PartitionOffsets::new()) }
    }

    fn recovery(&mut self) -> impl Future<Output = Result<Recovery, LogError>> {
        async { Ok(Recovery::default()) }
    }

    /// Makes [`Self::publish`] say that the job's target has the positions too. A mirror copies that statement with the offsets.
    fn note_positions_in_target(&mut self) {}

    /// The partitions for which the offsets of a group say so.
    fn positions_in_target(
        &mut self,
        _group: &Str,
    ) -> impl Future<Output = Result<Vec<TopicPartition>, LogError>> {
        async { Ok(Vec::new()) }
    }

    /// The leader epochs that belong to [`Self::positions`]. No record that was read has a later one.
    fn epochs(&self) -> Epochs {
        Epochs::new()
    }

    /// The leader epochs that [`Self::publish`] has stored with the offsets of a group.
    fn committed_epochs(&mut self, _group: &Str) -> impl Future<Output = Result<Epochs, LogError>> {
        async { Ok(Epochs::new()) }
    }

    /// Reads these topics at these positions, and nothing else. `topics` contains every topic of `positions`. Without topics, the reader's
    /// connections are closed.
    fn assign(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &BTreeMap<TopicPartition, i64>,
    );

    /// Holds back the records of an assigned partition, or ends that. What was fetched is kept.
    fn set_paused(&mut self, place: &TopicPartition, is_paused: bool);

    /// The next committed records, in the order of each partition. Empty if none arrived in time, or if only positions have moved.
    fn poll_list(&mut self, wait: Duration) -> impl Future<Output = Result<RecordList, LogError>>;

    /// The same, for a reader that keeps its records.
    fn poll(&mut self, wait: Duration) -> impl Future<Output = Result<Vec<Record>, LogError>> {
        async move { Ok(self.poll_list(wait).await?.to_vec()) }
    }

    /// Like [`Self::poll_list`], for a job that has nothing else to do. It waits at least [`LOOK`] for records, and then until it is worth looking for new
    /// partitions.
    fn rest(&mut self) -> impl Future<Output = Result<RecordList, LogError>> {
        self.poll_list(LOOK)
    }

    /// True if an open transaction hides records. The lag then grows although nothing arrives, so that ends a rest.
    fn is_blocked(&self) -> bool {
        false
    }

    /// The next offset of every partition that is read.
    fn positions(&self) -> &BTreeMap<TopicPartition, i64>;

    /// See [`mainstem_client::Consumer::gaps`].
    fn gaps(&self) -> &PartitionOffsets;

    /// See [`mainstem_client::Consumer::transactional_ends`].
    fn transactional_ends(&self) -> &PartitionOffsets;

    /// Waits until the job's quota allows the next commit.
    fn wait_for_quota(&mut self) -> impl Future<Output = ()>;

    /// How long that would take.
    fn throttle_time(&self) -> Duration {
        Duration::ZERO
    }

    /// Writes records in one transaction. Fails if a topic that is read was replaced by another with the same name.
    ///
    /// After an error, the records may be committed or not. After a topic has refused one, a commit without records aborts them all.
    fn commit<'a>(
        &mut self,
        records: impl Iterator<Item = NewRecord<'a>>,
    ) -> impl Future<Output = Result<(), LogError>> {
        async {
            self.commit_at(records, &PartitionOffsets::new())
                .await
                .map(drop)
        }
    }

    /// Like [`Self::commit`], but returns the offset after the last record in each partition, where the log has reported it. The marker
    /// of the transaction takes a further one. Aborts with [`LogError::Moved`] if a partition doesn't end as `expected`.
    fn commit_at<'a>(
        &mut self,
        records: impl Iterator<Item = NewRecord<'a>>,
        expected: &PartitionOffsets,
    ) -> impl Future<Output = Result<PartitionOffsets, LogError>>;

    /// Lets later commits write these topics even if they were replaced.
    fn forget(&mut self, _topics: &[Str]) {}

    /// The commit points of all writers, as far as they have arrived. They arrive only after the first [`Self::sync_points`].
    fn points(&self) -> watch::Receiver<PointIndex>;

    /// Waits until [`Self::points`] has all that are published now.
    fn sync_points(&mut self) -> impl Future<Output = Result<(), LogError>>;

    /// Publishes the entries of a writer for some topics, all or none. See [`crate::points::PointWriter`].
    fn publish_point(
        &mut self,
        writer: &Str,
        entries: &[(Str, CommitPointEntry)],
    ) -> impl Future<Output = Result<(), LogError>>;

    /// The offsets of a consumer group. Empty if it doesn't exist.
    fn committed(
        &mut self,
        group: &Str,
    ) -> impl Future<Output = Result<BTreeMap<TopicPartition, i64>, LogError>>;

    /// Publishes positions as the offsets of a consumer group, together with [`Self::epochs`].
    fn publish(
        &mut self,
        group: &Str,
        positions: &BTreeMap<TopicPartition, i64>,
    ) -> impl Future<Output = Result<(), LogError>>;
}

/// A log that can be opened a second time.
pub trait ReopenableLog: JobLog + Sized {
    /// The same log with the same rights, before any claim.
    #[must_use]
    fn reopen(&self) -> Self;
}
