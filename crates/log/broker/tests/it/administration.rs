//! Tests administrative requests. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::DescribeUserScramCredentialsRequest;
use mainstem_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::describe_user_scram_credentials_request::UserName;
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, CreateTopicsRequest,
    DescribeClientQuotasRequest, DescribeLogDirsRequest, DescribeProducersRequest,
    DescribeQuorumRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest,
    ListConfigResourcesRequest, alter_replica_log_dirs_request as replica_dirs,
    describe_client_quotas_request, describe_log_dirs_request, describe_producers_request,
    describe_quorum_request, describe_topic_partitions_request as pages, elect_leaders_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::wire::{Wire, batch, node, produce, sequenced};

/// Creates topics with the given numbers of partitions.
pub(crate) fn topics(wire: &mut Wire, wanted: &[(&str, i32)]) {
    let topics = wanted.iter().map(|(name, count)| CreatableTopic {
        name: Str::from(*name),
        num_partitions: *count,
        replication_factor: 1,
        ..CreatableTopic::default()
    });
    let request = CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: 10_000,
        ..CreateTopicsRequest::default()
    };
    let response = wire.ask(7, &request);
    assert!(response.topics.iter().all(|topic| topic.error_code == 0));
}

/// A page (topic, first partition, partition count, error code) and its cursor.
type Page = (Vec<(String, i32, usize, i16)>, Option<(String, i32)>);

fn page(wire: &mut Wire, names: &[&str], limit: i32, cursor: Option<(&str, i32)>) -> Page {
    let request = DescribeTopicPartitionsRequest {
        topics: names
            .iter()
            .map(|name| pages::TopicRequest {
                name: Str::from(*name),
            })
            .collect(),
        response_partition_limit: limit,
        cursor: cursor.map(|(topic, index)| pages::Cursor {
            topic_name: Str::from(topic),
            partition_index: index,
        }),
    };
    let response = wire.ask(0, &request);
    let topics = response.topics.iter().map(|topic| {
        let first = topic
            .partitions
            .first()
            .map_or(-1, |partition| partition.partition_index);
        let name = topic.name.as_ref().unwrap().to_string();
        (name, first, topic.partitions.len(), topic.error_code)
    });
    let next = response
        .next_cursor
        .map(|next| (next.topic_name.to_string(), next.partition_index));
    (topics.collect(), next)
}

#[test]
fn topics_are_described_in_pages() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("alpha", 3), ("beta", 5)]);
    let row =
        |name: &str, first: i32, count: usize, code: i16| (name.to_owned(), first, count, code);
    let at = |name: &str, index: i32| Some((name.to_owned(), index));
    let cases = [
        (
            vec![],
            2_000,
            None,
            (vec![row("alpha", 0, 3, 0), row("beta", 0, 5, 0)], None),
        ),
        (
            vec![],
            4,
            None,
            (
                vec![row("alpha", 0, 3, 0), row("beta", 0, 1, 0)],
                at("beta", 1),
            ),
        ),
        (
            vec![],
            3,
            None,
            (vec![row("alpha", 0, 3, 0)], at("beta", 0)),
        ),
        (
            vec![],
            4,
            Some(("beta", 1)),
            (vec![row("beta", 1, 4, 0)], None),
        ),
        // The cursor's topic doesn't exist, so the page starts with the next one.
        (
            vec![],
            4,
            Some(("b", 7)),
            (vec![row("beta", 0, 4, 0)], at("beta", 4)),
        ),
        (vec![], 4, Some(("zz", 0)), (vec![], None)),
        // Each name appears once, in order. Unknown topics don't count towards the limit.
        (
            vec!["nope", "beta", "alpha", "alpha", "bad!"],
            2_000,
            None,
            (
                vec![
                    row("alpha", 0, 3, 0),
                    row("bad!", -1, 0, 17),
                    row("beta", 0, 5, 0),
                    row("nope", -1, 0, 3),
                ],
                None,
            ),
        ),
        (
            vec!["alpha"],
            -1,
            None,
            (vec![row("alpha", 0, 1, 0)], at("alpha", 1)),
        ),
        (
            vec!["alpha"],
            5,
            Some(("alpha", -1)),
            (vec![row("alpha", -1, 0, 42)], None),
        ),
    ];
    for (names, limit, cursor, expected) in cases {
        let got = page(&mut wire, &names, limit, cursor);
        assert_eq!(got, expected, "{names:?} {limit} {cursor:?}");
    }
    node.stop().unwrap();
}

