//! Builds a Fetch response from what was read.

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::FetchResponse;
use mainstem_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use mainstem_stdx::lock;

use super::super::leader_hints::LeaderHints;
use super::read::Found;
use crate::handlers::context::RequestContext;
use crate::replica::fetch_sessions::OpenSession;
use crate::replica::partitions::TopicKey;

/// The first version that names new leaders.
const NAMES_LEADERS: i16 = 16;

/// An incremental response leaves out what didn't change.
pub(super) fn build(
    cx: &RequestContext,
    session: Option<&OpenSession>,
    found: Vec<Found>,
) -> FetchResponse {
    let mut response = FetchResponse::default();
    let mut session = session.map(|(session, incremental)| (lock(session), *incremental));
    if let Some((session, _)) = &session {
        response.session_id = session.id();
    }
    let mut hints = LeaderHints::default();
    for Found {
        topic, mut data, ..
    } in found
    {
        let index = data.partition_index;
        if let Some((session, incremental)) = &mut session {
            let has_data = data.records.as_ref().is_some_and(|it| !it.is_empty());
            let has_error = data.error_code != 0
                || data.diverging_epoch.end_offset >= 0
                || data.preferred_read_replica >= 0;
            let offsets = (data.log_start_offset, data.high_watermark);
            let told = session.tell(&topic, index, offsets, has_data, has_error);
            if *incremental && !told {
                continue;
            }
        }
        if cx.version >= NAMES_LEADERS
            && let Some(hint) = hints.find(cx, (&topic, index), data.error_code)
        {
            data.current_leader = LeaderIdAndEpoch {
                leader_id: hint.leader,
                leader_epoch: hint.leader_epoch,
            };
        }
        push(&mut response, topic, data);
    }
    let endpoints = hints.0.into_iter().map(|(node_id, it)| NodeEndpoint {
        node_id,
        host: it.host,
        port: it.port,
        rack: it.rack,
    });
    response.node_endpoints = endpoints.collect();
    response
}

pub(super) fn failure(code: ErrorCode) -> FetchResponse {
    FetchResponse {
        error_code: code.code(),
        ..FetchResponse::default()
    }
}

pub(super) fn push(response: &mut FetchResponse, key: TopicKey, data: PartitionData) {
    let is_same = response.responses.last().is_some_and(|last| match &key {
        TopicKey::Name(name) => last.topic == *name,
        TopicKey::Id(id) => last.topic_id == *id,
    });
    if !is_same {
        let mut topic = FetchableTopicResponse::default();
        match key {
            TopicKey::Name(name) => topic.topic = name,
            TopicKey::Id(id) => topic.topic_id = id,
        }
        response.responses.push(topic);
    }
    if let Some(last) = response.responses.last_mut() {
        last.partitions.push(data);
    }
}
