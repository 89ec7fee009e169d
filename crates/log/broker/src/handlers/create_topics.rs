//! CreateTopics (key 19).

use mainstem_access::Operation::{Create, Delete, DescribeConfigs};
use mainstem_access::Resource;
use mainstem_metadata::control::{create_or_replace, create_topics, replaced_id};
use mainstem_metadata::limits::PARTITIONS_PER_REQUEST_MAX;
use mainstem_metadata::{ConfigResource, MetadataImage};
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::create_topics_response::CreatableTopicResult;
use mainstem_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};
use mainstem_protocol::{ErrorCode, Message, Str};

use crate::config::{ValueSource, changed_source, topic_value};
use crate::handlers::context::{RequestContext, Staged};
use crate::runtime::clock::random_uuid;

/// Memory for one topic of the response.
const ENTRY_BYTES: usize = 512;
/// Additional memory for the settings of a created topic.
const CONFIGS_BYTES: usize = 8 * 1024;

pub(crate) async fn handle(
    cx: RequestContext,
    mut request: CreateTopicsRequest,
) -> Staged<CreateTopicsResponse> {
    Staged::pending(async move {
        let denied = cx
            .access
            .to(Create)
            .take_denied(&mut request.topics, |_, topic| may_create(&cx, topic));
        let mut response = change(&cx, request, denied.len()).await;
        response.topics.extend(
            denied
                .into_iter()
                .map(|(topic, code)| CreatableTopicResult {
                    name: topic.name,
                    error_code: code.code(),
                    error_message: Some(Str::from_static("Authorization failed.")),
                    ..CreatableTopicResult::default()
                }),
        );
        response
    })
}

pub(super) fn may_create(cx: &RequestContext, topic: &CreatableTopic) -> Result<(), ErrorCode> {
    cx.access.to(Create).or_cluster(Create).topic(&topic.name)?;
    if replaced_id(topic).is_some() {
        cx.access.to(Delete).or_cluster(Delete).topic(&topic.name)?;
    }
    let configs = topic.configs.iter();
    let properties = configs.map(|it| (&it.name, it.value.as_deref()));
    cx.access
        .may_set(ConfigResource::TOPIC, &topic.name, properties)
}

/// Creates the topics that another request needs, in the client's name and within its quota. The caller has checked the rights.
pub(super) async fn on_demand(
    cx: &RequestContext,
    request: CreateTopicsRequest,
) -> Result<CreateTopicsResponse, ErrorCode> {
    if cx.must_forward() {
        return cx.forward(&request, CreateTopicsRequest::MAX_VERSION).await;
    }
    let (defaults, quota) = (cx.node.topic_defaults(), cx.mutation_quota(true));
    cx.change(move |image| create_topics(image, &request, defaults, &mut random_uuid, &quota))
        .await
}

/// Carries out the allowed entries. The `denials` need memory in the response, too.
async fn change(
    cx: &RequestContext,
    request: CreateTopicsRequest,
    denials: usize,
) -> CreateTopicsResponse {
    let entries = request.topics.len() + denials;
    // Each created topic has at least one partition, and the number of partitions per request is limited.
    let made = entries.min(PARTITIONS_PER_REQUEST_MAX.unsigned_abs() as usize);
    let bytes = entries * ENTRY_BYTES + made * CONFIGS_BYTES;
    if !cx.budget.take(bytes).await {
        return CreateTopicsResponse::default();
    }
    let defaults = cx.node.topic_defaults();
    let names: Vec<_> = request
        .topics
        .iter()
        .map(|topic| topic.name.detached())
        .collect();
    cx.budget.pause();
    let quota = cx.mutation_quota(cx.version >= 6);
    let deletes = request.topics.iter().any(|it| replaced_id(it).is_some());
    let decide = move |image: &MetadataImage| {
        create_or_replace(image, request, |image, request| {
            create_topics(image, request, defaults, &mut random_uuid, &quota)
        })
    };
    let decided = match deletes && !cx.node.config.properties.flag("delete.topic.enable") {
        true => Err(ErrorCode::TopicDeletionDisabled),
        false => cx.change(decide).await,
    };
    let created = decided.map(|response| without_forbidden(cx, with_defaults(cx, response)));
    created.unwrap_or_else(|code| {
        let topics = names.into_iter().map(|name| CreatableTopicResult {
            name,
            error_code: code.code(),
            configs: None,
            ..CreatableTopicResult::default()
        });
        CreateTopicsResponse {
            topics: topics.collect(),
            ..CreateTopicsResponse::default()
        }
    })
}

/// Adds the settings that a topic takes from the node's properties.
fn with_defaults(cx: &RequestContext, mut response: CreateTopicsResponse) -> CreateTopicsResponse {
    let image = cx.node.metadata.load();
    let properties = cx.node.effective(&image);
    let configs = response.topics.iter_mut();
    let configs = configs.flat_map(|topic| topic.configs.iter_mut().flatten());
    for config in configs.filter(|config| config.config_source == ValueSource::Default as i8) {
        let (value, source) = topic_value(&properties, None, &config.name);
        config.value = Some(Str::from(value));
        let changed = changed_source(&image, cx.node.node_id, &config.name);
        config.config_source = changed.unwrap_or(source) as i8;
    }
    response
}

/// Removes the settings of created topics from the response, unless the caller may describe them (KIP-525).
fn without_forbidden(
    cx: &RequestContext,
    mut response: CreateTopicsResponse,
) -> CreateTopicsResponse {
    let may_describe = cx.access.to(DescribeConfigs);
    for topic in &mut response.topics {
        if topic.error_code == 0 && !may_describe.allows(Resource::topic(&topic.name)) {
            topic.topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
            (topic.num_partitions, topic.replication_factor) = (-1, -1);
            topic.configs = Some(Vec::new());
        }
    }
    response
}
