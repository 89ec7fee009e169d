//! A node's health, followers that hold back commits, and the size of a Fetch.

use mainstem_metadata::control::HeartbeatResponse;
use mainstem_metadata::health::UnhealthyReason;
use mainstem_replication::VoterObservation::{Down, Leaderless, Led, Silent};
use mainstem_replication::{DiskSigns, FetchSize, HealthState, NodeHealth, Outage};

use super::*;

const SESSION_MS: i64 = 1_500;

fn answer(offset: i64) -> HeartbeatResponse {
    let mut answer = HeartbeatResponse::default();
    (answer.response.is_fenced, answer.metadata_offset) = (false, offset);
    answer
}

/// Runs a disk that is always busy, and whose syncs take `sync_ms` of the time. Returns each change of its ailment, with its second.
fn ailments(seconds: i64, sync_ms: impl Fn(i64) -> i64) -> Vec<(i64, Option<UnhealthyReason>)> {
    let (mut health, mut changes) = (NodeHealth::new(SESSION_MS, 0), Vec::new());
    let (mut began_ms, mut probe) = (0, None);
    for now_ms in (0..seconds * 1_000).step_by(100) {
        if now_ms >= began_ms + sync_ms(began_ms) {
            began_ms = now_ms;
        }
        if probe.take_if(|end_ms| now_ms >= *end_ms).is_some() {
            health.on_probed(now_ms);
        }
        let (before, busy_ms) = (health.disk_ailment(), now_ms - began_ms);
        let signs = DiskSigns {
            busy_ms,
            ..DiskSigns::default()
        };
        if health.look_at_disk(signs, now_ms) {
            probe = Some(now_ms + sync_ms(now_ms));
        }
        let after = health.disk_ailment();
        changes.extend((after != before).then_some((now_ms / 1_000, after)));
    }
    changes
}

#[test]
fn a_pause_of_the_process_is_no_hanging_disk() {
    let mut health = NodeHealth::new(SESSION_MS, 0);
    let mut look = |now_ms| {
        let signs = DiskSigns {
            busy_ms: now_ms,
            ..DiskSigns::default()
        };
        health.look_at_disk(signs, now_ms);
        health.disk_ailment()
    };
    assert_eq!(
        [look(6_000), look(6_100)],
        [None, Some(UnhealthyReason::HangingDisk)]
    );
}

#[test]
fn a_disk_is_slow_only_after_seconds_and_returns_later_each_time() {
    let slow = Some(UnhealthyReason::SlowDisk);
    let during = |spells: &'static [i64], sync_ms| {
        move |now_ms: i64| match spells.contains(&(now_ms / 10_000)) {
            true => sync_ms,
            false => 5,
        }
    };
    assert_eq!(ailments(60, |_| 300), []);
    assert_eq!(
        ailments(60, |now_ms| if now_ms == 0 { 2_500 } else { 5 }),
        []
    );
    assert_eq!(
        ailments(90, during(&[0, 3, 6], 2_000)),
        [
            (3, slow),
            (12, None),
            (33, slow),
            (44, None),
            (63, slow),
            (78, None)
        ]
    );
    assert_eq!(
        ailments(8, |_| 60_000),
        [(5, Some(UnhealthyReason::HangingDisk))]
    );
}

#[test]
fn a_node_is_out_only_if_the_others_may_have_a_quorum() {
    for (sightings, voters, is_out) in [
        (&[Silent, Silent][..], 3, true),
        (&[Led, Silent], 3, true),
        (&[Leaderless, Silent], 3, false),
        (&[Down, Down], 3, false),
        (&[Down, Led, Led], 3, true),
        (&[Down, Down, Silent, Silent], 5, false),
    ] {
        let mut health = NodeHealth::new(SESSION_MS, 0);
        health.on_heard(&answer(7), 100, 110);
        assert_eq!(health.sure_until_ms(7), 1_600);
        health.on_surveyed(sightings, voters, 1_600);
        let expected =
            [HealthState::Serving, HealthState::Out(Outage::CutOff)][usize::from(is_out)];
        assert_eq!(health.state(None), expected, "{sightings:?}");
        assert_eq!(health.sure_until_ms(7) > 1_600, !is_out);
        // It is back at once, but sure only with the metadata that it has missed.
        health.on_heard(&answer(9), 5_000, 5_010);
        assert_eq!(health.state(None), HealthState::Serving);
        assert_eq!([8, 9].map(|it| health.sure_until_ms(it)), [i64::MIN, 6_500]);
    }
}

