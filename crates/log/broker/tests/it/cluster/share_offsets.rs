//! Tests a share group whose coordinator, share coordinator and partition begin on three different nodes.

use super::Nodes;
use super::coordinators::OFFSETS;
use super::routing::{
    GROUP, await_isr, becomes, create, eventually, retriable, to_coordinator, to_leader,
};
use crate::share_offsets::{STATES, consume, delete_group, heartbeat, offsets, reset, stored};
use crate::wire::{batch, produce};

#[test]
fn share_states_cross_nodes_and_survive_their_coordinators() {
    let mut nodes = Nodes::start(&[]);
    create(&nodes, OFFSETS, &[1]);
    create(&nodes, STATES, &[2]);
    create(&nodes, "orders", &[3; 12]);
    for _ in 0..3 {
        eventually(|| {
            retriable(
                produce(
                    &mut to_leader(&nodes, "orders", 0)?,
                    "orders",
                    batch(b"value"),
                )
                .error_code,
            )
        });
    }
    let group = |nodes: &Nodes| to_coordinator(nodes, GROUP);
    becomes(Ok(12), || heartbeat(&mut group(&nodes), 0));
    heartbeat(&mut group(&nodes), -1).unwrap();

    let starts: Vec<_> = (0..12).collect();
    reset(&mut group(&nodes), &starts).unwrap();
    let mut expected: Vec<_> = starts.iter().map(|start| (*start, 0)).collect();
    expected[0] = (0, 3);
    becomes(Ok(expected.clone()), || offsets(&mut group(&nodes)));
    let mut first = nodes.wire(3);
    assert_eq!(consume(&mut first, "a"), Ok(vec![0, 1, 2]));
    expected[0] = (3, 0);

    for id in [2, 1] {
        for topic in [OFFSETS, STATES, "orders"] {
            await_isr(&nodes, topic, 3);
        }
        nodes.kill(id);
        becomes(Ok(expected.clone()), || offsets(&mut group(&nodes)));
        eventually(|| reset(&mut group(&nodes), &[1]));
        assert_eq!(consume(&mut nodes.wire(3), &id.to_string()), Ok(vec![1, 2]));
        nodes.restart(&[id]);
    }
    eventually(|| delete_group(&mut group(&nodes)));
    assert_eq!(
        eventually(|| stored(&mut to_leader(&nodes, STATES, 0)?)),
        -1
    );
}