#[test]
fn the_data_directory_can_be_described() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 2)]);
    let records = batch(b"one");
    let bytes = i64::try_from(records.len()).unwrap();
    assert_eq!(produce(&mut wire, "orders", records).error_code, 0);
    let asked = describe_log_dirs_request::DescribableLogDirTopic {
        topic: Str::from("orders"),
        partitions: vec![0, 9],
    };
    let request = DescribeLogDirsRequest {
        topics: Some(vec![asked]),
    };
    let found = wire.ask(5, &request).results.remove(0);
    assert_eq!(found.log_dir.as_str(), dir.path().to_str().unwrap());
    assert!(found.total_bytes > found.usable_bytes && found.usable_bytes > 0);
    let sizes = found.topics[0].partitions.iter();
    let sizes: Vec<_> = sizes
        .map(|partition| (partition.partition_index, partition.partition_size))
        .collect();
    assert_eq!(sizes, [(0, bytes)]);
    let everything = wire.ask(4, &DescribeLogDirsRequest { topics: None });
    assert_eq!(everything.results[0].topics[0].partitions.len(), 2);

    let moved = |wire: &mut Wire, path: &str| {
        let request = AlterReplicaLogDirsRequest {
            dirs: vec![replica_dirs::AlterReplicaLogDir {
                path: Str::from(path),
                topics: vec![replica_dirs::AlterReplicaLogDirTopic {
                    name: Str::from("orders"),
                    partitions: vec![0, 9],
                }],
            }],
        };
        let partitions = wire.ask(2, &request).results.remove(0).partitions;
        partitions
            .iter()
            .map(|partition| ErrorCode::from_code(partition.error_code))
            .collect::<Vec<_>>()
    };
    assert_eq!(
        moved(&mut wire, found.log_dir.as_str()),
        [ErrorCode::None, ErrorCode::UnknownTopicOrPartition]
    );
    assert_eq!(
        moved(&mut wire, "/elsewhere"),
        [ErrorCode::LogDirNotFound, ErrorCode::LogDirNotFound]
    );
    node.stop().unwrap();
}

#[test]
fn producer_state_survives_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path());
    let mut wire = Wire::to(&first);
    topics(&mut wire, &[("orders", 1)]);
    for (id, epoch, sequence) in [(4_000, 0, 0), (4_001, 2, 0), (4_000, 0, 1)] {
        let response = produce(&mut wire, "orders", sequenced(id, epoch, sequence));
        assert_eq!(response.error_code, 0);
    }
    let described = |wire: &mut Wire| {
        let request = DescribeProducersRequest {
            topics: vec![describe_producers_request::TopicRequest {
                name: Str::from("orders"),
                partition_indexes: vec![0],
            }],
        };
        wire.ask(0, &request).topics.remove(0).partitions.remove(0)
    };
    let before = described(&mut wire);
    let states: Vec<_> = before
        .active_producers
        .iter()
        .map(|state| (state.producer_id, state.producer_epoch, state.last_sequence))
        .collect();
    assert_eq!(states, [(4_000, 0, 1), (4_001, 2, 0)]);
    first.stop().unwrap();
    let second = node(dir.path());
    assert_eq!(described(&mut Wire::to(&second)), before);
    second.stop().unwrap();
}

#[test]
fn the_quorum_consists_of_this_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    let ask = |wire: &mut Wire, topic: &str, index: i32| {
        let request = DescribeQuorumRequest {
            topics: vec![describe_quorum_request::TopicData {
                topic_name: Str::from(topic),
                partitions: vec![describe_quorum_request::PartitionData {
                    partition_index: index,
                }],
            }],
        };
        let response = wire.ask(2, &request);
        (response.topics[0].partitions[0].clone(), response.nodes)
    };
    let (found, nodes) = ask(&mut wire, "__cluster_metadata", 0);
    assert_eq!(
        (found.error_code, found.leader_id, found.leader_epoch),
        (0, 1, 1)
    );
    assert_eq!(found.current_voters[0].log_end_offset, found.high_watermark);
    assert_eq!(nodes[0].listeners[0].port, node.kafka_address.port());
    topics(&mut wire, &[("orders", 1)]);
    let (later, _) = ask(&mut wire, "__cluster_metadata", 0);
    assert!(
        later.high_watermark > found.high_watermark,
        "a topic is metadata"
    );
    assert_eq!(ask(&mut wire, "orders", 0).0.error_code, 3);
    node.stop().unwrap();
}

