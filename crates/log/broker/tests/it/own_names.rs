//! Tests that no topic of a user gets in the way of the node's own topics and folders.

use mainstem_access::own_names::{Purpose, QUORUM_DIR, QUORUM_TOPIC, TOPICS, is_reserved};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::CreateTopicsRequest;
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};

use crate::kafka_directory::{
    BEHIND, OTHER_ID, SNAPSHOT, directory, image, metadata, snapshot, topic_records,
};
use crate::power_failure::delete_topic;
use crate::wire::{Wire, batch, code, node, produce, topic};

pub(crate) fn create(wire: &mut Wire, name: &str) -> ErrorCode {
    create_with(wire, name, -1, None)
}

fn create_with(wire: &mut Wire, name: &str, partitions: i32, policy: Option<&str>) -> ErrorCode {
    let policy = policy.map(|policy| CreatableTopicConfig {
        name: "cleanup.policy".into(),
        value: Some(policy.into()),
    });
    let topics = vec![CreatableTopic {
        name: name.into(),
        num_partitions: partitions,
        replication_factor: 1,
        configs: policy.into_iter().collect(),
        ..CreatableTopic::default()
    }];
    let request = CreateTopicsRequest {
        topics,
        ..CreateTopicsRequest::default()
    };
    ErrorCode::from_code(wire.ask(7, &request).topics[0].error_code)
}

#[test]
fn a_topic_of_the_node_gets_its_shape_whoever_creates_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    for (name, partitions, policy, expected) in [
        ("mainstem.status", 2, None, ErrorCode::PolicyViolation),
        (
            "mainstem.status",
            1,
            Some("delete"),
            ErrorCode::PolicyViolation,
        ),
        (
            "mainstem.http-receipts",
            1,
            None,
            ErrorCode::PolicyViolation,
        ),
        ("mainstem.status", -1, None, ErrorCode::None),
        ("__consumer_offsets", -1, None, ErrorCode::None),
        // Kafka Connect's own workers choose the number.
        ("connect-offsets", 3, Some("compact"), ErrorCode::None),
    ] {
        let created = create_with(&mut wire, name, partitions, policy);
        assert_eq!(created, expected, "{name}");
    }
    // A request for metadata creates the others.
    let receipts = topic(&mut wire, "mainstem.http-receipts");
    assert_eq!(receipts.topics[0].partitions.len(), 8);
    for name in [
        "mainstem.definitions",
        "mainstem.status",
        "connect-configs",
        "_schemas",
    ] {
        topic(&mut wire, name);
        // Only a compacted topic refuses a record without a key.
        let mut keyless = BatchBuilder::new(BatchOptions::default());
        keyless.append(-1, None, Some(b"value"), &[]);
        let produced = produce(&mut wire, name, keyless.build().unwrap());
        assert_eq!(code(&produced), ErrorCode::InvalidRecord, "{name}");
    }
    node.stop().unwrap();
}

#[test]
fn no_topic_gets_the_folder_of_the_metadata() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    for (name, _) in TOPICS.iter().filter(|(_, it)| *it == Purpose::Folder) {
        assert_eq!(create(&mut wire, name), ErrorCode::InvalidRequest, "{name}");
        let on_demand = topic(&mut wire, name).topics[0].error_code;
        assert_eq!(on_demand, ErrorCode::UnknownTopicOrPartition.code());
    }
    node.stop().unwrap();
}

#[test]
fn a_similar_name_blocks_only_the_topics_of_users() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    let names = TOPICS.iter().map(|(name, _)| *name);
    let names = names.filter(|name| !is_reserved(name) && name.contains(['.', '_']));
    let own = names.chain(["mainstem.totals.state"]);
    let own = own.map(|name| (name, ErrorCode::None));
    for (name, expected) in own.chain([("eu.orders", ErrorCode::InvalidTopicException)]) {
        let similar = match name.contains('.') {
            true => name.replace('.', "_"),
            false => name.replace('_', "."),
        };
        assert_eq!(create(&mut wire, &similar), ErrorCode::None, "{similar}");
        assert_eq!(create(&mut wire, name), expected, "{name}");
    }
    node.stop().unwrap();
}

#[test]
fn a_stored_topic_with_the_name_of_the_quorum_leaves_its_folder_alone() {
    let created = metadata(100, &topic_records(QUORUM_TOPIC, OTHER_ID));
    let dir = directory(&[(SNAPSHOT, &snapshot(&[1], &image())), (BEHIND, &created)]);
    let witness = dir.path().join(QUORUM_DIR).join("witness");
    let is_warning = |warning: &String| warning.contains(QUORUM_TOPIC);

    let first = node(dir.path());
    assert!(first.report.warnings.iter().any(is_warning));
    std::fs::create_dir(dir.path().join(QUORUM_DIR)).unwrap();
    std::fs::write(&witness, "kept").unwrap();
    for name in ["orders", QUORUM_TOPIC] {
        let produced = produce(&mut Wire::to(&first), name, batch(b"one"));
        assert_eq!(code(&produced), ErrorCode::None, "{name}");
    }
    first.abort();

    let second = node(dir.path());
    let mut wire = Wire::to(&second);
    assert_eq!(
        produce(&mut wire, QUORUM_TOPIC, batch(b"two")).base_offset,
        1
    );
    delete_topic(&mut wire, QUORUM_TOPIC);
    second.stop().unwrap();

    let third = node(dir.path());
    assert!(!third.report.warnings.iter().any(is_warning));
    third.stop().unwrap();
    assert_eq!(std::fs::read_to_string(witness).unwrap(), "kept");
}
