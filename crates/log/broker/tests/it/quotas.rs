//! Tests quotas: how they are stored and found, and how clients over them are throttled.

use std::path::Path;
use std::time::{Duration, Instant};

use mainstem_broker::{NodeConfig, RunningNode, start};
use mainstem_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use mainstem_protocol::messages::create_topics_request::CreatableTopic;
use mainstem_protocol::messages::describe_client_quotas_request::ComponentData;
use mainstem_protocol::messages::{
    AlterClientQuotasRequest, ApiVersionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClientQuotasRequest, FetchRequest,
};
use mainstem_protocol::{ErrorCode, Request, Str};

use crate::metrics::{get, samples};
use crate::offsets::list_offset;
use crate::sasl::{PLAIN, connect, credentials, sasl_node, set_password};
use crate::serving::{fetch_request, fetched};
use crate::wire::{
    Wire, batch, config, node, produce, produce_request, request_bytes, request_bytes_of, topic,
};

/// `user=a client-id` is the user `a` with the default client id.
pub(crate) fn set_quota(wire: &mut Wire, entity: &str, key: &str, value: Option<f64>) {
    let parts = entity.split(' ').map(|part| {
        let named = part.split_once('=');
        EntityData {
            entity_type: Str::from(named.map_or(part, |(kind, _)| kind)),
            entity_name: named.map(|(_, name)| Str::from(name)),
        }
    });
    let op = OpData {
        key: Str::from(key),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
    };
    let request = AlterClientQuotasRequest {
        entries: vec![EntryData {
            entity: parts.collect(),
            ops: vec![op],
        }],
        validate_only: false,
    };
    assert_eq!(wire.ask(1, &request).entries[0].error_code, 0);
}

/// A node with the topic `orders` and a quota for the client id `slow`.
fn limited(dir: &Path, key: &str, value: f64) -> (RunningNode, Wire) {
    let http = Some("127.0.0.1:0".parse().unwrap());
    let node = start(NodeConfig {
        http,
        ..config(dir, &[])
    })
    .unwrap();
    let mut wire = Wire::to(&node);
    topic(&mut wire, "orders");
    set_quota(&mut wire, "client-id=slow", key, Some(value));
    (node, wire)
}

/// Sends a request on a new connection, which isn't muted yet.
fn ask_as<R: Request>(
    node: &RunningNode,
    client_id: &str,
    version: i16,
    request: &R,
) -> R::Response {
    let mut wire = Wire::to(node);
    wire.send(&request_bytes_of(client_id, version, request));
    wire.answer(version, request)
}

#[test]
fn quotas_survive_a_restart_and_are_found_by_filters() {
    let dir = tempfile::tempdir().unwrap();
    let first = node(dir.path());
    for (value, entity) in (1..).zip(["user", "user=a", "user=a client-id", "user=b client-id=c"]) {
        set_quota(
            &mut Wire::to(&first),
            entity,
            "controller_mutation_rate",
            Some(f64::from(value)),
        );
    }
    first.stop().unwrap();
    let node = node(dir.path());
    let (exact, default, any) = (0, 1, 2);
    for (filter, strict, expected) in [
        (&[][..], false, &[1.0, 2.0, 3.0, 4.0][..]),
        (&[], true, &[]),
        (&[("user", exact, Some("a"))], false, &[2.0, 3.0]),
        (&[("user", exact, Some("a"))], true, &[2.0]),
        (&[("user", default, None)], false, &[1.0]),
        (&[("user", any, None)], true, &[1.0, 2.0]),
        (
            &[("user", any, None), ("client-id", default, None)],
            true,
            &[3.0],
        ),
        (&[("ip", any, None)], false, &[]),
    ] {
        let components = filter.iter().map(|(kind, match_type, name)| ComponentData {
            entity_type: Str::from(*kind),
            match_type: *match_type,
            match_: name.map(Str::from),
        });
        let request = DescribeClientQuotasRequest {
            components: components.collect(),
            strict,
        };
        let entries = Wire::to(&node).ask(1, &request).entries.unwrap();
        let found: Vec<f64> = entries.iter().map(|entry| entry.values[0].value).collect();
        assert_eq!(found, expected, "{filter:?}, strict: {strict}");
    }
    node.stop().unwrap();
}

