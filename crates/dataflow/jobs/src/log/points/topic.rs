//! The topic of commit points. The jobs of a process share one producer and one reader, with the process's own login.
//!
//! A point is one batch, so readers get all of its entries or none. Without the right to use the topic, jobs run without points.

use std::sync::Arc;

use mainstem_access::own_names::POINTS_TOPIC;
use mainstem_client::{
    ClientError, Cluster, Consumer, ConsumerOptions, NewTopic, OffsetSpec, Producer,
    ProducerOptions, Record, RequestSubject, SharedConnections, StartOffset, when,
};
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_protocol::{ErrorCode, Str};
use tokio::sync::{Mutex, watch};
use tokio::task::AbortHandle;

use super::{CommitPointEntry, PointIndex};
use crate::limits::{GLANCE, IDLE_FETCH, NODE_REST};

const TOPIC: Str = Str::from_static(POINTS_TOPIC);

/// Small segments, because every reader starts with the first record. The entries of writers that are gone expire.
const CONFIGS: [(&str, &str); 4] = [
    ("cleanup.policy", "compact,delete"),
    ("retention.ms", "604800000"),
    ("segment.bytes", "1048576"),
    ("min.cleanable.dirty.ratio", "0.1"),
];

/// A process's access to the commit points of a cluster. Clones are cheap, and share it.
#[derive(Clone, Debug)]
pub struct Points(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    connections: SharedConnections,
    index: watch::Sender<PointIndex>,
    open: Mutex<Option<Arc<Open>>>,
}

/// The topic exists, and a task reads it.
#[derive(Debug)]
struct Open {
    cluster: Cluster,
    producer: Producer,
    reading: AbortHandle,
}

impl Drop for Open {
    fn drop(&mut self) {
        self.reading.abort();
    }
}

impl Points {
    /// Opens nothing yet. The reader runs on the Tokio runtime of the first call.
    pub fn new(connections: SharedConnections) -> Self {
        Self(Arc::new(Inner {
            connections,
            index: watch::Sender::default(),
            open: Mutex::default(),
        }))
    }

    pub fn index(&self) -> watch::Receiver<PointIndex> {
        self.0.index.subscribe()
    }

    /// Waits until the index has all points that are published now. It creates no topic.
    pub async fn sync(&self) -> Result<(), ClientError> {
        self.unless_denied(self.read_to_end(false).await)
    }

    /// The same, but creates the topic, so that the points of later writers arrive by themselves.
    pub(crate) async fn sync_for_job(&self) -> Result<(), ClientError> {
        self.unless_denied(self.read_to_end(true).await)
    }

