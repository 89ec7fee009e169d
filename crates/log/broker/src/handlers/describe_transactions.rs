//! DescribeTransactions (key 65).

use mainstem_access::Operation::Describe;
use mainstem_access::Resource;
use mainstem_coordinator::transaction::{
    TransactionDescription, TransactionInput, TransactionReply,
};
use mainstem_protocol::messages::describe_transactions_response::{TopicData, TransactionState};
use mainstem_protocol::messages::{DescribeTransactionsRequest, DescribeTransactionsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one transaction of the response, besides its partitions.
const ENTRY_BYTES: usize = 256;
/// Memory for one partition of the response.
const PARTITION_BYTES: usize = 64;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeTransactionsRequest,
) -> Staged<DescribeTransactionsResponse> {
    Staged::pending(async move {
        let mut response = DescribeTransactionsResponse::default();
        let may_describe = cx.access.to(Describe);
        for transactional_id in request.transactional_ids {
            let key = transactional_id.clone();
            cx.budget.pause();
            let input = move |id| TransactionInput::Describe {
                id,
                transactional_id: key,
            };
            let asked = match may_describe.transactional_id(&transactional_id) {
                Ok(()) => cx.node.transactions.ask(&transactional_id, input).await,
                Err(code) => Err(code),
            };
            let state = match asked {
                Ok(TransactionReply::Described(Ok(mut description))) => {
                    description
                        .partitions
                        .retain(|(topic, _)| may_describe.allows(Resource::topic(topic)));
                    let partitions = description.partitions.len().saturating_mul(PARTITION_BYTES);
                    if !cx.budget.take(ENTRY_BYTES.saturating_add(partitions)).await {
                        return response;
                    }
                    described(transactional_id, description)
                }
                Ok(TransactionReply::Described(Err(code))) | Err(code) => {
                    refused(transactional_id, code)
                }
                Ok(_) => refused(transactional_id, ErrorCode::UnknownServerError),
            };
            response.transaction_states.push(state);
        }
        response
    })
}

fn refused(transactional_id: Str, code: ErrorCode) -> TransactionState {
    TransactionState {
        error_code: code.code(),
        transactional_id,
        ..TransactionState::default()
    }
}

fn described(transactional_id: Str, description: TransactionDescription) -> TransactionState {
    let mut topics: Vec<TopicData> = Vec::new();
    // The partitions are sorted by topic.
    for (topic, partition) in description.partitions {
        match topics.last_mut().filter(|last| last.topic == topic) {
            Some(last) => last.partitions.push(partition),
            None => topics.push(TopicData {
                topic,
                partitions: vec![partition],
            }),
        }
    }
    TransactionState {
        error_code: ErrorCode::None.code(),
        transactional_id,
        transaction_state: Str::from_static(description.status.name()),
        transaction_timeout_ms: description.timeout_ms,
        transaction_start_time_ms: description.started_ms,
        producer_id: description.producer.id,
        producer_epoch: description.producer.epoch,
        topics,
    }
}
