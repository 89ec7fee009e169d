//! Backups and tiered topics of a cluster.

use std::sync::Arc;

use mainstem_backup::{Fault, MemStore};
use mainstem_broker::NodeConfig;

use super::moving::reassign;
use super::replication::{TOPIC, await_isr, commit, stored};
use super::{Nodes, until};
use crate::bucket::*;
use crate::power_failure::{delete_records, set_config};
use crate::serving::fetch_request;
use crate::wire::{batch, produce, sequenced};

fn boot(nodes: &mut Nodes, ids: &[i32], store: &Arc<MemStore>) {
    nodes.restart_with(
        ids.iter()
            .map(|id| NodeConfig {
                store: Some(store.clone()),
                ..nodes.config(*id)
            })
            .collect(),
    );
}

fn with_topic(replicas: &[i32]) -> (Nodes, Arc<MemStore>) {
    let (mut nodes, store) = (Nodes::new(&OPTIONS), Arc::default());
    boot(&mut nodes, &Nodes::IDS, &store);
    nodes.create(TOPIC, &[replicas]);
    (nodes, store)
}

#[test]
fn a_cut_never_has_an_effect_without_its_cause() {
    let (nodes, store) = with_topic(&[1]);
    let chain = [TOPIC, "second", "third"];
    (2..)
        .zip(&chain[1..])
        .for_each(|(id, name)| nodes.create(name, &[&[id]]));
    let mut wires = Nodes::IDS.map(|id| nodes.wire(id));
    let cuts = std::thread::scope(|scope| {
        let backups = scope.spawn(|| {
            [(); 8].map(|()| {
                back_up(&mut nodes.wire(1));
                let mut copy = Scene::restored(&store, true);
                let ends = chain.map(|name| {
                    let mut request = fetch_request(0, 0);
                    request.topics[0].topic = name.into();
                    copy.wire.ask(12, &request).responses[0].partitions[0].high_watermark - GAP
                });
                copy.node.abort();
                ends
            })
        });
        while !backups.is_finished() {
            for (wire, name) in wires.iter_mut().zip(chain) {
                assert_eq!(produce(wire, name, batch(b"next")).error_code, 0);
            }
        }
        backups.join().unwrap()
    });
    assert!(
        cuts[7] > cuts[0] && cuts.iter().all(|[a, b, c]| a >= b && b >= c && a - c <= 1),
        "{cuts:?}"
    );
}

#[test]
fn a_new_replica_copies_only_the_local_part_and_takes_over_while_the_store_hangs() {
    let (mut nodes, store) = with_topic(&[1, 2]);
    let (wire, retried) = (&mut nodes.wire(1), sequenced(9, 0, 0));
    make_tiered(wire);
    set_config(wire, TOPIC, "min.insync.replicas", "1");
    assert_eq!(
        [large(1), large(2), retried.clone()].map(|it| commit(&nodes, &it)),
        [0, 1, 2]
    );
    offload(wire, 3);
    store.plan(|_, _| Some(Fault::Hang));
    request_backup(wire);
    delete_records(wire, TOPIC, 1);
    commit(&nodes, &batch(b"local"));
    reassign(&nodes, &[1, 3]);
    nodes.await_partition(TOPIC, 0, |it| {
        it.replica_nodes == [1, 3] && it.isr_nodes.contains(&3)
    });
    assert_eq!(stored(&nodes, 3).len(), batch(b"local").len());
    nodes.kill(1);
    assert_eq!((nodes.leader(TOPIC, 0), commit(&nodes, &retried)), (3, 2));
    let wire = &mut nodes.wire(3);
    assert_eq!(
        [EARLIEST, EARLIEST_LOCAL].map(|it| offset(wire, it)),
        [Ok(1), Ok(3)]
    );
    store.plan(|_, _| None);
    offload(wire, 4);
    assert_eq!(records(wire, 1), [1, 2, 3]);
    delete_records(wire, TOPIC, 2);
    assert_eq!(offset(wire, EARLIEST), Ok(2));
}

#[test]
fn after_an_unclean_election_a_stale_leader_continues_the_tier() {
    let (mut nodes, store) = with_topic(&[1, 2]);
    let wire = &mut nodes.wire(1);
    make_tiered(wire);
    set_config(wire, TOPIC, "min.insync.replicas", "1");
    commit(&nodes, &large(1));
    offload(wire, 1);
    until("the follower's retention", || {
        stored(&nodes, 2).is_empty().then_some(())
    });
    nodes.stop(2);
    (2..4).for_each(|it| _ = commit(&nodes, &large(it)));
    offload(wire, 3);
    nodes.kill(1);
    boot(&mut nodes, &[2], &store);
    let wire = &mut nodes.wire(2);
    await_problem(wire, "partition orders-0");
    set_config(wire, TOPIC, "unclean.leader.election.enable", "true");
    (12..15).for_each(|it| _ = commit(&nodes, &large(it)));
    offload(wire, 6);
    assert_eq!(
        Vec::from_iter(read(wire, 0).iter().map(|it| it.max_timestamp)),
        [1, 2, 3, 12, 13, 14]
    );
    boot(&mut nodes, &[1], &store);
    await_isr(&nodes, 2);
}

#[test]
fn three_lost_disks_come_back_and_a_node_with_another_bucket_is_named() {
    let (mut nodes, store) = with_topic(&[3, 1, 2]);
    commit(&nodes, &batch(b"kept"));
    back_up(&mut nodes.wire(2));
    for id in Nodes::IDS {
        nodes.kill(id);
        std::fs::remove_dir_all(nodes.dir(id)).unwrap();
    }
    restore(&store, &nodes.dir(1), false).unwrap();
    boot(&mut nodes, &Nodes::IDS, &store);
    await_isr(&nodes, 3);
    assert_eq!(commit(&nodes, &batch(b"new")), 1 + GAP);
    assert_eq!(back_up(&mut nodes.wire(2)).state(), "complete");
    nodes.create("apart", &[&[3]]);
    nodes.stop(3);
    boot(&mut nodes, &[3], &Arc::default());
    await_problem(&mut nodes.wire(2), "isn't the controller's bucket");
}
