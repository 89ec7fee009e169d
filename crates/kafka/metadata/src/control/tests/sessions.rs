//! The checks on brokers' requests, and controllers that die in the middle of a decision.

use mainstem_protocol::messages::{
    AllocateProducerIdsRequest, AlterPartitionRequest, BrokerRegistrationRequest,
};

use super::cluster::{Cluster, code};
use super::*;

type Edit<T> = fn(&mut T);

fn after(commands: &str) -> Cluster {
    let mut cluster = Cluster::new("---");
    commands
        .split("; ")
        .for_each(|command| drop(cluster.run(command)));
    cluster
}

#[test]
fn invalid_registrations_change_nothing() {
    let rows: [(Edit<BrokerRegistrationRequest>, &str); 10] = [
        (
            |it| it.cluster_id = Str::from("other"),
            "InconsistentClusterId",
        ),
        (
            |it| it.is_migrating_zk_broker = true,
            "BrokerIdNotRegistered",
        ),
        (|it| it.log_dirs.clear(), "InvalidRegistration"),
        (|it| it.log_dirs.push(Uuid::ZERO), "InvalidRegistration"),
        (|it| it.log_dirs.push(it.log_dirs[0]), "InvalidRegistration"),
        (|it| it.broker_id = 4, "InvalidRegistration"),
        (
            |it| it.features[0].max_supported_version = 30,
            "UnsupportedVersion",
        ),
        (
            |it| it.features.retain(|row| row.name != ELR_FEATURE),
            "UnsupportedVersion",
        ),
        (
            |it| it.features.retain(|row| row.name != KRAFT_FEATURE),
            "UnsupportedVersion",
        ),
        (|_| {}, "DuplicateBrokerRegistration"),
    ];
    for (edit, expected) in rows {
        let mut cluster = after("topic 123");
        let (before, mut request) = (cluster.image.clone(), cluster.registration(1));
        edit(&mut request);
        assert_eq!(cluster.register(&request), expected);
        assert_eq!(cluster.image, before);
    }
}

#[test]
fn the_same_incarnation_amends_its_registration() {
    let mut cluster = after("topic 123");
    let old = cluster.image.broker(1).unwrap().clone();
    let mut request = cluster.registration(1);
    request.incarnation_id = old.incarnation;
    request.rack = Some(Str::from("a"));
    assert_eq!(cluster.register(&request), "");
    let new = cluster.image.broker(1).unwrap();
    assert_eq!(
        (new.epoch, new.fenced, &new.rack),
        (old.epoch, false, &request.rack)
    );
    assert_eq!(cluster.describe(), "1@0 isr=123");
}

#[test]
fn only_the_last_connection_counts() {
    let mut cluster = after("topic 123; kill 1");
    let request = cluster.registration(1);
    cluster.register(&request);
    cluster.sessions.register(&cluster.image, "c", &request, 77);
    for (closed, is_connected) in [(1, true), (77, false)] {
        cluster.sessions.on_closed(closed);
        assert_eq!(cluster.sessions.is_connected(1), is_connected);
    }
}

#[test]
fn a_broker_that_missed_its_new_epoch_presents_the_one_before() {
    // What happens between the two registrations, whether the incarnation is the same, and the result.
    for (between, is_same, expected) in [
        ("kill 1", false, "-1@1 elr=1 last=1"),
        ("failover", true, "-1@1 elr=1 last=1"),
        ("failover", false, "-1@1 last=1"),
        ("up 1; kill 1", false, "-1@3 last=1"),
    ] {
        let mut cluster = after("topic 1; kill 1");
        let mut request = cluster.registration(1);
        cluster.register(&request);
        between
            .split("; ")
            .for_each(|command| drop(cluster.run(command)));
        if !is_same {
            request.incarnation_id = cluster.new_id();
        }
        assert_eq!(cluster.register(&request), "");
        assert_eq!(cluster.describe(), expected, "{between}");
    }
}

#[test]
fn a_replaced_disk_gets_the_brokers_replicas() {
    let cluster = after("topic 123 231; isr 1 23; restart 1 wiped");
    let new = cluster.image.broker(1).unwrap().directories[0];
    assert_eq!(cluster.partitions()[0].directories[0], new);
    assert_eq!(cluster.partitions()[1].directories[2], new);
}

#[test]
fn the_next_controller_finishes_every_prefix() {
    // The preparation, the decision, and what follows it.
    let rows = [
        ("kill 1", "tick 6", "tick 60"),
        ("mute 1", "beat 1 fence", "beat 1 fence"),
        ("mute 1", "beat 1 stop", "beat 1 stop; tick 1; beat 1 stop"),
        ("mute 1", "beat 1 stop", "tick 60"),
        ("kill 1; tick 6", "up 1", "tick 20"),
        ("tick 1", "restart 1 intact", "up 1"),
        ("tick 1", "restart 1 truncated", "up 1"),
        ("tick 1", "restart 1 wiped", "up 1"),
    ];
    for (before, decision, then) in rows {
        let outcome = |dies_after: Option<usize>| {
            let mut cluster = after(&format!("topic 1 123 12 213 1; {before}"));
            let start = cluster.image.at.offset;
            cluster.dies_after = dies_after;
            cluster.run(decision);
            let count = usize::try_from(cluster.image.at.offset - start).unwrap();
            assert_eq!(cluster.dies_after, None);
            then.split("; ")
                .for_each(|command| drop(cluster.run(command)));
            (
                count,
                (cluster.describe(), cluster.image.broker(1).unwrap().fenced),
            )
        };
        let (count, whole) = outcome(None);
        assert!(count >= 3, "{decision}");
        for prefix in 0..count {
            assert_eq!(
                outcome(Some(prefix)).1,
                whole,
                "{decision}, after {prefix} records"
            );
        }
    }
}

