//! DeleteRecords (key 21): moves the log start offset. The checkpoint is written before the response, so the change survives a crash.
//! In a cluster, the response also waits until every active follower has stored the new offset.

use std::time::Duration;

use mainstem_access::Operation::Delete;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::delete_records_request::DeleteRecordsPartition;
use mainstem_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use mainstem_protocol::messages::{DeleteRecordsRequest, DeleteRecordsResponse};

use mainstem_access::AuditAction;
use mainstem_metadata::is_internal;
use tokio::time::Instant;

use crate::handlers::context::{RequestContext, Staged};
use crate::replica::partition::Leadership;
use crate::runtime::tasks::spawn_blocking;
use crate::tasks::backup::trim;

/// Memory for one entry of the response, as a value and as bytes.
const ENTRY_BYTES: usize = 64;

pub(crate) async fn handle(
    cx: RequestContext,
    request: DeleteRecordsRequest,
) -> Staged<DeleteRecordsResponse> {
    Staged::pending(async move {
        let timeout = u64::try_from(request.timeout_ms).unwrap_or(0);
        let deadline = Instant::now() + Duration::from_millis(timeout);
        let mut topics = Vec::with_capacity(request.topics.len());
        let may_delete = cx.access.to(Delete);
        let mut has_allowed = false;
        let mut moved = Vec::new();
        for topic in request.topics {
            let allowed = may_delete.topic(&topic.name);
            has_allowed |= allowed.is_ok();
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for asked in topic.partitions {
                if !cx.budget.take(ENTRY_BYTES).await {
                    return DeleteRecordsResponse::default();
                }
                let deleted = match allowed {
                    Ok(()) => delete(&cx, &topic.name, &asked, deadline).await,
                    Err(code) => Err(code),
                };
                let (low_watermark, code) = match deleted {
                    Ok((partition, start)) => {
                        moved.push((topics.len(), partitions.len(), partition));
                        (start, ErrorCode::None)
                    }
                    Err(code) => (-1, code),
                };
                partitions.push(DeleteRecordsPartitionResult {
                    partition_index: asked.partition_index,
                    low_watermark,
                    error_code: code.code(),
                });
            }
            topics.push(DeleteRecordsTopicResult {
                name: topic.name,
                partitions,
            });
        }
        let logs = Vec::from_iter(moved.iter().map(|(_, _, partition)| partition));
        if has_allowed && let Err(error) = checkpoint(&cx, &logs).await {
            tracing::error!(%error, "can't store the new log start offsets");
            for result in topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                result.error_code = ErrorCode::KafkaStorageError.code();
            }
        }
        cx.budget.pause();
        for (topic_at, partition_at, partition) in moved {
            wait_for_followers(
                &cx,
                &partition,
                &mut topics[topic_at].partitions[partition_at],
                deadline,
            )
            .await;
        }
        DeleteRecordsResponse {
            topics,
            ..DeleteRecordsResponse::default()
        }
    })
}

async fn wait_for_followers(
    cx: &RequestContext,
    partition: &Leadership,
    result: &mut DeleteRecordsPartitionResult,
    deadline: Instant,
) {
    let deleted = partition.deleted_by_followers(result.low_watermark, &cx.node.metadata);
    let code = match tokio::time::timeout_at(deadline, deleted).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.code(),
        Err(_) => ErrorCode::RequestTimedOut,
    };
    (result.low_watermark, result.error_code) = (-1, code.code());
}

async fn checkpoint(cx: &RequestContext, moved: &[&Leadership]) -> std::io::Result<()> {
    for partition in moved {
        partition
            .start_storable()
            .await
            .map_err(std::io::Error::other)?;
    }
    // This writes and syncs files, which would block the core.
    let node = cx.node.clone();
    let written = spawn_blocking(move || node.checkpoint()).await;
    written.map_err(std::io::Error::other).flatten()
}

/// Moves the log start offset of a partition, and returns the new one. Records that were acknowledged with acks = 1 may not be committed yet, so this
/// waits for them.
async fn delete(
    cx: &RequestContext,
    topic: &str,
    asked: &DeleteRecordsPartition,
    deadline: Instant,
) -> Result<(Leadership, i64), ErrorCode> {
    let partition = cx.node.led(topic, asked.partition_index)?;
    if is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    partition.check_deletion().map_err(|error| error.code())?;
    let log_end = partition.offsets().map_err(|error| error.code())?.log_end;
    let upto = match asked.offset {
        -1 => log_end,
        offset => offset.min(log_end),
    };
    cx.budget.pause();
    tokio::time::timeout_at(deadline, partition.committed(upto, cx.core))
        .await
        .map_err(|_| ErrorCode::RequestTimedOut)??;
    let before = partition.offsets().map_err(|error| error.code())?.log_start;
    let offset = if asked.offset == -1 {
        upto
    } else {
        asked.offset
    };
    if partition.tier_head().is_some() && (before + 1..=upto).contains(&offset) {
        let trimmed =
            tokio::time::timeout_at(deadline, Box::pin(trim(&cx.node, partition.id(), offset)))
                .await;
        trimmed.map_err(|_| ErrorCode::RequestTimedOut)??;
    }
    let after = partition
        .delete_records(offset)
        .map_err(|error| error.code())?;
    if let Some(auditor) = cx.auditor().filter(|_| after != before) {
        auditor.record(AuditAction::Changed {
            what: "records.delete",
            name: format!("{topic}-{}", asked.partition_index),
            before: Some(before.to_string()),
            after: Some(after.to_string()),
        });
    }
    Ok((partition, after))
}
