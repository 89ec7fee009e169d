//! The transactional writer: records and consumer positions that are committed together or not at all.
//!
//! It uses the transactions of KIP-890 (`transaction.version` 2) where the cluster has them, and older ones elsewhere. Invariants: a
//! transaction is committed only if every record and position of it is acknowledged. A new one begins only after the outcome of the last one
//! is known.

mod abandoned;
mod end;
mod error;
mod offsets;
mod positions;
mod requests;
pub(crate) mod transaction_admin;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use mainstem_protocol::batch::BatchBuilder;
use mainstem_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use mainstem_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::cluster::coordinator::{Coordinator, KeyType};
use crate::cluster::retry;
use crate::connection::Terms;
use crate::connection::pool::Connections;
use crate::producer::Identity;
use crate::{ClientError, Cluster, Delivery, NewRecord, Producer, ProducerOptions};
use futures::future::BoxFuture;
use requests::{ask, is_fenced};

pub use abandoned::AbandonedTransactions;
pub use error::{TransactionError, TransactionOutcome};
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
/// If it is dropped with an open transaction, the transaction is aborted by the next claim, by [`AbandonedTransactions::abort`], or after its timeout.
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
    /// For each partition, a record of the last run that [`Self::append_all`] has added, and the records from that one on.
    last_runs: BTreeMap<(Str, i32), (Delivery, u64)>,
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
            let unknown = Identity { id: -1, epoch: -1 };
            Self::open(cluster, Str::from(id), options, unknown).await
        })
    }

    /// Continues on other connections, between two transactions. Unlike a claim, this fails if another writer has claimed the id.
    pub async fn move_to(&mut self, cluster: &Cluster) -> Result<(), TransactionError> {
        let moved = Self::open(cluster, self.id.clone(), self.options, self.identity);
        *self = match Box::pin(moved).await {
            Err(error) if is_fenced(error.code()) => return Err(self.fenced()),
            moved => moved?,
        };
        Ok(())
    }

    async fn open(
        cluster: &Cluster,
        id: Str,
        options: WriterOptions,
        previous: Identity,
    ) -> Result<Self, TransactionError> {
        let connections = cluster.transaction_connections();
        let key = (KeyType::Transaction, id.clone());
        let coordinator = Coordinator::new(cluster, Some(connections.clone()), key);
        let identity = claim(
            &coordinator,
            (&id, options.timeout),
            previous,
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
            producer: Producer::start(cluster, connections.clone(), producer_options, transaction),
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
            last_runs: BTreeMap::new(),
            failure: None,
            unknown: None,
            needs_epoch: false,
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
        self.last_runs.clear();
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
        self.add_partitions([(record.topic.clone(), partition)])
            .await?;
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
        let mut all = Vec::new();
        while let Some(first) = records.first() {
            self.begin().await?;
            all.push((first.topic, self.producer.route(&mut records).await?));
        }
        let runs = Vec::from_iter(all.iter().flat_map(|(topic, routed)| {
            let runs = routed.chunk_by(|one, other| one.0 == other.0);
            runs.map(|run| (((*topic).clone(), run[0].0), run))
        }));
        let places = Vec::from_iter(runs.iter().map(|(place, _)| place.clone()));
        self.add_partitions(places).await?;
        for (place, run) in runs {
            let mut last = None;
            let mut taken = |delivery, count| last = Some((delivery, count));
            self.producer.send_run(&place, run, &mut taken).await?;
            self.has_begun = true;
            self.last_runs.extend(last.map(|last| (place, last)));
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
        self.add_partitions([place.clone()]).await?;
        let sent = self.producer.send_batch(place, records).await?;
        self.has_begun = true;
        Ok(sent)
    }

    /// Tells the coordinator of an old transaction about the partitions that are new to it, in one request.
    async fn add_partitions(
        &mut self,
        places: impl IntoIterator<Item = (Str, i32)>,
    ) -> Result<(), TransactionError> {
        let is_new = |place: &_| !self.is_v2 && !self.known_partitions.contains(place);
        let new = places.into_iter().filter(is_new).collect::<BTreeSet<_>>();
        match new.is_empty() {
            true => Ok(()),
            false => self.register(Vec::from_iter(new)).await,
        }
    }

    /// `places` are sorted.
    fn register(&mut self, places: Vec<(Str, i32)>) -> BoxFuture<'_, Result<(), TransactionError>> {
        Box::pin(async move {
            self.has_begun = true;
            let topics = places.chunk_by(|one, other| one.0 == other.0);
            let topics = Vec::from_iter(topics.map(|places| AddPartitionsToTxnTopic {
                name: places[0].0.clone(),
                partitions: places.iter().map(|place| place.1).collect(),
            }));
            let request = |_| AddPartitionsToTxnRequest {
                v3_and_below_transactional_id: self.id.clone(),
                v3_and_below_producer_id: self.identity.id,
                v3_and_below_producer_epoch: self.identity.epoch,
                v3_and_below_topics: topics.clone(),
                ..AddPartitionsToTxnRequest::default()
            };
            let code = |response: &AddPartitionsToTxnResponse| {
                let topics = response.results_by_topic_v3_and_below.iter();
                let partitions = topics.flat_map(|topic| &topic.results_by_partition);
                let codes = partitions.map(|result| result.partition_error_code);
                // If one partition is refused, the others only report that they weren't attempted.
                let skipped = ErrorCode::OperationNotAttempted.code();
                codes
                    .max_by_key(|code| (*code != 0, *code != skipped))
                    .unwrap_or(0)
            };
            let deadline = self.cluster.deadline();
            let added = ask(&self.coordinator, Terms::default(), request, code, deadline).await;
            self.noticed(added)?;
            self.known_partitions.extend(places);
            Ok(())
        })
    }
}