#[test]
fn a_muted_client_gets_its_response_and_its_other_requests_stay_unread() {
    let dir = tempfile::tempdir().unwrap();
    let (node, mut admin) = limited(dir.path(), "producer_byte_rate", 1.0);
    let request = produce_request("orders", batch(b"x"));
    let frame = request_bytes_of("slow", 9, &request);
    let mut slow = Wire::to(&node);
    slow.send(&frame.repeat(1_000));
    // At one byte per second, the first ten are free.
    let seconds = frame.len() as i32 - 10;
    assert_eq!(slow.answer(9, &request).throttle_time_ms, seconds * 1_000);
    assert_eq!(list_offset(&mut admin, "orders", -1), 1);
    assert_eq!(ask_as(&node, "other", 9, &request).throttle_time_ms, 0);

    let page = samples(&get(node.http_address.unwrap(), "/metrics"));
    let sample = |name: &str| page[&format!("{name}{{quota=\"producer_byte_rate\"}}")];
    assert_eq!(sample("mainstem_throttled_total"), 1.0);
    assert_eq!(
        sample("mainstem_throttle_seconds_total"),
        f64::from(seconds)
    );

    set_quota(&mut admin, "client-id=slow", "producer_byte_rate", None);
    assert_eq!(ask_as(&node, "slow", 9, &request).throttle_time_ms, 0);
    node.stop().unwrap();
}

#[test]
fn a_client_in_debt_waits_on_a_new_connection_too() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = limited(dir.path(), "producer_byte_rate", 1_000.0);
    let (request, began) = (
        produce_request("orders", batch(&[0; 10_400])),
        Instant::now(),
    );
    let debt_ms = ask_as(&node, "slow", 9, &request)
        .throttle_time_ms
        .unsigned_abs();
    assert!(debt_ms > 400);
    let response = ask_as(&node, "slow", 9, &produce_request("orders", batch(b"x")));
    assert_eq!(response.responses[0].partition_responses[0].base_offset, 1);
    // The node's clock counts whole milliseconds.
    assert!(began.elapsed() >= Duration::from_millis(u64::from(debt_ms) - 1));
    node.stop().unwrap();
}

#[test]
fn a_debt_holds_back_only_records_from_its_address_under_its_quota() {
    let dir = tempfile::tempdir().unwrap();
    let (node, mut admin) = limited(dir.path(), "producer_byte_rate", 1.0);
    let (request, versions) = (
        produce_request("orders", batch(&[0; 1_000])),
        ApiVersionsRequest::default(),
    );
    let frame = request_bytes_of("slow", 9, &request);
    ask_as(&node, "slow", 9, &request);
    let mut held = Wire::to(&node);
    held.send(&[request_bytes_of("slow", 2, &versions), frame.clone()].concat());
    held.answer(2, &versions);
    let mut elsewhere = Wire::from_address("127.0.0.2", node.kafka_address);
    elsewhere.send(&frame);
    elsewhere.answer(9, &request);
    set_quota(
        &mut admin,
        "client-id=slow",
        "producer_byte_rate",
        Some(2.0),
    );
    ask_as(&node, "slow", 9, &request);
    assert_eq!(list_offset(&mut admin, "orders", -1), 3);
    node.stop().unwrap();
}

#[test]
fn a_held_request_gives_up_its_memory_when_that_is_short() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(config(dir.path(), &["queued.max.request.bytes=500"])).unwrap();
    let mut admin = Wire::to(&node);
    topic(&mut admin, "orders");
    set_quota(
        &mut admin,
        "client-id=slow",
        "producer_byte_rate",
        Some(1.0),
    );
    let request = produce_request("orders", batch(&[0; 1_000]));
    ask_as(&node, "slow", 9, &request);
    let mut held = Wire::to(&node);
    held.send(&request_bytes_of("slow", 9, &request));
    assert!(held.is_closed());
    node.stop().unwrap();
}

#[test]
fn clients_share_a_quota_by_the_parts_of_its_entity() {
    for (entity, is_shared) in [
        ("user", true),
        ("client-id", false),
        ("user client-id", false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (node, mut admin) = limited(dir.path(), "consumer_byte_rate", 1.0);
        set_quota(&mut admin, entity, "producer_byte_rate", Some(1_000.0));
        let request = produce_request("orders", batch(&[0; 7_000]));
        let is_throttled = ["a", "b"].map(|id| ask_as(&node, id, 9, &request).throttle_time_ms > 0);
        assert_eq!(is_throttled, [false, is_shared], "{entity}");
        node.stop().unwrap();
    }
}

#[test]
fn a_throttled_fetch_is_empty_and_keeps_its_session() {
    let dir = tempfile::tempdir().unwrap();
    let (node, mut admin) = limited(dir.path(), "consumer_byte_rate", 10.0);
    let records = batch(&[0; 1_000]);
    produce(&mut admin, "orders", records.clone());
    let fetch = |session_id, session_epoch| {
        ask_as(
            &node,
            "slow",
            12,
            &FetchRequest {
                session_id,
                session_epoch,
                ..fetch_request(0, 0)
            },
        )
    };
    // An idle client gets even a batch that is larger than its quota.
    let first = fetch(0, 0);
    assert_eq!(
        (fetched(&first).2.len(), first.throttle_time_ms > 0),
        (records.len(), true)
    );
    for (id, epoch) in [(first.session_id, 1), (0, 0)] {
        let empty = fetch(id, epoch);
        assert_eq!(
            (empty.error_code, empty.session_id, empty.responses.len()),
            (0, id, 0)
        );
        assert!(empty.throttle_time_ms > first.throttle_time_ms);
    }
    set_quota(&mut admin, "client-id=slow", "consumer_byte_rate", None);
    assert_eq!(fetched(&fetch(first.session_id, 2)).2.len(), records.len());
    node.stop().unwrap();
}

#[test]
fn a_client_that_uses_too_much_time_waits_for_a_second_and_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = limited(dir.path(), "request_percentage", 1e-9);
    let (request, began) = (ApiVersionsRequest::default(), Instant::now());
    let mut slow = Wire::to(&node);
    slow.send(&request_bytes_of("slow", 2, &request).repeat(2));
    for _ in 0..2 {
        assert_eq!(slow.answer(2, &request).throttle_time_ms, 1_000);
    }
    assert!(began.elapsed() > Duration::from_millis(990));
    node.stop().unwrap();
}

