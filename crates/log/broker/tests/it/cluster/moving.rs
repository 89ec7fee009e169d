//! Replicas and votes move: to a new node, off a leaving or dead one, and on request.

use mainstem_broker::Halted;
use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use mainstem_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use mainstem_protocol::messages::{
    AlterPartitionReassignmentsRequest, IncrementalAlterConfigsRequest,
    ListPartitionReassignmentsRequest,
};

use super::load::under_load;
use super::replication::{TOPIC, await_equal_logs, commit, fetch_request, stored};
use super::routing::{any, becomes, eventually, partitions, retriable};
use super::{Nodes, Starting, until};
use crate::wire::batch;

/// Sets a property of the topic, or of all brokers.
fn set(nodes: &Nodes, name: &str, value: &str) {
    let (resource_type, resource) = if name.ends_with(".replicas") {
        (2, TOPIC)
    } else {
        (4, "")
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type,
            resource_name: resource.into(),
            configs: vec![AlterableConfig {
                name: name.into(),
                config_operation: 0,
                value: Some(value.into()),
            }],
        }],
        validate_only: false,
    };
    eventually(|| retriable(any(nodes).ask(1, &request).responses[0].error_code));
}

pub(super) fn reassign(nodes: &Nodes, replicas: &[i32]) {
    let request = AlterPartitionReassignmentsRequest {
        topics: vec![ReassignableTopic {
            name: TOPIC.into(),
            partitions: vec![ReassignablePartition {
                partition_index: 0,
                replicas: Some(replicas.to_vec()),
            }],
        }],
        ..Default::default()
    };
    eventually(|| retriable(any(nodes).ask(1, &request).error_code));
}

pub(super) fn voters(nodes: &Nodes) -> Vec<i32> {
    nodes
        .quorum()
        .current_voters
        .iter()
        .map(|it| it.replica_id)
        .collect()
}

fn replicas_on(nodes: &Nodes, id: i32) -> usize {
    partitions(nodes, TOPIC)
        .iter()
        .filter(|it| it.replica_nodes.contains(&id))
        .count()
}

#[test]
fn a_node_joins_and_the_controller_leaves_under_load() {
    let mut nodes = Nodes::new(&[]);
    let configs = Nodes::IDS.map(|id| nodes.config(id));
    let halts = configs
        .each_ref()
        .map(|it| it.cluster.as_ref().unwrap().halt.clone());
    nodes.restart_with(configs.into());
    nodes.create(TOPIC, &[&[1, 2, 3][..]; 4]);
    let leaving = nodes.quorum().leader_id;
    under_load(&mut nodes, |nodes, _| {
        nodes.restart(&[4]);
        becomes([3; 4], || [1, 2, 3, 4].map(|id| replicas_on(nodes, id)));
        set(nodes, "cluster.leaving", &leaving.to_string());
        let halt = &halts[usize::try_from(leaving - 1).unwrap()];
        assert_eq!(until("the removal", || halt.reason()), Halted::Removed);
        nodes.kill(leaving);
    });
    assert_eq!(voters(&nodes), nodes.live());
    let refusal = Starting::new(nodes.config(leaving)).finish().unwrap_err();
    assert!(refusal.to_string().contains("it was removed"), "{refusal}");
    // The new voter isn't listed, and a start needs it.
    let live = nodes.live();
    for id in &live {
        nodes.stop(*id);
    }
    nodes.restart(&live[1..]);
}

#[test]
fn a_dead_node_loses_its_vote_and_its_replicas() {
    let mut nodes = Nodes::start(&[]);
    nodes.restart(&[4]);
    nodes.create(TOPIC, &[&[1, 2, 3]]);
    set(&nodes, "cluster.replace.after.ms", "300");
    under_load(&mut nodes, |nodes, _| {
        nodes.kill(1);
        becomes((0, vec![2, 3, 4]), || {
            (replicas_on(nodes, 1), voters(nodes))
        });
    });
    nodes.kill(2);
    commit(&nodes, &batch(b"after two deaths"));
}

#[test]
fn a_throttled_copy_is_listed_and_blocks_no_producer() {
    for side in [
        "cluster.move",
        "leader.replication.throttled",
        "follower.replication.throttled",
    ] {
        let nodes = Nodes::start(&[]);
        nodes.create(TOPIC, &[&[1]]);
        // More than one response has.
        for _ in 0..10 {
            commit(&nodes, &batch(&vec![0; 1_000_000]));
        }
        set(&nodes, &format!("{side}.rate"), "1");
        if side != "cluster.move" {
            set(&nodes, &format!("{side}.replicas"), "*");
        }
        reassign(&nodes, &[1, 2]);
        until("the first bytes", || {
            (!stored(&nodes, 2).is_empty()).then_some(())
        });
        // These pass through the same fetcher, so it has had many rounds.
        nodes.create("other", &[&[1, 2]]);
        for _ in 0..20 {
            eventually(|| {
                retriable(crate::wire::produce(&mut nodes.wire(1), "other", batch(b"x")).error_code)
            });
            commit(&nodes, &batch(b"during the copy"));
        }
        let all = ListPartitionReassignmentsRequest {
            topics: None,
            ..Default::default()
        };
        assert_eq!(
            nodes.wire(1).ask(0, &all).topics[0].partitions[0].adding_replicas,
            [2],
            "{side}"
        );
        set(&nodes, &format!("{side}.rate"), "1000000000");
        reassign(&nodes, &[3, 2, 1]);
        nodes.await_partition(TOPIC, 0, |it| it.isr_nodes.len() == 3);
        assert_eq!(await_equal_logs(&nodes).len(), 30);
        reassign(&nodes, &[3]);
        becomes([false; 2], || {
            [1, 2].map(|id| nodes.dir(id).join("orders-0").exists())
        });
    }
}

#[test]
fn a_consumer_reads_from_the_follower_in_its_rack() {
    let mut nodes = Nodes::new(&[]);
    let configs = Nodes::IDS.map(|id| {
        let mut config = nodes.config(id);
        config
            .properties
            .set(&format!("broker.rack=r{id}"))
            .unwrap();
        config
    });
    nodes.restart_with(configs.into());
    nodes.create(TOPIC, &[&[1, 2]]);
    commit(&nodes, &batch(b"first"));
    let (fine, back) = (ErrorCode::None, ErrorCode::NotLeaderOrFollower);
    // The node, the rack and the offset. Then the error, the better node, and whether there are records.
    let rows = [
        (1, "r2", 0, (fine, 2, false)),
        (1, "r1", 0, (fine, -1, true)),
        (1, "r3", 0, (fine, -1, true)),
        (2, "r2", 0, (fine, -1, true)),
        (2, "", 0, (back, -1, false)),
        (2, "r2", 9, (back, -1, false)),
        (1, "r2", 9, (ErrorCode::OffsetOutOfRange, -1, false)),
    ];
    for (id, rack, offset, expected) in rows {
        let mut request = fetch_request(offset);
        (request.rack_id, request.min_bytes, request.max_wait_ms) = (rack.into(), 1, 600_000);
        let found = nodes
            .wire(id)
            .ask(12, &request)
            .responses
            .remove(0)
            .partitions
            .remove(0);
        let code = ErrorCode::from_code(found.error_code);
        assert_eq!(
            (
                code,
                found.preferred_read_replica,
                !found.records.unwrap().is_empty()
            ),
            expected,
            "{id} {rack} {offset}"
        );
    }
}
