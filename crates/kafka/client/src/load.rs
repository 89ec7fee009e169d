//! Writes many records to one topic, all or none. See `docs/adr/0083-loads-and-the-trash.md`.
//!
//! A load is one transaction. A replacement can't be only that, because emptying a topic is no part of one. So it first saves the old rows
//! in a topic of their own, and its transaction adds the record `done` there. A copy without `done` belongs to a replacement that has
//! failed, and whoever finds it puts the rows back: the client itself, the next replacement, or a node.

mod saved;
mod scan;
mod stalls;
pub mod trash;

use std::time::Duration;

use mainstem_access::own_names::{COLUMNS_PROPERTY, LOAD_PREFIX, REPLACED_PREFIX};
use mainstem_protocol::{ErrorCode, Str};

use crate::error::RequestSubject;
use crate::{
    ClientError, Cluster, ConfigChange, Deliveries, NewRecord, Producer, ProducerOptions,
    TransactionError, TransactionOutcome, TransactionalWriter, WriterOptions,
};
use saved::SavedCopies;
pub use scan::TopicScan;
pub use stalls::StalledLoads;

/// The longest transaction that a broker allows by default. A node ends that of a dead client much sooner: see [`StalledLoads`].
const LOAD_TIME_MAX: Duration = Duration::from_mins(15);

/// Records on their way to one topic.
#[derive(Debug)]
pub struct TopicLoad {
    cluster: Cluster,
    topic: String,
    writer: Writer,
    /// The topic with the old rows of a replacement.
    old_rows: Option<String>,
}

#[derive(Debug)]
enum Writer {
    Atomic(Box<TransactionalWriter>),
    /// Other brokers may lack transactions, and nothing there would end the one of a dead client.
    Plain(Producer, Deliveries),
}

impl TopicLoad {
    /// Adds records to a topic.
    pub async fn begin(
        cluster: &Cluster,
        topic: &str,
        options: ProducerOptions,
    ) -> Result<Self, ClientError> {
        let id = format!(
            "{LOAD_PREFIX}{topic}:{:x}",
            u64::from_le_bytes(mainstem_security::sasl::random_bytes())
        );
        Self::claim(cluster, topic, &id, options).await
    }

    /// Saves the rows of a topic, so that they come back unless this commits. The caller then empties the topic.
    pub async fn replace(
        cluster: &Cluster,
        topic: &str,
        options: ProducerOptions,
    ) -> Result<Self, ClientError> {
        let mut load = Self::claim(cluster, topic, &replacement_id(topic), options).await?;
        if !load.is_atomic() {
            return Ok(load);
        }
        load.roll_back().await?;
        let copy = format!("{REPLACED_PREFIX}{topic}");
        match saved::save(&mut load, &copy, &[("retention.ms", "-1")]).await {
            Ok(None) => {}
            Ok(_) => {
                load.end().await?;
                load.append(&[saved::done(&copy.as_str().into())]).await?;
                load.old_rows = Some(copy);
            }
            // A user who may delete the rows needn't be allowed to read them.
            Err(error) if error.is_denied() => {}
            Err(error) => return Err(error),
        }
        Ok(load)
    }

    /// Puts back the old rows of a replacement that has failed, unless its client still works.
    pub async fn recover(cluster: &Cluster, topic: &str) -> Result<(), ClientError> {
        let id = replacement_id(topic);
        if cluster
            .describe_transaction(&id)
            .await?
            .is_some_and(|it| it.state == "Ongoing")
        {
            return Ok(());
        }
        Self::claim(cluster, topic, &id, ProducerOptions::default())
            .await?
            .roll_back()
            .await
    }

    async fn claim(
        cluster: &Cluster,
        topic: &str,
        id: &str,
        producer: ProducerOptions,
    ) -> Result<Self, ClientError> {
        let mut load = Self::plain(cluster, topic, producer);
        if cluster.is_mainstem().await? {
            let writer = TransactionalWriter::claim(
                cluster,
                id,
                WriterOptions {
                    timeout: LOAD_TIME_MAX,
                    producer,
                },
            )
            .await;
            load.writer = Writer::Atomic(Box::new(writer.map_err(|error| failure(topic, error))?));
        }
        Ok(load)
    }

