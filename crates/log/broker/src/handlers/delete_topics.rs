//! DeleteTopics (key 20).

use mainstem_access::Operation::{Delete, Describe};
use mainstem_access::Resource;
use mainstem_metadata::control::delete_topics;
use mainstem_protocol::messages::delete_topics_response::DeletableTopicResult;
use mainstem_protocol::messages::{DeleteTopicsRequest, DeleteTopicsResponse};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use crate::guard::authorization::{Check, denial_message};
use crate::handlers::context::{RequestContext, Staged};
use crate::replica::partitions::TopicKey;

/// Memory for one topic of the response.
const ENTRY_BYTES: usize = 384;

pub(crate) async fn handle(
    cx: RequestContext,
    mut request: DeleteTopicsRequest,
) -> Staged<DeleteTopicsResponse> {
    Staged::pending(async move {
        let denied = take_denied(&cx, &mut request);
        let mut response = change(&cx, request, denied.len()).await;
        response.responses.extend(denied);
        response
    })
}

/// Carries out the allowed entries. The `denials` need memory in the response, too.
async fn change(
    cx: &RequestContext,
    request: DeleteTopicsRequest,
    denials: usize,
) -> DeleteTopicsResponse {
    let entries = request.topic_names.len() + request.topics.len() + denials;
    if !cx.budget.take_each(entries, ENTRY_BYTES).await {
        return DeleteTopicsResponse::default();
    }
    let named = request
        .topic_names
        .iter()
        .map(|name| (Some(name.detached()), Default::default()));
    let either = request.topics.iter().map(|topic| {
        (
            topic.name.as_ref().map(|name| name.detached()),
            topic.topic_id,
        )
    });
    let asked: Vec<_> = named.chain(either).collect();
    let refuse_all = move |code: ErrorCode| {
        let responses = asked
            .into_iter()
            .map(|(name, topic_id)| DeletableTopicResult {
                name,
                topic_id,
                error_code: code.code(),
                error_message: None,
            });
        DeleteTopicsResponse {
            responses: responses.collect(),
            ..DeleteTopicsResponse::default()
        }
    };
    if !cx.node.config.properties.flag("delete.topic.enable") {
        return refuse_all(ErrorCode::TopicDeletionDisabled);
    }
    cx.budget.pause();
    let quota = cx.mutation_quota(cx.version >= 5);
    let decided = cx
        .change(move |image| delete_topics(image, &request, &quota))
        .await;
    decided.unwrap_or_else(refuse_all)
}

/// Removes the topics that the caller may not delete from the request, and returns their results.
fn take_denied(
    cx: &RequestContext,
    request: &mut DeleteTopicsRequest,
) -> Vec<DeletableTopicResult> {
    let may_delete = cx.access.to(Delete).or_cluster(Delete);
    let may_describe = cx.access.to(Describe).or_cluster(Delete);
    let image = cx.node.metadata.load();
    let by_name = |may_delete: Check<'_>, name: &Str| {
        may_describe.topic(name)?;
        may_delete
            .topic(name)
            .map_err(|code| match image.topic(name) {
                Some(_) => code,
                None => ErrorCode::UnknownTopicOrPartition,
            })
    };
    let named = may_delete.take_denied(&mut request.topic_names, by_name);
    let others = may_delete.take_denied(&mut request.topics, |may, topic| match &topic.name {
        Some(name) => by_name(may, name),
        None => may.topic_key(&TopicKey::Id(topic.topic_id)),
    });
    let visible_name = |id| {
        let name = &image.topic_by_id(id)?.name;
        may_describe
            .allows(Resource::topic(name))
            .then(|| name.clone())
    };
    let named = named
        .into_iter()
        .map(|(name, code)| (Some(name), Uuid::ZERO, code));
    let others = others.into_iter().map(|(topic, code)| {
        (
            topic.name.or_else(|| visible_name(topic.topic_id)),
            topic.topic_id,
            code,
        )
    });
    let results = named
        .chain(others)
        .map(|(name, topic_id, code)| DeletableTopicResult {
            name,
            topic_id,
            error_code: code.code(),
            error_message: denial_message(code),
        });
    results.collect()
}
