//! Creating, growing and deleting topics.

use mainstem_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopicConfig,
};
use mainstem_protocol::messages::{
    CreatePartitionsRequest, DeleteTopicsRequest, create_partitions_request,
};

use super::*;

#[test]
fn too_many_partitions_are_rejected_before_planning() {
    let image = one_broker();
    let topics = (0..50).map(|at| topic(&format!("topic-{at}"), 6_000));
    let request = CreateTopicsRequest {
        topics: topics.collect(),
        validate_only: true,
        ..CreateTopicsRequest::default()
    };
    let defaults = TopicDefaults {
        has_bucket: false,
        ignores_case: false,
        partitions: 1,
        replication_factor: 1,
    };
    let mut planned = 0;
    let mut new_id = || {
        planned += 1;
        Uuid([7; 16])
    };
    let decision = create_topics(&image, &request, defaults, &mut new_id, &|_| true);
    let codes = decision
        .response
        .topics
        .iter()
        .map(|topic| topic.error_code);
    let refused = codes.filter(|code| *code == ErrorCode::PolicyViolation.code());
    assert_eq!((planned, refused.count()), (0, 50));
}

#[test]
fn names_that_would_share_a_folder_are_refused() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 1)]);
    let names = ["Orders", "new", "NEW", "__CLUSTER_METADATA"];
    let request = CreateTopicsRequest {
        topics: names.map(|name| topic(name, 1)).into(),
        ..CreateTopicsRequest::default()
    };
    for (ignores_case, created) in [(true, &["new"][..]), (false, &names[..])] {
        let defaults = TopicDefaults {
            has_bucket: false,
            ignores_case,
            partitions: 1,
            replication_factor: 1,
        };
        let decision = create_topics(&image, &request, defaults, &mut || Uuid([7; 16]), &|_| true);
        let found = decision
            .response
            .topics
            .iter()
            .filter(|it| it.error_code == 0);
        assert_eq!(Vec::from_iter(found.map(|it| it.name.as_str())), created);
    }
}

#[test]
fn manual_assignments_must_cover_consecutive_partitions() {
    let twice = "Found multiple manual partition assignments for partition 0";
    let gap = "partitions should be a consecutive 0-based integer sequence";
    let cases: [(&[i32], Option<&str>); 7] = [
        (&[0], None),
        (&[1, 0], None),
        (&[0, 0], Some(twice)),
        (&[5, 0, 0], Some(twice)),
        (&[1, 2], Some(gap)),
        (&[-1, 0], Some(gap)),
        (&[0, 2], Some(gap)),
    ];
    for (indexes, expected) in cases {
        let assignments = indexes.iter().map(|index| CreatableReplicaAssignment {
            partition_index: *index,
            broker_ids: vec![1],
        });
        let asked = CreatableTopic {
            assignments: assignments.collect(),
            replication_factor: -1,
            ..topic("orders", -1)
        };
        let (_, message) = create(&mut one_broker(), vec![asked]).remove(0);
        assert_eq!(message.as_deref(), expected, "{indexes:?}");
    }
}

#[test]
fn topics_are_created_or_rejected_with_kafkas_error_code() {
    let mut image = one_broker();
    assert_eq!(
        create(&mut image, vec![topic("orders", 6), topic("payments", -1)]),
        [(ErrorCode::None, None), (ErrorCode::None, None)]
    );
    assert_eq!(image.topic("orders").unwrap().partitions.len(), 6);
    assert_eq!(image.topic("payments").unwrap().partitions.len(), 3);
    let mut check = |topic: CreatableTopic, code: ErrorCode| {
        let results = create(&mut image, vec![topic.clone()]);
        assert_eq!(results[0].0, code, "{}: {:?}", topic.name, results[0].1);
    };
    check(topic("orders", 1), ErrorCode::TopicAlreadyExists);
    check(topic("", 1), ErrorCode::InvalidTopicException);
    check(topic("..", 1), ErrorCode::InvalidTopicException);
    check(topic("a b", 1), ErrorCode::InvalidTopicException);
    check(topic("a/../b", 1), ErrorCode::InvalidTopicException);
    check(topic(&"x".repeat(250), 1), ErrorCode::InvalidTopicException);
    check(topic("x", 0), ErrorCode::InvalidPartitions);
    check(topic("x", 2_000_000_000), ErrorCode::PolicyViolation);
    check(
        CreatableTopic {
            replication_factor: 3,
            ..topic("x", 1)
        },
        ErrorCode::InvalidReplicationFactor,
    );
    check(
        CreatableTopic {
            replication_factor: 0,
            ..topic("x", 1)
        },
        ErrorCode::InvalidReplicationFactor,
    );
    let config = CreatableTopicConfig {
        name: Str::from("retention.ms"),
        value: Some(Str::from("7d")),
    };
    check(
        CreatableTopic {
            configs: vec![config],
            // The invalid property is reported first.
            replication_factor: 3,
            ..topic("x", 1)
        },
        ErrorCode::InvalidConfig,
    );
    check(topic("a.b", 1), ErrorCode::None);
    check(topic("a_b", 1), ErrorCode::InvalidTopicException);
    assert_eq!(
        create(&mut image, vec![topic("twice", 1), topic("twice", 1)]).len(),
        1
    );
}

#[test]
fn a_recreated_topic_has_a_new_id() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 1)]);
    let first = image.topic("orders").unwrap().id;
    let request = DeleteTopicsRequest {
        topic_names: vec![Str::from("orders"), Str::from("none")],
        ..DeleteTopicsRequest::default()
    };
    let decision = delete_topics(&image, &request, &|_| true);
    let codes: Vec<i16> = decision
        .response
        .responses
        .iter()
        .map(|result| result.error_code)
        .collect();
    assert_eq!(codes, [0, ErrorCode::UnknownTopicOrPartition.code()]);
    let changed = apply_all(&mut image, &decision.records);
    assert!(changed.removed_topics.contains(&first) && image.topic("orders").is_none());
    create(&mut image, vec![topic("other", 1), topic("orders", 1)]);
    assert_ne!(image.topic("orders").unwrap().id, first);
}

#[test]
fn partitions_can_be_added_but_not_removed() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 2)]);
    let mut check = |name: &str, count: i32, code: ErrorCode| {
        let topics = vec![create_partitions_request::CreatePartitionsTopic {
            name: Str::from(name),
            count,
            assignments: None,
        }];
        let decision = create_partitions(
            &image,
            &CreatePartitionsRequest {
                topics,
                ..CreatePartitionsRequest::default()
            },
            &|_| true,
        );
        assert_eq!(
            decision.response.results[0].error_code,
            code.code(),
            "{name} {count}"
        );
        apply_all(&mut image, &decision.records);
    };
    check("orders", 2, ErrorCode::InvalidPartitions);
    check("orders", 1, ErrorCode::InvalidPartitions);
    check("none", 3, ErrorCode::UnknownTopicOrPartition);
    check("orders", 5, ErrorCode::None);
    assert_eq!(image.topic("orders").unwrap().partitions.len(), 5);
}
