//! The internal topics of a streams group are created in the name of its members.

use mainstem_access::Operation::{Create, Describe, Read};
use mainstem_access::ResourceType::{Group, Topic};
use mainstem_access::{Operation, Pattern};
use mainstem_protocol::messages::streams_group_heartbeat_request::{
    KeyValue, Subtopology, TopicInfo, Topology,
};
use mainstem_protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest};

use super::callers::{Callers, GUEST, allow, node};
use crate::audit::events;
use crate::groups::ready;
use crate::housekeeping::wait_until;
use crate::power_failure::{config_of, listed};
use crate::quotas::set_quota;
use crate::wire::{Wire, request_bytes, request_bytes_of};

const NO_DELAY: [&str; 2] = [
    "group.streams.initial.rebalance.delay.ms=0",
    "group.streams.assignment.interval.ms=0",
];
const COMPACT: (&str, &str) = ("cleanup.policy", "compact");

/// Joins an application that reads `orders`. The group has the name of its first changelog.
fn join(changelogs: &[&str], (key, value): (&str, &str)) -> StreamsGroupHeartbeatRequest {
    let topics = changelogs.iter().map(|name| TopicInfo {
        name: (*name).into(),
        topic_configs: vec![KeyValue {
            key: key.into(),
            value: value.into(),
        }],
        ..TopicInfo::default()
    });
    let subtopologies = vec![Subtopology {
        source_topics: vec!["orders".into()],
        state_changelog_topics: topics.collect(),
        ..Subtopology::default()
    }];
    StreamsGroupHeartbeatRequest {
        group_id: changelogs[0].into(),
        member_id: "member".into(),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies,
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        ..StreamsGroupHeartbeatRequest::default()
    }
}

/// The statuses of the next response.
fn answer(wire: &mut Wire, request: &StreamsGroupHeartbeatRequest) -> String {
    let response = wire.answer(1, request);
    assert_eq!(response.error_code, 0, "{response:?}");
    let statuses = response.status.into_iter().flatten();
    statuses
        .map(|it| format!("{} {}", it.status_code, it.status_detail))
        .collect()
}

fn status(wire: &mut Wire, request: &StreamsGroupHeartbeatRequest) -> String {
    wire.send(&request_bytes(1, request));
    answer(wire, request)
}

fn grant(callers: &mut Callers, on_topics: &[Operation]) {
    let topics = on_topics.iter().map(|it| allow(*it, Pattern::every(Topic)));
    let acls: Vec<_> = topics.chain([allow(Read, Pattern::every(Group))]).collect();
    callers.grant(&acls);
}

fn exists(wire: &mut Wire, topic: &str) -> bool {
    listed(wire).iter().any(|(name, _)| name == topic)
}

#[test]
fn internal_topics_need_the_rights_of_a_member_and_are_created_once() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &[NO_DELAY[0], NO_DELAY[1], "audit.enable=true"]);
    let mut admin = ready(&node);
    let mut callers = Callers::at(node.kafka_address);
    let request = join(&["counts"], COMPACT);
    grant(&mut callers, &[Describe]);
    assert_eq!(
        status(&mut callers.guest, &request),
        "3 Internal topics are missing: counts; Unauthorized to CREATE on topics counts."
    );
    grant(&mut callers, &[Describe, Create]);
    let diverting = join(&["leak"], ("mainstem.contract.divert.topic", "orders"));
    assert!(status(&mut callers.guest, &diverting).contains("Unauthorized"));
    assert!(!exists(&mut admin, "counts"));

    let members = (0..20).map(|number: u8| {
        let (mut wire, mut request) = (
            Wire::from_address(GUEST, node.kafka_address),
            request.clone(),
        );
        request.member_id = number.to_string().into();
        wire.send(&request_bytes(1, &request));
        wire
    });
    for mut wire in members.collect::<Vec<_>>() {
        assert!(!answer(&mut wire, &request).contains(';'));
    }
    wait_until("the group is ready", || {
        status(&mut callers.guest, &request).is_empty()
    });
    assert_eq!(config_of(&mut admin, "counts", COMPACT.0), COMPACT.1);
    assert!(!exists(&mut admin, "leak"));
    wait_until("the creation is audited", || {
        let all = [0, 2].into_iter().flat_map(|it| events(&mut admin, it));
        let words = ["topic.create", "counts", GUEST];
        all.filter(|event| words.iter().all(|it| event.to_string().contains(it)))
            .count()
            == 1
    });

    let describe = StreamsGroupDescribeRequest {
        group_ids: vec!["counts".into()],
        include_topology_description: true,
        ..StreamsGroupDescribeRequest::default()
    };
    for (rights, expected) in [(&[Describe][..], (0, 21, 1)), (&[], (29, 0, 0))] {
        grant(&mut callers, rights);
        let group = callers.guest.ask(1, &describe).groups.remove(0);
        assert_eq!(
            (
                group.error_code,
                group.members.len(),
                group.topology_description_status
            ),
            expected
        );
    }
    node.stop().unwrap();
}

#[test]
fn members_are_told_why_a_topic_is_not_created() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &NO_DELAY);
    let mut wire = ready(&node);
    for name in ["__consumer_offsets", "a b", &"x".repeat(32_767)] {
        assert_eq!(wire.ask(0, &join(&[name], COMPACT)).error_code, 130);
    }
    let misspelt = join(&["misspelt"], ("retention", "1"));
    wait_until("the failure shows", || {
        status(&mut wire, &misspelt).contains("Creation failed: misspelt (Unknown topic config")
    });

    set_quota(
        &mut wire,
        "client-id=slow",
        "controller_mutation_rate",
        Some(0.001),
    );
    let (mut slow, request) = (Wire::to(&node), join(&["first", "second"], COMPACT));
    slow.send(&request_bytes_of("slow", 1, &request));
    answer(&mut slow, &request);
    wait_until("the quota shows", || {
        status(&mut wire, &request).contains("Creation failed: second (")
    });
    assert!(exists(&mut wire, "first") && !exists(&mut wire, "second"));
    node.stop().unwrap();
}
