//! A queue whose leader dies, with its dead-letter topic on another node.

use mainstem_protocol::ErrorCode;

use super::Nodes;
use crate::power_failure::set_config;
use crate::queues::consumer::*;

#[test]
fn a_queue_continues_on_its_new_leader() {
    for state_dies_too in [false, true] {
        let mut nodes = Nodes::start(&FEW_SHARDS);
        nodes.create("orders", &[&[1, 2, 3]]);
        nodes.create("dlq.orders", &[&[3, 2, 1]]);
        nodes.create(
            "__share_group_state",
            &[if state_dies_too {
                &[1, 3, 2]
            } else {
                &[3, 2, 1]
            }],
        );
        let mut admin = nodes.wire(1);
        configure(
            &mut admin,
            "errors.deadletterqueue.topic.name",
            "dlq.orders",
        );
        configure(
            &mut admin,
            "errors.deadletterqueue.copy.record.enable",
            "true",
        );
        reset(&mut nodes.wire(coordinator(&mut admin)), 0);
        send(
            &mut admin,
            &["accepted", "released", "rejected", "accepted", "held"],
        );

        let mut b = Consumer::new(nodes.wire(2), "b");
        let misled = b.ask(60_000);
        let data = &misled.responses[0].partitions[0];
        assert_eq!(data.error_code, ErrorCode::NotLeaderOrFollower.code());
        assert_eq!(
            (
                data.current_leader.leader_id,
                misled.node_endpoints[0].node_id
            ),
            (1, 1)
        );

        let mut a = Consumer::new(nodes.wire(1), "a");
        assert_eq!(a.fetch(), [(0, 4, 1)]);
        a.settle(0, 3, &[ACCEPT, RELEASE, REJECT, ACCEPT]);
        nodes.kill(1);
        assert_eq!(nodes.leader("orders", 0), 2);
        assert_eq!(
            b.acknowledge(4, 4, &[ACCEPT]),
            ErrorCode::InvalidRecordState
        );
        let again = b.fetch();
        // A node in the test's process may still release the records of its connections while it dies.
        assert!(matches!(again[..], [(1, 1, 2), (4, 4, 1 | 2)]), "{again:?}");
        b.settle(1, 1, &[ACCEPT]);
        b.settle(4, 4, &[REJECT]);

        // The first letter has waited for this since before the leader died.
        set_config(
            &mut nodes.wire(3),
            "dlq.orders",
            "errors.deadletterqueue.group.enable",
            "true",
        );
        let letters = letters(&mut nodes.wire(3), 2);
        assert!(
            letters
                .iter()
                .map(|it| &it["value"])
                .eq(["rejected", "held"])
        );
    }
}
