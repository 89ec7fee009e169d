//! Where new partitions go.

use std::collections::BTreeSet;

use mainstem_protocol::messages::CreatePartitionsRequest;
use mainstem_protocol::messages::create_partitions_request::CreatePartitionsTopic;

use super::cluster::{Cluster, digits};
use super::*;

fn replicated(name: &str, partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic {
        replication_factor,
        ..topic(name, partitions)
    }
}

fn sorted_replicas(cluster: &Cluster) -> String {
    let mut lists: Vec<_> = cluster
        .partitions()
        .iter()
        .map(|state| digits(&state.replicas))
        .collect();
    lists.sort();
    lists.join(" ")
}

#[test]
fn replicas_spread_over_brokers_and_racks() {
    // Racks, a command, partitions, replicas, and the result.
    for (racks, command, partitions, factor, expected) in [
        ("---", "tick 1", 6, 3, "123 132 213 231 312 321"),
        ("---", "beat 2 fence", 2, 3, "132 312"),
        ("---", "beat 2 stop", 2, 3, "132 312"),
        ("---", "beat 2 fence", 2, 2, "13 31"),
        ("aab", "tick 1", 6, 2, "13 13 23 23 31 32"),
        ("aab", "beat 3 fence", 2, 2, "13 23"),
        ("---", "tick 1", 1, 4, "InvalidReplicationFactor"),
        ("-", "beat 1 fence", 1, 1, "InvalidReplicationFactor"),
    ] {
        let mut cluster = Cluster::new(racks);
        cluster.run(command);
        let error = cluster.create(replicated("t", partitions, factor));
        assert_eq!(
            error + &sorted_replicas(&cluster),
            expected,
            "{racks}, {command}"
        );
    }
}

#[test]
fn brokers_get_equal_shares_wherever_a_topic_starts() {
    for (racks, partitions, factor) in [("aabb", 8, 2), ("aabbcc", 18, 3), ("-----", 5, 2)] {
        let mut cluster = Cluster::new(racks);
        for name in 0..12 {
            cluster.create(replicated(&format!("t{name}"), partitions, factor));
        }
        assert_eq!(cluster.image.topics().count(), 12);
        for topic in cluster.image.topics() {
            let share = |id| {
                topic
                    .partitions
                    .iter()
                    .filter(|it| it.replicas.contains(&id))
                    .count()
            };
            let shares = BTreeSet::from_iter(cluster.image.brokers().map(|it| share(it.id)));
            assert_eq!(shares.len(), 1, "{racks}: {shares:?}");
        }
    }
}

#[test]
fn topics_start_on_different_brokers() {
    let mut cluster = Cluster::new("---");
    for name in ["a", "b", "c"] {
        cluster.create(replicated(name, 1, 3));
    }
    let leaders = cluster
        .image
        .topics()
        .map(|topic| topic.partitions[0].leader);
    assert_eq!(leaders.collect::<BTreeSet<_>>().len(), 3);
}

#[test]
fn added_partitions_continue_the_pattern() {
    let mut cluster = Cluster::new("---");
    cluster.create(replicated("t", 2, 3));
    let request = CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic {
            name: Str::from("t"),
            count: 6,
            assignments: None,
        }],
        ..CreatePartitionsRequest::default()
    };
    cluster.commit(&create_partitions(&cluster.image, &request, &|_| true).records);
    assert_eq!(sorted_replicas(&cluster), "123 132 213 231 312 321");
    let partitions = &cluster.image.topic("t").expect("it exists").partitions;
    assert!(partitions.iter().all(|it| it.leader_epoch == 1 << 22));
    // As a mirror, it stays ahead of the growths of its source.
    for (count, of_source, wanted) in [(6, 0, 1), (6, 1, 2), (6, 1, 2), (7, 1, 3), (8, 5, 6)] {
        let topic = cluster.image.topic("t").unwrap();
        cluster.commit(&grow_mirror(&cluster.image, topic, (count, of_source)).unwrap());
        assert_eq!(cluster.image.topic("t").unwrap().growths(), wanted);
    }
}

#[test]
fn a_lone_node_ignores_the_rules_of_a_cluster_that_it_came_from() {
    let mut cluster = Cluster::new("--");
    cluster.run("beat 2 fence");
    let registration = Registration {
        node_id: 1,
        incarnation: cluster.new_id(),
        endpoints: Vec::new(),
        directory: cluster.new_id(),
        rack: None,
    };
    let epoch = cluster.image.at.offset + 1;
    cluster.commit(&[
        register_broker(&registration, epoch),
        unfence_broker(1, epoch),
    ]);
    assert_eq!(
        cluster.create(replicated("t", 1, 2)),
        "InvalidReplicationFactor"
    );
    assert_eq!(cluster.run("set 1 min.insync.replicas 1"), "");
    assert_eq!(cluster.run("unset all min.insync.replicas"), "");
    assert_eq!(
        cluster.run("level eligible.leader.replicas.version 0"),
        "InvalidUpdateVersion"
    );
}
