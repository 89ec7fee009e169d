//! Transcripts of brokers that report ailments and logs, and the events that tell of it.

use mainstem_protocol::{Decoder, Encoder, Message};

use super::cluster::Cluster;
use super::transcripts::check;
use super::*;
use crate::health::{ControllerEvent, EVENTS, UnhealthyReason};
use crate::limits::EVENTS_MAX;

impl Cluster {
    /// A log is written as its end, and its epochs with their first offsets: `20 0:0 3:15`. Reports of logs are for partition 0.
    pub(super) fn report(&mut self, id: i32, what: &[&str]) {
        let partition = (self.image.topic("t").unwrap().id, 0);
        let leader_epoch = self.partitions()[0].leader_epoch;
        let replica = |log| {
            vec![ReplicaReport {
                partition,
                leader_epoch,
                log,
            }]
        };
        let mut report = NodeReport::default();
        match *what {
            ["well"] => {}
            ["strained"] => report.is_strained = true,
            ["broken"] => report.replicas = replica(None),
            ["damaged"] => report.damaged = vec![partition],
            ["clock", ahead_ms] => report.clock_ms = ahead_ms.parse().unwrap(),
            ["misses", other] => report.unreached = vec![other.parse().unwrap()],
            [ailment] => report.ailment = Some(UnhealthyReason::from_name(ailment).unwrap()),
            [doubt, end, ref epochs @ ..] => {
                let epochs = epochs.iter().map(|it| it.split_once(':').unwrap());
                report.replicas = replica(Some(LogEnd {
                    log_start: 0,
                    end: end.parse().unwrap(),
                    epochs: Vec::from_iter(
                        epochs.map(|(it, at)| (it.parse().unwrap(), at.parse().unwrap())),
                    ),
                    doubt: match doubt {
                        "cut" => LossRisk::Cut,
                        "restarted" => LossRisk::Restarted,
                        _ => LossRisk::None,
                    },
                }));
            }
            [] => panic!("an empty report"),
        }
        self.reports.insert(id, report);
    }
}

const WELL: &str = "report 1 well; report 2 well; report 3 well; tick 60";
/// All three have died, and nodes 1 and 2 have registered again.
const CRASH: &str = "
    topic 123; kill 1; kill 2; kill 3; tick 8; restart 1 intact; restart 2 intact -> -1@3 elr=23 last=3";

#[test]
fn a_log_that_was_cut_yields_to_one_that_continues_it() {
    check(&format!(
        "{CRASH}
        report 2 cut 3 0:0; up 2; tick 300             -> -1@3 elr=23 last=3
        report 1 restarted 20 0:0; up 1                -> 1@4 isr=1 elr=3"
    ));
}

#[test]
fn an_election_waits_longer_for_further_logs_if_the_best_one_was_cut() {
    for (doubt, ticks) in [("restarted", 25), ("cut", 195)] {
        check(&format!(
            "{CRASH}
            report 1 restarted 2 0:0; up 1; report 2 {doubt} 3 0:0; up 2; tick {ticks} -> -1@3 elr=23 last=3
            tick 30                                                                    -> 2@4 isr=2 elr=3"
        ));
    }
    check(&format!(
        "{CRASH}
        report 1 restarted 2 0:0; up 1; report 2 cut 3 0:0; up 2 -> -1@3 elr=23 last=3
        restart 3 intact; report 3 restarted 20 0:0; up 3        -> 3@4 isr=3"
    ));
}

#[test]
fn a_log_that_was_cut_waits_for_a_starting_node() {
    check(&format!(
        "{CRASH}
        joins 3; report 1 restarted 2 0:0; up 1; report 2 cut 3 0:0; up 2; tick 500 -> -1@3 elr=23 last=3
        kill 3; tick 30                                                             -> 2@4 isr=2 elr=3"
    ));
}

#[test]
fn an_operator_can_not_elect_a_broken_replica() {
    check(&format!(
        "{CRASH}
        report 2 broken; up 2; elect unclean         -> -1@3 elr=23 last=3
        report 1 restarted 2 0:0; up 1; elect unclean -> 1@4 isr=1 recovering"
    ));
}

#[test]
fn a_damaged_replica_leads_only_if_no_other_can() {
    check(
        "
        topic 123; report 1 damaged; tick 500      -> 2@1 isr=123
        isr 0 12; report 2 damaged; tick 500       -> 2@1 isr=12
        report 1 well; tick 30                     -> 1@2 isr=12",
    );
}

