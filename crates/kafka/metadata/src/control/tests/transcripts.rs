//! Transcripts of a cluster with three brokers and a min ISR of 2.

use super::cluster::Cluster;

/// Each line has commands, an arrow, and then their outcomes in brackets and the partitions. See [`Cluster::run`].
pub(super) fn check(transcript: &str) {
    let mut cluster = Cluster::new("---");
    for line in transcript.trim().lines() {
        let (commands, expected) = line.split_once("->").unwrap();
        let outcomes = commands
            .split(';')
            .map(|command| cluster.run(command.trim()));
        let outcomes = outcomes.filter(|outcome| !outcome.is_empty());
        let outcomes: String = outcomes.map(|outcome| format!("[{outcome}] ")).collect();
        let found = outcomes + &cluster.describe();
        assert_eq!(found.trim(), expected.trim(), "{commands}");
    }
}

#[test]
fn sessions_end_after_their_ticks_one_at_a_time() {
    check(
        "
        topic 123; mute 1; mute 2; tick 29 -> 1@0 isr=123
        tick 1                             -> 3@1 isr=23
        tick 1                             -> 3@1 isr=3 elr=2
        kill 3; tick 5                     -> 3@1 isr=3 elr=2
        tick 1                             -> -1@2 elr=23 last=3
        up 1                               -> -1@2 elr=23 last=3
        up 2                               -> 2@3 isr=2 elr=3
        isr 0 12                           -> 2@3 isr=12",
    );
}

#[test]
fn a_new_controller_gives_whole_sessions() {
    check(
        "
        topic 123; mute 1; mute 2; tick 29; failover -> 1@0 isr=123
        shorten 2 3; tick 3                          -> 1@0 isr=13
        tick 26                                      -> 1@0 isr=13
        tick 1                                       -> 3@1 isr=3 elr=1",
    );
}

#[test]
fn a_broker_is_unfenced_once_it_has_caught_up_and_asks() {
    check(
        "
        topic 1 123; beat 1 fence          -> [fenced] -1@1 elr=1 last=1, 2@1 isr=23
        beat 1 fence; beat 1 lag           -> [fenced] [fenced] -1@1 elr=1 last=1, 2@1 isr=23
        beat 1 serve                       -> 1@2 isr=1, 2@1 isr=23
        beat 4 serve                       -> [StaleBrokerEpoch] 1@2 isr=1, 2@1 isr=23",
    );
}

#[test]
fn a_stop_waits_until_the_others_have_seen_the_new_leaders() {
    check(
        "
        topic 123 213; beat 1 stop         -> 2@1 isr=23, 2@0 isr=23
        isr 0 123                          -> [IneligibleReplica] 2@1 isr=23, 2@0 isr=23
        beat 2 serve; beat 1 stop          -> 2@1 isr=23, 2@0 isr=23
        beat 3 serve; beat 1 stop          -> [exit] 2@1 isr=23, 2@0 isr=23
        beat 1 serve                       -> [exit] 2@1 isr=23, 2@0 isr=23
        restart 1 intact; up 1; isr 0 123  -> 2@1 isr=123, 2@0 isr=23
        kill 3; beat 2 stop; tick 7        -> 1@2 isr=1 elr=3, -1@2 elr=23 last=3
        beat 2 stop                        -> [exit] 1@2 isr=1 elr=3, -1@2 elr=23 last=3",
    );
}

/// Followers may hold a tail that the leader has lost, and only a new leader epoch reveals it.
#[test]
fn a_leader_that_returns_within_its_session_gets_a_new_epoch() {
    check(
        "
        topic 1 123; restart 1 intact      -> -1@1 elr=1 last=1, 2@1 isr=23
        up 1                               -> 1@2 isr=1, 2@1 isr=23
        restart 1 truncated                -> -1@3 last=1, 2@1 isr=23
        up 1                               -> 1@4 isr=1 recovering, 2@1 isr=23
        isr 0 1                            -> 1@4 isr=1, 2@1 isr=23",
    );
}

