//! What a job holds during one claim of its transactional id, and how it notices that a topic was replaced meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use mainstem_client::cut::{ClusterTails, CutFinder, PartitionRanges, TransactionCut, UncutTopics};
use mainstem_client::{
    ClientError, Cluster, Consumer, EpochEnd, Epochs, NewRecord, OffsetSpec, SharedConnections,
    TransactionalWriter,
};
use mainstem_protocol::Str;

use super::CLAIMED;
use crate::limits::{TRANSACTION_WAIT, WRITE_CHUNK};
use crate::log::{LogError, TopicPartition};

/// The connections of a worker.
#[derive(Debug)]
pub(super) struct Claimed {
    pub(super) cluster: Cluster,
    pub(super) consumer: Consumer,
    /// True if the consumer has earlier connections than `cluster`.
    pub(super) has_old_consumer: bool,
    /// `None` in a dry run.
    pub(super) writer: Option<TransactionalWriter>,
    /// The ids of the topics that were written.
    pub(super) written: BTreeMap<Str, Str>,
    /// `None` if the next commit of offsets must have all of them.
    pub(super) published: Option<Published>,
    /// What [`crate::JobLog::rejoin`] has found.
    pub(super) joined: BTreeMap<TopicPartition, EpochEnd>,
    pub(super) cuts: CutFinder,
    /// With the process's own login, because the job's owner may not see the transactions of others. `None` before the first cut.
    pub(super) coordinators: Option<Cluster>,
}

/// The offsets that a group has.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) group: Str,
    pub(super) positions: BTreeMap<TopicPartition, i64>,
    pub(super) epochs: Epochs,
    /// When all of them were committed.
    pub(super) whole_at: Instant,
}

impl Claimed {
    /// See [`crate::JobLog::cut`].
    pub(super) async fn cut(
        &mut self,
        own: &SharedConnections,
        places: &[TopicPartition],
    ) -> Result<Result<TransactionCut, UncutTopics>, LogError> {
        let ends = self.cluster.offsets(places, OffsetSpec::Latest);
        let (ends, all) = tokio::try_join!(ends, self.have_all_partitions(places))?;
        // A reader at the log ends has only whole transactions.
        let read = self.consumer.positions();
        if all.is_err()
            || places
                .iter()
                .all(|it| read.get(it).is_some_and(|next| ends.get(it) == Some(next)))
        {
            let beyond = PartitionRanges::new();
            return Ok(all.map(|()| TransactionCut { ends, beyond }));
        }
        let coordinators = match &self.coordinators {
            Some(connected) => connected,
            None => self.coordinators.insert(own.connect().await?),
        };
        let mut tails = ClusterTails {
            partitions: &self.cluster,
            coordinators,
        };
        let stable = self.cluster.offsets(places, OffsetSpec::LastStable).await?;
        let cut = self
            .cuts
            .find(&mut tails, &stable, TRANSACTION_WAIT)
            .await?;
        Ok(self.have_all_partitions(places).await?.and(cut))
    }

    /// A further partition may have a part of any transaction that is committed by now.
    async fn have_all_partitions(
        &self,
        places: &[TopicPartition],
    ) -> Result<Result<(), UncutTopics>, ClientError> {
        let known = Vec::from_iter(places.chunk_by(|it, next| it.0 == next.0));
        let names = Vec::from_iter(known.iter().map(|it| it[0].0.clone()));
        let mut grown = BTreeSet::new();
        for topic in self.cluster.find_lineages(&names).await? {
            let own = known
                .iter()
                .filter(|it| *it[0].0 == *topic.name && it.len() < topic.partitions.len());
            grown.extend(own.map(|it| it[0].0.clone()));
        }
        Ok(grown.is_empty().then_some(()).ok_or(UncutTopics(grown)))
    }

    /// Checks that no topic was replaced, and adds records to the transaction. `read` are the ids of the topics that are read.
    pub(super) async fn write<'a>(
        &mut self,
        mut records: impl Iterator<Item = NewRecord<'a>>,
        read: &BTreeMap<Str, Str>,
    ) -> Result<(), LogError> {
        let (mut chunk, mut checked) = (Vec::new(), None::<BTreeSet<&Str>>);
        loop {
            chunk.clear();
            chunk.extend(records.by_ref().take(WRITE_CHUNK));
            let runs = chunk.chunk_by(|left, right| left.topic == right.topic);
            let topics = runs.map(|run| run[0].topic).collect::<BTreeSet<_>>();
            if checked.as_ref().is_none_or(|it| !topics.is_subset(it)) {
                checked.get_or_insert_default().extend(&topics);
                // The writer would wait minutes for a deleted topic.
                self.check_ids(read, topics).await?;
            }
            self.writer().append_all(&chunk).await?;
            if chunk.len() < WRITE_CHUNK {
                return Ok(());
            }
        }
    }

    pub(super) fn writer(&mut self) -> &mut TransactionalWriter {
        self.writer.as_mut().expect(CLAIMED)
    }

    pub(super) async fn check_ids(
        &mut self,
        read: &BTreeMap<Str, Str>,
        written: BTreeSet<&Str>,
    ) -> Result<(), LogError> {
        let names = read
            .keys()
            .chain(written.iter().copied())
            .collect::<BTreeSet<_>>();
        let names = Vec::from_iter(names.into_iter().cloned());
        let found = self.cluster.find_lineages(&names).await?.into_iter();
        let found = found
            .map(|it| (it.name, Str::from(it.id)))
            .collect::<BTreeMap<_, _>>();
        let id_of = |topic: &Str| {
            let id = found.get(topic.as_str());
            id.ok_or_else(|| LogError::Missing {
                topic: topic.clone(),
            })
        };
        for topic in written {
            let id = id_of(topic)?;
            let known = self.written.insert(topic.clone(), id.clone());
            check_id(topic, known.as_ref().unwrap_or(id), id)?;
        }
        // Fetch names topics by their names. An id is never used twice, so if it is the same now, it was the same when the records were read.
        read.iter()
            .try_for_each(|(topic, known)| check_id(topic, known, id_of(topic)?))
    }
}

fn check_id(topic: &Str, known: &Str, found: &Str) -> Result<(), LogError> {
    match known == found {
        true => Ok(()),
        false => Err(LogError::Replaced {
            topic: topic.clone(),
        }),
    }
}
