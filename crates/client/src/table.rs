//! A compacted topic as a map in memory, for small state that several processes share: definitions, configurations, statuses.
//!
//! Anybody can read the table. To write, claim it: that fences the previous writer. So a writer that has read the table, decided and written
//! can be sure that nobody wrote in between. The topic has one partition, so that all changes are in one order.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::limits::TABLE_UNFINISHED_BYTES;
use crate::{
    ClientError, Cluster, Consumer, ConsumerOptions, Isolation, NewRecord, NewTopic, OffsetSpec,
    Outcome, ReadError, Record, Start, TransactionError, TransactionalWriter, WriterOptions,
};

/// How often the task of a table looks whether it is still needed.
const WAIT: Duration = Duration::from_secs(60);
/// The pause after an error that may pass.
const PAUSE: Duration = Duration::from_millis(200);
/// How often to ask for the outcome of a commit.
const COMMIT_ATTEMPTS: usize = 3;

/// Why a table can't be read or written.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TableError {
    /// The topic doesn't exist.
    #[error("topic {topic} doesn't exist")]
    Missing {
        /// The topic.
        topic: Str,
    },
    /// The topic would delete entries, or keep old ones.
    #[error("topic {topic} has cleanup.policy={policy}, and a table needs cleanup.policy=compact")]
    NotCompacted {
        /// The topic.
        topic: Str,
        /// Its cleanup policy.
        policy: String,
    },
    /// The topic has more than one partition.
    #[error("topic {topic} has {partitions} partitions, and a table needs one")]
    Partitions {
        /// The topic.
        topic: Str,
        /// How many it has.
        partitions: usize,
    },
    /// Another writer has claimed the table. Claim it again, and decide again: its contents may have changed.
    #[error("another writer has claimed the table {topic}")]
    Fenced {
        /// The topic.
        topic: Str,
    },
    /// The changes may be stored or not. [`TableWriter::resolve`] finds out.
    #[error("it isn't known whether the changes to the table {topic} are stored: {cause}")]
    Unknown {
        /// The topic.
        topic: Str,
        /// Why.
        cause: ClientError,
    },
    /// The table isn't up to date any more, because its topic can't be read.
    #[error("the table {topic} can't be read: {cause}")]
    Unreadable {
        /// The topic.
        topic: Str,
        /// Why.
        cause: ReadError,
    },
    /// The table doesn't have the newest entries, because it made no progress within the timeout. After a write, the changes are stored.
    #[error("the table {topic} didn't catch up with its topic in time")]
    Behind {
        /// The topic.
        topic: Str,
    },
    /// A write is too large, and isn't stored.
    #[error("a write to the table {topic} has more than {TABLE_UNFINISHED_BYTES} bytes")]
    TooLarge {
        /// The topic.
        topic: Str,
    },
    /// The table isn't updated any more. It applies changes only where no transaction is open, and too many were waiting for such an offset.
    #[error(
        "the table {topic} has more than {TABLE_UNFINISHED_BYTES} bytes in one transaction, or in overlapping ones; all writers must use the same transactional id"
    )]
    Unfinished {
        /// The topic.
        topic: Str,
    },
    /// The changes aren't stored.
    #[error(transparent)]
    Refused(TransactionError),
    /// A request failed.
    #[error(transparent)]
    Request(#[from] ClientError),
}

/// The entries of a table.
type Entries = BTreeMap<Bytes, Bytes>;
/// New values by key. `None` removes an entry.
type Changes = BTreeMap<Bytes, Option<Bytes>>;

/// Changes that wait until no transaction is open.
#[derive(Debug, Default)]
struct Unfinished {
    changes: Changes,
    /// Bytes of their keys and values, including replaced ones.
    bytes: usize,
}

/// What the table and its task share.
#[derive(Debug)]
struct Contents {
    topic: Str,
    entries: RwLock<Entries>,
    /// The offset up to which the entries are complete, or why they can't be.
    position: watch::Sender<Result<i64, TableError>>,
}