/// Node 1 led in epoch 1, and nobody copied its records. Node 2 then committed those of epoch 0.
#[test]
fn a_later_epoch_does_not_beat_an_eligible_log_that_it_contradicts() {
    check(&format!(
        "{CRASH}
        report 1 restarted 30 0:0 1:10; up 1; report 2 restarted 20 0:0; up 2; tick 60 -> 2@4 isr=2 elr=3"
    ));
}

#[test]
fn an_unclean_election_takes_the_longest_log_and_not_the_empty_disk() {
    for remedy in [
        "set t unclean.leader.election.enable true; tick 20",
        "elect unclean",
    ] {
        check(&format!(
            "
            topic 12; set t min.insync.replicas 1; kill 2; tick 6; restart 1 wiped; restart 2 intact -> -1@1
            report 1 restarted 0; report 2 restarted 100 0:0; up 1; up 2; tick 300                   -> -1@1
            {remedy}                                                                                 -> 2@2 isr=2 recovering"
        ));
    }
}

#[test]
fn an_ailing_leader_steps_aside_and_waits_longer_each_time() {
    check(&format!(
        "
        topic 123 1; {WELL}; report 1 full-disk; tick 1 -> 2@1 isr=123, 1@0 isr=1
        tick 500                                        -> 2@1 isr=123, 1@0 isr=1
        report 1 well; tick 240                         -> 1@2 isr=123, 1@0 isr=1
        report 1 full-disk; tick 1; report 1 well       -> 2@3 isr=123, 1@0 isr=1
        tick 380                                        -> 2@3 isr=123, 1@0 isr=1
        tick 60                                         -> 1@4 isr=123, 1@0 isr=1
        tick 25600; move 0 213; elect preferred 0       -> 2@5 isr=123, 1@0 isr=1
        move 0 123; tick 240                            -> 1@6 isr=123, 1@0 isr=1"
    ));
}

#[test]
fn disks_that_get_slow_together_keep_their_leaders() {
    check(&format!(
        "
        topic 123; {WELL}; report 1 slow-disk; tick 3            -> 1@0 isr=123
        report 2 slow-disk; tick 1; report 3 slow-disk; tick 100 -> 1@0 isr=123
        {WELL}; report 1 slow-disk; tick 40                      -> 2@1 isr=123"
    ));
}

#[test]
fn a_slow_disk_waits_a_while_for_the_verdict_on_a_strained_one() {
    check(&format!(
        "
        topic 123; {WELL}; report 2 strained; report 1 slow-disk; tick 100 -> 1@0 isr=123
        tick 30                                                           -> 2@1 isr=123"
    ));
}

#[test]
fn a_strained_disk_is_no_refuge_for_the_controller() {
    let mut cluster = Cluster::new("---");
    let commands = format!("topic 123; {WELL}; report 1 slow-disk; report 2 strained; tick 1");
    for command in commands.split("; ") {
        cluster.run(command);
    }
    let is_sound = [1, 2, 3].map(|id| cluster.sessions.has_sound_disk(id));
    assert_eq!(is_sound, [false, false, true]);
}

#[test]
fn if_all_disks_are_sick_the_last_copies_stay() {
    check(&format!(
        "
        topic 123; {WELL}; report 1 hanging-disk; tick 2           -> 2@1 isr=23
        report 2 hanging-disk; report 3 hanging-disk; tick 300     -> 3@2 isr=23
        beat 1 serve; beat 2 serve; beat 3 serve; isr 0 123        -> 3@2 isr=123"
    ));
}

#[test]
fn a_new_controller_takes_no_disk_for_sound_before_its_report() {
    check(&format!(
        "
        topic 123; {WELL}; report 1 slow-disk; report 2 slow-disk; report 3 slow-disk; tick 200 -> 1@0 isr=123
        report 1 hanging-disk; failover; tick 2                                                 -> 1@0 isr=123
        report 2 well; report 3 well; failover; tick 2                                          -> 2@1 isr=23"
    ));
}

#[test]
fn wrong_clocks_and_closed_ports_need_a_majority_of_witnesses() {
    check(&format!(
        "
        topic 123; {WELL}; report 1 clock 29000; report 2 misses 1; tick 20 -> 1@0 isr=123
        report 3 misses 1; tick 2                                           -> 2@1 isr=123
        {WELL}; report 2 clock -7200000; tick 3                             -> 2@1 isr=123
        tick 1                                                              -> 1@2 isr=123"
    ));
}

