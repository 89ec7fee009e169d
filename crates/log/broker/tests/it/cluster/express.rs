//! Tests that a follower fetches its busy partitions in rounds of their own.

use std::sync::atomic::Ordering;

use mainstem_protocol::ErrorCode;

use super::faults::Fault;
use super::replication::{TOPIC, commit, faulty, produce_with};
use super::{Nodes, until};
use crate::wire::sequenced;

#[test]
fn a_busy_partition_among_many_is_copied_while_its_quiet_neighbour_hangs() {
    let (mut nodes, faults) = faulty();
    nodes.create("quiet", &[&[1, 2, 3][..]; 100]);
    let mut sequences = 0..;
    let mut write = |nodes: &Nodes| {
        for sequence in sequences.by_ref().take(20) {
            assert_eq!(
                commit(nodes, &sequenced(900, 0, sequence)),
                i64::from(sequence)
            );
        }
    };
    write(&nodes);
    let hang = faults[1].inject("quiet-0", Fault::WritesHang);
    assert_eq!(
        produce_with(&mut nodes.wire(1), "quiet", 1, b"value"),
        ErrorCode::None
    );
    until("a write that hangs", || {
        faults[1].is_hanging.load(Ordering::Acquire).then_some(())
    });
    write(&nodes);
    let isr = super::routing::partitions(&nodes, TOPIC)
        .remove(0)
        .isr_nodes;
    assert_eq!(isr.len(), 3);
    drop(hang);
    nodes.kill(1);
    write(&nodes);
}