/// Ends the task with the last handle.
#[derive(Debug)]
struct Reading(JoinHandle<()>);

impl Drop for Reading {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A table. Clones are cheap, and share its contents.
#[derive(Clone, Debug)]
pub struct LogTable {
    cluster: Cluster,
    contents: Arc<Contents>,
    _reading: Arc<Reading>,
}

impl LogTable {
    /// Opens a table, and creates its topic if it doesn't exist. `configs` apply to a new topic only.
    pub async fn create(
        cluster: &Cluster,
        topic: &str,
        configs: &[(&str, &str)],
    ) -> Result<Self, TableError> {
        let policy = ("cleanup.policy", "compact");
        let new = NewTopic::with_one_partition(topic, configs.iter().copied().chain([policy]));
        cluster.create_topic_if_missing(&new).await?;
        // Brokers of Apache Kafka learn of a new topic a moment later.
        cluster.partition_count(topic).await?;
        Self::open(cluster, topic).await
    }

    /// Opens a table whose topic exists, and reads what it contains now.
    pub async fn open(cluster: &Cluster, topic: &str) -> Result<Self, TableError> {
        let name = Str::from(topic);
        check(cluster, &name).await?;
        let options = ConsumerOptions {
            isolation: Isolation::ReadCommitted,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(cluster, options);
        consumer.assign(&name, 0, Start::Earliest).await?;
        let first = consumer.positions().values().next().copied();
        let contents = Arc::new(Contents {
            topic: name,
            entries: RwLock::default(),
            position: watch::Sender::new(Ok(first.unwrap_or(0))),
        });
        let reading = cluster.runtime().spawn(read(consumer, contents.clone()));
        let table = Self {
            cluster: cluster.clone(),
            contents,
            _reading: Arc::new(Reading(reading)),
        };
        table.reach(OffsetSpec::LastStable).await?;
        Ok(table)
    }

    /// The value of a key. The changes of a transaction appear together.
    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.read(|entries| entries.get(key).cloned())
    }

    /// Looks at all entries. Don't wait inside: the table isn't updated meanwhile.
    pub fn read<T>(&self, look: impl FnOnce(&BTreeMap<Bytes, Bytes>) -> T) -> T {
        let entries = self.contents.entries.read();
        look(&entries.unwrap_or_else(PoisonError::into_inner))
    }

    /// The offset up to which the entries are complete. It grows with every change.
    pub fn position(&self) -> Result<i64, TableError> {
        self.contents.position.borrow().clone()
    }

    /// Waits until the table has read more than at `position`, and returns the new position.
    pub async fn changed(&self, position: i64) -> Result<i64, TableError> {
        self.contents.changed(position).await
    }

    /// Waits until the table contains everything that is committed now.
    pub async fn refresh(&self) -> Result<(), TableError> {
        self.reach(OffsetSpec::LastStable).await
    }

    /// Waits until the entries are complete up to the topic's end.
    async fn reach(&self, end: OffsetSpec) -> Result<(), TableError> {
        let end = self.cluster.offset(&self.contents.topic, 0, end).await?;
        self.reach_offset(end.map_or(0, |(offset, _)| offset)).await
    }

    async fn reach_offset(&self, offset: i64) -> Result<(), TableError> {
        self.contents.reach(offset, self.cluster.timeout()).await
    }

    /// Claims the table for writing, and reads it to the end. Everybody who writes it must use the same transactional id.
    pub async fn claim(&self, transactional_id: &str) -> Result<TableWriter, TableError> {
        let options = WriterOptions::default();
        let writer = TransactionalWriter::claim(&self.cluster, transactional_id, options).await;
        let writer = writer.map_err(|error| self.refused(error))?;
        // The previous writer's transactions have ended, so nothing before the end is still open.
        self.reach(OffsetSpec::Latest).await?;
        Ok(TableWriter {
            table: self.clone(),
            writer,
            is_unseen: false,
            last_write: WriteStage::Uncommitted,
        })
    }

