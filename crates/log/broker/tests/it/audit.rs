//! Tests the audit topic: what it records, and that clients can only read it.

use std::path::Path;

use bytes::Bytes;
use mainstem_broker::{RunningNode, start};
use mainstem_metadata::AUDIT_TOPIC;
use mainstem_protocol::batch::{BatchHeader, records};
use mainstem_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use mainstem_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use mainstem_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteGroupsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, WriteTxnMarkersRequest,
};
use mainstem_protocol::{ErrorCode, Str};
use mainstem_security::sasl::ScramHash;
use serde_json::Value;

use crate::metrics::commit;
use crate::power_failure::{
    config_of, delete_records, delete_records_request, delete_topic, listed, set_config,
};
use crate::quotas::set_quota;
use crate::sasl::{PLAIN, connect, credentials, sasl_node, set_password};
use crate::serving::{fetch_request, fetched};
use crate::users;
use crate::wire::{Wire, batch, config, node, produce, produce_request, request_bytes_of, topic};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

fn audited(dir: &Path, options: &[&str]) -> RunningNode {
    let options = [
        options,
        &["audit.enable=true", "offsets.topic.num.partitions=1"],
    ]
    .concat();
    start(config(dir, &options)).unwrap()
}

/// The events in a partition of the audit topic. Waits until there is one.
pub(crate) fn events(wire: &mut Wire, partition: i32) -> Vec<Value> {
    let mut request = fetch_request(0, 10_000);
    request.max_bytes = i32::MAX;
    request.topics[0].topic = Str::from(AUDIT_TOPIC);
    request.topics[0].partitions[0].partition = partition;
    let (_, _, batches) = fetched(&wire.ask(12, &request));
    let (mut batches, mut events) = (Bytes::from(batches), Vec::new());
    while !batches.is_empty() {
        let header = BatchHeader::parse(&batches).unwrap();
        let batch = batches.split_to(header.size_in_bytes());
        for record in records(&header, &batch, usize::MAX).unwrap().iter() {
            events.push(serde_json::from_slice(record.unwrap().value.unwrap()).unwrap());
        }
    }
    events
}

pub(crate) fn alter(
    wire: &mut Wire,
    (resource_type, name): (i8, &str),
    (key, value): (&str, &str),
) -> i16 {
    let config = AlterableConfig {
        name: Str::from(key),
        config_operation: 0,
        value: Some(Str::from(value)),
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type,
            resource_name: Str::from(name),
            configs: vec![config],
        }],
        validate_only: false,
    };
    wire.ask(1, &request).responses[0].error_code
}

pub(crate) fn grow(wire: &mut Wire, name: &str, count: i32) -> i16 {
    let topics = vec![CreatePartitionsTopic {
        name: Str::from(name),
        count,
        assignments: None,
    }];
    let request = CreatePartitionsRequest {
        topics,
        ..CreatePartitionsRequest::default()
    };
    wire.ask(3, &request).results[0].error_code
}

#[test]
fn changes_are_recorded_with_old_and_new_values_but_without_secrets() {
    let dir = tempfile::tempdir().unwrap();
    let first = audited(dir.path(), &[]);
    let mut wire = Wire::to(&first);
    topic(&mut wire, "orders");
    assert_eq!(
        events(&mut wire, 0)[0]["data"]["principal"],
        "User:ANONYMOUS"
    );
    set_config(&mut wire, "orders", "retention.ms", "1000000");
    set_config(&mut wire, "orders", "retention.ms", "2000000");
    assert_ne!(
        alter(&mut wire, (TOPIC, "orders"), ("retention.ms", "never")),
        0
    );
    assert_eq!(
        alter(&mut wire, (BROKER, ""), ("max.connections", "500")),
        0
    );
    assert_eq!(
        alter(&mut wire, (BROKER, "1"), ("plugin.password", "hunter2")),
        0
    );
    assert_eq!(grow(&mut wire, "orders", 2), 0);
    produce(&mut wire, "orders", batch(b"x"));
    delete_records(&mut wire, "orders", 1);
    set_quota(&mut wire, "user=ada", "producer_byte_rate", Some(5.0));
    commit(&mut wire, 1);
    let groups_names = vec![Str::from("billing"), Str::from("missing")];
    wire.ask(2, &DeleteGroupsRequest { groups_names });
    delete_topic(&mut wire, "orders");
    first.stop().unwrap();

    let node = node(dir.path());
    let lines = events(&mut Wire::to(&node), 0).into_iter().map(|event| {
        let fields = [
            &event["type"],
            &event["subject"],
            &event["data"]["before"],
            &event["data"]["after"],
        ];
        fields
            .map(|field| field.as_str().unwrap_or("-"))
            .join(" | ")
    });
    let expected = [
        "mainstem.topic.create | orders | - | partitions=1",
        "mainstem.topic.config | orders | - | retention.ms=1000000",
        "mainstem.topic.config | orders | retention.ms=1000000 | retention.ms=2000000",
        "mainstem.broker.config | <default> | - | max.connections=500",
        "mainstem.broker.config | 1 | - | plugin.password=[hidden]",
        "mainstem.topic.partitions | orders | 1 | 2",
        "mainstem.records.delete | orders-0 | 0 | 1",
        "mainstem.quota.alter | user=ada | - | producer_byte_rate=5",
        "mainstem.group.delete | billing | - | -",
        "mainstem.topic.delete | orders | partitions=2, retention.ms=2000000 | -",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), expected);
    node.stop().unwrap();
}

