//! The rights on topics that the administration of a share group needs. The group of the table is a classic one.

use mainstem_access::{Operation, Pattern, ResourceType};
use mainstem_protocol::ErrorCode::TopicAuthorizationFailed;

use super::callers::{Callers, allow, node};
use crate::housekeeping::wait_until;
use crate::share_offsets::{
    ONE_SHARD, delete_offsets, describe, heartbeat, offsets, prepare, reset,
};

#[test]
fn rights_on_a_share_group_give_none_on_its_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &ONE_SHARD);
    let mut callers = Callers::at(node.kafka_address);
    let on_group = allow(Operation::All, Pattern::every(ResourceType::Group));
    let with = |operation| {
        [
            on_group.clone(),
            allow(operation, Pattern::every(ResourceType::Topic)),
        ]
    };
    prepare(&mut callers.admin);
    wait_until("the partition is assigned", || {
        heartbeat(&mut callers.admin, 0) == Ok(1)
    });

    callers.grant(&with(Operation::Create));
    assert_eq!(describe(&mut callers.guest), Err(TopicAuthorizationFailed));
    assert_eq!(offsets(&mut callers.guest), Ok(vec![]));
    heartbeat(&mut callers.admin, -1).unwrap();

    callers.grant(&with(Operation::Describe));
    assert_eq!(
        reset(&mut callers.guest, &[1]),
        Err(TopicAuthorizationFailed)
    );
    assert_eq!(
        delete_offsets(&mut callers.guest),
        Err(TopicAuthorizationFailed)
    );
    assert_eq!(offsets(&mut callers.guest), Ok(vec![(-1, -1)]));

    callers.grant(&with(Operation::Read));
    assert_eq!(reset(&mut callers.guest, &[1]), Ok(()));
    assert_eq!(delete_offsets(&mut callers.guest), Ok(()));
    node.stop().unwrap();
}
