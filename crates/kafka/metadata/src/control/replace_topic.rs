//! An extension of CreateTopics that deletes a topic and creates its replacement in one change. See `docs/adr/0064-replacing-a-topic.md`.
//!
//! Invariant: the name always has a topic, so no crash loses its settings, and no client creates it with the defaults.

use mainstem_protocol::Uuid;
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse, RemoveTopicRecord};

use super::Decision;
use crate::own_names::REPLACES_PROPERTY;
use crate::{AUDIT_TOPIC, Changed, MetadataImage};

/// The id of the topic that this one replaces.
pub fn replaced_id(topic: &CreatableTopic) -> Option<Uuid> {
    let last = topic.configs.last().filter(|it| it.value.is_none())?;
    last.name.strip_prefix(REPLACES_PROPERTY)?.parse().ok()
}

/// Lets `create` decide as if the replaced topic were gone, and removes that topic only if `create` succeeds. A topic with another id stays.
/// Only a request for a single topic can replace it.
pub fn create_or_replace(
    image: &MetadataImage,
    mut request: CreateTopicsRequest,
    create: impl FnOnce(&MetadataImage, &CreateTopicsRequest) -> Decision<CreateTopicsResponse>,
) -> Decision<CreateTopicsResponse> {
    let (mut rest, mut removal) = (image.clone(), None);
    if let [new] = &mut request.topics[..]
        && let Some(topic_id) = replaced_id(new)
    {
        new.configs.pop();
        let old = image.topic(&new.name);
        let old = old.filter(|it| it.id == topic_id && it.name != AUDIT_TOPIC);
        removal = old.map(|_| RemoveTopicRecord { topic_id }.into());
    }
    if let Some(removal) = &removal {
        let removed = rest.apply(removal, &mut Changed::default());
        removed.expect("the topic is in the image");
    }
    let mut decision = create(&rest, &request);
    if !decision.records.is_empty() {
        decision.records.splice(0..0, removal);
    }
    decision
}
