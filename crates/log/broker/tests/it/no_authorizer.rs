//! Tests a node without an authorizer. The expected responses were observed on Apache Kafka 4.4.

use mainstem_protocol::messages::{
    CreateAclsRequest, DescribeAclsRequest, DescribeClusterRequest, DescribeGroupsRequest,
    FindCoordinatorRequest, MetadataRequest, create_acls_request, metadata_request,
};
use mainstem_protocol::{ErrorCode, Str};

use crate::administration::topics;
use crate::wire::{Wire, node, request_bytes};

#[test]
fn without_an_authorizer_acls_are_disabled_and_everything_is_allowed() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    let any = DescribeAclsRequest {
        resource_type_filter: 1,
        pattern_type_filter: 1,
        operation: 1,
        permission_type: 1,
        ..DescribeAclsRequest::default()
    };
    let disabled = ErrorCode::SecurityDisabled.code();
    assert_eq!(wire.ask(3, &any).error_code, disabled);
    let made = wire.ask(
        3,
        &CreateAclsRequest {
            creations: vec![create_acls_request::AclCreation {
                resource_type: 2,
                resource_name: Str::from("orders"),
                resource_pattern_type: 3,
                principal: Str::from("User:a"),
                host: Str::from("*"),
                operation: 3,
                permission_type: 3,
            }],
        },
    );
    assert_eq!(made.results[0].error_code, disabled);
    let asked = DescribeClusterRequest {
        include_cluster_authorized_operations: true,
        endpoint_type: 1,
        ..DescribeClusterRequest::default()
    };
    assert_eq!(wire.ask(2, &asked).cluster_authorized_operations, 8_096);
    // An "unknown" operation makes the request invalid.
    let unknown = DescribeAclsRequest {
        operation: 0,
        ..any
    };
    wire.send(&request_bytes(3, &unknown));
    assert!(wire.frame().is_none(), "the connection is closed");
    node.stop().unwrap();
}

#[test]
fn authorized_operations_are_returned_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let node = node(dir.path());
    let mut wire = Wire::to(&node);
    topics(&mut wire, &[("orders", 1)]);
    // Bit sets of `AclOperation` numbers. Without an authorizer, they contain every operation of the resource type.
    let (cluster, topic, group) = (8_096, 3_576, 3_400);
    for (asks_cluster, asks_topics) in [(true, true), (true, false), (false, true)] {
        for version in 8..=13 {
            let named = ["orders", "nobody-made-this"];
            let named = named.map(|name| metadata_request::MetadataRequestTopic {
                name: Some(Str::from(name)),
                ..Default::default()
            });
            let request = MetadataRequest {
                topics: Some(named.to_vec()),
                allow_auto_topic_creation: false,
                // Later versions use DescribeCluster for this.
                include_cluster_authorized_operations: asks_cluster && version <= 10,
                include_topic_authorized_operations: asks_topics,
            };
            let told = wire.ask(version, &request);
            let expected = match request.include_cluster_authorized_operations {
                true => cluster,
                false => i32::MIN,
            };
            assert_eq!(told.cluster_authorized_operations, expected, "{version}");
            let expected = if asks_topics { topic } else { i32::MIN };
            let topics = told.topics.iter();
            let topics: Vec<_> = topics
                .map(|topic| (topic.error_code, topic.topic_authorized_operations))
                .collect();
            assert_eq!(topics, [(0, expected), (3, expected)], "{version}");
        }
    }
    let coordinator = FindCoordinatorRequest {
        key: Str::from("billing"),
        ..FindCoordinatorRequest::default()
    };
    // The first request creates the group's partition.
    assert!((0..2_000).any(|_| wire.ask(3, &coordinator).error_code == 0));
    let described = |wire: &mut Wire, version: i16, asks: bool| {
        let request = DescribeGroupsRequest {
            groups: vec![Str::from("billing")],
            include_authorized_operations: asks,
        };
        let told = wire.ask(version, &request).groups.remove(0);
        (told.error_code, told.authorized_operations)
    };
    // A group that doesn't exist is described as dead.
    let loaded = (0..2_000).any(|_| described(&mut wire, 5, false).0 == 0);
    assert!(loaded, "the coordinator responds");
    for version in 3..=5 {
        assert_eq!(described(&mut wire, version, true), (0, group));
        assert_eq!(described(&mut wire, version, false), (0, i32::MIN));
    }
    let missing = ErrorCode::GroupIdNotFound.code();
    assert_eq!(described(&mut wire, 6, true), (missing, i32::MIN));
    node.stop().unwrap();
}
