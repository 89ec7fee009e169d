//! Steps that several handlers of transactions need.

use std::time::Duration;

use mainstem_coordinator::transaction::{
    PartitionsRequest, TransactionInput, TransactionReply, TransactionVersion,
};
use mainstem_protocol::ErrorCode;

use crate::context::RequestContext;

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

/// Adds partitions to a transaction. Waits at most `wait` for the end of the previous one.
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

/// Looks up partitions in a transaction. Returns a code for each.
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
