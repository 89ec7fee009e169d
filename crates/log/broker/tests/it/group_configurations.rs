//! Tests the configuration of groups: Apache Kafka's messages, the source of each value, and that changes take effect.

use mainstem_broker::start;
use mainstem_protocol::messages::{
    ConsumerGroupHeartbeatRequest, FindCoordinatorRequest, ListConfigResourcesRequest,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::configurations::{DELETE, SET, change, describe, done, set_broker, synonym};
use crate::housekeeping::wait_until;
use crate::wire::{Wire, config, node};

const GROUP: (i8, &str) = (32, "billing");
const HEARTBEAT: &str = "consumer.heartbeat.interval.ms";

fn listed(wire: &mut Wire) -> Vec<Str> {
    let resource_types = vec![GROUP.0];
    let response = wire.ask(1, &ListConfigResourcesRequest { resource_types });
    response
        .config_resources
        .into_iter()
        .map(|it| it.resource_name)
        .collect()
}

/// The heartbeat interval that a joining member is told.
fn interval(wire: &mut Wire, group: &str) -> i32 {
    let find = FindCoordinatorRequest {
        key: group.into(),
        ..Default::default()
    };
    wait_until("there is a coordinator", || {
        wire.ask(3, &find).error_code == 0
    });
    let join = ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "m".into(),
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["orders".into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    wire.ask(1, &join).heartbeat_interval_ms
}

#[test]
fn invalid_values_of_a_group_change_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(config(
        dir.path(),
        &["group.share.min.session.timeout.ms=1"],
    ))
    .unwrap();
    let mut wire = Wire::to(&node);
    #[rustfmt::skip]
    let rows = [
        ("retention.ms", "1", "Unknown group config name: retention.ms"),
        (HEARTBEAT, "5s", "Not a number of type INT"),
        (HEARTBEAT, "0", "Value must be at least 1"),
        (HEARTBEAT, "4999", "must be in the range 5000 to 15000 inclusive."),
        ("share.delivery.count.limit", "11", "must be in the range 2 to 10 inclusive."),
        ("share.session.timeout.ms", "5000", "must be greater than share.heartbeat.interval.ms"),
        ("share.auto.offset.reset", "none", "'by_duration:<PnDTnHnMn.nS>'."),
        ("share.isolation.level", "all", "read_committed, read_uncommitted"),
        ("streams.num.standby.replicas", "3", "must be less than or equal to 2"),
        ("streams.assignor.name", "range", "[sticky]."),
        ("streams.rack.aware.assignment.tags", "a, a", "duplicate tag keys."),
        ("errors.deadletterqueue.topic.name", " __consumer_offsets", "must not start with '__'"),
        ("errors.deadletterqueue.topic.name", "dlq.a/b", "dlq.a/b"),
    ];
    for (name, value, words) in rows {
        let valid = ("share.renew.acknowledge.enable", SET, Some("false"));
        let (code, message) = change(&mut wire, GROUP, &[valid, (name, SET, Some(value))]);
        assert_eq!(code, ErrorCode::InvalidConfig, "{name}={value}");
        assert!(message.contains(words), "{message}");
    }
    for (group, value) in [("", Some("6000")), ("billing", None)] {
        let (code, _) = change(&mut wire, (GROUP.0, group), &[(HEARTBEAT, SET, value)]);
        assert_eq!(code, ErrorCode::InvalidRequest);
    }
    assert!(listed(&mut wire).is_empty());
    node.stop().unwrap();
}

#[test]
fn a_value_of_a_group_takes_effect_and_is_clamped_to_a_later_range() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path());
    let mut wire = Wire::to(&first);
    assert_eq!(interval(&mut wire, "billing"), 5_000);
    assert_eq!(
        change(&mut wire, GROUP, &[(HEARTBEAT, SET, Some("9000"))]),
        done()
    );
    assert_eq!(
        ["billing", "other"].map(|it| interval(&mut wire, it)),
        [9_000, 5_000]
    );
    assert_eq!(listed(&mut wire), ["billing"]);
    let synonyms = vec![
        synonym(HEARTBEAT, "9000", 8),
        synonym("group.consumer.heartbeat.interval.ms", "5000", 5),
    ];
    assert_eq!(
        describe(&mut wire, GROUP, HEARTBEAT),
        (Some("9000".to_owned()), 8, synonyms)
    );
    set_broker(&mut wire, "group.share.assignment.interval.ms", Some("7"));
    let (value, source, _) = describe(&mut wire, GROUP, "share.assignment.interval.ms");
    assert_eq!((value.as_deref(), source), (Some("7"), 2));
    first.stop().unwrap();

    let narrower = ["group.consumer.max.heartbeat.interval.ms=7000"];
    let second = start(config(dir.path(), &narrower)).unwrap();
    let mut wire = Wire::to(&second);
    assert_eq!(interval(&mut wire, "billing"), 7_000);
    // The stored value doesn't block other changes.
    let session = ("consumer.session.timeout.ms", SET, Some("50000"));
    assert_eq!(change(&mut wire, GROUP, &[session]), done());
    assert_eq!(
        change(&mut wire, GROUP, &[(HEARTBEAT, DELETE, None)]),
        done()
    );
    assert_eq!(interval(&mut wire, "billing"), 5_000);
    second.stop().unwrap();
}
