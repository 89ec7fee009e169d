//! Tests the topics of coordinators, which are created when a client looks for a coordinator.

use std::collections::BTreeMap;

use mainstem_broker::start;
use mainstem_protocol::messages::{
    DescribeConfigsRequest, FindCoordinatorRequest, MetadataRequest, describe_configs_request,
    metadata_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::wire::{Wire, config};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// The error code for a key of this type.
fn find(wire: &mut Wire, key_type: i8) -> ErrorCode {
    let request = FindCoordinatorRequest {
        key_type,
        coordinator_keys: vec![Str::from("billing")],
        ..FindCoordinatorRequest::default()
    };
    let found = wire.ask(4, &request).coordinators.remove(0);
    ErrorCode::from_code(found.error_code)
}

/// The number of partitions, if the topic exists.
fn partitions(wire: &mut Wire, name: &str) -> Option<usize> {
    let topic = metadata_request::MetadataRequestTopic {
        name: Some(Str::from(name)),
        ..Default::default()
    };
    let request = MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let found = wire.ask(9, &request).topics.remove(0);
    (found.error_code == 0).then_some(found.partitions.len())
}

/// The properties that were set when the topic was created.
fn settings(wire: &mut Wire, name: &str) -> BTreeMap<String, String> {
    const OF_TOPIC: i8 = 1;
    let request = DescribeConfigsRequest {
        resources: vec![describe_configs_request::DescribeConfigsResource {
            resource_type: 2,
            resource_name: Str::from(name),
            configuration_keys: None,
        }],
        ..DescribeConfigsRequest::default()
    };
    let result = wire.ask(4, &request).results.remove(0);
    let own = result
        .configs
        .into_iter()
        .filter(|row| row.config_source == OF_TOPIC);
    own.map(|row| {
        (
            row.name.to_string(),
            row.value.unwrap_or_default().to_string(),
        )
    })
    .collect()
}

#[test]
fn looking_for_a_coordinator_creates_its_topic() {
    let dir = tempfile::tempdir().unwrap();
    let options = [
        "offsets.topic.num.partitions=2",
        "transaction.state.log.num.partitions=3",
        "transaction.state.log.segment.bytes=1048576",
    ];
    let node = start(config(dir.path(), &options)).unwrap();
    let mut wire = Wire::to(&node);
    for (key_type, topic, count, expected) in [
        (
            GROUP,
            "__consumer_offsets",
            2,
            "cleanup.policy=compact compression.type=producer segment.bytes=104857600",
        ),
        (
            TRANSACTION,
            "__transaction_state",
            3,
            "cleanup.policy=compact compression.type=uncompressed min.insync.replicas=1 segment.bytes=1048576 \
             unclean.leader.election.enable=false",
        ),
    ] {
        assert_eq!(partitions(&mut wire, topic), None, "{topic}");
        assert_eq!(find(&mut wire, key_type), ErrorCode::None, "{topic}");
        assert_eq!(partitions(&mut wire, topic), Some(count), "{topic}");
        let found = settings(&mut wire, topic).into_iter();
        let found: Vec<_> = found
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        assert_eq!(found.join(" "), expected, "{topic}");
    }
    for other in [2, 3, -1] {
        assert_eq!(find(&mut wire, other), ErrorCode::InvalidRequest, "{other}");
    }
    node.stop().unwrap();
}
