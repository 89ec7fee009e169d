//! Tests periodic work of the node: retention, and the expiry of producers.

use std::path::Path;
use std::time::{Duration, Instant};

use bytes::Bytes;
use mainstem_broker::{RunningNode, start};
use mainstem_protocol::Str;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use mainstem_protocol::messages::{
    CreateTopicsRequest, DescribeProducersRequest, describe_producers_request,
};

use super::offsets::list_offset;
use super::wire::{Wire, config, now_ms, produce, sequenced, topic};

/// Time limit for work that the node checks every 50 ms. On a busy disk, each sync can take seconds.
const DEADLINE: Duration = Duration::from_secs(90);

fn restless(dir: &Path) -> RunningNode {
    let options = [
        "log.retention.check.interval.ms=50",
        "producer.id.expiration.ms=50",
    ];
    start(config(dir, &options)).unwrap()
}

pub(crate) fn topic_with(wire: &mut Wire, name: &str, configs: &[(&str, &str)]) {
    let configs = configs.iter().map(|(name, value)| CreatableTopicConfig {
        name: Str::from(*name),
        value: Some(Str::from(*value)),
    });
    let topic = CreatableTopic {
        name: Str::from(name),
        num_partitions: 1,
        replication_factor: 1,
        configs: configs.collect(),
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: 10_000,
        ..CreateTopicsRequest::default()
    };
    assert_eq!(wire.ask(7, &request).topics[0].error_code, 0);
}

/// A batch of 900,000 bytes with a timestamp `age_ms` ago.
pub(crate) fn large(age_ms: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(now_ms() - age_ms, None, Some(&[7; 900_000]), &[]);
    builder.build().unwrap()
}

fn log_start(wire: &mut Wire, topic: &str) -> i64 {
    list_offset(wire, topic, -2)
}

/// Repeats the check until it succeeds.
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < DEADLINE, "{what}");
    }
}

#[test]
fn retention_deletes_old_and_excess_segments() {
    let dir = tempfile::tempdir().unwrap();
    let node = restless(dir.path());
    let mut wire = Wire::to(&node);
    let segment = ("segment.bytes", "1048576");
    topic_with(
        &mut wire,
        "sized",
        &[segment, ("retention.bytes", "1000000")],
    );
    topic_with(&mut wire, "aged", &[segment, ("retention.ms", "60000")]);
    topic_with(&mut wire, "kept", &[segment, ("retention.ms", "-1")]);
    for age_ms in [3_600_000, 3_600_000, 0] {
        for topic in ["sized", "aged", "kept"] {
            assert_eq!(produce(&mut wire, topic, large(age_ms)).error_code, 0);
        }
    }
    // Each segment has one batch. Retention keeps at least the configured size, so one more segment stays.
    wait_until("the size limit is kept", || {
        log_start(&mut wire, "sized") == 1
    });
    wait_until("old segments are deleted", || {
        log_start(&mut wire, "aged") == 2
    });
    assert_eq!(log_start(&mut wire, "kept"), 0);
    for (topic, gone) in [("sized", 1), ("aged", 2)] {
        for offset in 0..gone {
            let file = format!("{topic}-0/{offset:020}.log");
            wait_until(&file, || !dir.path().join(&file).exists());
        }
    }
    node.stop().unwrap();
}

#[test]
fn an_idle_producer_expires_even_if_nothing_else_does() {
    let dir = tempfile::tempdir().unwrap();
    let node = restless(dir.path());
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    let response = produce(&mut wire, "orders", sequenced(4_000, 0, 0));
    assert_eq!(response.error_code, 0);
    let request = DescribeProducersRequest {
        topics: vec![describe_producers_request::TopicRequest {
            name: Str::from("orders"),
            partition_indexes: vec![0],
        }],
    };
    wait_until("the producer has expired", || {
        let partition = &wire.ask(0, &request).topics[0].partitions[0];
        assert_eq!(partition.error_code, 0);
        partition.active_producers.is_empty()
    });
    assert_eq!(log_start(&mut wire, "orders"), 0);
    node.stop().unwrap();
}
