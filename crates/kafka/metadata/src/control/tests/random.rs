//! Random faults from a seed. [`Cluster::commit`] checks the invariants after every record.

use super::cluster::Cluster;
use super::*;

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }
}

fn step(cluster: &mut Cluster, random: &mut Random, may_lose_data: bool) {
    let id = 1 + random.below(4);
    cluster.dies_after = (random.below(5) == 0).then(|| random.below(5));
    let command = match random.below(20) {
        0 => format!("kill {id}"),
        1 => format!("beat {id} fence"),
        2 => format!("beat {id} stop"),
        3 if may_lose_data => format!("restart {id} truncated"),
        4 if may_lose_data => format!("restart {id} wiped"),
        3..=5 => format!("restart {id} intact"),
        6 => format!("tick {}", random.below(35)),
        7 => format!("set t min.insync.replicas {}", 1 + random.below(3)),
        8 => "elect preferred".to_owned(),
        9..=11 => format!("up {id}"),
        12 => format!("cancel {}", random.below(5)),
        13 | 14 => {
            let target = &"1234123"[id - 1..][..=random.below(4)];
            format!("move {} {target}", random.below(5))
        }
        _ => {
            let index = random.below(cluster.partitions().len());
            let state = &cluster.partitions()[index];
            let mut isr = state.replicas.clone();
            isr.retain(|id| *id == state.leader || random.below(4) > 0);
            cluster.alter(&cluster.proposal(index.try_into().unwrap(), &isr));
            return;
        }
    };
    // A change of a property is one batch.
    if command.starts_with("set") {
        cluster.dies_after = None;
    }
    cluster.run(&command);
}

#[test]
fn no_fault_loses_a_committed_record_unnoticed() {
    for seed in 0..40 {
        let outcome = std::panic::catch_unwind(|| check(seed));
        assert!(outcome.is_ok(), "seed {seed}");
    }
}

fn check(seed: u64) {
    let (mut cluster, mut random) = (Cluster::new("----"), Random(seed));
    let may_lose_data = seed.is_multiple_of(2);
    cluster.run("topic 1 23 123 432 2341");
    for _ in 0..200 {
        step(&mut cluster, &mut random, may_lose_data);
        let is_clean = cluster
            .partitions()
            .iter()
            .all(|state| state.leader_recovery == 0);
        assert!(is_clean || may_lose_data, "{}", cluster.describe());
    }
    cluster.dies_after = None;
    for id in 1..=4 {
        cluster.run(&format!("restart {id} intact"));
        cluster.run(&format!("up {id}"));
    }
    for state in cluster.partitions().iter().filter(|state| state.leader < 0) {
        assert!(may_lose_data, "{state:?}");
        assert!(
            state.isr.is_empty() && state.eligible_leaders.is_empty(),
            "{state:?}"
        );
    }
    let mut copy = MetadataImage::default();
    apply_all(&mut copy, &cluster.image.records());
    copy.at = cluster.image.at;
    assert_eq!(copy, cluster.image);
}
