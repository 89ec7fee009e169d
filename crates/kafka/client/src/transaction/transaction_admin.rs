//! Administration of transactions: list and describe them, find the producers of a partition, and end transactions by force.
//!
//! Invariant: if a coordinator or leader has moved, the request is retried until its timeout.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use mainstem_protocol::messages::describe_producers_request::TopicRequest;
use mainstem_protocol::messages::describe_producers_response::ProducerState;
use mainstem_protocol::messages::describe_transactions_response::TransactionState;
use mainstem_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use mainstem_protocol::messages::{
    DescribeProducersRequest, DescribeTransactionsRequest, DescribeTransactionsResponse,
    ListTransactionsRequest, WriteTxnMarkersRequest,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::admin::check;
use crate::cluster::coordinator::{Coordinator, KeyType};
use crate::cluster::retry;
use crate::connection::Terms;
use crate::error::RequestSubject;
use crate::producer::Identity;
use crate::transaction::claim;
use crate::{ClientError, Cluster};

/// The transaction timeout of the identity that replaces a fenced producer's. Nobody uses it, and brokers accept every value above 0.
const FENCING_TIMEOUT: Duration = Duration::from_millis(1);

/// Which transactions to list. The default is all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransactionFilter {
    /// Only these states, such as `Ongoing`.
    pub states: Vec<String>,
    /// Only the transactional ids of these producers.
    pub producer_ids: Vec<i64>,
    /// Only transactions that have been running for longer. Needs Apache Kafka 3.8.
    pub longer_than_ms: Option<i64>,
    /// Only transactional ids that match this regular expression as a whole. Needs Apache Kafka 4.1.
    pub pattern: Option<String>,
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionListing {
    /// The transactional id.
    pub id: String,
    /// Its producer id.
    pub producer_id: i64,
    /// State of its latest transaction, such as `Ongoing` or `CompleteCommit`.
    pub state: String,
    /// The coordinator's address.
    pub coordinator: String,
}

/// A transactional id and its latest transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionDetail {
    /// The transactional id.
    pub id: String,
    /// The coordinator's address.
    pub coordinator: String,
    /// State of the latest transaction.
    pub state: String,
    /// Its producer id.
    pub producer_id: i64,
    /// The producer epoch. Producers with older epochs are fenced.
    pub producer_epoch: i16,
    /// The coordinator aborts a transaction that takes longer.
    pub timeout_ms: i32,
    /// When the transaction began.
    pub start_ms: Option<i64>,
    /// The partitions that take part and have no marker yet.
    pub partitions: Vec<(String, i32)>,
}

/// A producer that has written to a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProducerDetail {
    /// Its producer id.
    pub id: i64,
    /// Its latest epoch.
    pub epoch: i32,
    /// Epoch of the coordinator that wrote its last marker.
    pub coordinator_epoch: Option<i32>,
    /// Timestamp of its last batch.
    pub last_timestamp: i64,
    /// The sequence of its last record.
    pub last_sequence: i32,
    /// First offset of its open transaction.
    pub open_since: Option<i64>,
}

fn detail(coordinator: String, found: TransactionState) -> TransactionDetail {
    let topics = found.topics.into_iter();
    let partitions = topics.flat_map(|topic| {
        let name = topic.topic.to_string();
        let partitions = topic.partitions.into_iter();
        partitions.map(move |partition| (name.clone(), partition))
    });
    TransactionDetail {
        id: found.transactional_id.to_string(),
        coordinator,
        state: found.transaction_state.to_string(),
        producer_id: found.producer_id,
        producer_epoch: found.producer_epoch,
        timeout_ms: found.transaction_timeout_ms,
        start_ms: Some(found.transaction_start_time_ms).filter(|start| *start >= 0),
        partitions: partitions.collect(),
    }
}

impl From<ProducerState> for ProducerDetail {
    fn from(found: ProducerState) -> Self {
        Self {
            id: found.producer_id,
            epoch: found.producer_epoch,
            coordinator_epoch: Some(found.coordinator_epoch).filter(|epoch| *epoch >= 0),
            last_timestamp: found.last_timestamp,
            last_sequence: found.last_sequence,
            open_since: Some(found.current_txn_start_offset).filter(|offset| *offset >= 0),
        }
    }
}

impl Cluster {
    /// Lists transactional ids. Asks every broker, because each knows only those that it coordinates.
    pub async fn transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>, ClientError> {
        let request = ListTransactionsRequest {
            state_filters: filter.states.iter().map(Str::from).collect(),
            producer_id_filters: filter.producer_ids.clone(),
            duration_filter: filter.longer_than_ms.unwrap_or(-1),
            transactional_id_pattern: filter.pattern.as_ref().map(Str::from),
        };
        let attempt = || async {
            let mut found = Vec::new();
            for broker in self.broker_ids().await? {
                let address = self.address(broker)?;
                let response = self.ask_broker(broker, request.clone()).await?;
                check("transactions", response.error_code, None)?;
                let states = response.transaction_states.into_iter();
                found.extend(states.map(|state| TransactionListing {
                    id: state.transactional_id.to_string(),
                    producer_id: state.producer_id,
                    state: state.transaction_state.to_string(),
                    coordinator: address.clone(),
                }));
            }
            // An id that moves between two requests is listed twice.
            let mut ids = HashSet::new();
            found.retain(|listing: &TransactionListing| ids.insert(listing.id.clone()));
            Ok(found)
        };
        retry(self.deadline(), attempt).await
    }

