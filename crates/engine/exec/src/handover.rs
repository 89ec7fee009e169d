//! Lets one view continue where another has stopped: its topics get the other's rows, state, dead letters and late records.
//!
//! Everything is one transaction under the id of the view that continues. A topic with keys gets only what differs.
//! See `docs/adr/0054-replacing-a-view.md`.

use std::collections::hash_map::RandomState;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::BuildHasher;

use futures::future::LocalBoxFuture;
use mainstem_client::{
    ClientError, Cluster, NewRecord, OffsetSpec, ProducerOptions, Record, TransactionError,
    TransactionOutcome, TransactionalWriter, WriterOptions,
};
use mainstem_jobs::limits::TRANSACTION_TIME;
use mainstem_jobs::{Job, JobCheckpoint, LogTopic, body_key, new_side_topic, new_state_topic};
use mainstem_protocol::Str;
use mainstem_protocol::dead_letter::{JOB, TOPIC};
use mainstem_protocol::hash::partition_of_key;
use mainstem_views::pipeline::StagePipeline;

use crate::limits::{HANDOVER_BYTES, HANDOVER_TIME};
use crate::reader::TopicReader;
use crate::topics;

#[derive(Debug, thiserror::Error)]
pub enum HandoverError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    #[error("topic {topic} has a record that this version can't read")]
    Unreadable { topic: Str },
    #[error("topic {topic} with the rows of the new version is gone")]
    Gone { topic: Str },
}

type Result<T> = std::result::Result<T, HandoverError>;

/// A view's job, and the topic with its rows.
#[derive(Clone, Debug)]
pub struct HandoverSide {
    pub job: Job,
    pub rows: Str,
    /// If not, a topic with that name isn't the view's.
    pub has_late_topic: bool,
}

impl HandoverSide {
    /// The topics for its dead letters and its late records.
    fn side_topics(&self) -> Vec<Str> {
        let late = self.has_late_topic.then(|| self.job.late_topic());
        Vec::from_iter([self.job.dead_letters.clone()].into_iter().chain(late))
    }

    /// All its topics except for the state. Two sides of a view have them in the same order.
    pub fn topics(&self) -> Vec<Str> {
        [vec![self.rows.clone()], self.side_topics()].concat()
    }
}

/// Both jobs must have stopped.
#[derive(Debug)]
pub struct ViewHandover<'a> {
    pub from: &'a HandoverSide,
    pub to: &'a HandoverSide,
    /// If not, the rows are appended.
    pub has_keys: bool,
    /// The topics that `from` has read to their ends, each with the one that has got its rows.
    pub inputs: &'a BTreeMap<Str, Str>,
    /// It grows with each handover to a job, so one that is done isn't repeated.
    pub number: u64,
}

/// The state topics of two versions of a view, and their stages. See [`StagePipeline::converted`].
pub struct InitialState<'a> {
    pub from: Str,
    pub to: Str,
    pub old: &'a StagePipeline,
    pub new: &'a StagePipeline,
}

/// The only writer of a job's topics.
pub struct WriterClaim {
    cluster: Cluster,
    writer: TransactionalWriter,
}

/// A key of the two topics that are compared.
#[derive(Default)]
struct Versions {
    /// The partition and the hash of its value.
    old: Option<(i32, u64)>,
    /// The partition and the offset of its last record.
    new: Option<(i32, i64)>,
}

impl WriterClaim {
    /// It reads and writes with the rights of `cluster`. See [`crate::grants::handover_grants`].
    pub async fn new(cluster: &Cluster, job: &Job) -> Result<Self> {
        let id = job.id();
        let claim = async |timeout| {
            let producer = ProducerOptions::default();
            TransactionalWriter::claim(cluster, &id, WriterOptions { timeout, producer }).await
        };
        let writer = match claim(HANDOVER_TIME).await {
            Ok(writer) => writer,
            // The cluster may allow less.
            Err(_) => claim(TRANSACTION_TIME).await?,
        };
        let cluster = cluster.clone();
        Ok(Self { cluster, writer })
    }