    /// Publishes these entries, whether or not they have changed.
    pub async fn publish(
        &self,
        writer: &str,
        entries: &[(Str, CommitPointEntry)],
    ) -> Result<(), ClientError> {
        if self.0.index.borrow().is_denied {
            return Ok(());
        }
        let (mut batch, now) = (BatchBuilder::new(BatchOptions::default()), when::now_ms());
        batch.options_mut().codec = Codec::Lz4;
        for (topic, entry) in entries {
            let (key, value) = (format!("{writer} {topic}"), entry.encode());
            batch.append(now, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
        }
        let sent = async {
            if let Some(open) = self.open(true).await? {
                open.producer.send_batch(&(TOPIC, 0), batch).await?.await?;
            }
            Ok(())
        };
        self.unless_denied(sent.await)
    }

    fn unless_denied(&self, done: Result<(), ClientError>) -> Result<(), ClientError> {
        let is_denied = done.as_ref().is_err_and(ClientError::is_denied);
        self.0.index.send_if_modified(|index| {
            let was_denied = std::mem::replace(&mut index.is_denied, is_denied);
            if is_denied && !was_denied {
                tracing::warn!("results may be inconsistent while data flows, because this user can't create, read or write topic {POINTS_TOPIC}");
            }
            was_denied != is_denied
        });
        if is_denied { Ok(()) } else { done }
    }

    async fn read_to_end(&self, creates: bool) -> Result<(), ClientError> {
        let Some(open) = self.open(creates).await? else {
            return Ok(());
        };
        let (end, mut index) = (end_of(&open.cluster).await, self.index());
        let end = end.inspect_err(|_| open.reading.abort())?;
        loop {
            let reached = index.wait_for(|index| index.position >= Some(end));
            if tokio::time::timeout(GLANCE, reached).await.is_ok() {
                return Ok(());
            }
            if open.reading.is_finished() {
                // A user may have the right to describe the topic, but not to read it.
                let code = match index.borrow().is_denied {
                    true => ErrorCode::TopicAuthorizationFailed,
                    false => ErrorCode::RequestTimedOut,
                };
                let what = RequestSubject::topic(&POINTS_TOPIC);
                return Err(ClientError::refused(what, code, Some("it can't be read")));
            }
        }
    }

    /// `None` if the topic doesn't exist.
    async fn open(&self, creates: bool) -> Result<Option<Arc<Open>>, ClientError> {
        let mut open = self.0.open.lock().await;
        if let Some(open) = open.as_ref().filter(|it| !it.reading.is_finished()) {
            return Ok(Some(open.clone()));
        }
        let cluster = self.0.connections.connect().await?;
        if cluster.find_topic(POINTS_TOPIC).await?.is_none() {
            if !creates {
                return Ok(None);
            }
            let topic = NewTopic::with_one_partition(POINTS_TOPIC, CONFIGS);
            cluster.create_topic_if_missing(&topic).await?;
        }
        let options = ConsumerOptions {
            idle_wait: Some(IDLE_FETCH),
            reset: Some(StartOffset::Earliest),
            checks_epochs: true,
            ..ConsumerOptions::default()
        };
        let mut consumer = Consumer::new(&cluster, options);
        consumer.assign(&TOPIC, 0, StartOffset::Earliest).await?;
        let (own, index) = (cluster.clone(), self.0.index.clone());
        index.send_modify(|index| index.position = None);
        let reading = tokio::spawn(async move {
            if let Err(error) = follow(&own, consumer, &index).await {
                tracing::debug!(%error, "can't read commit points");
                index.send_modify(|index| index.is_denied = error.is_denied());
            }
        });
        let options = ProducerOptions {
            codec: Codec::Lz4,
            ..ProducerOptions::default()
        };
        let new = Open {
            producer: Producer::new(&cluster, options),
            cluster,
            reading: reading.abort_handle(),
        };
        Ok(Some(open.insert(Arc::new(new)).clone()))
    }
}

async fn end_of(cluster: &Cluster) -> Result<i64, ClientError> {
    let end = cluster.offset(POINTS_TOPIC, 0, OffsetSpec::Latest).await?;
    Ok(end.map_or(0, |(offset, _)| offset))
}

/// Compaction keeps only the last entry of each key. So after a gap, the entries fit together only at the end of the topic.
async fn follow(
    cluster: &Cluster,
    mut consumer: Consumer,
    index: &watch::Sender<PointIndex>,
) -> Result<(), ClientError> {
    let position = |consumer: &Consumer| consumer.positions().values().next().copied();
    let mut end = end_of(cluster).await?;
    let mut draft = Some(index.borrow().clone());
    loop {
        let (before, gaps) = (position(&consumer), consumer.gaps().clone());
        if let Some(mut whole) = draft.take_if(|_| before >= Some(end)) {
            whole.keep_newest();
            whole.position = before;
            index.send_replace(whole);
        }
        let records = consumer.poll(NODE_REST).await?;
        if *consumer.gaps() != gaps || position(&consumer) < before {
            end = end_of(cluster).await?;
            draft.get_or_insert_with(|| index.borrow().clone());
        }
        let apply = |index: &mut PointIndex| {
            for record in &records {
                add(index, record);
            }
            index.position = position(&consumer);
        };
        match &mut draft {
            Some(draft) => apply(draft),
            None => index.send_modify(apply),
        }
    }
}

/// Skips what a newer release has written. Its topics then count as those of a plain producer.
fn add(index: &mut PointIndex, record: &Record) {
    let key = record
        .key
        .as_deref()
        .and_then(|key| str::from_utf8(key).ok());
    if let Some((writer, topic)) = key.and_then(|key| key.rsplit_once(' '))
        && let Some(entry) = record.value.as_deref().and_then(CommitPointEntry::decode)
    {
        index.add(&writer.into(), &topic.into(), entry, record.timestamp);
    }
}