#[test]
fn isr_changes_are_checked() {
    use mainstem_protocol::messages::alter_partition_request::PartitionData;
    fn first(request: &mut AlterPartitionRequest) -> &mut PartitionData {
        &mut request.topics[0].partitions[0]
    }
    // The edit, the error, and the number of records.
    let rows: [(Edit<AlterPartitionRequest>, &str, i64); 14] = [
        (|_| {}, "", 1),
        (|it| _ = first(it).new_isr_with_epochs.pop(), "", 0),
        (
            |it| first(it).new_isr_with_epochs[2].broker_epoch = -1,
            "",
            1,
        ),
        (
            |it| first(it).new_isr_with_epochs[2].broker_epoch -= 1,
            "IneligibleReplica",
            1,
        ),
        (|it| it.broker_epoch += 1, "StaleBrokerEpoch", 0),
        (|it| it.topics[0].topic_id = Uuid::ZERO, "UnknownTopicId", 0),
        (
            |it| first(it).partition_index = 1,
            "UnknownTopicOrPartition",
            0,
        ),
        (|it| first(it).leader_epoch -= 1, "FencedLeaderEpoch", 0),
        (|it| first(it).leader_epoch += 1, "NotController", 0),
        (
            |it| first(it).partition_epoch -= 1,
            "InvalidUpdateVersion",
            0,
        ),
        (
            |it| first(it).leader_recovery_state = 1,
            "InvalidRequest",
            0,
        ),
        (
            |it| first(it).new_isr_with_epochs[2].broker_id = 2,
            "InvalidRequest",
            0,
        ),
        (
            |it| _ = first(it).new_isr_with_epochs.remove(0),
            "InvalidRequest",
            0,
        ),
        (
            |it| it.topics[0].partitions.extend_from_within(..),
            "InvalidRequest",
            1,
        ),
    ];
    for (row, (edit, expected, records)) in rows.into_iter().enumerate() {
        let mut cluster = after("topic 123; isr 0 12");
        let (start, mut request) = (cluster.image.at.offset, cluster.proposal(0, &[1, 2, 3]));
        edit(&mut request);
        assert_eq!(cluster.alter(&request), expected, "row {row}");
        assert_eq!(cluster.image.at.offset - start, records, "row {row}");
    }
}

#[test]
fn a_late_duplicate_of_a_refused_isr_change_fails() {
    let mut cluster = after("topic 123; beat 3 fence");
    let request = cluster.proposal(0, &[1, 2, 3]);
    assert_eq!(cluster.alter(&request), "IneligibleReplica");
    cluster.run("up 3");
    assert_eq!(cluster.alter(&request), "InvalidUpdateVersion");
    assert_eq!(cluster.describe(), "1@0 isr=12");
}

#[test]
fn only_the_current_incarnation_gets_producer_ids() {
    let mut cluster = Cluster::new("---");
    for (lag, expected) in [
        (0, ("", 0, 1_000)),
        (1, ("StaleBrokerEpoch", 0, 0)),
        (0, ("", 1_000, 1_000)),
    ] {
        let request = AllocateProducerIdsRequest {
            broker_id: 2,
            broker_epoch: cluster.epoch(2) - lag,
        };
        let Decision { records, response } = grant_producer_ids(&cluster.image, &request);
        cluster.commit(&records);
        let error = code(response.error_code);
        assert_eq!(
            (
                error.as_str(),
                response.producer_id_start,
                response.producer_id_len
            ),
            expected
        );
    }
}

#[test]
fn a_node_must_have_a_recent_release_and_every_level() {
    let mut cluster = after("topic 123");
    let mut new = cluster.registration(1);
    new.incarnation_id = cluster.image.broker(1).unwrap().incarnation;
    for (feature, listed_as, expected) in [
        (SHARE_FEATURE, "other", "UnsupportedVersion"),
        (RELEASE_FEATURE.name, "other", "UnsupportedVersion"),
        (RELEASE_FEATURE.name, "mainstem.view.groups", ""),
    ] {
        let mut old = new.clone();
        let row = old.features.iter_mut().find(|row| row.name == feature);
        row.unwrap().name = Str::from(listed_as);
        assert_eq!(cluster.register(&old), expected, "{feature}");
    }
    assert_eq!(cluster.register(&new), "");
}
