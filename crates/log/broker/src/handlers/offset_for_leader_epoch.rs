//! OffsetForLeaderEpoch (key 23): the end offset of a leader epoch (KIP-101, KIP-320).

use mainstem_access::Operation::{ClusterAction, Describe};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use mainstem_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use mainstem_protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use crate::handlers::context::{RequestContext, Staged};

/// Memory for one partition of the response.
const ENTRY_BYTES: usize = 64;

pub(crate) async fn handle(
    cx: RequestContext,
    request: OffsetForLeaderEpochRequest,
) -> Staged<OffsetForLeaderEpochResponse> {
    Staged::pending(async move {
        let mut response = OffsetForLeaderEpochResponse::default();
        let may_describe = cx.access.to(Describe).or_cluster(ClusterAction);
        for topic in request.topics {
            let allowed = may_describe.topic(&topic.topic);
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for asked in topic.partitions {
                if !cx.budget.take(ENTRY_BYTES).await {
                    return response;
                }
                let (code, end) = match allowed.and_then(|()| find(&cx, &topic.topic, &asked)) {
                    Ok(end) => (ErrorCode::None, end),
                    Err(code) => (code, None),
                };
                let (leader_epoch, end_offset) = end.unwrap_or((-1, -1));
                partitions.push(EpochEndOffset {
                    error_code: code.code(),
                    partition: asked.partition,
                    leader_epoch,
                    end_offset,
                });
            }
            response.topics.push(OffsetForLeaderTopicResult {
                topic: topic.topic,
                partitions,
            });
        }
        response
    })
}

/// The requested leader epoch, or the last one before it, with its end offset.
fn find(
    cx: &RequestContext,
    topic: &str,
    asked: &OffsetForLeaderPartition,
) -> Result<Option<(i32, i64)>, ErrorCode> {
    let partition = cx.node.led(topic, asked.partition)?;
    partition.check_epoch(asked.current_leader_epoch)?;
    let end = partition.end_of_epoch(asked.leader_epoch);
    end.map_err(|error| error.code())
}
