//! The transactional writer: records and consumer positions that are committed together or not at all.
//!
//! It uses the transactions of KIP-890 (`transaction.version` 2) where the cluster has them, and older ones elsewhere. Invariants: a
//! transaction is committed only if every record and position of it is acknowledged. A new one begins only after the outcome of the last one
//! is known.

mod abandoned;
mod end;
mod error;
mod positions;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_protocol::Str;
use mainstem_protocol::batch::BatchBuilder;
use mainstem_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use mainstem_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use crate::cluster::retry;
use crate::connection::Terms;
use crate::coordinator::{Coordinator, KeyType};
use crate::pool::Connections;
use crate::producer::Identity;
use crate::{ClientError, Cluster, Delivery, NewRecord, Producer, ProducerOptions};
use futures::future::BoxFuture;
use requests::{ask, is_fenced};

pub use abandoned::Abandoned;
pub use error::{Outcome, TransactionError};
pub(crate) use requests::claim;

/// How to write transactions.
#[derive(Clone, Copy, Debug)]
pub struct WriterOptions {
    /// The cluster aborts a transaction that is open for longer.
    pub timeout: Duration,
    /// How to send records. Acknowledgement and idempotence are always on.
    pub producer: ProducerOptions,
}

impl Default for WriterOptions {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(60),
            producer: ProducerOptions::default(),
        }
    }
}

/// Where a writer stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Idle,
    Open,
    /// The transaction was, or is to be, committed or aborted. `in_doubt` is true if the cluster may have done so.
    Ending {
        commit: bool,
        in_doubt: bool,
    },
    Fenced,
}

/// The only writer with its transactional id.
///
/// If it is dropped with an open transaction, the transaction is aborted by the next claim, by [`Abandoned::abort`], or after its timeout.
#[derive(Debug)]
pub struct TransactionalWriter {
    id: Str,
    cluster: Cluster,
    options: WriterOptions,
    connections: Arc<Connections>,
    coordinator: Coordinator,
    /// The coordinators of the groups whose positions were added.
    groups: BTreeMap<Str, Coordinator>,
    producer: Producer,
    identity: Identity,
    /// Transactions as KIP-890 defines them.
    is_v2: bool,
    phase: Phase,
    /// False as long as the cluster can't know of the open transaction.
    has_begun: bool,
    /// When the last transaction began. The coordinator starts its timeout later than this.
    began_at: Instant,
    /// Partitions and groups that the coordinator knows. Needed for old transactions only.
    known_partitions: BTreeSet<(Str, i32)>,
    known_groups: BTreeSet<Str>,
    /// Why the transaction must be aborted, apart from what the producer reports.
    failure: Option<TransactionError>,
    /// Why the outcome of the last commit stays unknown, after another writer has claimed the id.
    unknown: Option<ClientError>,
    /// After a failure, an old transaction needs a new epoch, because the sequences have a gap.
    needs_epoch: bool,
}

impl Drop for TransactionalWriter {
    /// Nobody can commit the records that are left. Sent later, they would only hold back readers.
    fn drop(&mut self) {
        self.producer.discard();
        abandoned::note(self);
    }
}

