//! A cluster as the log of a job.
//!
//! Each claim starts with a new consumer, a new writer and new metadata, so nothing is left of what failed before.

mod claimed;
mod connections;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use mainstem_client::cut::{TransactionCut, UncutTopics};
use mainstem_client::{
    ClientError, Cluster, Epochs, NewRecord, NewTopic, OffsetSpec, RecordList, Recovery,
    SharedConnections, TopicDetail, TransactionOutcome,
};
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::watch;

use self::claimed::{Claimed, Published};
use self::connections::new_consumer;
use super::points::{CommitPointEntry, PointIndex, Points};
use super::{JobLog, LogError, LogTopic, PartitionOffsets, TopicPartition};
use crate::limits::{
    ALL_OFFSETS_AGE, FEW_PARTITIONS, FIND_TIME, LOOK, NODE_REST, RECORD_BYTES_MAX, REST,
};

const CLAIMED: &str = "a job claims its id before it does anything else";
/// See [`JobLog::note_positions_in_target`].
const IN_TARGET: &str = "in target";

/// Adds partitions to a topic that has fewer than this.
pub async fn grow_topic(
    cluster: &Cluster,
    topic: &TopicDetail,
    partitions: usize,
) -> Result<(), ClientError> {
    if topic.partitions.len() >= partitions {
        return Ok(());
    }
    let count = i32::try_from(partitions).unwrap_or(i32::MAX);
    match cluster.add_partitions(&topic.name, count).await {
        // Somebody else has just added them.
        Err(error) if error.code() == Some(ErrorCode::InvalidPartitions) => Ok(()),
        added => added,
    }
}

/// Names the first of several topics in an error.
fn some_of(topics: &[&str]) -> Str {
    Str::from(match topics {
        [first, others @ ..] if !others.is_empty() => {
            format!("{first} or one of {} others", others.len())
        }
        _ => topics.concat(),
    })
}

/// A cluster as the log of a job. It must be used within a Tokio runtime.
#[derive(Debug)]
pub struct ClusterLog {
    connections: SharedConnections,
    /// Gets new connections whenever the job needs further grants.
    renewed: Option<watch::Receiver<SharedConnections>>,
    /// With the process's own login.
    own: SharedConnections,
    points: Points,
    /// See [`super::topic_watch::TopicWatch::changes`].
    changes: Option<watch::Receiver<()>>,
    /// The length of the next rest beside the cluster. It doubles while no record arrives.
    next_rest: Duration,
    /// `None` before the first claim, and after a failed one.
    claimed: Option<Claimed>,
    /// The ids of the topics that are read.
    ids: BTreeMap<Str, Str>,
    /// Without partitions, as long as nothing is claimed.
    nothing: BTreeMap<TopicPartition, i64>,
    commit_text: &'static str,
}

impl JobLog for ClusterLog {
    fn now(&self) -> i64 {
        mainstem_client::when::now_ms()
    }

    async fn sleep(&mut self, time: Duration) {
        tokio::time::sleep(time).await;
    }

    async fn claim(&mut self, id: &Str) -> Result<(), LogError> {
        self.open(Some(id)).await
    }

    async fn connect(&mut self) -> Result<(), LogError> {
        self.open(None).await
    }

    /// Only the job itself can write its state topic, which names the id. So it needs no right of its owner.
    async fn fence(&mut self, id: &Str) -> Result<(), LogError> {
        Ok(self.own.connect().await?.fence_producer(id).await?)
    }

    async fn topics(&mut self) -> Result<Vec<Str>, LogError> {
        let topics = self.claimed().cluster.topics().await?.into_iter();
        let topics = topics.filter(|topic| !topic.is_internal);
        Ok(topics.map(|topic| Str::from(topic.name)).collect())
    }

    async fn find_all(&mut self, topics: &[Str]) -> Result<BTreeMap<Str, LogTopic>, LogError> {
        self.renew().await?;
        let cluster = &self.claimed().cluster;
        let (mut all, mut places) = (BTreeMap::new(), Vec::new());
        for found in cluster.find_lineages(topics).await? {
            let (growths, name) = (found.growths(), Str::from(found.name));
            places.extend(found.partitions.iter().map(|it| (name.clone(), it.index)));
            let topic = LogTopic {
                name: name.clone(),
                id: Str::from(found.id),
                growths,
                partitions: BTreeMap::new(),
            };
            all.insert(name, topic);
        }
        let offsets = async {
            let starts = cluster.offsets(&places, OffsetSpec::Earliest).await?;
            let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
            Ok::<_, LogError>((starts, ends))
        };
        // If a topic is being deleted, some partitions never respond. The next start sees what became of it.
        let timed_out = |_| LogError::NoOffsets {
            topic: some_of(&Vec::from_iter(all.keys().map(Str::as_str))),
        };
        let offsets = tokio::time::timeout(FIND_TIME, offsets).await;
        let (starts, ends) = offsets.map_err(timed_out)??;
        for (place, start) in starts {
            let end = ends.get(&place).copied().unwrap_or(start);
            if let Some(topic) = all.get_mut(&place.0) {
                topic.partitions.insert(place.1, start..end);
            }
        }
        Ok(all)
    }