#[test]
fn a_clock_is_doubted_unless_most_nodes_share_it() {
    let mut cluster = Cluster::new("---");
    let doubted = |cluster: &Cluster| {
        Vec::from_iter((1..=3).filter(|id| cluster.sessions.doubts_clock(&cluster.image, *id)))
    };
    for command in format!("topic 123; {WELL}; report 1 slow-disk").split("; ") {
        cluster.run(command);
    }
    cluster.reports.get_mut(&1).unwrap().clock_ms = 7_200_000;
    cluster.run("tick 100");
    assert_eq!(cluster.image.ailment(1), Some(UnhealthyReason::SlowDisk));
    assert_eq!(doubted(&cluster), [1]);
    for (commands, expected) in [
        ("failover; beat 1 serve", &[1][..]),
        ("beat 2 serve", &[1, 2]),
        ("beat 3 serve", &[1]),
        ("mute 3; tick 100", &[1, 2]),
        ("report 1 clock 29000; tick 1", &[]),
    ] {
        for command in commands.split("; ") {
            cluster.run(command);
        }
        assert_eq!(doubted(&cluster), expected, "after {commands}");
    }
}

#[test]
fn a_removed_node_is_no_witness() {
    for (is_removed, verdict) in [(false, Some(UnhealthyReason::Unreachable)), (true, None)] {
        let mut cluster = Cluster::new("----");
        for command in [
            "topic 123",
            "report 1 well",
            "report 4 misses 1",
            "tick 2",
            "mute 4",
        ] {
            cluster.run(command);
        }
        if is_removed {
            cluster.commit(&unregister(&cluster.image, 4));
        }
        for command in ["tick 1", "report 2 misses 1", "tick 2"] {
            cluster.run(command);
        }
        assert_eq!(cluster.image.ailment(1), verdict);
    }
}

#[test]
fn a_reset_connection_fences_nobody() {
    check(
        "
        topic 123; tick 1; reset 1; tick 28 -> 1@0 isr=123
        up 1; kill 1; tick 6                -> 2@1 isr=23",
    );
}

#[test]
fn a_broken_replica_leaves_in_a_new_epoch_unless_it_is_the_last() {
    check(
        "
        topic 123; report 2 broken; tick 5 -> 1@1 isr=13
        report 1 broken; tick 5            -> 3@2 isr=3
        report 3 broken; tick 5            -> 3@2 isr=3",
    );
}

#[test]
fn a_heartbeat_is_read_with_and_without_its_report() {
    let mut cluster = Cluster::new("---");
    cluster.run("topic 123");
    for what in [
        "broken",
        "damaged",
        "slow-disk",
        "misses 2",
        "cut 20 0:0 3:15",
    ] {
        cluster.run(&format!("report 1 {what}"));
        for report in [NodeReport::default(), cluster.reports[&1].clone()] {
            let (mut beat, mut encoder) = (Heartbeat::default(), Encoder::new());
            (beat.request.broker_id, beat.report) = (7, report);
            beat.encode(&mut encoder, 1).unwrap();
            let bytes = Decoder::new(encoder.finish().to_bytes());
            assert_eq!(Message::decode(&mut bytes.clone(), 1), Ok(beat.clone()));
            assert_eq!(Message::decode(&mut bytes.clone(), 1), Ok(beat.request));
        }
    }
}

#[test]
fn events_name_their_reason_and_only_the_latest_are_kept() {
    let mut cluster = Cluster::new("---");
    cluster.run("topic 123 21 1 1 1");
    cluster.run("mute 1");
    cluster.run("tick 29");
    let records = cluster.sessions.tick(&cluster.image);
    let story = narrate(&cluster.image, &records, cluster.sessions.cause(), 5);
    let cause = "node 1 is fenced, because its heartbeats have stopped";
    let first = "t-0: node 2 leads as an in-sync replica, node 1 leaves the ISR";
    assert_eq!(story.lines.len(), 5);
    assert_eq!(story.lines[0], format!("{first} ({cause})"));
    cluster.commit(&[records, story.records].concat());
    let events = |image: &MetadataImage| {
        let stored = image
            .config(&crate::ConfigResource::health(EVENTS))
            .unwrap();
        Vec::from_iter(
            stored
                .values()
                .map(|it| ControllerEvent::parse(it).unwrap()),
        )
    };
    let ControllerEvent { kind, text, .. } = &events(&cluster.image)[0];
    assert_eq!(kind, "fence");
    assert!(text.starts_with(&format!("{cause}; {first}; ")), "{text}");
    assert!(text.ends_with("; and 1 more partitions"), "{text}");
    for time_ms in 10..400 {
        cluster.commit(
            &narrate(
                &cluster.image,
                &[],
                DecisionCause::Controller(2, crate::control::Predecessor::Unknown),
                time_ms,
            )
            .records,
        );
    }
    let events = events(&cluster.image);
    assert_eq!(
        (events.len(), events[EVENTS_MAX - 1].time_ms),
        (EVENTS_MAX, 399)
    );
}
