//! A schedule repeats, has the chosen faults, and asks for nothing that a correct cluster can't survive.

use std::collections::{BTreeSet, HashSet};

use super::*;

fn steps(seed: u64, kinds: &[Kind]) -> Vec<Step> {
    let mut schedule = Schedule::new(seed, kinds, 3);
    (0..200).map(|_| schedule.step()).collect()
}

#[test]
fn only_the_same_seed_repeats_a_schedule() {
    let all = Kind::value_variants();
    assert_eq!(steps(1, all), steps(1, all));
    assert_ne!(steps(1, all), steps(2, all));
}

#[test]
fn exactly_the_chosen_faults_occur() {
    for (kinds, actions) in [
        (&[Kind::Blackout][..], 1),
        (&[Kind::Membership], 2),
        (&[Kind::Wipe, Kind::Cut], 2),
        (Kind::value_variants(), 28),
    ] {
        let faults = steps(1, kinds).into_iter().flat_map(|it| it.faults);
        let seen = faults.map(|(it, _)| std::mem::discriminant(&it.action));
        assert_eq!(seen.collect::<HashSet<_>>().len(), actions, "{kinds:?}");
    }
}

#[test]
fn faults_strike_distinct_members_and_leave_three() {
    for seed in 0..20 {
        let mut members = BTreeSet::from(FOUNDERS);
        for step in steps(seed, Kind::value_variants()) {
            let mut struck = BTreeSet::new();
            for (Fault { action, hosts }, _) in &step.faults {
                assert!(hosts.iter().all(|it| struck.insert(*it)));
                match action {
                    Action::Join => assert!(members.insert(hosts[0])),
                    Action::Leave => assert!(members.remove(&hosts[0])),
                    _ => assert!(hosts.iter().all(|it| members.contains(it))),
                }
                assert!(*action != Action::Wipe || step.faults.len() == 1);
                assert!(!step.is_drill || step.faults.len() == 1);
                assert!(members.len() >= 3);
            }
        }
    }
}

#[test]
fn an_upgrade_takes_each_node_once() {
    let steps = Schedule::new(1, &[], 6).upgrade().into_iter();
    let faults = steps.flat_map(|it| it.faults).map(|it| it.0);
    let upgrades = faults.filter(|it| it.action == Action::Upgrade);
    let mut hosts = Vec::from_iter(upgrades.flat_map(|it| it.hosts));
    hosts.sort_unstable();
    assert_eq!(hosts, [1, 2, 3, 4, 5, 6]);
}