    async fn stable_ends(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<PartitionOffsets, LogError> {
        let cluster = &self.claimed().cluster;
        Ok(cluster.offsets(places, OffsetSpec::LastStable).await?)
    }

    async fn unwritable(&mut self, topics: &[Str]) -> Result<Vec<Str>, LogError> {
        match self.own.connect().await?.unwritable(topics).await {
            // A commit then waits for the topic instead.
            Err(error) if error.is_denied() => Ok(Vec::new()),
            found => Ok(found?),
        }
    }

    async fn is_mirror(&mut self, topic: &Str) -> Result<bool, LogError> {
        Ok(self.claimed().cluster.is_mirror(topic).await?)
    }

    async fn tombstone_retention(&mut self, topic: &Str) -> Result<i64, LogError> {
        let configs = match self.claimed().cluster.topic_config(topic).await {
            // A job needs this right only to start quickly.
            Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => Vec::new(),
            configs => configs?,
        };
        let found = configs
            .iter()
            .find(|(name, ..)| name == "delete.retention.ms");
        Ok(found
            .and_then(|(_, value, _)| value.parse().ok())
            .unwrap_or(0))
    }

    async fn create(&mut self, topic: &NewTopic) -> Result<bool, LogError> {
        let mut topic = topic.clone();
        let size = ("max.message.bytes".to_owned(), RECORD_BYTES_MAX.to_string());
        if topic.configs.iter().all(|(name, _)| *name != size.0) {
            topic.configs.push(size);
        }
        let cluster = &self.claimed().cluster;
        Ok(cluster.create_topic_if_missing(&topic).await?)
    }

    async fn grow(&mut self, topic: &Str, partitions: usize) -> Result<(), LogError> {
        let cluster = &self.claimed().cluster;
        let found = cluster.find_topic(topic).await?;
        let found = found.ok_or_else(|| LogError::Missing {
            topic: topic.clone(),
        })?;
        Ok(grow_topic(cluster, &found, partitions).await?)
    }

    async fn rejoin(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        stored: &Epochs,
    ) -> Result<BTreeMap<TopicPartition, i64>, LogError> {
        let places = topics.values().flat_map(LogTopic::places);
        let asked = places.map(|place| (stored.get(&place).copied(), place));
        let asked = asked
            .map(|(epoch, place)| (place, epoch))
            .collect::<BTreeMap<_, _>>();
        let claimed = self.claimed();
        claimed.joined = claimed.cluster.epoch_ends(&asked).await?;
        let known = claimed.joined.iter();
        let known = known.filter(|(place, _)| stored.contains_key(place));
        let mut ends = known
            .map(|(place, it)| (place.clone(), it.end))
            .collect::<BTreeMap<_, _>>();
        let mut grown = BTreeSet::new();
        for ((topic, partition), end) in &ends {
            if *end < topics[topic].partitions[partition].end {
                grown.insert(topic.clone());
            }
        }
        if !grown.is_empty() {
            // The other site may have moved a shared position over copied records, whatever their epochs are here.
            let names = Vec::from_iter(grown);
            let origins = claimed.cluster.origins(&names).await?;
            for ((topic, partition), end) in &mut ends {
                if let Some(origin) = origins.get(topic) {
                    *end = origin.copied_below(*partition).max(*end);
                }
            }
        }
        Ok(ends)
    }

    async fn lost(
        &mut self,
        positions: &PartitionOffsets,
        stored: &Epochs,
    ) -> Result<PartitionOffsets, LogError> {
        let mut names = Vec::from_iter(
            positions
                .iter()
                .filter(|it| *it.1 > 0)
                .map(|it| it.0.0.clone()),
        );
        names.dedup();
        if names.is_empty() {
            return Ok(PartitionOffsets::new());
        }
        let origins = self.claimed().cluster.origins(&names).await?;
        let lost = positions.iter().filter_map(|(place, next)| {
            let from =
                origins
                    .get(&place.0)?
                    .lost_from(place.1, *next, stored.get(place).copied())?;
            Some((place.clone(), from))
        });
        Ok(lost.collect())
    }

    async fn recovery(&mut self) -> Result<Recovery, LogError> {
        Ok(self.claimed().cluster.recovery().await?.unwrap_or_default())
    }

    fn note_positions_in_target(&mut self) {
        self.commit_text = IN_TARGET;
    }

    async fn positions_in_target(&mut self, group: &Str) -> Result<Vec<TopicPartition>, LogError> {
        let (commits, _) = self.claimed().cluster.commits(group, false).await?;
        Ok(commits
            .into_iter()
            .filter(|it| it.1.1 == IN_TARGET)
            .map(|it| it.0)
            .collect())
    }

    fn epochs(&self) -> Epochs {
        let Some(claimed) = &self.claimed else {
            return Epochs::new();
        };
        // A stream that waits for the tables isn't assigned yet.
        let waiting = claimed.joined.iter();
        let waiting =
            waiting.filter(|(place, _)| !claimed.consumer.positions().contains_key(place));
        let mut epochs = claimed.consumer.epochs().clone();
        epochs.extend(waiting.map(|(place, it)| (place.clone(), it.epoch)));
        epochs
    }

    async fn committed_epochs(&mut self, group: &Str) -> Result<Epochs, LogError> {
        Ok(self.claimed().cluster.committed_epochs(group).await?)
    }

    fn assign(
        &mut self,
        topics: &BTreeMap<Str, LogTopic>,
        positions: &BTreeMap<TopicPartition, i64>,
    ) {
        let ids = topics.iter();
        self.ids = ids
            .map(|(name, topic)| (name.clone(), topic.id.clone()))
            .collect();
        let Claimed {
            cluster,
            consumer,
            has_old_consumer,
            joined,
            ..
        } = self.claimed();
        if topics.is_empty()
            && !(consumer.positions().is_empty() && consumer.gaps().is_empty() && joined.is_empty())
        {
            (*consumer, *joined) = (new_consumer(cluster), BTreeMap::new());
        }
        let old: Vec<TopicPartition> = consumer.positions().keys().cloned().collect();
        for place in old.iter().filter(|place| !positions.contains_key(place)) {
            consumer.unassign(&place.0, place.1);
        }
        // A new partition may need a new grant. An earlier move could lose the grant of a partition that was still assigned.
        if positions.len() > consumer.positions().len() && std::mem::take(has_old_consumer) {
            consumer.move_to(cluster);
        }
        for (place, offset) in positions {
            // A seek drops what was fetched already.
            if consumer.positions().get(place) != Some(offset) {
                let found = joined.remove(place).filter(|it| *offset <= it.end);
                consumer.seek_after(place.clone(), *offset, found.map(|it| it.epoch));
            }
        }
    }

    fn set_paused(&mut self, (topic, partition): &TopicPartition, is_paused: bool) {
        let consumer = &mut self.claimed().consumer;
        match is_paused {
            true => consumer.pause(topic, *partition),
            false => consumer.resume(topic, *partition),
        }
    }

    async fn poll_list(&mut self, wait: Duration) -> Result<RecordList, LogError> {
        // Tokio would round a wait of zero up to its next millisecond.
        tokio::select! {
            biased;
            records = self.claimed().consumer.poll_list(if wait.is_zero() { LOOK } else { wait }) => Ok(records?),
            () = std::future::ready(()), if wait.is_zero() => Ok(RecordList::default()),
        }
    }

    async fn rest(&mut self) -> Result<RecordList, LogError> {
        let consumer = &mut self.claimed.as_mut().expect(CLAIMED).consumer;
        let Some(changes) = &mut self.changes else {
            let records = consumer.poll_list(self.next_rest).await?;
            self.next_rest = match records.is_empty() {
                true => REST.min(2 * self.next_rest),
                false => LOOK,
            };
            return Ok(records);
        };
        let blocked = consumer.blocked();
        let changed = async {
            // Any sooner, the job would skip its look, and miss the change.
            tokio::time::sleep(LOOK).await;
            tokio::select! {
                biased;
                _ = changes.changed() => {} // if the node has stopped, the look fails
                () = blocked => {}
            }
        };
        tokio::select! {
            biased;
            records = consumer.poll_list(NODE_REST) => Ok(records?),
            () = changed => Ok(RecordList::default()),
        }
    }

    fn is_blocked(&self) -> bool {
        self.claimed
            .as_ref()
            .is_some_and(|it| it.consumer.is_blocked())
    }

    fn positions(&self) -> &BTreeMap<TopicPartition, i64> {
        let claimed = self.claimed.as_ref();
        claimed.map_or(&self.nothing, |claimed| claimed.consumer.positions())
    }

    async fn cut(
        &mut self,
        places: &[TopicPartition],
    ) -> Result<Result<TransactionCut, UncutTopics>, LogError> {
        let claimed = self.claimed.as_mut().expect(CLAIMED);
        claimed.cut(&self.own, places).await
    }

    fn transactional_ends(&self) -> &PartitionOffsets {
        let claimed = self.claimed.as_ref();
        claimed.map_or(&self.nothing, |it| it.consumer.transactional_ends())
    }

    fn gaps(&self) -> &PartitionOffsets {
        let claimed = self.claimed.as_ref();
        claimed.map_or(&self.nothing, |claimed| claimed.consumer.gaps())
    }

    async fn wait_for_quota(&mut self) {
        self.claimed().cluster.wait_for_quota().await;
    }

    fn forget(&mut self, topics: &[Str]) {
        for topic in topics {
            self.claimed().written.remove(topic);
        }
    }

    fn throttle_time(&self) -> Duration {
        let claimed = self.claimed.as_ref().filter(|_| !self.has_renewal());
        claimed.map_or(Duration::ZERO, |it| it.cluster.throttle_time())
    }

    async fn commit_at<'a>(
        &mut self,
        records: impl Iterator<Item = NewRecord<'a>>,
        expected: &PartitionOffsets,
    ) -> Result<PartitionOffsets, LogError> {
        self.await_quota_or_renewal().await;
        self.renew().await?;
        let claimed = self.claimed.as_mut().expect(CLAIMED);
        if let Err(error) = claimed.write(records, &self.ids).await {
            // After these errors the job may not claim again, and its open transaction would hold back all readers.
            if error.is_denied()
                || matches!(error, LogError::Missing { .. } | LogError::Replaced { .. })
            {
                let _ = claimed.writer().abort().await; // otherwise it times out
            }
            return Err(error);
        }
        let ends = claimed.writer().flush().await;
        if let Some(ends) = &ends
            && let Err(error) = LogError::check_ends(ends, expected)
        {
            claimed.writer().abort().await?;
            return Err(error);
        }
        match claimed.writer().commit().await {
            TransactionOutcome::Committed => Ok(ends.unwrap_or_default()),
            TransactionOutcome::Aborted(error) => Err(error.into()),
            TransactionOutcome::Unknown(error) => Err(LogError::Write(error.into())),
        }
    }

