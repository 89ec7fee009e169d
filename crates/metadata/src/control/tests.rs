//! Tests of decisions on an image with one broker.

use mainstem_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use mainstem_protocol::messages::register_broker_record::BrokerFeature;
use mainstem_protocol::messages::update_features_request::FeatureUpdateKey;
use mainstem_protocol::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest, FeatureLevelRecord,
    IncrementalAlterConfigsRequest, MetadataRecord, PartitionChangeRecord, RegisterBrokerRecord,
    UpdateFeaturesRequest, create_partitions_request,
};
use mainstem_protocol::{ErrorCode, Str, Uuid};

use super::*;
use crate::{Changed, ConfigResource, MetadataImage};

fn apply_all(image: &mut MetadataImage, records: &[MetadataRecord]) -> Changed {
    let mut changed = Changed::default();
    for record in records {
        image.apply(record, &mut changed).unwrap();
    }
    changed
}

fn one_broker() -> MetadataImage {
    let mut image = MetadataImage::default();
    let registration = Registration {
        node_id: 1,
        incarnation: Uuid([9; 16]),
        endpoints: vec![],
        directory: Uuid([8; 16]),
        rack: None,
    };
    let mut records = bootstrap(&image, Vec::new());
    records.push(register_broker(&registration, 5));
    records.push(unfence_broker(1, 5));
    apply_all(&mut image, &records);
    image
}

fn topic(name: &str, partitions: i32) -> CreatableTopic {
    CreatableTopic {
        name: Str::from(name),
        num_partitions: partitions,
        replication_factor: 1,
        ..CreatableTopic::default()
    }
}

fn create(image: &mut MetadataImage, topics: Vec<CreatableTopic>) -> Vec<(ErrorCode, Option<Str>)> {
    let defaults = TopicDefaults {
        partitions: 3,
        replication_factor: 1,
    };
    let mut next = u8::try_from(image.topics().count() * 10).unwrap();
    let mut new_id = || {
        next += 1;
        Uuid([next; 16])
    };
    let request = CreateTopicsRequest {
        topics,
        ..CreateTopicsRequest::default()
    };
    let decision = create_topics(image, &request, defaults, &mut new_id, &|_| true);
    apply_all(image, &decision.records);
    let results = decision.response.topics.into_iter();
    results
        .map(|topic| (ErrorCode::from_code(topic.error_code), topic.error_message))
        .collect()
}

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

fn alter(image: &mut MetadataImage, name: &str, operation: i8, value: Option<&str>) -> ErrorCode {
    let config = AlterableConfig {
        name: Str::from(name),
        config_operation: operation,
        value: value.map(Str::from),
    };
    let resource = AlterConfigsResource {
        resource_type: ConfigResource::TOPIC,
        resource_name: Str::from("orders"),
        configs: vec![config],
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only: false,
    };
    let decision = incremental_alter_configs(image, &request, &|_, _, _| Ok(()));
    apply_all(image, &decision.records);
    ErrorCode::from_code(decision.response.responses[0].error_code)
}

#[test]
fn single_configs_are_set_extended_and_deleted() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 1)]);
    let value = |image: &MetadataImage, name: &str| {
        image
            .config(&ConfigResource::topic(&Str::from("orders")))
            .and_then(|values| values.get(name).cloned())
    };
    assert_eq!(
        alter(&mut image, "retention.ms", 0, Some("1000")),
        ErrorCode::None
    );
    assert_eq!(value(&image, "retention.ms"), Some(Str::from("1000")));
    assert_eq!(
        alter(&mut image, "cleanup.policy", 2, Some("compact")),
        ErrorCode::None
    );
    assert_eq!(
        value(&image, "cleanup.policy"),
        Some(Str::from("delete,compact"))
    );
    assert_eq!(
        alter(&mut image, "cleanup.policy", 3, Some("delete")),
        ErrorCode::None
    );
    assert_eq!(value(&image, "cleanup.policy"), Some(Str::from("compact")));
    assert_eq!(alter(&mut image, "retention.ms", 1, None), ErrorCode::None);
    assert_eq!(value(&image, "retention.ms"), None);
    assert_eq!(
        alter(&mut image, "retention.ms", 2, Some("1")),
        ErrorCode::InvalidConfig
    );
    assert_eq!(
        alter(&mut image, "no.such", 0, Some("1")),
        ErrorCode::InvalidConfig
    );
    assert_eq!(
        alter(&mut image, "retention.ms", 0, Some("x")),
        ErrorCode::InvalidConfig
    );
    assert_eq!(
        alter(&mut image, "retention.ms", 0, None),
        ErrorCode::InvalidRequest
    );
}

#[test]
fn values_are_checked_before_the_topic() {
    let mut image = one_broker();
    assert_eq!(
        alter(&mut image, "no.such", 0, Some("1")),
        ErrorCode::InvalidConfig
    );
    assert_eq!(
        alter(&mut image, "retention.ms", 0, Some("1")),
        ErrorCode::UnknownTopicOrPartition
    );
}

