//! A log that reads a cluster, and writes nothing to it. Its job starts without a state, and can't start again.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::cut::{TransactionCut, UncutTopics};
use mainstem_client::{NewRecord, NewTopic, RecordList};
use mainstem_protocol::Str;
use tokio::sync::watch;

use crate::job::Job;
use crate::limits::DRY_FINDS_MAX;
use crate::log::{ClusterLog, JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};
use crate::points::{CommitPointEntry, PointIndex};

pub(crate) struct DryLog<'a, F> {
    pub(crate) cluster: ClusterLog,
    pub(crate) job: &'a Job,
    /// Runs in place of each commit.
    pub(crate) on_commit: F,
}

impl<F: AsyncFnMut()> JobLog for DryLog<'_, F> {
    fn now(&self) -> i64 {
        self.cluster.now()
    }

    async fn sleep(&mut self, time: Duration) {
        self.cluster.sleep(time).await;
    }

    async fn claim(&mut self, _: &Str) -> Result<(), LogError> {
        self.cluster.connect().await
    }

    async fn connect(&mut self) -> Result<(), LogError> {
        self.cluster.connect().await
    }

    async fn fence(&mut self, _: &Str) -> Result<(), LogError> {
        Ok(())
    }

    async fn topics(&mut self) -> Result<Vec<Str>, LogError> {
        self.cluster.topics().await
    }

    async fn find_all(&mut self, topics: &[Str]) -> Result<BTreeMap<Str, LogTopic>, LogError> {
        let (job, mut topics) = (self.job, topics.to_vec());
        topics
            .retain(|it| ![&job.state_topic(), &job.late_topic(), &job.dead_letters].contains(&it));
        patiently(async || self.cluster.find_all(&topics).await).await
    }

    async fn stable_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<PartitionOffsets, LogError> {
        self.cluster.stable_ends(places).await
    }

    async fn create(&mut self, _: &NewTopic) -> Result<bool, LogError> {
        Ok(true)
    }

    async fn grow(&mut self, _: &Str, _: usize) -> Result<(), LogError> {
        Ok(())
    }

    fn assign(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &BTreeMap<TopicPartition, i64>,
    ) {
        self.cluster.assign(topics, positions);
    }

    fn set_paused(&mut self, place: &TopicPartition, is_paused: bool) {
        self.cluster.set_paused(place, is_paused);
    }

    async fn poll_list(&mut self, wait: Duration) -> Result<RecordList, LogError> {
        self.cluster.poll_list(wait).await
    }

    fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        self.cluster.positions()
    }

    async fn wait_for_quota(&mut self) {
        self.cluster.wait_for_quota().await;
    }

    async fn cut(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<Result<TransactionCut, UncutTopics>, LogError> {
        self.cluster.cut(places).await
    }

    fn transactional_ends(&self) -> &PartitionOffsets {
        self.cluster.transactional_ends()
    }

    fn gaps(&self) -> &PartitionOffsets {
        self.cluster.gaps()
    }

    async fn commit_at<'a>(
        &mut self,
        _: impl Iterator<Item = NewRecord<'a>>,
        _: &PartitionOffsets,
    ) -> Result<PartitionOffsets, LogError> {
        self.cluster.check_inputs().await?;
        (self.on_commit)().await;
        Ok(PartitionOffsets::new())
    }

    fn points(&self) -> watch::Receiver<PointIndex> {
        self.cluster.points()
    }

    async fn sync_points(&mut self) -> Result<(), LogError> {
        Ok(self.cluster.shared_points().sync().await?)
    }

    async fn publish_point(
        &mut self,
        _: &Str,
        _: &[(Str, CommitPointEntry)],
    ) -> Result<(), LogError> {
        Ok(())
    }

    async fn committed(&mut self, group: &Str) -> Result<BTreeMap<TopicPartition, i64>, LogError> {
        match *group == self.job.id() {
            true => Ok(BTreeMap::new()),
            false => self.cluster.committed(group).await,
        }
    }

    async fn publish(
        &mut self,
        _: &Str,
        _: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), LogError> {
        Ok(())
    }
}

/// Asks again after a timeout, such as during an election. A stored job would start again instead.
async fn patiently<T>(mut find: impl AsyncFnMut() -> Result<T, LogError>) -> Result<T, LogError> {
    for _ in 1..DRY_FINDS_MAX {
        match find().await {
            Err(LogError::NoOffsets { .. }) => {}
            found => return found,
        }
    }
    find().await
}

#[cfg(test)]
mod tests {
    use super::{DRY_FINDS_MAX, LogError, patiently};

    #[tokio::test]
    async fn only_a_lasting_timeout_is_an_error() {
        for (timeouts, is_found) in [(0, true), (DRY_FINDS_MAX - 1, true), (DRY_FINDS_MAX, false)] {
            let mut errors = (0..timeouts).map(|_| LogError::NoOffsets { topic: "t".into() });
            let found = patiently(async || errors.next().map_or(Ok(()), Err)).await;
            assert_eq!(found.is_ok(), is_found, "{timeouts}");
        }
    }
}