    fn points(&self) -> watch::Receiver<PointIndex> {
        self.points.index()
    }

    async fn sync_points(&mut self) -> Result<(), LogError> {
        Ok(self.points.sync_for_job().await?)
    }

    async fn publish_point(
        &mut self,
        writer: &Str,
        entries: &[(Str, CommitPointEntry)],
    ) -> Result<(), LogError> {
        Ok(self.points.publish(writer, entries).await?)
    }

    async fn committed(&mut self, group: &Str) -> Result<BTreeMap<TopicPartition, i64>, LogError> {
        Ok(self.claimed().cluster.committed(group).await?)
    }

    async fn publish(
        &mut self,
        group: &Str,
        positions: &BTreeMap<TopicPartition, i64>,
    ) -> Result<(), LogError> {
        let (epochs, text) = (self.epochs(), self.commit_text);
        let claimed = self.claimed();
        let old = claimed.published.take();
        let old = old.filter(|old| old.group == *group && old.whole_at.elapsed() < ALL_OFFSETS_AGE);
        let mut changed = positions.clone();
        if let Some(old) = &old {
            changed.retain(|place, next| {
                old.positions.get(place) != Some(next) || old.epochs.get(place) != epochs.get(place)
            });
        }
        if !changed.is_empty() {
            claimed
                .cluster
                .set_committed_with(group, &changed, &epochs, text)
                .await?;
        }
        claimed.published = (positions.len() > FEW_PARTITIONS).then(|| Published {
            group: group.clone(),
            positions: positions.clone(),
            epochs,
            whole_at: old.map_or_else(Instant::now, |old| old.whole_at),
        });
        Ok(())
    }
}
