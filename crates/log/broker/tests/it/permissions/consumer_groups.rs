//! Consumer groups show and assign only the topics that the caller may describe.

use mainstem_access::Operation::{Describe, Read};
use mainstem_access::{Pattern, ResourceType};
use mainstem_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use mainstem_protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, OffsetCommitRequest,
    OffsetFetchRequest,
};
use mainstem_protocol::{ErrorCode, Str};

use super::callers::{Callers, allow, node};
use super::on_topic;
use super::requests::with;
use crate::groups::{commit_request, ready};
use crate::housekeeping::wait_until;
use crate::wire::{Wire, topic};

fn join(group: &str, pattern: &str) -> ConsumerGroupHeartbeatRequest {
    with!(ConsumerGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: "a".into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_regex: Some(pattern.into()),
        topic_partitions: Some(Vec::new())
    })
}

fn assigned(wire: &mut Wire, group: &str) -> Result<Vec<Str>, ErrorCode> {
    let group_ids = vec![group.into()];
    let mut response = wire.ask(1, &with!(ConsumerGroupDescribeRequest { group_ids }));
    let group = response.groups.remove(0);
    let member = group
        .members
        .first()
        .ok_or(ErrorCode::from_code(group.error_code))?;
    Ok(member
        .assignment
        .topic_partitions
        .iter()
        .map(|it| it.topic_name.clone())
        .collect())
}

#[test]
fn a_pattern_matches_the_topics_that_its_member_may_describe() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &[]);
    let mut callers = Callers::at(node.kafka_address);
    topic(&mut ready(&node), "orders");
    callers.grant(&[
        allow(Read, Pattern::every(ResourceType::Group)),
        on_topic(Describe, "orders"),
    ]);
    let Callers { admin, guest } = &mut callers;
    for (wire, group) in [(&mut *admin, "all"), (&mut *guest, "some")] {
        wait_until("the pattern is resolved", || {
            wire.ask(1, &join(group, ".*")).member_epoch == 2
        });
    }
    assert!(
        assigned(admin, "all")
            .unwrap()
            .contains(&"__consumer_offsets".into())
    );
    assert_eq!(assigned(guest, "some").unwrap(), ["orders"]);
    assert_eq!(
        assigned(guest, "all"),
        Err(ErrorCode::TopicAuthorizationFailed)
    );
    assert_eq!(
        guest.ask(1, &join("invalid", "[")).error_message.unwrap(),
        "SubscribedTopicRegex `[` is not a valid regular expression: missing closing ]."
    );
    for group in ["invalid", &"x".repeat(32_767)] {
        assert_eq!(assigned(guest, group), Err(ErrorCode::GroupIdNotFound));
    }
    check_member_epochs(admin);
    node.stop().unwrap();
}

fn check_member_epochs(wire: &mut Wire) {
    for (member_epoch, code) in [(2, ErrorCode::None), (3, ErrorCode::StaleMemberEpoch)] {
        let commit = OffsetCommitRequest {
            member_id: "a".into(),
            generation_id_or_member_epoch: member_epoch,
            ..commit_request("all", &["orders"], "")
        };
        for (version, code) in [(8, ErrorCode::UnsupportedVersion), (9, code)] {
            assert_eq!(
                wire.ask(version, &commit).topics[0].partitions[0].error_code,
                code.code()
            );
        }
        let groups = vec![OffsetFetchRequestGroup {
            group_id: "all".into(),
            member_id: Some("a".into()),
            member_epoch,
            topics: None,
        }];
        let fetched = wire.ask(9, &with!(OffsetFetchRequest { groups }));
        assert_eq!(fetched.groups[0].error_code, code.code());
    }
}