    fn refused(&self, error: TransactionError) -> TableError {
        match error {
            TransactionError::Fenced { .. } => TableError::Fenced {
                topic: self.contents.topic.clone(),
            },
            error => TableError::Refused(error),
        }
    }
}

/// The only writer of a table.
#[derive(Debug)]
pub struct TableWriter {
    table: LogTable,
    writer: TransactionalWriter,
    /// True from a commit until the table contains it.
    is_unseen: bool,
    last_write: WriteStage,
}

/// How far a write got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteStage {
    Uncommitted,
    CommitRequested,
    Committed,
}

impl TableWriter {
    /// The table.
    pub fn table(&self) -> &LogTable {
        &self.table
    }

    /// Stores changes together, and returns once the table contains them. `None` removes an entry.
    pub async fn write(&mut self, changes: &[(&[u8], Option<&[u8]>)]) -> Result<(), TableError> {
        let topic = self.table.contents.topic.clone();
        self.last_write = WriteStage::Uncommitted;
        self.resolve().await?;
        let sizes = changes.iter().map(|(key, value)| change_bytes(key, *value));
        if sizes.sum::<usize>() > TABLE_UNFINISHED_BYTES {
            return Err(TableError::TooLarge { topic });
        }
        let mut last = None;
        for (key, value) in changes {
            let record = NewRecord {
                partition: Some(0),
                ..NewRecord::new(&topic, Some(key), *value)
            };
            let appended = self.writer.append(record).await;
            last = Some(appended.map_err(|error| self.table.refused(error))?);
        }
        let Some(last) = last else {
            self.last_write = WriteStage::Committed;
            return Ok(());
        };
        self.is_unseen = true;
        self.last_write = WriteStage::CommitRequested;
        self.commit().await?;
        match last.await.map(|last| last.offset) {
            Ok(Some(offset)) => self.table.reach_offset(offset + 1).await?,
            // The offset is unknown after a lost response.
            _ => self.table.reach(OffsetSpec::Latest).await?,
        }
        self.is_unseen = false;
        Ok(())
    }

    /// Ends the last write, if it failed or its caller stopped waiting. Then the table contains all of its changes or none.
    ///
    /// Returns true if they are stored. [`TableError::Fenced`] means that they aren't. If another writer claimed the table while the commit
    /// was in doubt, the result stays [`TableError::Unknown`]: claim the table again, and look at its entries.
    pub async fn resolve(&mut self) -> Result<bool, TableError> {
        let may_be_stored = self.last_write == WriteStage::CommitRequested;
        match self.writer.abort().await {
            Ok(()) => {}
            Err(TransactionError::Unresolved { .. }) => match self.commit().await {
                Ok(()) | Err(TableError::Refused(_)) => {} // all or nothing is stored
                Err(error) => return Err(error),
            },
            // A fenced writer sends nothing. It only repeats the outcome of its last commit.
            Err(TransactionError::Fenced { .. }) if may_be_stored => self.commit().await?,
            Err(error) => return Err(self.table.refused(error)),
        }
        if self.is_unseen {
            self.table.reach(OffsetSpec::Latest).await?;
            self.is_unseen = false;
        }
        Ok(self.last_write == WriteStage::Committed)
    }

    async fn commit(&mut self) -> Result<(), TableError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.writer.commit().await {
                Outcome::Committed => {
                    // In any other stage, this commit belongs to an earlier write.
                    if self.last_write == WriteStage::CommitRequested {
                        self.last_write = WriteStage::Committed;
                    }
                    return Ok(());
                }
                Outcome::Aborted(error) => return Err(self.table.refused(error)),
                Outcome::Unknown(_) if attempts < COMMIT_ATTEMPTS => {}
                Outcome::Unknown(cause) => {
                    let topic = self.table.contents.topic.clone();
                    return Err(TableError::Unknown { topic, cause });
                }
            }
        }
    }
}

fn change_bytes(key: &[u8], value: Option<&[u8]>) -> usize {
    key.len() + value.map_or(0, <[u8]>::len)
}