/// Returns the time at which the leader first asks for another ISR, and that ISR. Only `copying` fetches.
fn first_proposal(isr: &[i32], copying: &[i32]) -> Option<(i64, Vec<i32>)> {
    let mut nodes = [0, 1, 2].map(|id| Node::new(id, &[], 0));
    for node in &mut nodes {
        node.assign(&assignment(0, 1, isr), 0);
    }
    let [leader, followers @ ..] = &mut nodes;
    (0..=40_000).step_by(500).find_map(|now_ms| {
        leader.produce(false).unwrap();
        leader.sync();
        for follower in followers.iter_mut().filter(|it| copying.contains(&it.id)) {
            follower.copy(leader, now_ms);
            follower.copy(leader, now_ms);
        }
        leader.high_watermark();
        let proposal = leader.replica.tick((&leader.ends(), &ALIVE), now_ms)?;
        Some((now_ms, proposal.isr.iter().map(|it| it.0).collect()))
    })
}

#[test]
fn a_follower_that_holds_back_commits_leaves_early_only_if_the_others_suffice() {
    assert_eq!(first_proposal(&[0, 1, 2], &[1, 2]), None);
    assert_eq!(first_proposal(&[0, 1, 2], &[1]), Some((3_000, vec![0, 1])));
    assert_eq!(first_proposal(&[0, 1, 2], &[]), Some((30_500, vec![0])));
    assert_eq!(first_proposal(&[0, 1], &[]), Some((30_500, vec![0])));
}

#[test]
fn one_long_debt_is_no_relapse() {
    let mut nodes = [0, 1, 2].map(|id| Node::new(id, &[], 0));
    for node in &mut nodes {
        node.assign(&assignment(0, 1, &[0, 1, 2]), 0);
    }
    let [leader, quick, slow] = &mut nodes;
    // The controller takes this long to remove the slow one.
    for now_ms in (0..25_000).step_by(500) {
        leader.produce(false).unwrap();
        leader.sync();
        quick.copy(leader, now_ms);
        quick.copy(leader, now_ms);
        leader.high_watermark();
        leader.replica.tick((&leader.ends(), &ALIVE), now_ms);
    }
    let mut without = assignment(0, 1, &[0, 1]);
    without.partition_epoch += 1;
    leader.assign(&without, 25_000);
    slow.copy(leader, 28_000);
    slow.copy(leader, 28_000);
    leader.replica.tick((&leader.ends(), &ALIVE), 28_000);
    assert!(leader.replica.waits_for(2));
}

#[test]
fn the_high_watermark_does_not_wait_for_a_replaced_disk() {
    struct Restarted(i64);
    impl Brokers for Restarted {
        fn epoch(&self, _: i32) -> Option<i64> {
            Some(self.0)
        }
        fn is_active(&self, _: i32) -> bool {
            true
        }
        fn delays_writes(&self, _: i32) -> bool {
            false
        }
    }
    let mut leader = Node::new(0, &[0; 9], 9);
    leader.assign(&assignment(0, 1, &[0, 1, 2]), 0);
    let mut without = assignment(0, 1, &[0, 1]);
    without.partition_epoch += 1;
    leader.assign(&without, 100);
    let fetch = Fetch {
        leader_epoch: 1,
        offset: 0,
        last_epoch: None,
    };
    let known = (&leader.ends(), &Restarted(8));
    let served = (leader.replica).serve((2, Some(8)), &fetch, known, |_, _| None, 200);
    assert_eq!(served, Ok(FetchOutcome::Batches(None)));
    assert!(!leader.replica.waits_for(2));
}

#[test]
fn a_fetch_takes_about_a_second_on_any_link() {
    for (bytes_per_ms, expected) in [(20, 64 << 10), (625, 512 << 10), (1 << 20, 16 << 20)] {
        let mut fetch_size = FetchSize::default();
        for _ in 0..6 {
            let bytes = fetch_size.bytes();
            fetch_size.on_response(bytes, (bytes / bytes_per_ms) as u64);
        }
        assert_eq!(fetch_size.bytes(), expected);
    }
}
