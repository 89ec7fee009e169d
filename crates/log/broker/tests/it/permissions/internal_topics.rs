//! Who may change the topics that the broker writes.

use mainstem_access::Operation::{All, Alter, Create, Delete};
use mainstem_access::own_names::SHARE_STATE_TOPIC;
use mainstem_access::{Pattern, Principal, Role};
use mainstem_protocol::ErrorCode::{self, TopicAuthorizationFailed};
use mainstem_protocol::messages::delete_topics_request::DeleteTopicState;
use mainstem_protocol::messages::{DeleteTopicsRequest, MetadataRequest};

use super::callers::{Callers, allow, node};
use super::on_topic;
use crate::audit::{alter, grow};
use crate::own_names::create;
use crate::power_failure::delete_records_request;
use crate::wire::{batch, produce};

/// Tries every change as the guest. Returns for each whether it was denied.
fn denials(callers: &mut Callers) -> [bool; 6] {
    let (name, Callers { admin, guest }) = (SHARE_STATE_TOPIC, callers);
    let created = create(guest, name).code();
    create(admin, name);
    let all = MetadataRequest {
        topics: None,
        ..MetadataRequest::default()
    };
    let listed = admin.ask(12, &all).topics;
    let listed = listed.iter().find(|it| it.name.as_deref() == Some(name));
    let topics = vec![DeleteTopicState {
        name: None,
        topic_id: listed.unwrap().topic_id,
    }];
    let delete = DeleteTopicsRequest {
        topics,
        ..DeleteTopicsRequest::default()
    };
    let emptied = guest.ask(2, &delete_records_request(name, -1));
    let codes = [
        created,
        produce(guest, name, batch(b"forged")).error_code,
        emptied.topics[0].partitions[0].error_code,
        alter(guest, (2, name), ("retention.ms", "1")),
        grow(guest, name, 2),
        guest.ask(6, &delete).responses[0].error_code,
    ];
    codes.map(|code| ErrorCode::from_code(code) == TopicAuthorizationFailed)
}

#[test]
fn only_an_admin_or_an_acl_with_its_name_changes_an_internal_topic() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path(), &[]);
    let mut callers = Callers::at(node.kafka_address);
    let on_cluster = |operation| allow(operation, Pattern::cluster());
    for (acls, is_denied) in [
        (Role::Operator.acls(&Principal::anonymous()), true),
        (vec![on_cluster(Create), on_cluster(Delete)], true),
        (vec![on_topic(All, "*"), on_cluster(Alter)], false),
        (vec![on_topic(All, SHARE_STATE_TOPIC)], false),
    ] {
        callers.grant(&acls);
        assert_eq!(denials(&mut callers), [is_denied; 6], "{acls:?}");
    }
    node.stop().unwrap();
}