/// Refuses a topic that isn't a table.
async fn check(cluster: &Cluster, topic: &Str) -> Result<(), TableError> {
    let missing = || TableError::Missing {
        topic: topic.clone(),
    };
    let found = cluster.find_topic(topic).await?.ok_or_else(missing)?;
    if found.partitions.len() != 1 {
        return Err(TableError::Partitions {
            topic: topic.clone(),
            partitions: found.partitions.len(),
        });
    }
    let configs = cluster.topic_config(topic).await?.into_iter();
    let mut policies = configs.filter(|(name, _, _)| name == "cleanup.policy");
    let policy = policies
        .next()
        .map(|(_, value, _)| value)
        .unwrap_or_default();
    match policy.as_str() {
        "compact" => Ok(()),
        _ => Err(TableError::NotCompacted {
            topic: topic.clone(),
            policy,
        }),
    }
}

/// Keeps the entries up to date.
async fn read(mut consumer: Consumer, contents: Arc<Contents>) {
    let place = (contents.topic.clone(), 0);
    let mut unfinished = Unfinished::default();
    let error = loop {
        let records = match consumer.poll(WAIT).await {
            Ok(records) => records,
            Err(error) if error.is_retriable() => {
                tracing::warn!(%error, topic = %contents.topic, "a table is behind");
                tokio::time::sleep(PAUSE).await;
                continue;
            }
            Err(cause) => {
                let topic = contents.topic.clone();
                break TableError::Unreadable { topic, cause };
            }
        };
        let end = consumer.boundary(&place).unwrap_or(-1);
        if let Err(error) = contents.take(records, end, &mut unfinished) {
            break error;
        }
    };
    let _ = contents.position.send_replace(Err(error)); // the old position
}

impl Contents {
    /// Waits until the entries are complete up to `offset`. The timeout restarts whenever the position advances.
    async fn reach(&self, offset: i64, timeout: Duration) -> Result<(), TableError> {
        let mut position = self.position.borrow().clone()?;
        while position < offset {
            let Ok(next) = tokio::time::timeout(timeout, self.changed(position)).await else {
                let topic = self.topic.clone();
                return Err(TableError::Behind { topic });
            };
            position = next?;
        }
        Ok(())
    }

    /// Waits for a position after `old`.
    async fn changed(&self, old: i64) -> Result<i64, TableError> {
        let mut position = self.position.subscribe();
        let changed = position.wait_for(|new| !matches!(new, Ok(new) if *new <= old));
        changed.await.expect("the sender is in `self`").clone()
    }

    /// Applies the changes before `end`. Later ones belong to a transaction that isn't read completely, so they wait in `unfinished`.
    fn take(
        &self,
        records: Vec<Record>,
        end: i64,
        unfinished: &mut Unfinished,
    ) -> Result<(), TableError> {
        let is_finished = !matches!(&*self.position.borrow(), Ok(position) if *position == end);
        let mut finished = match is_finished {
            true => std::mem::take(unfinished).changes,
            false => Changes::new(),
        };
        for record in records {
            // Compaction removes records without a key.
            let Some(key) = record.key else { continue };
            let changes = if record.offset < end {
                &mut finished
            } else {
                unfinished.bytes += change_bytes(&key, record.value.as_deref());
                &mut unfinished.changes
            };
            // Small copies, so that an entry doesn't keep the whole response in memory.
            let value = record.value.map(|value| Bytes::copy_from_slice(&value));
            changes.insert(Bytes::copy_from_slice(&key), value);
        }
        if unfinished.bytes > TABLE_UNFINISHED_BYTES {
            let topic = self.topic.clone();
            return Err(TableError::Unfinished { topic });
        }
        if !is_finished {
            return Ok(());
        }
        let mut entries = self.entries.write().unwrap_or_else(PoisonError::into_inner);
        for (key, value) in finished {
            match value {
                Some(value) => entries.insert(key, value),
                None => entries.remove(&key),
            };
        }
        drop(entries);
        let _ = self.position.send_replace(Ok(end)); // the old position
        Ok(())
    }
}

#[cfg(test)]
mod tests;
