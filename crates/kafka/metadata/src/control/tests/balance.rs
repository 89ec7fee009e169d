//! The balancer, with followers that catch up at once.

use super::cluster::Cluster;
use super::*;
use crate::config::cluster::TASK;
use crate::limits::{BALANCE_PAUSE_MS, MOVES_PER_NODE_MAX};

/// Runs the balancer for so many rounds. Returns the number of copied replicas.
fn settle(cluster: &mut Cluster, rounds: usize) -> usize {
    let (mut balancer, mut copied) = (Balancer::default(), 0);
    for _ in 0..rounds {
        let records = balancer.tick(&cluster.image, 0..0, BALANCE_PAUSE_MS);
        cluster.commit(&records.unwrap_or_default());
        let states = cluster.partitions().to_vec();
        for id in &cluster.running {
            let copies = states.iter().filter(|it| it.adding.contains(id)).count();
            assert!(copies <= MOVES_PER_NODE_MAX);
            copied += copies;
        }
        for (index, mut state) in (0..).zip(states).filter(|(_, it)| it.is_moving()) {
            state.replicas.retain(|id| cluster.running.contains(id));
            cluster.alter(&cluster.proposal(index, &state.replicas));
        }
    }
    copied
}

/// The replicas and the preferred leaders of each node.
fn shares(cluster: &Cluster) -> String {
    let shares = cluster.image.brokers().map(|broker| {
        let own = cluster
            .partitions()
            .iter()
            .filter(|it| it.replicas.contains(&broker.id));
        let leaders = own.clone().filter(|it| it.replicas[0] == broker.id);
        format!("{}/{}", own.count(), leaders.count())
    });
    Vec::from_iter(shares).join(" ")
}

#[test]
fn replicas_and_leaders_even_out_with_the_fewest_copies() {
    // The racks, the first replicas of 24 partitions, commands, the shares afterwards, and the copies.
    let rows = [
        ("----", "123", "tick 1", "24/24 24/0 24/0 0/0", 0),
        (
            "---",
            "123",
            "restart 4 intact; up 4",
            "18/6 18/6 18/6 18/6",
            18,
        ),
        (
            "abca",
            "123",
            "set all cluster.task even",
            // Nodes 1 and 4 share no partition, so no single move of a leader helps.
            "12/7 24/6 24/6 12/5",
            12,
        ),
        (
            "aabb",
            "12",
            "set all cluster.task even",
            "12/6 12/6 12/6 12/6",
            24,
        ),
        (
            "---",
            "1",
            "set all cluster.task grow",
            "24/8 24/8 24/8",
            48,
        ),
        (
            "----",
            "123",
            "set all cluster.leaving 1",
            "0/0 24/8 24/8 24/8",
            24,
        ),
    ];
    for (racks, replicas, commands, expected, copies) in rows {
        let mut cluster = Cluster::new(racks);
        cluster.run(&format!("topic {}", [replicas; 24].join(" ")));
        for command in commands.split("; ") {
            assert_eq!(cluster.run(command), "");
        }
        let copied = settle(&mut cluster, 20);
        assert_eq!(
            (&*shares(&cluster), copied),
            (expected, copies),
            "{commands}"
        );
        assert_eq!(cluster.image.cluster_value::<String>(TASK), None);
    }
}

#[test]
fn a_dead_node_is_replaced_late_and_gets_its_share_back() {
    let mut cluster = Cluster::new("----");
    for command in [
        "topic 123 234 341 412",
        "set all cluster.replace.after.ms 2000",
        "kill 1",
        "tick 9",
    ] {
        cluster.run(command);
    }
    assert_eq!(settle(&mut cluster, 8), 0);
    cluster.run("set all cluster.balance false");
    assert_eq!(settle(&mut cluster, 20), 0);
    cluster.run("unset all cluster.balance");
    assert_eq!(settle(&mut cluster, 20), 3);
    cluster.run("up 1");
    settle(&mut cluster, 20);
    assert_eq!(shares(&cluster), "3/1 3/1 3/1 3/1");
}

#[test]
fn a_node_may_leave_only_if_the_rest_can_hold_its_replicas() {
    let mut cluster = Cluster::new("-----");
    cluster.run("topic 1234");
    for refused in [
        "all cluster.leaving 9",
        "all cluster.leaving x",
        "all cluster.leaving 1,2",
        "1 cluster.leaving 1",
    ] {
        assert_eq!(
            cluster.run(&format!("set {refused}")),
            "InvalidRequest",
            "{refused}"
        );
    }
    assert_eq!(cluster.run("set all cluster.leaving 1"), "");
    assert_eq!(cluster.run("move 0 1"), "InvalidReplicaAssignment");
    assert!(emptied_nodes(&cluster.image).is_empty());
    settle(&mut cluster, 5);
    assert_eq!(emptied_nodes(&cluster.image), [1].into());
    cluster.commit(&unregister(&cluster.image, 1));
    assert!(cluster.image.broker(1).is_none() && cluster.image.leaving().is_empty());
}