#[test]
fn producer_id_blocks_do_not_overlap() {
    let mut image = one_broker();
    let first = allocate_producer_ids(&image, 1, 5);
    apply_all(&mut image, &first.records);
    let second = allocate_producer_ids(&image, 1, 5);
    assert_eq!(
        (first.response, second.response),
        ((0, 1_000), (1_000, 2_000))
    );
}

#[test]
fn the_records_of_an_image_restore_it() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 6), topic("payments", 2)]);
    alter(&mut image, "retention.ms", 0, Some("5"));
    let ids = allocate_producer_ids(&image, 1, 5);
    apply_all(&mut image, &ids.records);
    let mut copy = MetadataImage::default();
    apply_all(&mut copy, &image.records());
    assert_eq!(copy, image);
    for record in image.records() {
        let bytes = record.encode_value(written_version(&record)).unwrap();
        assert_eq!(MetadataRecord::decode_value(bytes).unwrap(), record);
    }
}

#[test]
fn a_started_node_leads_its_partitions_in_a_new_epoch() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 2)]);
    let id = image.topic("orders").unwrap().id;
    // Partition 0 has no leader, as after a shutdown that gives up leadership. Partition 1 is on another node.
    let left = |partition_id, leader, replicas| PartitionChangeRecord {
        partition_id,
        topic_id: id,
        leader,
        isr: Some(Vec::new()),
        replicas,
        ..PartitionChangeRecord::default()
    };
    apply_all(
        &mut image,
        &[left(0, -1, None).into(), left(1, 2, Some(vec![2])).into()],
    );
    let records = lead_partitions(&image, 1);
    assert_eq!(records.len(), 1);
    apply_all(&mut image, &records);
    let states = &image.topic("orders").unwrap().partitions;
    let short = |at: usize| {
        let state = &states[at];
        (state.leader, state.leader_epoch, state.isr.clone())
    };
    assert_eq!(short(0), (1, 2, vec![1]));
    assert_eq!(short(1), (2, 1, vec![]));
    let records = fence_and_resign(&image, 1, 5);
    apply_all(&mut image, &records);
    assert!(image.broker(1).unwrap().fenced);
    let states = &image.topic("orders").unwrap().partitions;
    let leaders = states
        .iter()
        .map(|state| (state.leader, state.leader_epoch));
    assert_eq!(leaders.collect::<Vec<_>>(), [(-1, 3), (2, 1)]);
}