    /// The future is boxed, so the loops over the records are compiled here, with optimisation.
    pub fn hand_over<'a>(
        &'a mut self,
        what: &'a ViewHandover<'_>,
    ) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let written = self.write(what).await;
            self.end(written, &what.to.rows).await
        })
    }

    /// Gives a job that hasn't run yet the state and the positions of one that has stopped.
    pub fn seed<'a>(&'a mut self, seed: &'a InitialState<'_>) -> LocalBoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let written = self.write_seed(seed).await;
            self.end(written, &seed.to).await
        })
    }

    /// Commits what was written without an error, and waits until readers of this topic see it.
    async fn end(&mut self, written: Result<()>, topic: &str) -> Result<()> {
        if let Err(error) = written {
            let _ = self.writer.abort().await; // otherwise the next claim does
            return Err(error);
        }
        match self.writer.commit().await {
            TransactionOutcome::Committed => {
                Ok(topics::wait_until_visible(&self.cluster, topic).await?)
            }
            TransactionOutcome::Aborted(error) => Err(error.into()),
            TransactionOutcome::Unknown(error) => Err(error.into()),
        }
    }

    async fn write_seed(&mut self, seed: &InitialState<'_>) -> Result<()> {
        let (cluster, mut job_checkpoint) = (self.cluster.clone(), JobCheckpoint::default());
        let unreadable = || HandoverError::Unreadable {
            topic: seed.from.clone(),
        };
        cluster
            .create_topic_if_missing(&new_state_topic(&seed.to))
            .await?;
        topics::find(&cluster, &seed.to).await?;
        topics::wait_until_visible(&cluster, &seed.from).await?;
        // The topic can still have values of earlier versions of the view. Only the last one of a key must be readable.
        let mut unread = HashSet::new();
        let mut reader = read(&cluster, &seed.from).await?;
        while let Some(mut records) = next(&mut reader).await? {
            records.retain(|it| !job_checkpoint.load(key_of(it), it.value.as_deref()));
            for record in &mut records {
                let (key, value) = (key_of(record), record.value.as_deref());
                unread.remove(key);
                match key
                    .get(1..)
                    .zip(value)
                    .map(|entry| seed.new.converted(seed.old, entry))
                {
                    Some(Ok(Some(new))) => record.value = Some(new.into()),
                    Some(Err(_)) => drop(unread.insert(key.to_vec())),
                    _ => {}
                }
            }
            let copies = records
                .iter()
                .map(|it| NewRecord::new(&seed.to, it.key.as_deref(), it.value.as_deref()));
            self.writer.append_all(&Vec::from_iter(copies)).await?;
        }
        let moved = job_checkpoint
            .moved(0, &BTreeMap::new())
            .filter(|_| unread.is_empty());
        let (mut entries, first) = moved.zip(seed.new.first_entries()).ok_or_else(unreadable)?;
        for (key, value) in first {
            entries.insert(body_key(&key), value);
        }
        for (key, value) in &entries {
            let record = NewRecord::new(&seed.to, Some(key), Some(value));
            self.writer.append_all(&[record]).await?;
        }
        Ok(())
    }

    async fn write(&mut self, what: &ViewHandover<'_>) -> Result<()> {
        let [(state, rows, sides), (own_state, own_rows, own_sides)] = [what.from, what.to]
            .map(|it| (it.job.state_topic(), it.rows.clone(), it.side_topics()));
        let cluster = self.cluster.clone();
        cluster
            .create_topic_if_missing(&new_state_topic(&own_state))
            .await?;
        topics::find(&cluster, &own_state).await?;
        for topic in [&state, &rows, &own_state, &own_rows]
            .into_iter()
            .chain(&sides)
        {
            topics::wait_until_visible(&cluster, topic).await?;
        }
        let Some(old) = self.copy_state((&state, &own_state), what).await? else {
            return Ok(());
        };
        if cluster.find_topic(&rows).await?.is_none() {
            return Err(HandoverError::Gone { topic: rows });
        }
        match what.has_keys {
            _ if rows == own_rows => {}
            true => {
                let own = cluster.find_lineage(&own_rows).await?;
                let spread = own.and_then(|it| old.spread(&it.id));
                self.make_equal((&rows, &own_rows), spread, |_| true)
                    .await?;
            }
            false => self.append((&rows, &own_rows), what).await?,
        }
        for (from, to) in sides.iter().zip(&own_sides) {
            if from != to && cluster.find_topic(from).await?.is_some() {
                cluster.create_topic_if_missing(&new_side_topic(to)).await?;
                self.append((from, to), what).await?;
            }
        }
        Ok(())
    }

    /// Returns the checkpoint that it has replaced. `None` if an earlier attempt was committed.
    async fn copy_state(
        &mut self,
        (from, to): (&Str, &Str),
        what: &ViewHandover<'_>,
    ) -> Result<Option<JobCheckpoint>> {
        let (mut old, mut new) = (JobCheckpoint::default(), JobCheckpoint::default());
        let mut stale = std::collections::BTreeSet::new();
        let mut reader = read(&self.cluster, to).await?;
        while let Some(records) = next(&mut reader).await? {
            for record in records {
                if old.load(key_of(&record), record.value.as_deref()) {
                    stale.insert(key_of(&record).to_vec());
                }
            }
        }
        if old.are_from(what.number) {
            return Ok(None);
        }
        // The comparison passes the records of `from` in order, so this ends with the newest entries.
        let is_body = |record: &Record| match record.topic == *from {
            true => !new.load(key_of(record), record.value.as_deref()),
            false => !stale.contains(key_of(record)),
        };
        self.make_equal((from, to), None, is_body).await?;
        new.take_spread(&old);
        let mut copies = BTreeMap::new();
        for (input, copy) in what.inputs {
            copies.insert(input.clone(), ends_of(&self.cluster, copy).await?);
        }
        let entries = new.moved(what.number, &copies);
        let entries = entries.ok_or_else(|| HandoverError::Unreadable {
            topic: from.clone(),
        })?;
        stale.retain(|key| !entries.contains_key(key));
        let entries = entries.iter().map(|(key, value)| (key, Some(&value[..])));
        let entries = entries.chain(stale.iter().map(|key| (key, None)));
        let records = entries.map(|(key, value)| NewRecord::new(to, Some(key), value));
        self.writer.append_all(&Vec::from_iter(records)).await?;
        Ok(Some(old))
    }

    /// Writes the records that give `to` the keys and values of `from`. It ignores the records that don't count.
    ///
    /// With `spread`, only so many partitions of `to` get keys.
    async fn make_equal(
        &mut self,
        (from, to): (&Str, &Str),
        spread: Option<u32>,
        mut counts: impl FnMut(&Record) -> bool,
    ) -> Result<()> {
        let (cluster, hasher) = (self.cluster.clone(), RandomState::new());
        #[allow(clippy::single_range_in_vec_init, reason = "it is a list of ranges")]
        let mut parts = vec![0..=u64::MAX];
        while let Some(part) = parts.pop() {
            let is_in =
                |record: &Record| counts(record) && part.contains(&hasher.hash_one(key_of(record)));
            let Some(keys) = versions(&cluster, (from, to), &hasher, is_in).await? else {
                let middle = part.start().midpoint(*part.end());
                parts.extend([*part.start()..=middle, middle + 1..=*part.end()]);
                continue;
            };
            let mut reader = read(&cluster, from).await?;
            while let Some(records) = next(&mut reader).await? {
                let is_news = |record: &&Record| {
                    let hash = record.value.as_ref().map(|it| hasher.hash_one(it));
                    keys.get(key_of(record)).is_some_and(|it| {
                        it.new == Some((record.partition, record.offset))
                            && it.old.map(|(_, hash)| hash) != hash
                    })
                };
                let news = records.iter().filter(is_news).map(|record| NewRecord {
                    partition: spread.map(|it| partition_of_key(key_of(record), it).cast_signed()),
                    timestamp: record.timestamp,
                    ..NewRecord::new(to, record.key.as_deref(), record.value.as_deref())
                });
                self.writer.append_all(&Vec::from_iter(news)).await?;
            }
            for (key, versions) in &keys {
                if let (Some((partition, _)), None) = (versions.old, versions.new) {
                    let deletion = NewRecord {
                        partition: Some(partition),
                        ..NewRecord::new(to, Some(key), None)
                    };
                    self.writer.append_all(&[deletion]).await?;
                }
            }
        }
        Ok(())
    }

    /// Copies all records to the same partitions. Dead letters then name the job and the inputs of the view that continues.
    async fn append(&mut self, (from, to): (&Str, &Str), what: &ViewHandover<'_>) -> Result<()> {
        let partitions = topics::find(&self.cluster, from).await?.partitions.len();
        let target = topics::find(&self.cluster, to).await?;
        mainstem_jobs::grow_topic(&self.cluster, &target, partitions).await?;
        let jobs = [(JOB, &what.from.job.name, &what.to.job.name)];
        let inputs = what.inputs.iter().map(|(old, new)| (TOPIC, old, new));
        let names = Vec::from_iter(jobs.into_iter().chain(inputs));
        let mut reader = read(&self.cluster, from).await?;
        while let Some(records) = next(&mut reader).await? {
            let headers = Vec::from_iter(records.iter().map(|record| {
                Vec::from_iter(record.headers.iter().map(|(name, value)| {
                    let mut names = names.iter().filter(|(header, ..)| name == header);
                    let new = names.find(|(_, old, _)| value.as_deref() == Some(old.as_bytes()));
                    (
                        &name[..],
                        new.map(|it| it.2.as_bytes()).or(value.as_deref()),
                    )
                }))
            }));
            let copies = records
                .iter()
                .zip(&headers)
                .map(|(record, headers)| NewRecord {
                    partition: Some(record.partition),
                    timestamp: record.timestamp,
                    headers,
                    ..NewRecord::new(to, record.key.as_deref(), record.value.as_deref())
                });
            self.writer.append_all(&Vec::from_iter(copies)).await?;
        }
        Ok(())
    }
}