#[test]
fn a_single_node_cannot_reassign_partitions_or_elect_leaders() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    let elected = wire.ask(
        2,
        &ElectLeadersRequest {
            topic_partitions: Some(vec![elect_leaders_request::TopicPartitions {
                topic: Str::from("orders"),
                partitions: vec![0, 9],
            }]),
            ..ElectLeadersRequest::default()
        },
    );
    let results = &elected.replica_election_results[0].partition_result;
    let codes: Vec<_> = results
        .iter()
        .map(|result| ErrorCode::from_code(result.error_code))
        .collect();
    assert_eq!(
        codes,
        [
            ErrorCode::ElectionNotNeeded,
            ErrorCode::UnknownTopicOrPartition
        ]
    );
    for (replicas, code) in [
        (Some(vec![1]), ErrorCode::None),
        (None, ErrorCode::NoReassignmentInProgress),
        (Some(vec![]), ErrorCode::InvalidReplicaAssignment),
        (Some(vec![1, 1]), ErrorCode::InvalidReplicaAssignment),
        (Some(vec![2]), ErrorCode::InvalidReplicaAssignment),
    ] {
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic {
                name: Str::from("orders"),
                partitions: vec![ReassignablePartition {
                    partition_index: 0,
                    replicas: replicas.clone(),
                }],
            }],
            ..AlterPartitionReassignmentsRequest::default()
        };
        let response = wire.ask(1, &request);
        let result = &response.responses[0].partitions[0];
        assert_eq!(
            ErrorCode::from_code(result.error_code),
            code,
            "{replicas:?}"
        );
    }
    node.stop().unwrap();
}

#[test]
fn resources_and_quotas_are_listed() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    let mut listed = |types: &[i8]| {
        let request = ListConfigResourcesRequest {
            resource_types: types.to_vec(),
        };
        let response = wire.ask(1, &request);
        let resources = response.config_resources.iter();
        let resources =
            resources.map(|listed| (listed.resource_type, listed.resource_name.to_string()));
        (response.error_code, resources.collect::<Vec<_>>())
    };
    let named = |resource_type: i8, name: &str| (resource_type, name.to_owned());
    assert_eq!(
        listed(&[]),
        (0, vec![named(8, "1"), named(4, "1"), named(2, "orders")])
    );
    assert_eq!(listed(&[2]), (0, vec![named(2, "orders")]));
    assert_eq!(listed(&[99]), (35, vec![]));
    let component =
        |entity_type: &str, match_type: i8| describe_client_quotas_request::ComponentData {
            entity_type: Str::from(entity_type),
            match_type,
            match_: None,
        };
    for (components, code) in [
        (vec![component("user", 2)], 0),
        (vec![component("user", 0)], 42),
        (vec![component("planet", 2)], 35),
        (vec![component("ip", 2), component("user", 2)], 42),
    ] {
        let request = DescribeClientQuotasRequest {
            components,
            strict: false,
        };
        let response = wire.ask(1, &request);
        let expected = if code == 0 { Some(Vec::new()) } else { None };
        assert_eq!((response.error_code, response.entries), (code, expected));
    }
    let user = |name: &str| UserName {
        name: Str::from(name),
    };
    let asked = DescribeUserScramCredentialsRequest {
        users: Some(vec![user("a"), user("b"), user("a")]),
    };
    let told = wire.ask(0, &asked).results.into_iter();
    let told: Vec<_> = told
        .map(|told| (told.user.to_string(), ErrorCode::from_code(told.error_code)))
        .collect();
    assert_eq!(
        told,
        [
            ("a".to_owned(), ErrorCode::DuplicateResource),
            ("b".to_owned(), ErrorCode::ResourceNotFound),
        ]
    );
    node.stop().unwrap();
}
