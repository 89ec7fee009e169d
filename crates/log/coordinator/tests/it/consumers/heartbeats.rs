//! Groups whose members all use the new protocol.

use ErrorCode::{
    FencedInstanceId, FencedMemberEpoch, GroupIdNotFound, GroupMaxSizeReached, InvalidRequest,
    StaleMemberEpoch, UnknownMemberId, UnknownServerError, UnreleasedInstanceId,
    UnsupportedAssignor,
};

use super::*;

/// `a` has both partitions at epoch 2, and `b` waits for one at epoch 3.
fn two_members(mut a: Consumer) -> (Rig, Consumer, Consumer) {
    let (mut rig, mut b) = (rig(2), Consumer::new("b"));
    assert_eq!(a.beat(&mut rig), (2, vec![0, 1]));
    assert_eq!(b.beat(&mut rig), (3, vec![]));
    (rig, a, b)
}

#[test]
fn only_a_list_without_the_partition_releases_it() {
    let (mut rig, mut a, mut b) = two_members(Consumer::new("a"));
    assert_eq!(a.beat(&mut rig), (2, vec![0]));
    send(&mut rig, a.quiet()).unwrap();
    assert_eq!(b.beat(&mut rig), (3, vec![]));
    let group = describe(&mut rig);
    assert_eq!(group.group_state, "Reconciling");
    assert_eq!(
        group.members[0].assignment.topic_partitions[0].partitions,
        [0, 1]
    );
    assert_eq!(a.beat(&mut rig), (3, vec![0]));
    assert_eq!(b.beat(&mut rig), (3, vec![1]));
    rig.tick(REBALANCE_MS.into());
    assert_eq!(listed(&mut rig), ["consumer Stable"]);
}

#[test]
fn a_member_that_does_not_revoke_is_removed() {
    for restarts in [false, true] {
        let (mut rig, mut a, mut b) = two_members(Consumer::new("a"));
        a.beat(&mut rig);
        if restarts {
            rig.restart();
        }
        rig.tick((REBALANCE_MS - 1).into());
        send(&mut rig, a.quiet()).unwrap();
        rig.tick(1);
        assert_eq!(b.beat(&mut rig), (4, vec![0, 1]));
    }
}

#[test]
fn a_repeated_heartbeat_is_accepted_unless_it_owns_too_much() {
    let (mut rig, mut a, _) = two_members(Consumer::new("a"));
    let with_both = a.full();
    a.beat(&mut rig);
    for _ in 0..3 {
        assert_eq!(send(&mut rig, a.full()).unwrap().member_epoch, 3);
    }
    assert_eq!(send(&mut rig, with_both), Err(FencedMemberEpoch));
    assert_eq!(send(&mut rig, a.quiet()), Err(FencedMemberEpoch));
}

#[test]
fn a_static_member_keeps_its_partitions_for_one_session() {
    let (mut rig, a, mut b) = two_members(Consumer::of_instance("a"));
    let mut again = Consumer::of_instance("again");
    assert_eq!(send(&mut rig, again.full()), Err(UnreleasedInstanceId));
    a.leave(&mut rig, -2);
    rig.cluster.settings.members_max = 2;
    assert_eq!(again.beat(&mut rig), (3, vec![0]));
    assert_eq!(send(&mut rig, a.full()), Err(FencedInstanceId));
    rig.restart();
    again.leave(&mut rig, -2);
    rig.tick(44_999);
    assert_eq!(b.beat(&mut rig), (3, vec![1]));
    rig.tick(1);
    assert_eq!(b.beat(&mut rig), (4, vec![0, 1]));
}

#[test]
fn refused_heartbeats_change_nothing() {
    type Edit = fn(&mut Request);
    let cases: [(Edit, ErrorCode); _] = [
        (|it| it.member_id = Str::EMPTY, InvalidRequest),
        (|it| it.group_id = " ".into(), InvalidRequest),
        (|it| it.instance_id = Some(Str::EMPTY), InvalidRequest),
        (|it| it.rack_id = Some(Str::EMPTY), InvalidRequest),
        (|it| it.rebalance_timeout_ms = -1, InvalidRequest),
        (|it| it.topic_partitions = None, InvalidRequest),
        (|it| it.subscribed_topic_names = None, InvalidRequest),
        (|it| it.member_epoch = -2, InvalidRequest),
        (|it| it.member_epoch = -3, InvalidRequest),
        (
            |it| it.server_assignor = Some("x".into()),
            UnsupportedAssignor,
        ),
        (
            |it| (it.group_id, it.member_epoch) = ("x".into(), 2),
            GroupIdNotFound,
        ),
        (|it| it.member_id = "x".into(), GroupMaxSizeReached),
        (
            |it| (it.member_id, it.member_epoch) = ("x".into(), -1),
            UnknownMemberId,
        ),
        (
            |it| (it.instance_id, it.member_epoch) = (Some("x".into()), 2),
            UnknownMemberId,
        ),
        (|it| it.member_epoch = 1, FencedMemberEpoch),
        (|it| it.member_epoch = i32::MAX, FencedMemberEpoch),
        (
            |it| it.group_id = "x".repeat(40_000).into(),
            UnknownServerError,
        ),
        (
            |it| it.subscribed_topic_regex = Some("x".repeat(40_000).into()),
            UnknownServerError,
        ),
        (
            |it| {
                it.subscribed_topic_names =
                    Some((0..5_000).map(|it| format!("{it:0199}").into()).collect());
            },
            UnknownServerError,
        ),
    ];
    let (mut rig, mut a, _) = two_members(Consumer::new("a"));
    rig.cluster.settings.members_max = 2;
    let written = rig.log.records.len();
    for (number, (edit, code)) in cases.into_iter().enumerate() {
        let mut request = Consumer::new("a").full();
        edit(&mut request);
        assert_eq!(send(&mut rig, request), Err(code), "case {number}");
    }
    assert_eq!(rig.log.records.len(), written);
    assert_eq!(a.beat(&mut rig), (2, vec![0]));
}