/// The keys of the records that count. `None` if they are too many.
async fn versions(
    cluster: &Cluster,
    (from, to): (&Str, &Str),
    hasher: &RandomState,
    mut counts: impl FnMut(&Record) -> bool,
) -> Result<Option<HashMap<Vec<u8>, Versions>>> {
    let (mut keys, mut bytes) = (HashMap::new(), 0);
    for topic in [to, from] {
        let mut reader = read(cluster, topic).await?;
        while let Some(records) = next(&mut reader).await? {
            for record in records.iter().filter(|it| counts(it)) {
                let versions = keys.entry(key_of(record).to_vec()).or_insert_with(|| {
                    bytes += key_of(record).len() + 2 * size_of::<(Vec<u8>, Versions)>();
                    Versions::default()
                });
                let (value, partition) = (record.value.as_ref(), record.partition);
                match topic == to {
                    true => versions.old = value.map(|it| (partition, hasher.hash_one(it))),
                    false => versions.new = value.map(|_| (partition, record.offset)),
                }
            }
            if bytes > HANDOVER_BYTES {
                return Ok(None);
            }
        }
    }
    Ok(Some(keys))
}

fn key_of(record: &Record) -> &[u8] {
    record.key.as_deref().unwrap_or_default()
}

/// `None` if the topic doesn't exist. A job that has waited for an input has no state.
async fn read(cluster: &Cluster, topic: &str) -> Result<Option<TopicReader>> {
    Ok(match cluster.find_topic(topic).await? {
        Some(_) => Some(TopicReader::begin(cluster.clone(), &[topic]).await?),
        None => None,
    })
}

async fn next(reader: &mut Option<TopicReader>) -> Result<Option<Vec<Record>>> {
    let Some(reader) = reader else {
        return Ok(None);
    };
    if reader.has_caught_up() {
        return Ok(reader.check_ids().await.map(|()| None)?);
    }
    Ok(Some(reader.poll().await?))
}

async fn ends_of(cluster: &Cluster, topic: &Str) -> Result<LogTopic> {
    let found = topics::find(cluster, topic).await?;
    let places = topics::places(cluster, topic).await?;
    let ends = cluster.offsets(&places, OffsetSpec::Latest).await?;
    Ok(LogTopic {
        name: topic.clone(),
        growths: found.growths(),
        id: found.id.into(),
        partitions: ends
            .into_iter()
            .map(|((_, at), end)| (at, 0..end))
            .collect(),
    })
}
