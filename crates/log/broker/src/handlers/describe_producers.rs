//! DescribeProducers (key 61): the state that a partition has about its producers (KIP-664).

use mainstem_access::Operation::Read;
use mainstem_metadata::control::check_topic_name;
use mainstem_protocol::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use mainstem_protocol::messages::{DescribeProducersRequest, DescribeProducersResponse};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_storage::ProducerEntry;

use crate::deployment::partition_state;
use crate::guard::authorization::{Check, denial_message};
use crate::handlers::context::{RequestContext, Staged};

/// Memory for one partition of the response, and for each of its producers.
const ENTRY_BYTES: usize = 256;
const PRODUCER_BYTES: usize = 128;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DescribeProducersRequest,
) -> Staged<DescribeProducersResponse> {
    Staged::pending(async move {
        let image = cx.node.metadata.load_full();
        let mut response = DescribeProducersResponse::default();
        let may_read = cx.access.to(Read);
        for topic in request.topics {
            let is_known = image.topic(&topic.name).is_some();
            let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
            for index in topic.partition_indexes {
                let described = partition(&cx, may_read, &topic.name, is_known, index);
                let bytes = described.active_producers.len() * PRODUCER_BYTES;
                if !cx.budget.take(ENTRY_BYTES + bytes).await {
                    return response;
                }
                partitions.push(described);
            }
            response.topics.push(TopicResponse {
                name: topic.name,
                partitions,
            });
        }
        response
    })
}

fn partition(
    cx: &RequestContext,
    may_read: Check<'_>,
    topic: &str,
    is_known: bool,
    index: i32,
) -> PartitionResponse {
    let refused = |code: ErrorCode, message: Option<&str>| PartitionResponse {
        partition_index: index,
        error_code: code.code(),
        error_message: message.map(Str::from),
        ..PartitionResponse::default()
    };
    if let Err(error) = check_topic_name(topic) {
        return refused(ErrorCode::InvalidTopicException, Some(&error.to_string()));
    }
    if let Err(code) = may_read.topic(topic) {
        return refused(code, denial_message(code).as_deref());
    }
    // Followers respond too, as in Apache Kafka.
    let Some(partition) = cx.node.partitions.by_name(topic, index) else {
        if is_elsewhere(cx, topic, index) {
            return refused(ErrorCode::NotLeaderOrFollower, None);
        }
        let what = "This server does not host this topic-partition.";
        return refused(
            ErrorCode::UnknownTopicOrPartition,
            (!is_known).then_some(what),
        );
    };
    match partition.producers(state) {
        Ok(active_producers) => PartitionResponse {
            partition_index: index,
            active_producers,
            error_message: None,
            ..PartitionResponse::default()
        },
        Err(error) => refused(error.code(), Some(&error.to_string())),
    }
}

/// Whether the partition exists, although a member has no replica of it.
pub(super) fn is_elsewhere(cx: &RequestContext, topic: &str, index: i32) -> bool {
    cx.node.deployment.is_member()
        && partition_state(&cx.node.metadata.load(), topic, index).is_some()
}

fn state(producer_id: i64, entry: &ProducerEntry) -> ProducerState {
    ProducerState {
        producer_id,
        producer_epoch: i32::from(entry.epoch),
        last_sequence: entry.batches.back().map_or(-1, |batch| batch.last_sequence),
        last_timestamp: entry.last_timestamp,
        coordinator_epoch: entry.coordinator_epoch,
        current_txn_start_offset: entry.open_transaction.unwrap_or(-1),
    }
}
