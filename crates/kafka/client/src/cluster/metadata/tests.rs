//! Which response wins, and which broker is asked next.

use std::time::Duration;

use mainstem_protocol::messages::metadata_response::MetadataResponseBroker;
use mainstem_protocol::{Str, Uuid};

use super::*;

/// Topic `t` with one partition, on so many brokers.
fn response(brokers: i32, (id, leader_id, leader_epoch): (u8, i32, i32)) -> MetadataResponse {
    let brokers = (1..=brokers).map(|node_id| MetadataResponseBroker {
        node_id,
        host: Str::from_static("node"),
        port: node_id,
        ..Default::default()
    });
    let partition = MetadataResponsePartition {
        leader_id,
        leader_epoch,
        ..Default::default()
    };
    MetadataResponse {
        brokers: brokers.collect(),
        topics: vec![MetadataResponseTopic {
            name: Some(Str::from_static("t")),
            topic_id: Uuid::from_random([id; 16]),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    }
}

#[test]
fn a_lower_leader_epoch_loses_for_a_while() {
    let at_once = Duration::ZERO;
    for (what, brokers, second, after, leader) in [
        ("an election", 3, (1, 3, 6), at_once, 3),
        ("a broker that lags", 3, (1, 1, 4), at_once, 2),
        ("a restored cluster", 3, (1, 1, 4), EPOCH_MEMORY, 1),
        ("a topic that was created again", 3, (2, 1, 0), at_once, 1),
        ("a broker without epochs", 3, (1, 1, -1), at_once, 1),
        ("a lone broker", 1, (1, 1, 4), at_once, 1),
    ] {
        let (mut metadata, now) = (Metadata::default(), Instant::now());
        metadata.take(&mut response(brokers, (1, 2, 5)), false, now);
        metadata.invalidate("t");
        assert!(metadata.topic("t", now).is_none(), "{what}");
        metadata.take(&mut response(brokers, second), false, now + after);
        let topic = metadata.topic("t", now + after).unwrap();
        assert_eq!(topic.partitions[0].leader_id, leader, "{what}");
    }
}

#[test]
fn only_lasting_errors_change_the_source() {
    let (mut metadata, mut now) = (Metadata::default(), Instant::now());
    metadata.take(&mut response(3, (1, 1, 0)), false, now);
    metadata.source = Some("node:3".to_owned());
    for (after, source) in [
        (Duration::ZERO, "node:3"),
        (SOURCE_DOUBT_GAP, "node:3"),
        (SOURCE_DOUBT, "node:1"),
        (Duration::ZERO, "node:1"),
        (SOURCE_DOUBT, "node:2"),
    ] {
        now += after;
        metadata.doubt(now);
        assert_eq!(metadata.source.as_deref(), Some(source));
    }
}