#[test]
fn no_client_can_change_the_topic() {
    let dir = tempfile::tempdir().unwrap();
    let node = audited(dir.path(), &[]);
    let mut wire = Wire::to(&node);
    assert!(topic(&mut wire, AUDIT_TOPIC).topics[0].is_internal);
    let name = Str::from(AUDIT_TOPIC);
    let write = produce_request(AUDIT_TOPIC, batch(b"forged"));
    wire.send(&request_bytes_of("__admin_client", 9, &write));
    let delete = DeleteTopicsRequest {
        topic_names: vec![name.clone()],
        ..DeleteTopicsRequest::default()
    };
    let topics = vec![WritableTxnMarkerTopic {
        name,
        partition_indexes: vec![0],
    }];
    let markers = vec![WritableTxnMarker {
        topics,
        ..WritableTxnMarker::default()
    }];
    let codes = [
        wire.answer(9, &write).responses[0].partition_responses[0].error_code,
        wire.ask(2, &delete_records_request(AUDIT_TOPIC, -1)).topics[0].partitions[0].error_code,
        wire.ask(5, &delete).responses[0].error_code,
        wire.ask(1, &WriteTxnMarkersRequest { markers }).markers[0].topics[0].partitions[0]
            .error_code,
        alter(&mut wire, (TOPIC, AUDIT_TOPIC), ("retention.ms", "1")),
        grow(&mut wire, AUDIT_TOPIC, 9),
    ];
    let (internal, policy) = (ErrorCode::InvalidTopicException, ErrorCode::PolicyViolation);
    let expected = [internal, internal, policy, internal, policy, policy];
    assert_eq!(codes.map(ErrorCode::from_code), expected);
    node.stop().unwrap();
}

#[test]
fn only_the_node_creates_the_topic_and_sets_its_retention() {
    let dir = tempfile::tempdir().unwrap();
    let plain = node(dir.path());
    let mut wire = Wire::to(&plain);
    let topics = vec![CreatableTopic {
        name: Str::from(AUDIT_TOPIC),
        num_partitions: 1,
        replication_factor: 1,
        ..CreatableTopic::default()
    }];
    wire.ask(
        7,
        &CreateTopicsRequest {
            topics,
            ..CreateTopicsRequest::default()
        },
    );
    topic(&mut wire, AUDIT_TOPIC);
    assert_eq!(listed(&mut wire), []);
    // This name collides with that of the audit topic in metrics.
    topic(&mut wire, "__mainstem.audit");
    plain.stop().unwrap();
    for (options, expected) in [
        (&[][..], "7776000000"),
        (&["audit.retention.ms=5000"], "5000"),
    ] {
        let node = audited(dir.path(), options);
        assert_eq!(
            config_of(&mut Wire::to(&node), AUDIT_TOPIC, "retention.ms"),
            expected
        );
        node.stop().unwrap();
    }
}

#[test]
fn a_node_with_logins_records_them_and_writes_their_sums_when_it_stops() {
    let dir = tempfile::tempdir().unwrap();
    let first = sasl_node(dir.path(), &[]);
    set_password(&first, "ada", "hunter2");
    let log_in = |password| connect(first.kafka_address, &credentials(PLAIN, "ada", password));
    assert!((0..3).all(|_| log_in("hunter3").is_err()));
    let own = first.own_login().unwrap();
    connect(
        own.address,
        &credentials(PLAIN, &own.user, own.password.reveal()),
    )
    .unwrap();
    let mut wire = log_in("hunter2").unwrap();
    for _ in 0..2 {
        users::alter(
            &mut wire,
            &[],
            vec![users::upsert("bob", ScramHash::Sha256, "hunter4")],
        );
    }
    users::alter(&mut wire, &[("bob", 1)], Vec::new());
    first.stop().unwrap();

    let node = node(dir.path());
    let events: Vec<_> = (0..3)
        .flat_map(|partition| events(&mut Wire::to(&node), partition))
        .collect();
    assert!(
        events
            .iter()
            .all(|event| !event.to_string().contains("hunter"))
    );
    let lines = events.iter().map(|event| {
        let fields = [
            &event["data"]["principal"],
            &event["type"],
            &event["subject"],
            &event["data"]["count"],
        ];
        fields.map(Value::to_string).join(" ").replace('"', "")
    });
    let expected = [
        "Mainstem:node mainstem.user.create ada 1",
        "Mainstem:node mainstem.user.create ada 1",
        "User:ada mainstem.user.create bob 1",
        "User:ada mainstem.user.password bob 1",
        "User:ada mainstem.user.delete bob 1",
        "User:ada mainstem.login User:ada 1",
        "User:ada mainstem.login.failed User:ada 1",
        "User:ada mainstem.login.failed User:ada 2",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), expected);
    node.stop().unwrap();
}