#[test]
fn new_clients_get_an_error_for_too_many_partitions_and_old_ones_only_wait() {
    let dir = tempfile::tempdir().unwrap();
    let (node, _) = limited(dir.path(), "controller_mutation_rate", 0.001);
    let create = |version, names: &[&str]| {
        let topics = names.iter().map(|name| CreatableTopic {
            name: Str::from(*name),
            num_partitions: 2,
            replication_factor: 1,
            ..CreatableTopic::default()
        });
        let request = CreateTopicsRequest {
            topics: topics.collect(),
            ..CreateTopicsRequest::default()
        };
        let response = ask_as(&node, "slow", version, &request);
        let codes: Vec<_> = response
            .topics
            .iter()
            .map(|topic| topic.error_code)
            .collect();
        (codes, (response.throttle_time_ms + 500_000) / 1_000_000)
    };
    let throttled = ErrorCode::ThrottlingQuotaExceeded.code();
    // Each partition takes a thousand seconds to pay off.
    assert_eq!(create(6, &["a", "b"]), (vec![0, throttled], 2));
    assert_eq!(create(5, &["b"]), (vec![0], 4));
    let delete = DeleteTopicsRequest {
        topic_names: vec![Str::from("a")],
        ..DeleteTopicsRequest::default()
    };
    let codes =
        [5, 4].map(|version| ask_as(&node, "slow", version, &delete).responses[0].error_code);
    assert_eq!(codes, [throttled, 0]);
    node.stop().unwrap();
}

#[test]
fn every_node_tells_the_throttle_time_of_the_controller() {
    let nodes = crate::cluster::Nodes::start(&[]);
    for id in nodes.live() {
        set_quota(
            &mut nodes.wire(id),
            "client-id=slow",
            "controller_mutation_rate",
            Some(0.001),
        );
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: Str::from(format!("t{id}")),
                num_partitions: 2,
                replication_factor: 1,
                ..CreatableTopic::default()
            }],
            ..CreateTopicsRequest::default()
        };
        assert!(ask_as(nodes.node(id), "slow", 5, &request).throttle_time_ms > 1_000_000);
    }
}

#[test]
fn a_connection_over_the_quota_of_its_address_is_closed() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut admin = Wire::to(&node);
    let is_served = || {
        let mut wire = Wire::to(&node);
        wire.send(&request_bytes(2, &ApiVersionsRequest::default()));
        wire.frame().is_some()
    };
    set_quota(&mut admin, "ip", "connection_creation_rate", Some(1.0));
    let served = (0..100).take_while(|_| is_served()).count();
    assert!((10..100).contains(&served), "{served}");
    set_quota(
        &mut admin,
        "ip=::ffff:127.0.0.1",
        "connection_creation_rate",
        Some(1e6),
    );
    assert!((0..20).all(|_| is_served()));
    node.stop().unwrap();
}

#[test]
fn each_user_has_a_share_of_the_default_quota_and_the_node_has_no_quota() {
    let dir = tempfile::tempdir().unwrap();
    let node = sasl_node(dir.path(), &[]);
    let own = node.own_login().unwrap();
    let as_node = || {
        connect(
            own.address,
            &credentials(PLAIN, &own.user, own.password.reveal()),
        )
        .unwrap()
    };
    let as_user = |user| connect(node.kafka_address, &credentials(PLAIN, user, "pw")).unwrap();
    set_password(&node, "ada", "pw");
    set_password(&node, "bob", "pw");
    topic(&mut as_node(), "orders");
    let mut wires = [as_user("ada"), as_user("bob"), as_user("ada")];
    set_quota(&mut as_node(), "user", "producer_byte_rate", Some(1_000.0));
    set_quota(&mut as_node(), "ip", "connection_creation_rate", Some(1.0));
    let request = produce_request("orders", batch(&[0; 7_000]));
    let is_throttled = |wire: &mut Wire| wire.ask(9, &request).throttle_time_ms > 0;
    assert_eq!(wires.each_mut().map(is_throttled), [false, false, true]);
    assert!((0..15).all(|_| !is_throttled(&mut as_node())));
    node.stop().unwrap();
}
