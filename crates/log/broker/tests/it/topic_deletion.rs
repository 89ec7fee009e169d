//! Tests how DeleteTopics names its topics. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::{DeleteTopicsRequest, MetadataRequest, delete_topics_request};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use crate::administration::topics;
use crate::wire::{Wire, node};

/// Deletes topics. Returns the error codes and messages.
fn delete(
    wire: &mut Wire,
    version: i16,
    request: &DeleteTopicsRequest,
) -> Vec<(ErrorCode, Option<String>)> {
    let responses = wire.ask(version, request).responses;
    let told = responses.into_iter().map(|told| {
        let message = told.error_message.map(|message| message.to_string());
        (ErrorCode::from_code(told.error_code), message)
    });
    told.collect()
}

#[test]
fn a_topic_named_twice_is_not_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    let all = MetadataRequest {
        topics: None,
        ..MetadataRequest::default()
    };
    let id = wire.ask(12, &all).topics[0].topic_id;
    let named = |name: Option<&str>, topic_id: Uuid| delete_topics_request::DeleteTopicState {
        name: name.map(Str::from),
        topic_id,
    };
    let (by_name, by_id) = (named(Some("orders"), Uuid::ZERO), named(None, id));
    for (topics, words) in [
        (
            vec![by_name.clone(), by_name.clone()],
            "Duplicate topic name.",
        ),
        (vec![by_id.clone(), by_id.clone()], "Duplicate topic id."),
        (
            vec![by_name.clone(), by_id.clone()],
            "The provided topic name maps to an ID that was already supplied.",
        ),
        (
            vec![named(Some("orders"), id)],
            "You may not specify both topic name and topic id.",
        ),
        (
            vec![named(None, Uuid::ZERO)],
            "Neither topic name nor id were specified.",
        ),
    ] {
        let request = DeleteTopicsRequest {
            topics,
            timeout_ms: 5_000,
            ..DeleteTopicsRequest::default()
        };
        assert_eq!(
            delete(&mut wire, 6, &request),
            [(ErrorCode::InvalidRequest, Some(words.to_owned()))]
        );
    }
    let old = DeleteTopicsRequest {
        topic_names: vec![Str::from("orders"), Str::from("orders")],
        timeout_ms: 5_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(
        delete(&mut wire, 1, &old),
        [(ErrorCode::InvalidRequest, None)]
    );
    let once = DeleteTopicsRequest {
        topics: vec![by_id],
        timeout_ms: 5_000,
        ..DeleteTopicsRequest::default()
    };
    assert_eq!(delete(&mut wire, 6, &once), [(ErrorCode::None, None)]);
    node.stop().unwrap();
}