    /// Without a transaction. Records that fit into one batch need none.
    pub fn plain(cluster: &Cluster, topic: &str, options: ProducerOptions) -> Self {
        let options = ProducerOptions {
            stop_at_failure: true,
            ..options
        };
        Self {
            cluster: cluster.clone(),
            topic: topic.to_owned(),
            writer: Writer::Plain(Producer::new(cluster, options), Deliveries::default()),
            old_rows: None,
        }
    }

    /// False if a failure can leave some of the records in the topic.
    pub fn is_atomic(&self) -> bool {
        matches!(self.writer, Writer::Atomic(_))
    }

    /// A refusal may be reported only by [`Self::commit`].
    pub async fn append(&mut self, records: &[NewRecord<'_>]) -> Result<(), ClientError> {
        match &mut self.writer {
            Writer::Atomic(writer) => writer
                .append_all(records)
                .await
                .map_err(|error| failure(&self.topic, error)),
            Writer::Plain(producer, deliveries) => {
                producer.send_all(records, deliveries).await?;
                Ok(deliveries.check()?)
            }
        }
    }

    /// Stores the records. After an error, call [`Self::abort`].
    pub async fn commit(&mut self) -> Result<(), ClientError> {
        self.end().await?;
        if let Some(copy) = self.old_rows.take() {
            // The records are stored, and a node deletes a copy that is left.
            let _ = self.cluster.delete_topic(&copy).await;
        }
        Ok(())
    }

    /// Drops the records, and puts the old rows of a replacement back. Fails if that isn't certain; a node then finishes it.
    pub async fn abort(mut self) -> Result<(), ClientError> {
        if let Writer::Atomic(writer) = &mut self.writer {
            writer
                .abort()
                .await
                .map_err(|error| failure(&self.topic, error))?;
        }
        match self.old_rows {
            Some(_) => self.roll_back().await,
            None => Ok(()),
        }
    }

    async fn end(&mut self) -> Result<(), ClientError> {
        match &mut self.writer {
            Writer::Atomic(writer) => match writer.commit().await {
                TransactionOutcome::Committed => Ok(()),
                TransactionOutcome::Aborted(error) => Err(failure(&self.topic, error)),
                TransactionOutcome::Unknown(error) => Err(error),
            },
            Writer::Plain(producer, deliveries) => {
                producer.flush();
                Ok(deliveries.settle().await?)
            }
        }
    }

    /// Finishes an earlier replacement. The claim has ended its transaction.
    async fn roll_back(&mut self) -> Result<(), ClientError> {
        let (cluster, copy) = (
            self.cluster.clone(),
            format!("{REPLACED_PREFIX}{}", self.topic),
        );
        if cluster.find_topic(&copy).await?.is_none() {
            return Ok(());
        }
        let (found, now) = (
            SavedCopies::find(&cluster, &copy).await?,
            cluster.find_topic(&self.topic).await?,
        );
        if let Some(old) = found
            .copies
            .last()
            .filter(|old| !found.is_done && now.is_some_and(|it| it.id != old.topic_id))
        {
            // Only this property, because the user who wrote the copy may not be allowed to set others.
            let name = COLUMNS_PROPERTY.to_owned();
            let columns = match old.properties.get(&name) {
                Some(columns) => ConfigChange::Set(name, columns.clone()),
                None => ConfigChange::Delete(name),
            };
            match cluster.alter_topic(&self.topic, &[columns]).await {
                Err(error) if !error.is_denied() => return Err(error),
                _ => {}
            }
            saved::restore(self, &copy, old).await?;
            self.append(&[saved::done(&Str::from(&copy))]).await?;
            self.end().await?;
        }
        cluster.delete_topic(&copy).await
    }
}

/// Replacements of one topic share it, so that each ends the one before.
fn replacement_id(topic: &str) -> String {
    format!("{LOAD_PREFIX}{topic}:replace")
}

fn failure(topic: &str, error: TransactionError) -> ClientError {
    let cause = match error {
        TransactionError::Send(error) => return error.into(),
        TransactionError::Request(error) => return error,
        TransactionError::Fenced { .. } => {
            "the load was ended, because it had stalled or another client replaces the topic"
                .to_owned()
        }
        TransactionError::TimedOut { .. } => {
            "a load may take 15 minutes; split the file, or send it through a pipe".to_owned()
        }
        other => other.to_string(),
    };
    ClientError::refused(
        RequestSubject::topic(&topic),
        ErrorCode::InvalidTxnState,
        Some(&cause),
    )
}