#[test]
fn quiet_heartbeats_get_no_assignment_and_write_nothing_even_after_a_restart() {
    let (mut rig, mut a) = (rig(2), Consumer::new("a"));
    a.beat(&mut rig);
    for _ in 0..10 {
        let response = send(&mut rig, a.quiet()).unwrap();
        assert_eq!((response.member_epoch, response.assignment), (2, None));
        rig.restart();
    }
    assert_eq!(rig.log.batch_ends.len(), 1);
}

#[test]
fn the_group_follows_its_topics_and_its_assignor() {
    let (mut rig, mut a) = (rig(1), Consumer::new("a"));
    a.beat(&mut rig);
    rig.cluster.set_topic("foo", FOO, 2);
    assert_eq!(a.beat(&mut rig), (3, vec![0, 1]));
    rig.cluster.set_topic("foo", BAR, 1);
    rig.restart();
    assert_eq!(a.beat(&mut rig), (3, vec![]));
    assert_eq!(a.beat(&mut rig), (4, vec![0]));
    a.assignor = Some("range".into());
    assert_eq!(a.beat(&mut rig), (5, vec![0]));
    assert_eq!(describe(&mut rig).assignor_name, "range");
}

#[test]
fn joins_within_the_interval_share_a_target_but_unsubscribing_does_not_wait() {
    let mut rig = rig(10);
    rig.cluster.settings.assignment_interval_ms = 1_000;
    let mut all: Vec<_> = (0..10).map(|it| Consumer::new(&it.to_string())).collect();
    for member in &mut all {
        assert_eq!(member.beat(&mut rig).0, 2);
        rig.tick(99);
    }
    all[0].topics.clear();
    assert_eq!(all[0].beat(&mut rig), (2, vec![]));
    assert_eq!(listed(&mut rig), ["consumer Assigning"]);
    rig.tick(10);
    assert_eq!(all[1].beat(&mut rig).0, 12);
}

#[test]
fn an_old_epoch_commits_only_for_partitions_that_stayed() {
    let (mut rig, mut a, b) = two_members(Consumer::new("a"));
    a.beat(&mut rig);
    a.beat(&mut rig);
    b.leave(&mut rig, -1);
    assert_eq!(a.beat(&mut rig), (4, vec![0, 1]));
    rig.restart();
    for (member, epoch, partition, code) in [
        ("a", 2, 0, ErrorCode::None),
        ("a", 4, 1, ErrorCode::None),
        ("a", 2, 1, StaleMemberEpoch),
        ("a", 1, 0, StaleMemberEpoch),
        ("a", 5, 0, StaleMemberEpoch),
        ("b", 3, 1, UnknownMemberId),
        ("", -1, 0, UnknownMemberId),
    ] {
        assert_eq!(
            commit(&mut rig, commit_request(member, epoch, partition)),
            code,
            "{member} {epoch} {partition}"
        );
    }
    assert_eq!(committed(&mut rig, None), Ok(Some(7)));
    assert_eq!(committed(&mut rig, Some(("a", 4))), Ok(Some(7)));
    assert_eq!(committed(&mut rig, Some(("a", 3))), Err(StaleMemberEpoch));
    assert_eq!(committed(&mut rig, Some(("b", 3))), Err(UnknownMemberId));
    rig.tick(8 * 24 * 3_600_000);
    assert!(
        listed(&mut rig).is_empty(),
        "the member, its offsets and the group expire"
    );
}

#[test]
fn a_target_that_exceeds_a_batch_is_written_in_parts() {
    let mut rig = rig(200);
    rig.cluster.settings.assignment_interval_ms = 1_000;
    let mut all: Vec<_> = (0..100)
        .map(|it| Consumer::new(&format!("{it:<20000}")))
        .collect();
    for _ in 0..5 {
        all.iter_mut().for_each(|it| drop(it.beat(&mut rig)));
        rig.tick(1_000);
    }
    assert_eq!(listed(&mut rig), ["consumer Stable"]);
    assert!(all.iter().all(|it| it.owned.len() == 2));
}

#[test]
fn among_a_thousand_members_only_the_partitions_that_move_pause() {
    let mut rig = rig(10_000);
    rig.cluster.settings.assignment_interval_ms = 1_000;
    // Returns how many partitions were revoked.
    let settle = |rig: &mut Rig, all: &mut [Consumer]| {
        let mut revoked = 0;
        for _ in 0..4 {
            for member in &mut *all {
                let before = member.owned.clone();
                member.beat(rig);
                revoked += before.difference(&member.owned).count();
            }
            rig.tick(1_000);
        }
        assert_eq!(listed(rig), ["consumer Stable"]);
        let owned: BTreeSet<_> = all.iter().flat_map(|it| &it.owned).collect();
        assert_eq!(owned.len(), 10_000);
        revoked
    };
    let mut all: Vec<_> = (0..1_000)
        .map(|it| Consumer::new(&it.to_string()))
        .collect();
    settle(&mut rig, &mut all);
    all.push(Consumer::new("new"));
    assert_eq!(settle(&mut rig, &mut all), 9);
    all.remove(500).leave(&mut rig, -1);
    assert_eq!(settle(&mut rig, &mut all), 0);
    assert!(all.iter().all(|it| it.owned.len() == 10));
}