impl TransactionalWriter {
    /// Claims a transactional id: fences its previous owner, and aborts that owner's open transaction.
    pub fn claim<'a>(
        cluster: &'a Cluster,
        id: &'a str,
        options: WriterOptions,
    ) -> BoxFuture<'a, Result<Self, TransactionError>> {
        Box::pin(async move {
            let id = Str::from(id);
            let connections = cluster.transaction_connections();
            let key = (KeyType::Transaction, id.clone());
            let coordinator = Coordinator::new(cluster, Some(connections.clone()), key);
            let unknown = Identity { id: -1, epoch: -1 };
            let identity = claim(
                &coordinator,
                (&id, options.timeout),
                unknown,
                cluster.deadline(),
            );
            let identity = identity.await?;
            let connection = retry(cluster.deadline(), || coordinator.connection()).await?;
            let is_v2 = connection.has_transactions_v2();
            let producer_options = ProducerOptions {
                acks: -1,
                idempotent: true,
                ..options.producer
            };
            // The version of Produce decides which kind of transaction it belongs to.
            let up_to = if is_v2 { i16::MAX } else { 11 };
            let transaction = Some((id.clone(), up_to));
            Ok(Self {
                producer: Producer::start(
                    cluster,
                    connections.clone(),
                    producer_options,
                    transaction,
                ),
                connections,
                id,
                cluster: cluster.clone(),
                options,
                coordinator,
                groups: BTreeMap::new(),
                identity,
                is_v2,
                phase: Phase::Idle,
                has_begun: false,
                began_at: Instant::now(),
                known_partitions: BTreeSet::new(),
                known_groups: BTreeSet::new(),
                failure: None,
                unknown: None,
                needs_epoch: false,
            })
        })
    }

    /// The transactional id.
    pub fn id(&self) -> &str {
        &self.id
    }

    fn fenced(&self) -> TransactionError {
        TransactionError::Fenced {
            id: self.id.clone(),
        }
    }

    /// Begins a transaction, unless one is open.
    async fn begin(&mut self) -> Result<(), TransactionError> {
        match self.phase {
            Phase::Open => return Ok(()),
            Phase::Fenced => return Err(self.fenced()),
            Phase::Ending { commit: true, .. } => {
                let id = self.id.clone();
                return Err(TransactionError::Unresolved { id });
            }
            Phase::Ending { commit: false, .. } => self.abort().await?,
            Phase::Idle => {}
        }
        if self.needs_epoch {
            let (id, timeout) = (&self.id, self.options.timeout);
            let deadline = self.cluster.deadline();
            let claimed = claim(&self.coordinator, (id, timeout), self.identity, deadline).await;
            self.identity = self.noticed(claimed)?;
            self.needs_epoch = false;
        }
        self.producer.begin(self.identity);
        self.known_partitions.clear();
        self.known_groups.clear();
        self.has_begun = false;
        self.began_at = Instant::now();
        self.failure = None;
        self.phase = Phase::Open;
        Ok(())
    }

    /// Remembers that another writer has claimed the id.
    fn noticed<T>(&mut self, result: Result<T, ClientError>) -> Result<T, TransactionError> {
        result.map_err(|error| match is_fenced(error.code()) {
            true => {
                self.phase = Phase::Fenced;
                self.fenced()
            }
            false => error.into(),
        })
    }

    /// Adds a record to the transaction. The first one begins it. `commit` waits until all are stored, so the delivery may be dropped.
    ///
    /// If this fails, the record isn't part of the transaction, and the caller may still commit the others.
    ///
    /// Cancel-safe: if the caller stops waiting, the record isn't part of the transaction.
    pub async fn append(&mut self, record: NewRecord<'_>) -> Result<Delivery, TransactionError> {
        self.begin().await?;
        let partition = self.producer.partition(&record).await?;
        if !self.is_v2 {
            self.add_partition(record.topic, partition).await?;
        }
        let partition = Some(partition);
        let sent = self
            .producer
            .send(NewRecord {
                partition,
                ..record
            })
            .await?;
        self.has_begun = true;
        Ok(sent)
    }

    /// Like [`Self::append`] for each record, at a fraction of the cost. If this fails or is cancelled, any of them may be part of the transaction.
    pub async fn append_all(
        &mut self,
        mut records: &[NewRecord<'_>],
    ) -> Result<(), TransactionError> {
        while let Some(first) = records.first() {
            self.begin().await?;
            let routed = self.producer.route(&mut records).await?;
            let mut rest = routed.as_slice();
            while let Some(&(partition, _)) = rest.first() {
                let run;
                (run, rest) = rest.split_at(rest.partition_point(|next| next.0 == partition));
                if !self.is_v2 {
                    self.add_partition(first.topic, partition).await?;
                }
                self.producer
                    .send_run(&(first.topic.clone(), partition), run, &mut |_, _| ())
                    .await?;
                self.has_begun = true;
            }
        }
        Ok(())
    }

    /// Like [`Producer::send_batch`], as a part of the transaction.
    pub async fn append_batch(
        &mut self,
        place: &(Str, i32),
        records: BatchBuilder,
    ) -> Result<Delivery, TransactionError> {
        self.begin().await?;
        if !self.is_v2 {
            self.add_partition(&place.0, place.1).await?;
        }
        let sent = self.producer.send_batch(place, records).await?;
        self.has_begun = true;
        Ok(sent)
    }

    /// Tells the coordinator of an old transaction about a partition.
    fn add_partition<'a>(
        &'a mut self,
        topic: &'a Str,
        partition: i32,
    ) -> BoxFuture<'a, Result<(), TransactionError>> {
        Box::pin(async move {
            let place = (topic.clone(), partition);
            if self.known_partitions.contains(&place) {
                return Ok(());
            }
            self.has_begun = true;
            let request = |_| AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: self.id.clone(),
                v3_and_below_producer_id: self.identity.id,
                v3_and_below_producer_epoch: self.identity.epoch,
                v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                    name: topic.clone(),
                    partitions: vec![partition],
                }],
                ..AddPartitionsToTxnRequest::default()
            };
            let code = |response: &AddPartitionsToTxnResponse| {
                let topics = response.results_by_topic_v3_and_below.iter();
                let mut partitions = topics.flat_map(|topic| &topic.results_by_partition);
                partitions
                    .next()
                    .map_or(0, |result| result.partition_error_code)
            };
            let deadline = self.cluster.deadline();
            let added = ask(&self.coordinator, Terms::default(), request, code, deadline).await;
            self.noticed(added)?;
            self.known_partitions.insert(place);
            Ok(())
        })
    }
}
