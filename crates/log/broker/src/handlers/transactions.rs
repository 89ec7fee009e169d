//! Steps that several handlers of transactions need.

use std::collections::BTreeMap;
use std::time::Duration;

use mainstem_coordinator::transaction::{
    PartitionsRequest, TopicPartition, TransactionInput, TransactionReply, TransactionVersion,
};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use mainstem_protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};

use crate::groups::coordinators::TRANSACTIONS_TOPIC;
use crate::handlers::context::RequestContext;
use crate::limits::VERIFICATION_WAIT;

/// The version of AddPartitionsToTxn between nodes. It is the first with TRANSACTION_ABORTABLE.
const BETWEEN_NODES: i16 = 5;

/// Clients that add partitions themselves retry when they like.
pub(super) const NO_WAIT: Duration = Duration::ZERO;

/// Clients before `since` don't know PRODUCER_FENCED. They treat INVALID_PRODUCER_EPOCH the same way.
pub(super) fn code_before(since: i16, version: i16, code: ErrorCode) -> ErrorCode {
    if version < since && code == ErrorCode::ProducerFenced {
        ErrorCode::InvalidProducerEpoch
    } else {
        code
    }
}

/// What the leader of a partition asks a transaction coordinator before the first records of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Inclusion {
    /// The client has added the partitions.
    Verify,
    /// The leader adds them (KIP-890). A coordinator on this node waits at most `wait` for the end of the previous transaction.
    Add { wait: Duration },
}

/// Makes sure that partitions are in a transaction, whichever node coordinates it. Returns a code for each.
pub(super) async fn include_partitions(
    cx: &RequestContext,
    request: PartitionsRequest,
    inclusion: Inclusion,
) -> Vec<ErrorCode> {
    let count = request.partitions.len();
    let deployment = &cx.node.deployment;
    if deployment.is_member()
        && let Some(index) = cx.node.transactions.index_of(&request.transactional_id)
        && let Some(coordinator) = deployment.elsewhere(TRANSACTIONS_TOPIC, index)
    {
        let sent = request_of(&request, inclusion);
        let called = deployment.call(coordinator, &sent, BETWEEN_NODES, VERIFICATION_WAIT);
        // The box keeps this large future out of every other request.
        return codes_of(
            Box::pin(called).await.unwrap_or_default(),
            &request.partitions,
        );
    }
    match inclusion {
        Inclusion::Verify => verify_partitions(cx, request).await,
        Inclusion::Add { wait } => {
            vec![add_partitions(cx, request, TransactionVersion::V2, wait).await; count]
        }
    }
}

fn request_of(request: &PartitionsRequest, inclusion: Inclusion) -> AddPartitionsToTxnRequest {
    let topics = request.partitions.chunk_by(|a, b| a.0 == b.0);
    let topics = topics.map(|partitions| AddPartitionsToTxnTopic {
        name: partitions[0].0.clone(),
        partitions: partitions.iter().map(|(_, index)| *index).collect(),
    });
    AddPartitionsToTxnRequest {
        transactions: vec![AddPartitionsToTxnTransaction {
            transactional_id: request.transactional_id.clone(),
            producer_id: request.producer.id,
            producer_epoch: request.producer.epoch,
            verify_only: matches!(inclusion, Inclusion::Verify),
            topics: topics.collect(),
        }],
        ..AddPartitionsToTxnRequest::default()
    }
}

/// A partition that the response lacks gets an error that clients retry.
fn codes_of(response: AddPartitionsToTxnResponse, partitions: &[TopicPartition]) -> Vec<ErrorCode> {
    let mut codes = BTreeMap::new();
    let results = response.results_by_transaction.into_iter();
    for topic in results.flat_map(|result| result.topic_results) {
        for partition in topic.results_by_partition {
            let code = ErrorCode::from_code(partition.partition_error_code);
            codes.insert((topic.name.clone(), partition.partition_index), code);
        }
    }
    let code = |partition| match codes.get(partition) {
        // The coordinator's image doesn't have a new topic yet.
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::OperationNotAttempted) | None => {
            ErrorCode::CoordinatorNotAvailable
        }
        Some(code) => *code,
    };
    partitions.iter().map(code).collect()
}

/// Adds partitions to a transaction that this node coordinates. Waits at most `wait` for the end of the previous one.
pub(super) async fn add_partitions(
    cx: &RequestContext,
    request: PartitionsRequest,
    version: TransactionVersion,
    wait: Duration,
) -> ErrorCode {
    let wait_ms = i64::try_from(wait.as_millis()).unwrap_or(i64::MAX);
    let transactional_id = request.transactional_id.clone();
    let asked = cx
        .node
        .transactions
        .ask(&transactional_id, move |id| {
            TransactionInput::AddPartitions {
                id,
                request,
                version,
                wait_ms,
            }
        })
        .await;
    match asked {
        Ok(TransactionReply::Added(code)) | Err(code) => code,
        Ok(_) => ErrorCode::UnknownServerError,
    }
}

/// Looks up partitions in a transaction that this node coordinates. Returns a code for each.
pub(super) async fn verify_partitions(
    cx: &RequestContext,
    request: PartitionsRequest,
) -> Vec<ErrorCode> {
    let count = request.partitions.len();
    let transactional_id = request.transactional_id.clone();
    let asked = cx
        .node
        .transactions
        .ask(&transactional_id, move |id| {
            TransactionInput::VerifyPartitions { id, request }
        })
        .await;
    match asked {
        Ok(TransactionReply::Verified(codes)) => codes,
        other => vec![other.err().unwrap_or(ErrorCode::UnknownServerError); count],
    }
}
