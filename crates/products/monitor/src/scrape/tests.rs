//! Pages in, health out.

use super::*;
use crate::Metric;
use crate::model::{Group, GroupMember, GroupPartition, GroupTopic};

fn add(history: &mut History, uptime: u32, samples: &str) -> NodeHealth {
    let text = format!("mainstem_uptime_seconds {uptime}\n{samples}");
    history.add(Page::parse(&text)).unwrap()
}

#[test]
fn rates_are_differences_and_survive_resets() {
    let mut history = History::default();
    for (why, uptime, count, rate) in [
        ("since the start", 100, 1_000, 10.0),
        ("since the first scrape", 101, 1_050, 50.0),
        ("a whole window", 110, 1_200, 20.0),
        ("the window moves", 120, 1_200, 0.0),
        ("the counter began again", 130, 30, 3.0),
        ("the node restarted", 2, 80, 40.0),
    ] {
        let samples = format!("mainstem_topic_appended_bytes_total{{topic=\"t\"}} {count}");
        let health = add(&mut history, uptime, &samples);
        assert_eq!(health.topic("t").unwrap().rates.bytes_in, rate, "{why}");
    }
}

#[test]
fn percentiles_cover_only_the_window() {
    let mut history = History::default();
    for (uptime, counts, expected) in [
        (16, [100, 100, 100], Some((1.0, 1.98))),
        (32, [100, 200, 200], Some((6.0, 9.92))),
        (48, [100, 200, 201], Some((10.0, 10.0))),
        (64, [100, 200, 201], None),
    ] {
        let buckets = ["2", "10", "+Inf"].into_iter().zip(counts);
        let lines = buckets
            .map(|(le, count)| format!("mainstem_sync_seconds_bucket{{le=\"{le}\"}} {count}\n"));
        let sync = add(&mut history, uptime, &lines.collect::<String>()).sync;
        assert_eq!(sync.map(|it| (it.p50_seconds, it.p99_seconds)), expected);
    }
}

#[test]
fn routine_errors_hostile_ids_and_damaged_lines_do_no_harm() {
    let samples = r#"
mainstem_errors_total{api="JoinGroup",error="MEMBER_ID_REQUIRED",routine="true"} 90
mainstem_errors_total{api="Produce",error="MESSAGE_TOO_LARGE",routine="false"} 20
mainstem_errors_total{api="Produce\ 7
mainstem_connections NaN
mainstem_client_fetched_bytes_total{client_id="a\"} 1\n\\",topic="t"} 50"#;
    let health = add(&mut History::default(), 10, samples);
    let known = [
        (Metric::Requests, "", 0.0),
        (Metric::RequestErrors, "", 2.0),
    ];
    assert_eq!(health.samples().collect::<Vec<_>>(), known);
    assert_eq!(health.errors[0].code, "MESSAGE_TOO_LARGE");
    let client = &health.clients[0];
    assert_eq!(
        (&*client.client_id, client.writes, client.reads),
        ("a\"} 1\n\\", false, true)
    );
    assert_eq!(History::default().add(Page::parse("<html>")), None);
}

#[test]
fn slow_clients_come_first() {
    let rows = [
        ("a", "poll_idle_ratio", 0.5),
        ("b", "poll_idle_ratio", 0.02),
        ("c", "queue_seconds", 3.0),
        ("d", "poll_idle_ratio", 0.02),
    ];
    let samples = rows.map(|(id, figure, value)| {
        let labels = format!(r#"client_id="{id}",instance_id="i""#);
        let info =
            format!(r#"mainstem_telemetry_client_info{{{labels},software="s",address="a"}} 1"#);
        format!("{info}\nmainstem_telemetry_{figure}{{{labels}}} {value}\n")
    });
    let groups = [("a", 60.0), ("b", 20.0), ("d", 4.0)].map(|(id, seconds)| {
        let member = GroupMember {
            id: "m".to_owned(),
            client_id: id.to_owned(),
            host: "/a".to_owned(),
            partitions: 1,
        };
        let partitions = vec![GroupPartition {
            member: Some(member.id.clone()),
            behind_seconds: Some(seconds),
            ..Default::default()
        }];
        let topics = vec![GroupTopic {
            partitions,
            ..Default::default()
        }];
        Group {
            members: vec![member],
            topics,
            ..Default::default()
        }
    });
    let mut reports = add(&mut History::default(), 1, &samples.concat()).reports;
    rank_reports(&mut reports, &groups);
    let found: Vec<_> = reports
        .iter()
        .map(|it| (&*it.client_id, it.is_slow))
        .collect();
    assert_eq!(
        found,
        [("c", true), ("b", true), ("d", false), ("a", false)]
    );
}
