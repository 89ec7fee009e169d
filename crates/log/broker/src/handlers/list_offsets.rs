//! ListOffsets (key 2): the first offset, the last offset, or an offset by time.
//!
//! The end of a log is returned only after everything that was appended before the request is committed. So a client finds its records even if they
//! were acknowledged with acks = 1. In a cluster that wait is short, because a follower may be dead.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use mainstem_access::Operation::Describe;
use mainstem_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use mainstem_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use mainstem_protocol::messages::{ListOffsetsRequest, ListOffsetsResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::handlers::context::{RequestContext, Staged};
use crate::limits::LIST_OFFSETS_WAIT;
use crate::replica::partition::{Isolation, Leadership};

/// Timestamps with a special meaning.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Memory for one partition of the response.
const ENTRY_BYTES: usize = 128;

/// The first version whose clients know OFFSET_NOT_AVAILABLE.
const KNOWS_NOT_AVAILABLE: i16 = 5;

/// What applies to every partition of a request.
#[derive(Clone, Copy)]
struct Reader {
    isolation: Isolation,
    /// A follower gets the log end.
    is_replica: bool,
    /// When a member of a cluster stops waiting for commits.
    deadline: tokio::time::Instant,
}

/// The first version that supports a timestamp.
fn first_version(timestamp: i64) -> i16 {
    match timestamp {
        LATEST | EARLIEST | 0.. => 0,
        MAX_TIMESTAMP => 7,
        EARLIEST_LOCAL => 8,
        LATEST_TIERED => 9,
        EARLIEST_PENDING_UPLOAD => 11,
        _ => i16::MAX,
    }
}

/// The partitions of a request without duplicates, grouped by topic, as in Apache Kafka's response. A partition that is listed more than once is
/// rejected, so it has `None`.
type Asked = Vec<(Str, Vec<(i32, Option<ListOffsetsPartition>)>)>;

fn each_once(topics: Vec<ListOffsetsTopic>) -> Asked {
    let mut asked: Asked = Vec::with_capacity(topics.len());
    let mut places: HashMap<Str, (usize, HashMap<i32, usize>)> = HashMap::new();
    for topic in topics {
        let (at, seen) = places.entry(topic.name.clone()).or_insert_with(|| {
            asked.push((topic.name, Vec::with_capacity(topic.partitions.len())));
            (asked.len() - 1, HashMap::new())
        });
        let Some((_, partitions)) = asked.get_mut(*at) else {
            continue;
        };
        for partition in topic.partitions {
            let index = partition.partition_index;
            match seen.entry(index) {
                Entry::Vacant(place) => {
                    place.insert(partitions.len());
                    partitions.push((index, Some(partition)));
                }
                Entry::Occupied(place) => {
                    if let Some((_, again)) = partitions.get_mut(*place.get()) {
                        *again = None;
                    }
                }
            }
        }
    }
    asked
}

pub(crate) async fn handle(
    cx: RequestContext,
    request: ListOffsetsRequest,
) -> Staged<ListOffsetsResponse> {
    Staged::pending(async move {
        let mut response = ListOffsetsResponse::default();
        let reader = Reader {
            isolation: Isolation::from_level(request.isolation_level),
            is_replica: request.replica_id >= 0 && cx.listener.is_cluster(),
            deadline: tokio::time::Instant::now() + LIST_OFFSETS_WAIT,
        };
        let may_describe = cx.access.to(Describe);
        for (name, asked) in each_once(request.topics) {
            let denial = may_describe.topic(&name).err();
            let mut partitions = Vec::with_capacity(asked.len());
            for (index, asked) in asked {
                if !cx.budget.take(ENTRY_BYTES).await {
                    return response;
                }
                let found = match (denial, asked) {
                    (Some(code), _) => Err(code),
                    (None, None) => Err(ErrorCode::InvalidRequest),
                    (None, Some(asked)) if cx.version < first_version(asked.timestamp) => {
                        Err(ErrorCode::UnsupportedVersion)
                    }
                    (None, Some(asked)) => find(&cx, &name, &asked, reader).await,
                };
                partitions.push(match found {
                    Ok(found) => ListOffsetsPartitionResponse {
                        partition_index: index,
                        timestamp: found.0,
                        offset: found.1,
                        // Older versions have no field for it.
                        leader_epoch: if cx.version >= 4 { found.2 } else { -1 },
                        ..ListOffsetsPartitionResponse::default()
                    },
                    Err(code) => refusal(index, code),
                });
            }
            response
                .topics
                .push(ListOffsetsTopicResponse { name, partitions });
        }
        response
    })
}

fn refusal(partition_index: i32, code: ErrorCode) -> ListOffsetsPartitionResponse {
    ListOffsetsPartitionResponse {
        partition_index,
        error_code: code.code(),
        ..ListOffsetsPartitionResponse::default()
    }
}

/// The offsets that need no search and no commit. `None` if the tier has no such offset.
fn landmark(
    partition: &Leadership,
    timestamp: i64,
    is_replica: bool,
) -> Result<Option<(i64, i32)>, ErrorCode> {
    let offsets = partition.offsets().map_err(|error| error.code())?;
    let head = partition.tier_head().filter(|it| it.is_tiered);
    let (offset, epoch) = match (timestamp, head) {
        (EARLIEST, head) if !is_replica => {
            (offsets.log_start, head.and_then(|it| it.first_epoch()))
        }
        (EARLIEST | EARLIEST_LOCAL, _) => (offsets.local_start, None),
        (LATEST_TIERED, Some(head)) if head.end > 0 => (head.end - 1, Some(head.epoch)),
        (EARLIEST_PENDING_UPLOAD, Some(head)) => (head.end.max(offsets.log_start), None),
        _ => return Ok(None),
    };
    Ok(Some((
        offset,
        partition
            .epoch_of(offset)
            .or(epoch)
            .unwrap_or(partition.leader_epoch),
    )))
}

/// Returns the timestamp, the offset and the leader epoch. Each is -1 if there is none.
async fn find(
    cx: &RequestContext,
    topic: &str,
    asked: &ListOffsetsPartition,
    reader: Reader,
) -> Result<(i64, i64, i32), ErrorCode> {
    let partition = cx.node.led(topic, asked.partition_index)?;
    partition.check_epoch(asked.current_leader_epoch)?;
    let offsets = || partition.offsets().map_err(|error| error.code());
    cx.budget.pause();
    let none = (-1, -1, -1);
    match asked.timestamp {
        EARLIEST | EARLIEST_LOCAL | LATEST_TIERED | EARLIEST_PENDING_UPLOAD => {
            let found = landmark(&partition, asked.timestamp, reader.is_replica)?;
            return Ok(found.map_or(none, |(offset, epoch)| (-1, offset, epoch)));
        }
        LATEST if reader.is_replica => return Ok((-1, offsets()?.log_end, partition.leader_epoch)),
        _ => {}
    }
    let committed = partition.committed(offsets()?.log_end, cx.core);
    match cx.node.deployment.is_member() {
        false => committed.await?,
        true => _ = tokio::time::timeout_at(reader.deadline, committed).await,
    }
    let caught_up = partition.check_caught_up().map_err(|code| match code {
        ErrorCode::OffsetNotAvailable if cx.version < KNOWS_NOT_AVAILABLE => {
            ErrorCode::LeaderNotAvailable
        }
        code => code,
    });
    if asked.timestamp < 0 {
        caught_up?;
    }
    let found = match asked.timestamp {
        LATEST => {
            return Ok((
                -1,
                reader.isolation.end(&offsets()?),
                partition.leader_epoch,
            ));
        }
        timestamp => {
            cx.node
                .find_time(
                    &partition,
                    (timestamp != MAX_TIMESTAMP).then_some(timestamp),
                )
                .await?
        }
    };
    // Get the end now, because more records may have been committed during the search.
    let end = reader.isolation.end(&offsets()?);
    let seen = found.filter(|found| found.offset < end);
    match seen {
        Some(found) => Ok((found.timestamp, found.offset, found.leader_epoch)),
        // The previous leader may have shown such a record.
        None => caught_up.map(|()| none),
    }
}
