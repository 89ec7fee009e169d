//! A member as the log of its job. Most calls go to the job's own log.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_client::cut::{TransactionCut, UncutTopics};
use mainstem_client::{Epochs, NewRecord, NewTopic, RecordList};
use mainstem_protocol::Str;
use tokio::sync::watch;

use super::Member;
use crate::group::submission::Records;
use crate::log::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};
use crate::points::{CommitPointEntry, PointIndex};

impl<L: JobLog> JobLog for Member<'_, L> {
    fn now(&self) -> i64 {
        self.own.now()
    }

    async fn sleep(&mut self, time: Duration) {
        self.own.sleep(time).await;
    }

    /// The group's id comes first. Whoever moves the job to another group claims the job's id, and then fences this group.
    async fn claim(&mut self, id: &Str) -> Result<(), LogError> {
        self.take_membership().await?;
        match self.group_id() {
            Some(_) => self.own.claim(id).await,
            None => self.own.connect().await,
        }
    }

    async fn connect(&mut self) -> Result<(), LogError> {
        self.own.connect().await
    }

    async fn fence(&mut self, id: &Str) -> Result<(), LogError> {
        self.own.fence(id).await
    }

    async fn topics(&mut self) -> Result<Vec<Str>, LogError> {
        self.own.topics().await
    }

    async fn find_all(&mut self, topics: &[Str]) -> Result<BTreeMap<Str, LogTopic>, LogError> {
        self.own.find_all(topics).await
    }

    async fn stable_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<PartitionOffsets, LogError> {
        self.own.stable_ends(places).await
    }

    async fn is_mirror(&mut self, topic: &Str) -> Result<bool, LogError> {
        self.own.is_mirror(topic).await
    }

    async fn tombstone_retention(&mut self, topic: &Str) -> Result<i64, LogError> {
        self.own.tombstone_retention(topic).await
    }

    async fn create(&mut self, topic: &NewTopic) -> Result<bool, LogError> {
        self.own.create(topic).await
    }

    async fn grow(&mut self, topic: &Str, partitions: usize) -> Result<(), LogError> {
        self.own.grow(topic, partitions).await?;
        self.tell(|board| {
            let known = board
                .topics
                .get(topic)
                .map_or(partitions, |it| it.partitions.len());
            board.wants_look |= known < partitions;
        })
    }

    async fn rejoin(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        stored: &Epochs,
    ) -> Result<PartitionOffsets, LogError> {
        self.own.rejoin(topics, stored).await
    }

    async fn lost(
        &mut self,
        positions: &PartitionOffsets,
        stored: &Epochs,
    ) -> Result<PartitionOffsets, LogError> {
        self.own.lost(positions, stored).await
    }

    fn epochs(&self) -> Epochs {
        let reading = self.reading.as_ref();
        reading.map_or_else(|| self.own.epochs(), |it| it.epochs.clone())
    }

    fn assign(&mut self, topics: &BTreeMap<Str, LogTopic>, positions: &PartitionOffsets) {
        let Some(reading) = &mut self.reading else {
            return self.own.assign(topics, positions);
        };
        reading.topics.clone_from(topics);
        reading.assigned.clone_from(positions);
        reading.all.extend(positions.clone());
        self.note_held();
    }

    fn set_paused(&mut self, place: &TopicPartition, is_paused: bool) {
        if let Some(reading) = &mut self.reading {
            match is_paused {
                true => reading.paused.insert(place.clone()),
                false => reading.paused.remove(place),
            };
        }
        self.note_held();
    }

    /// Only for the state topic, before the job joins. See [`Member::read`].
    async fn poll_list(&mut self, wait: Duration) -> Result<RecordList, LogError> {
        self.own.poll_list(wait).await
    }

    fn positions(&self) -> &PartitionOffsets {
        let reading = self.reading.as_ref();
        reading.map_or_else(|| self.own.positions(), |it| &it.assigned)
    }

    async fn cut(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<Result<TransactionCut, UncutTopics>, LogError> {
        self.own.cut(places).await
    }

    fn transactional_ends(&self) -> &PartitionOffsets {
        self.own.transactional_ends()
    }

    fn gaps(&self) -> &PartitionOffsets {
        self.own.gaps()
    }

    async fn wait_for_quota(&mut self) {
        self.own.wait_for_quota().await;
        self.await_driver().await;
    }

    /// A commit of the group reports no offsets.
    async fn commit_at<'a>(
        &mut self,
        records: impl Iterator<Item = NewRecord<'a>>,
        expected: &PartitionOffsets,
    ) -> Result<PartitionOffsets, LogError> {
        if !self.commits_with_group {
            return self.own.commit_at(records, expected).await;
        }
        let results = self.results.take();
        let is_step = results.is_some();
        self.submit(Records::new(results.unwrap_or_default(), records))
            .await?;
        if !is_step {
            self.await_commit().await?;
        }
        Ok(PartitionOffsets::new())
    }

    fn points(&self) -> watch::Receiver<PointIndex> {
        self.own.points()
    }

    async fn sync_points(&mut self) -> Result<(), LogError> {
        self.own.sync_points().await
    }

    async fn publish_point(
        &mut self,
        writer: &Str,
        entries: &[(Str, CommitPointEntry)],
    ) -> Result<(), LogError> {
        self.own.publish_point(writer, entries).await
    }

    async fn committed(&mut self, group: &Str) -> Result<PartitionOffsets, LogError> {
        self.own.committed(group).await
    }

    async fn publish(&mut self, group: &Str, positions: &PartitionOffsets) -> Result<(), LogError> {
        self.own.publish(group, positions).await
    }
}
