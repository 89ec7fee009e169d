//! FindCoordinator (key 10): the coordinator of a group, a transactional id or a share-partition, which is the leader of its partition. It creates
//! the coordinator's topic on demand.

use mainstem_access::Operation::{ClusterAction, Describe};
use mainstem_coordinator::share::SharePartition;
use mainstem_metadata::MetadataImage;
use mainstem_protocol::hash::partition_of_coordinator;
use mainstem_protocol::messages::find_coordinator_response::Coordinator;
use mainstem_protocol::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use mainstem_protocol::{ErrorCode, Str};

use crate::groups::coordinators::{OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use crate::guard::authorization::{Access, denial_message};
use crate::handlers::context::{RequestContext, Staged};

/// The types of keys.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;

/// The topic in which the coordinators for a key type keep their state. `None` for types that this version lacks.
fn topic_of(key_type: i8, version: i16) -> Option<&'static str> {
    match key_type {
        GROUP => Some(OFFSETS_TOPIC),
        TRANSACTION => Some(TRANSACTIONS_TOPIC),
        SHARE if version >= 6 => Some(SHARE_STATE_TOPIC),
        _ => None,
    }
}

/// Memory for one key of the response.
const ENTRY_BYTES: usize = 256;

pub(crate) async fn handle(
    cx: RequestContext,
    request: FindCoordinatorRequest,
) -> Staged<FindCoordinatorResponse> {
    Staged::pending(async move {
        let mut keys = if cx.version >= 4 {
            request.coordinator_keys
        } else {
            vec![request.key]
        };
        if !cx.budget.take_each(keys.len(), ENTRY_BYTES).await {
            return FindCoordinatorResponse::default();
        }
        let mut denied = take_denied(&cx.access, cx.version, request.key_type, &mut keys);
        denied.extend(take_malformed(request.key_type, &mut keys));
        let topic = topic_of(request.key_type, cx.version);
        let available = match topic.filter(|_| !keys.is_empty()) {
            Some(topic) => {
                if cx.node.metadata.load().topic(topic).is_none() {
                    cx.budget.pause();
                }
                cx.node.ensure_internal_topic(topic).await
            }
            None => false,
        };
        let image = cx.node.metadata.load();
        let coordinators = keys.into_iter().map(|key| {
            let found = match topic {
                None => Err((
                    ErrorCode::InvalidRequest,
                    "this version has no such type of key",
                )),
                Some(topic) if available => leader(&cx, &image, topic, &key).ok_or((
                    ErrorCode::CoordinatorNotAvailable,
                    "the coordinator's partition has no leader",
                )),
                _ => Err((
                    ErrorCode::CoordinatorNotAvailable,
                    "can't create the coordinator's topic",
                )),
            };
            coordinator(&cx, key, found)
        });
        let mut coordinators: Vec<Coordinator> = coordinators.collect();
        coordinators.extend(
            denied
                .into_iter()
                .map(|(key, code)| refused(key, code, denial_message(code))),
        );
        if cx.version >= 4 {
            return FindCoordinatorResponse {
                coordinators,
                error_message: None,
                ..FindCoordinatorResponse::default()
            };
        }
        let only = coordinators.pop().unwrap_or_default();
        FindCoordinatorResponse {
            error_code: only.error_code,
            error_message: only.error_message,
            node_id: only.node_id,
            host: only.host,
            port: only.port,
            ..FindCoordinatorResponse::default()
        }
    })
}

/// The id, host and port of a node.
type Endpoint = (i32, Str, i32);

/// The leader of the partition that stores `key`.
fn leader(cx: &RequestContext, image: &MetadataImage, topic: &str, key: &str) -> Option<Endpoint> {
    let topic = image.topic(topic)?;
    let count = u32::try_from(topic.partitions.len())
        .ok()
        .filter(|count| *count > 0)?;
    let state = topic.partition(partition_of_coordinator(key, count).cast_signed())?;
    let broker = image.broker(state.leader).filter(|broker| !broker.fenced)?;
    let (host, port) = cx.address_of(broker)?;
    Some((broker.id, host, port))
}

/// The entry for one key: the endpoint of its coordinator, or the error with its message.
fn coordinator(
    cx: &RequestContext,
    key: Str,
    found: Result<Endpoint, (ErrorCode, &'static str)>,
) -> Coordinator {
    match found {
        Ok((node_id, host, port)) => Coordinator {
            key,
            node_id,
            host,
            port,
            error_code: 0,
            // Apache Kafka's text for "no error", which depends on the version.
            error_message: Some(Str::from_static(if cx.version >= 4 { "" } else { "NONE" })),
        },
        Err((code, message)) => refused(key, code, Some(Str::from_static(message))),
    }
}

fn refused(key: Str, code: ErrorCode, error_message: Option<Str>) -> Coordinator {
    Coordinator {
        key,
        node_id: -1,
        host: Str::EMPTY,
        port: -1,
        error_code: code.code(),
        error_message,
    }
}

fn take_denied(
    access: &Access,
    version: i16,
    key_type: i8,
    keys: &mut Vec<Str>,
) -> Vec<(Str, ErrorCode)> {
    access
        .to(Describe)
        .take_denied(keys, |may, key| match key_type {
            GROUP => may.group(key),
            TRANSACTION => may.transactional_id(key),
            SHARE if version >= 6 => access.to(ClusterAction).cluster(),
            // The request is invalid.
            _ => Ok(()),
        })
}

fn take_malformed(key_type: i8, keys: &mut Vec<Str>) -> Vec<(Str, ErrorCode)> {
    let malformed = keys.extract_if(.., |key| {
        key_type == SHARE && SharePartition::from_coordinator_key(key).is_none()
    });
    malformed
        .map(|key| (key, ErrorCode::InvalidRequest))
        .collect()
}
