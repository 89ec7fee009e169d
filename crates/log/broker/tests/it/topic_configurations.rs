//! Tests the properties that CreateTopics accepts and reports.

use mainstem_broker::start;
use mainstem_protocol::messages::{CreateTopicsRequest, create_topics_request};
use mainstem_protocol::{ErrorCode, Str};

use crate::configurations::{BROKER, SET, TOPIC, change, describe, done, set_broker, synonym};
use crate::wire::{Wire, batch, code, config, node, produce};

/// Creates a topic. Returns the name, value and source of its properties.
fn create(wire: &mut Wire, name: &str, own: &[(&str, &str)]) -> Vec<(String, Option<String>, i8)> {
    let configs = own.iter().map(
        |(name, value)| create_topics_request::CreatableTopicConfig {
            name: Str::from(*name),
            value: Some(Str::from(*value)),
        },
    );
    let request = CreateTopicsRequest {
        topics: vec![create_topics_request::CreatableTopic {
            name: Str::from(name),
            num_partitions: 1,
            replication_factor: 1,
            configs: configs.collect(),
            ..create_topics_request::CreatableTopic::default()
        }],
        ..CreateTopicsRequest::default()
    };
    let created = wire.ask(7, &request).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    let configs = created.configs.unwrap().into_iter();
    let text = |text: Str| text.to_string();
    configs
        .map(|it| (text(it.name), it.value.map(text), it.config_source))
        .collect()
}

#[test]
fn a_new_topic_reports_the_source_of_each_value() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(config(dir.path(), &["log.retention.hours=1"])).unwrap();
    let mut wire = Wire::to(&node);
    let of_all = [
        ("message.max.bytes", SET, Some("2000")),
        ("log.roll.ms", SET, Some("7")),
    ];
    assert_eq!(change(&mut wire, (BROKER, ""), &of_all), done());
    set_broker(&mut wire, "log.roll.ms", Some("8"));
    let found = create(&mut wire, "orders", &[("retention.bytes", "9")]);
    for expected in [
        synonym("retention.bytes", "9", 1),
        synonym("segment.ms", "8", 2),
        synonym("max.message.bytes", "2000", 3),
        synonym("retention.ms", "3600000", 4),
        synonym("cleanup.policy", "delete", 5),
    ] {
        assert!(found.contains(&expected), "{expected:?} in {found:?}");
    }
    node.stop().unwrap();
}

#[test]
fn the_internal_segment_size_overrides_the_public_one_and_is_listed_only_if_set() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    let name = "internal.segment.bytes";
    let plain = create(&mut wire, "plain", &[]);
    assert!(plain.iter().all(|(listed, ..)| listed != name));
    let small = create(&mut wire, "small", &[(name, "1000")]);
    assert!(small.contains(&synonym(name, "1000", 1)));
    let (value, ..) = describe(&mut wire, (TOPIC, "small"), name);
    assert_eq!(value.as_deref(), Some("1000"));
    let refused = produce(&mut wire, "small", batch(&[7; 1_000]));
    assert_eq!(code(&refused), ErrorCode::RecordListTooLarge);
    node.stop().unwrap();
}
