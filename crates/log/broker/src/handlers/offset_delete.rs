//! OffsetDelete (key 47).

use std::collections::HashMap;

use mainstem_access::Operation::{Delete, Read};
use mainstem_coordinator::group::{GroupInput, GroupReply};
use mainstem_metadata::MetadataImage;
use mainstem_protocol::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use mainstem_protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use mainstem_protocol::{ErrorCode, Str};

use super::offset_commit::has_partition;
use crate::guard::authorization::Check;
use crate::handlers::context::{RequestContext, Staged};
use crate::limits::AUDIT_VALUE_BYTES_MAX;

pub(crate) async fn handle(
    cx: RequestContext,
    request: OffsetDeleteRequest,
) -> Staged<OffsetDeleteResponse> {
    Staged::pending(async move {
        if let Err(code) = cx.access.to(Delete).group(&request.group_id) {
            return refusal(code);
        }
        let (builder, known) = plan(&cx.node.metadata.load_full(), cx.access.to(Read), &request);
        let partitions = known.iter().flat_map(|(topic, partitions)| {
            let partitions = partitions.iter();
            partitions.map(|index| (topic.clone(), *index))
        });
        let partitions: Vec<(Str, i32)> = partitions.collect();
        let group = request.group_id.clone();
        let input = move |id| GroupInput::DeleteOffsets {
            id,
            group: request.group_id,
            partitions,
        };
        let attempt = cx
            .auditor()
            .map(|auditor| auditor.attempt("offsets.delete", &group));
        let (code, codes) = match cx.node.groups.ask(&group, input).await {
            Ok(GroupReply::DeletedOffsets(code, codes)) => (code, codes),
            other => (
                other.err().unwrap_or(ErrorCode::UnknownServerError),
                Vec::new(),
            ),
        };
        if let Some(attempt) = attempt {
            let deleted = deleted(&known, &codes);
            attempt.settle(!code.is_error() && !deleted.is_empty(), Some(deleted));
        }
        if code.is_error() {
            return refusal(code);
        }
        builder.with_known(known, codes)
    })
}

/// The partitions whose offsets were deleted, such as `orders-0, orders-1`.
fn deleted(known: &[(Str, Vec<i32>)], codes: &[ErrorCode]) -> String {
    let partitions = known
        .iter()
        .flat_map(|(topic, indexes)| indexes.iter().map(move |index| (topic, index)));
    let deleted = partitions.zip(codes).filter(|(_, code)| !code.is_error());
    // The audit log cuts the list anyway.
    let names = deleted
        .take(AUDIT_VALUE_BYTES_MAX)
        .map(|((topic, index), _)| format!("{topic}-{index}"));
    names.collect::<Vec<_>>().join(", ")
}

fn refusal(code: ErrorCode) -> OffsetDeleteResponse {
    OffsetDeleteResponse {
        error_code: code.code(),
        ..OffsetDeleteResponse::default()
    }
}

/// Builds the response in the same order as OffsetCommit. Partitions that don't exist come first, grouped by topic. The others are added to these
/// topics or after them.
#[derive(Default)]
struct ResponseBuilder {
    response: OffsetDeleteResponse,
    places: HashMap<Str, usize>,
}

impl ResponseBuilder {
    /// The partitions of a topic in the response. Adds the topic if it's missing.
    fn topic(&mut self, name: &Str) -> &mut Vec<OffsetDeleteResponsePartition> {
        let topics = &mut self.response.topics;
        let at = *self.places.entry(name.clone()).or_insert(topics.len());
        if at == topics.len() {
            topics.push(OffsetDeleteResponseTopic {
                name: name.clone(),
                ..OffsetDeleteResponseTopic::default()
            });
        }
        &mut topics[at].partitions
    }

    fn with_known(
        mut self,
        known: Vec<(Str, Vec<i32>)>,
        codes: Vec<ErrorCode>,
    ) -> OffsetDeleteResponse {
        let merges = !self.response.topics.is_empty();
        let mut codes = codes.into_iter();
        for (name, partitions) in known {
            if !merges {
                self.places.clear();
            }
            let results = partitions.into_iter().zip(codes.by_ref());
            let results = results.map(|(index, code)| partition_result(index, code));
            self.topic(&name).extend(results);
        }
        self.response
    }
}

fn partition_result(partition_index: i32, code: ErrorCode) -> OffsetDeleteResponsePartition {
    OffsetDeleteResponsePartition {
        partition_index,
        error_code: code.code(),
    }
}

/// The responses for partitions that are forbidden or don't exist, and the other topics and partitions.
fn plan(
    image: &MetadataImage,
    may_read: Check<'_>,
    request: &OffsetDeleteRequest,
) -> (ResponseBuilder, Vec<(Str, Vec<i32>)>) {
    let (mut builder, mut known) = (ResponseBuilder::default(), Vec::new());
    for topic in &request.topics {
        let asked = topic.partitions.iter().map(|asked| asked.partition_index);
        if let Err(code) = may_read.topic(&topic.name) {
            builder
                .topic(&topic.name)
                .extend(asked.map(|index| partition_result(index, code)));
            continue;
        }
        let found = image.topic(&topic.name);
        let (there, missing): (Vec<i32>, Vec<i32>) =
            asked.partition(|index| found.is_some_and(|found| has_partition(found, *index)));
        if found.is_none() || !missing.is_empty() {
            let refused = missing.into_iter();
            let refused =
                refused.map(|index| partition_result(index, ErrorCode::UnknownTopicOrPartition));
            builder.topic(&topic.name).extend(refused);
        }
        if !there.is_empty() {
            known.push((topic.name.clone(), there));
        }
    }
    (builder, known)
}