/// One feature of a request: name, level and upgrade type.
type Update = (&'static str, i16, i8);

fn update(updates: &[Update], validate_only: bool) -> UpdateFeaturesRequest {
    let keys = updates.iter().map(|(name, level, kind)| FeatureUpdateKey {
        feature: Str::from_static(name),
        max_version_level: *level,
        upgrade_type: *kind,
        ..FeatureUpdateKey::default()
    });
    UpdateFeaturesRequest {
        feature_updates: keys.collect(),
        validate_only,
        ..UpdateFeaturesRequest::default()
    }
}

#[test]
#[allow(clippy::too_many_lines, reason = "a table of cases")]
fn feature_levels_change_together_or_not_at_all() {
    const TXN: &str = TRANSACTION_FEATURE;
    const META: &str = METADATA_FEATURE;
    let check =
        |before: &[(&str, i16)], updates: &[Update], expected: Result<&[(&str, i16)], &str>| {
            let mut image = one_broker();
            for (name, level) in before {
                let record = FeatureLevelRecord {
                    name: Str::from(*name),
                    feature_level: *level,
                };
                apply_all(&mut image, &[record.into()]);
            }
            let features = |image: &MetadataImage| -> Vec<(String, i16)> {
                let levels = image.features();
                levels
                    .map(|(name, level)| (name.to_string(), level))
                    .collect()
            };
            let unchanged = features(&image);
            let decision = update_features(&image, 1, 2, &update(updates, false));
            let message = decision.response.error_message.unwrap_or_default();
            apply_all(&mut image, &decision.records);
            match expected {
                Ok(after) => {
                    assert_eq!(message, "", "{updates:?}");
                    let after: Vec<_> = after
                        .iter()
                        .map(|(name, level)| (name.to_string(), *level))
                        .collect();
                    assert_eq!(features(&image), after, "{updates:?}");
                }
                Err(words) => {
                    let code = ErrorCode::from_code(decision.response.error_code);
                    assert_eq!(code, ErrorCode::InvalidUpdateVersion, "{updates:?}");
                    assert!(message.contains(words), "{updates:?}: {message}");
                    assert_eq!(features(&image), unchanged, "{updates:?}");
                }
            }
        };
    check(&[], &[(TXN, 2, 1)], Ok(&[(META, 33), (TXN, 2)]));
    check(&[(TXN, 0)], &[(TXN, 1, 1)], Ok(&[(META, 33), (TXN, 1)]));
    check(&[], &[(TXN, 1, 1)], Err("without setting the upgrade type"));
    check(&[], &[(TXN, 1, 2)], Ok(&[(META, 33), (TXN, 1)]));
    check(&[], &[(TXN, 0, 3)], Ok(&[(META, 33)]));
    check(
        &[(TXN, 0)],
        &[(TXN, 1, 2)],
        Err("Can't downgrade to a newer version."),
    );
    check(
        &[],
        &[(TXN, 3, 1)],
        Err("Local controller 1 only supports versions 0-2"),
    );
    check(&[], &[(TXN, 2, 0)], Err("given upgrade type"));
    check(&[], &[(TXN, -1, 3)], Err("cannot be less than 0"));
    // The last level of a feature counts.
    check(
        &[],
        &[(TXN, 0, 1), (TXN, 1, 3)],
        Ok(&[(META, 33), (TXN, 1)]),
    );
    check(
        &[],
        &[(TXN, 0, 3), (META, 34, 1)],
        Err("only supports versions 7-33"),
    );
    // metadata.version can't go below a level that changed the records.
    check(&[(META, 25)], &[(META, 33, 1)], Ok(&[(META, 33), (TXN, 2)]));
    check(&[(META, 29)], &[(META, 23, 2)], Ok(&[(META, 23), (TXN, 2)]));
    check(
        &[(META, 29)],
        &[(META, 22, 2)],
        Err("downgrade from 29 to 22. Refusing"),
    );
    check(
        &[(META, 29)],
        &[(META, 22, 3)],
        Err("downgrade from 29 to 22. Unsafe"),
    );
    check(
        &[(META, 4), (TXN, 0)],
        &[(TXN, 2, 1)],
        Err("depends on metadata.version=7 (3.3-IV3)"),
    );
    let both = [(TXN, 2, 1), (META, 33, 1)];
    check(&[(META, 4), (TXN, 0)], &both, Ok(&[(META, 33), (TXN, 2)]));
    // Levels that only Apache Kafka uses stay.
    let group = "group.version";
    check(
        &[(group, 1)],
        &[(group, 0, 2)],
        Err("controller 1 does not support this feature"),
    );
    check(
        &[],
        &[(group, 1, 1)],
        Err("controller 1 does not support this feature"),
    );
    check(&[], &[("no.such", 0, 2)], Err("Feature no.such not found."));
}

#[test]
fn every_registered_broker_must_support_a_feature_level() {
    let check = |features: &[(&'static str, i16, i16)], level: i16, words: &str| {
        let mut image = one_broker();
        let features = features.iter().map(|(name, min, max)| BrokerFeature {
            name: Str::from_static(name),
            min_supported_version: *min,
            max_supported_version: *max,
        });
        let old = RegisterBrokerRecord {
            broker_id: 2,
            features: features.collect(),
            ..RegisterBrokerRecord::default()
        };
        apply_all(&mut image, &[old.into()]);
        let request = update(&[(TRANSACTION_FEATURE, level, 3)], false);
        let message = update_features(&image, 1, 2, &request)
            .response
            .error_message;
        let message = message.unwrap_or_default();
        assert!(message.ends_with(words), "{message}");
    };
    check(&[], 1, "Broker 2 does not support this feature.");
    check(&[], 0, "");
    let narrow = [(TRANSACTION_FEATURE, 2, 3)];
    check(&narrow, 1, "Broker 2 only supports versions 2-3");
}

#[test]
fn only_old_versions_report_each_feature() {
    let image = one_broker();
    for (version, validate_only, results, records) in [
        (0, false, 1, 1),
        (1, true, 1, 0),
        (2, false, 0, 1),
        (2, true, 0, 0),
    ] {
        let request = update(&[(TRANSACTION_FEATURE, 2, 1)], validate_only);
        let decision = update_features(&image, 1, version, &request);
        let found = (decision.response.results.len(), decision.records.len());
        assert_eq!(
            found,
            (results, records),
            "version {version}, {validate_only}"
        );
    }
}

#[test]
fn a_contract_needs_known_values_and_a_usable_dead_letter_topic() {
    let mut image = one_broker();
    create(&mut image, vec![topic("orders", 1)]);
    for (suffix, value, is_valid) in [
        ("", "Payload", false),
        ("", "payload", true),
        (".event", "event_id,colour", false),
        (".event", "event_id, source", true),
        (".violation", "divert", true),
        (".divert.topic", "orders", false),
        (".divert.topic", "__consumer_offsets", false),
        (".divert.topic", "a/b", false),
        (".divert.topic", "bad-orders", true),
    ] {
        let code = alter(
            &mut image,
            &format!("mainstem.contract{suffix}"),
            0,
            Some(value),
        );
        assert_eq!(code == ErrorCode::None, is_valid, "{value}");
    }
}