#[test]
fn the_elr_brings_partitions_back_after_the_death_of_all_nodes() {
    check(
        "
        topic 123 3; kill 1; kill 2; kill 3; failover -> 1@0 isr=123, 3@0 isr=3
        restart 1 intact; up 1                        -> 2@1 isr=23, 3@0 isr=3
        restart 2 intact; up 2                        -> 3@2 isr=3 elr=2, 3@0 isr=3
        tick 30                                       -> -1@3 elr=23 last=3, -1@1 elr=3 last=3
        tick 30                                       -> 2@4 isr=2 elr=3, -1@1 elr=3 last=3
        restart 3 intact; up 3                        -> 2@4 isr=2 elr=3, 3@2 isr=3",
    );
    check(
        "
        topic 123; kill 1; kill 2; kill 3; tick 8     -> -1@3 elr=23 last=3
        failover; restart 3 intact; up 3              -> 3@4 isr=3 elr=2",
    );
    check(
        "
        topic 123; kill 1; kill 2; kill 3; tick 8     -> -1@3 elr=23 last=3
        restart 3 truncated; up 3                     -> -1@3 elr=2 last=3
        restart 2 truncated                           -> -1@3 last=3
        tick 230                                      -> 3@4 isr=3 recovering",
    );
}

#[test]
fn a_wiped_broker_leads_only_once_it_is_in_sync_or_the_loss_is_accepted() {
    check("
        topic 1 123; restart 1 wiped; up 1; tick 40 -> -1@1, 2@1 isr=23
        isr 1 123; elect preferred 1                -> -1@1, 1@2 isr=123
        elect preferred 0                           -> [PreferredLeaderNotAvailable] -1@1, 1@2 isr=123
        elect unclean 0                             -> 1@2 isr=1 recovering, 1@2 isr=123");
    check(
        "
        topic 12; beat 2 fence; beat 1 fence        -> [fenced] [fenced] -1@1 elr=12 last=1
        restart 1 wiped; up 1                       -> -1@1 elr=2
        up 2                                        -> 2@2 isr=2",
    );
}

#[test]
fn preferred_leaders_return_after_they_are_in_sync() {
    check(
        "
        topic 123; restart 1 intact; up 1; tick 300 -> 2@1 isr=23
        isr 0 123; tick 200                         -> 2@1 isr=123
        tick 20                                     -> 1@2 isr=123",
    );
}

#[test]
fn a_preferred_leader_waits_until_its_metadata_is_current() {
    let lagging = "beat 1 lag; tick 10; ".repeat(25);
    check(&format!(
        "
        topic 123; restart 1 intact; up 1; isr 0 123; mute 1 -> 2@1 isr=123
        {lagging} tick 1                                     -> 2@1 isr=123
        beat 1 serve; tick 20                                -> 1@2 isr=123"
    ));
}

#[test]
fn unclean_elections_need_a_setting_or_a_request() {
    for command in [
        "set t unclean.leader.election.enable true; tick 20",
        "set all unclean.leader.election.enable true; tick 20",
        "elect unclean",
    ] {
        check(&format!(
            "
            topic 123; isr 0 12; isr 0 1; kill 2; tick 6; kill 1; tick 40 -> -1@1 elr=12 last=1
            {command}                                                     -> 3@2 isr=3 recovering"
        ));
    }
    check("
        topic 1 23; elect unclean 0; elect preferred 0 -> [ElectionNotNeeded] [ElectionNotNeeded] 1@0 isr=1, 2@0 isr=23
        elect preferred; elect preferred 2             -> [UnknownTopicOrPartition] 1@0 isr=1, 2@0 isr=23
        kill 1; restart 2 intact; up 2; tick 6         -> -1@1 elr=1 last=1, 3@1 isr=3 elr=2
        elect unclean 0                                -> [EligibleLeadersNotAvailable] -1@1 elr=1 last=1, 3@1 isr=3 elr=2
        isr 1 23; elect preferred 1 1                  -> [ElectionNotNeeded] -1@1 elr=1 last=1, 2@2 isr=23");
}

#[test]
fn a_new_min_isr_clears_the_elrs_of_partitions_with_a_leader() {
    check(
        "
        topic 123 3; kill 3; tick 6; isr 0 1   -> 1@0 isr=1 elr=2, -1@1 elr=3 last=3
        set 1 min.insync.replicas 1            -> [InvalidConfig] 1@0 isr=1 elr=2, -1@1 elr=3 last=3
        unset all min.insync.replicas          -> [InvalidConfig] 1@0 isr=1 elr=2, -1@1 elr=3 last=3
        set all min.insync.replicas 2          -> 1@0 isr=1 elr=2, -1@1 elr=3 last=3
        set t min.insync.replicas 1            -> 1@0 isr=1, -1@1 elr=3 last=3
        isr 0 12; isr 0 1                      -> 1@0 isr=1, -1@1 elr=3 last=3
        unset t min.insync.replicas; isr 0 12  -> 1@0 isr=12, -1@1 elr=3 last=3
        isr 0 1; set all min.insync.replicas 1 -> 1@0 isr=1, -1@1 elr=3 last=3
        up 3                                   -> 1@0 isr=1, 3@2 isr=3",
    );
}

#[test]
fn without_elr_the_last_replica_stays_in_the_isr() {
    check(
        "
        topic 12; isr 0 1; level kraft.version 1      -> 1@0 isr=1 elr=2
        level kraft.version 0                         -> [InvalidUpdateVersion] 1@0 isr=1 elr=2
        level eligible.leader.replicas.version 0      -> 1@0 isr=1
        restart 1 truncated                           -> -1@1 isr=1
        up 1; unset all min.insync.replicas           -> 1@2 isr=1
        set 1 min.insync.replicas 2                   -> 1@2 isr=1
        level eligible.leader.replicas.version 1      -> 1@2 isr=1
        unset all min.insync.replicas                 -> [InvalidConfig] 1@2 isr=1
        level eligible.leader.replicas.version 0      -> 1@2 isr=1
        restart 1 wiped; up 1                         -> -1@3",
    );
}

#[test]
fn assigned_brokers_that_are_not_active_start_outside_the_isr() {
    check(
        "
        kill 1; tick 6; beat 2 stop; topic 12 -> [InvalidReplicaAssignment]
        topic 123                             -> 3@0 isr=3 elr=12
        up 1; kill 3; tick 6                  -> -1@1 elr=123 last=3
        tick 30                               -> 1@2 isr=1 elr=23",
    );
    check("kill 1; tick 6; topic 123          -> 2@0 isr=23");
}

#[test]
fn a_move_ends_once_its_new_replicas_are_in_sync() {
    check(
        "
        topic 12; move 0 32 -> 1@0 isr=12 add=3 drop=1
        isr 0 123           -> [NewLeaderElected] 3@1 isr=23
        move 0 31; cancel 0 -> 3@2 isr=23
        cancel 0            -> [NoReassignmentInProgress] 3@2 isr=23
        isr 0 3; move 0 2   -> 3@2 isr=3 elr=2 drop=3
        isr 0 23            -> [NewLeaderElected] 2@3 isr=2",
    );
}

#[test]
fn a_cancellation_waits_while_an_added_replica_is_one_of_the_last_copies() {
    check(
        "
        topic 12; move 0 23; isr 0 13  -> 1@0 isr=13 add=3 drop=1
        cancel 0                       -> [InvalidReplicaAssignment] 1@0 isr=13 add=3 drop=1
        isr 0 1                        -> 1@0 isr=1 elr=3 add=3 drop=1
        cancel 0                       -> [InvalidReplicaAssignment] 1@0 isr=1 elr=3 add=3 drop=1
        isr 0 12; cancel 0             -> 1@1 isr=12",
    );
}

#[test]
fn added_replicas_do_not_raise_the_minimum_and_are_kept_if_they_have_the_only_copy() {
    check(
        "
        topic 1; move 0 123; isr 0 12 -> 1@0 isr=12 add=23
        kill 1; tick 6                -> 2@1 isr=2 add=23
        cancel 0                      -> [InvalidReplicaAssignment] 2@1 isr=2 add=23
        isr 0 23                      -> 2@1 isr=23",
    );
}

#[test]
fn a_move_neither_elects_an_empty_replica_nor_ends_below_the_minimum() {
    check(
        "
        topic 1; set t unclean.leader.election.enable true; move 0 123 -> 1@0 isr=1 add=23
        kill 1; tick 40                                                -> -1@1 elr=1 last=1 add=23",
    );
    check("topic 12; isr 0 1; move 0 32; isr 0 13 -> 1@0 isr=13 add=3 drop=1");
}
