//! Changing the configuration of a topic.

use mainstem_protocol::messages::IncrementalAlterConfigsRequest;
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};

use super::*;
use crate::ConfigResource;

pub(super) fn alter(
    image: &mut MetadataImage,
    name: &str,
    operation: i8,
    value: Option<&str>,
) -> ErrorCode {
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