    /// The coordinator of a transactional id, for quick requests.
    fn transactional_id(&self, id: &str) -> Coordinator {
        Coordinator::new(self, None, (KeyType::Transaction, Str::from(id)))
    }

    /// A transactional id with its latest transaction; `None` if it doesn't exist.
    pub async fn describe_transaction(
        &self,
        id: &str,
    ) -> Result<Option<TransactionDetail>, ClientError> {
        let coordinator = self.transactional_id(id);
        let request = |_| DescribeTransactionsRequest {
            transactional_ids: vec![Str::from(id)],
        };
        let code = |response: &DescribeTransactionsResponse| {
            let state = response.transaction_states.first();
            state.map_or(0, |state| state.error_code)
        };
        let attempt = || async {
            let address = coordinator.connection().await?.address;
            let response = coordinator.ask(Terms::default(), request, code).await?;
            let state = response.transaction_states.into_iter().next();
            Ok(state.map(|state| detail(address.to_string(), state)))
        };
        match retry(self.deadline(), attempt).await {
            Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => Ok(None),
            described => described,
        }
    }

    /// Fences the producer of a transactional id, and aborts its open transaction. Returns once the abort is complete. If the id doesn't
    /// exist, this creates it.
    pub async fn fence_producer(&self, id: &str) -> Result<(), ClientError> {
        let coordinator = self.transactional_id(id);
        // Without a producer id, the coordinator accepts the claim whoever owns the transactional id.
        let anybody = Identity { id: -1, epoch: -1 };
        let wanted = (&Str::from(id), FENCING_TIMEOUT);
        claim(&coordinator, wanted, anybody, self.deadline()).await?;
        Ok(())
    }

    /// The producers that the leaders of these partitions remember.
    pub async fn producers(
        &self,
        places: &[(Str, i32)],
    ) -> Result<BTreeMap<(Str, i32), Vec<ProducerDetail>>, ClientError> {
        let attempt = || async {
            let found = self.find_producers(places).await;
            found.inspect_err(|_| places.iter().for_each(|(topic, _)| self.forget(topic)))
        };
        retry(self.deadline(), attempt).await
    }

    async fn find_producers(
        &self,
        places: &[(Str, i32)],
    ) -> Result<BTreeMap<(Str, i32), Vec<ProducerDetail>>, ClientError> {
        let mut by_leader: BTreeMap<i32, BTreeMap<Str, Vec<i32>>> = BTreeMap::new();
        for (topic, partition) in places {
            let leader = self.leader(topic, *partition).await?;
            let topics = by_leader.entry(leader).or_default();
            topics.entry(topic.clone()).or_default().push(*partition);
        }
        let mut producers = BTreeMap::new();
        for (leader, topics) in by_leader {
            let topics = topics
                .into_iter()
                .map(|(name, partition_indexes)| TopicRequest {
                    name,
                    partition_indexes,
                });
            let request = DescribeProducersRequest {
                topics: topics.collect(),
            };
            let response = self.ask_broker(leader, request).await?;
            for topic in response.topics {
                let name = topic.name.detached();
                for found in topic.partitions {
                    let what = RequestSubject::partition(&name, found.partition_index);
                    check(&what, found.error_code, found.error_message.as_ref())?;
                    let of_partition = found.active_producers.into_iter();
                    let place = (name.clone(), found.partition_index);
                    producers.insert(place, of_partition.map(ProducerDetail::from).collect());
                }
            }
        }
        Ok(producers)
    }

    /// Ends the producer's open transaction in one partition, with an abort marker. Use it only if no coordinator knows the transaction:
    /// otherwise other partitions may commit it.
    pub async fn write_abort_marker(
        &self,
        (topic, partition): &(Str, i32),
        producer: &ProducerDetail,
    ) -> Result<(), ClientError> {
        let what = RequestSubject::partition(&topic, partition);
        let invalid = |_| ClientError::refused(&what, ErrorCode::InvalidProducerEpoch, None);
        let marker = WritableTxnMarker {
            producer_id: producer.id,
            producer_epoch: i16::try_from(producer.epoch).map_err(invalid)?,
            transaction_result: false,
            // Without an earlier marker, the partition accepts any coordinator epoch.
            coordinator_epoch: producer.coordinator_epoch.unwrap_or(0),
            topics: vec![WritableTxnMarkerTopic {
                name: topic.clone(),
                partition_indexes: vec![*partition],
            }],
            ..WritableTxnMarker::default()
        };
        let request = |_| WriteTxnMarkersRequest {
            markers: vec![marker.clone()],
        };
        let attempt = || async {
            let response = self.ask_leader(topic, *partition, request).await?;
            let markers = response.markers.into_iter();
            let topics = markers.flat_map(|marker| marker.topics);
            let mut results = topics.flat_map(|topic| topic.partitions);
            let code = results.next().map(|result| result.error_code);
            let code = code.unwrap_or(ErrorCode::UnknownServerError.code());
            check(&what, code, None).inspect_err(|_| self.forget(topic))
        };
        retry(self.deadline(), attempt).await
    }
}
