//! WriteTxnMarkers (key 27): ends transactions in partitions that this node leads.
//!
//! Transaction coordinators of other nodes send this request. Administrators do, too, to end a transaction that no coordinator knows.

use std::pin::Pin;
use std::time::Duration;

use mainstem_access::Operation::{Alter, ClusterAction};
use mainstem_metadata::AUDIT_TOPIC;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::write_txn_markers_request::WritableTxnMarker;
use mainstem_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use mainstem_protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use tokio::time::Instant;

use crate::groups::coordinators::OFFSETS_TOPIC;
use crate::handlers::context::{RequestContext, Staged};
use crate::replica::partition::{DECIDED_PREFIX, Marker};

/// Memory for one entry of the response, and for the wait until its marker is committed.
const ENTRY_BYTES: usize = 128;

/// Completes when a marker is committed.
type Commit = Pin<Box<dyn Future<Output = Result<(), ErrorCode>> + Send>>;

pub(crate) async fn handle(
    cx: RequestContext,
    request: WriteTxnMarkersRequest,
) -> Staged<WriteTxnMarkersResponse> {
    Staged::pending(async move {
        let allowed = cx.access.to(ClusterAction).or_cluster(Alter).cluster();
        // Append every marker before the first wait, so that they share a sync.
        let mut appended = Vec::new();
        for marker in &request.markers {
            for topic in &marker.topics {
                for index in &topic.partition_indexes {
                    if !cx.budget.take(ENTRY_BYTES).await {
                        return WriteTxnMarkersResponse::default();
                    }
                    appended.push(allowed.and_then(|()| append(&cx, marker, &topic.name, *index)));
                }
            }
        }
        let timeout = cx.node.config.properties.number("request.timeout.ms");
        let timeout = Duration::from_millis(u64::try_from(timeout).unwrap_or(0));
        let deadline = Instant::now() + timeout;
        cx.budget.pause();
        let mut codes = Vec::with_capacity(appended.len());
        for appended in appended {
            codes.push(committed(appended, deadline).await);
        }
        respond(request, codes)
    })
}

fn append(
    cx: &RequestContext,
    entry: &WritableTxnMarker,
    topic: &str,
    index: i32,
) -> Result<Commit, ErrorCode> {
    let partition = cx.node.led(topic, index)?;
    if topic == AUDIT_TOPIC {
        return Err(ErrorCode::InvalidTopicException);
    }
    if entry.producer_id < 0 || entry.producer_epoch < 0 || entry.transaction_version < 0 {
        // No transaction has these. Apache Kafka fails with the same code.
        return Err(ErrorCode::UnknownServerError);
    }
    let marker = Marker {
        producer_id: entry.producer_id,
        producer_epoch: entry.producer_epoch,
        coordinator_epoch: entry.coordinator_epoch,
        is_commit: entry.transaction_result,
        transaction_version: entry.transaction_version,
        decided_ms: (entry.topics.first())
            .and_then(|it| it.name.strip_prefix(DECIDED_PREFIX)?.parse().ok()),
    };
    if topic == OFFSETS_TOPIC {
        return Ok(Box::pin(cx.node.groups.write_marker(index, &marker)));
    }
    if !cx.listener.is_cluster() {
        partition.check_open().map_err(|error| error.code())?;
    }
    let offset = partition.append_marker(&marker);
    let offset = offset.map_err(|error| error.code())?;
    Ok(Box::pin(partition.committed(offset, cx.core)))
}

/// Waits until a marker is committed.
async fn committed(appended: Result<Commit, ErrorCode>, deadline: Instant) -> ErrorCode {
    let commit = match appended {
        Ok(commit) => commit,
        Err(code) => return code,
    };
    match tokio::time::timeout_at(deadline, commit).await {
        Ok(committed) => committed.err().unwrap_or(ErrorCode::None),
        Err(_) => ErrorCode::RequestTimedOut,
    }
}

/// Builds the response from one code for each partition, in the order of the request.
fn respond(request: WriteTxnMarkersRequest, codes: Vec<ErrorCode>) -> WriteTxnMarkersResponse {
    let mut codes = codes.into_iter();
    let mut result = |partition_index| WritableTxnMarkerPartitionResult {
        partition_index,
        error_code: codes.next().unwrap_or(ErrorCode::UnknownServerError).code(),
    };
    let mut markers = Vec::with_capacity(request.markers.len());
    for marker in request.markers {
        let mut topics = Vec::with_capacity(marker.topics.len());
        for topic in marker.topics {
            let partitions = topic.partition_indexes.into_iter().map(&mut result);
            topics.push(WritableTxnMarkerTopicResult {
                name: topic.name,
                partitions: partitions.collect(),
            });
        }
        markers.push(WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics,
        });
    }
    WriteTxnMarkersResponse { markers }
}
