//! The default rules find the alerts of a snapshot, and each test says which groups they form.

use super::*;
use crate::alerts::{Observation, RuleSet, Severity};
use crate::model::{Connector, Job, JobDeadLetters, JobGuarantee, JobKind, Node, Topic};

fn alerts(snapshot: &Snapshot) -> Vec<Alert> {
    RuleSet::default().check(&Observation::new(0, snapshot.samples()), &[])
}

/// `expected` has the rule and subject of each cause, and the number of its effects.
#[track_caller]
fn check(alerts: &[Alert], snapshot: &Snapshot, expected: &[&str]) {
    let line = |AlertGroup { cause, effects }: &AlertGroup| {
        format!("{} {} {}", cause.rule, cause.subject, effects.len())
    };
    let mut found = Vec::from_iter(group_by_cause(alerts, snapshot).iter().map(line));
    found.sort();
    assert_eq!(found, expected);
}

/// Three nodes, of which node 2 is down.
fn cluster() -> Snapshot {
    let node = |id: i32| Node {
        id,
        name: id.to_string(),
        state: if id == 2 {
            NodeState::Fenced
        } else {
            NodeState::Running
        },
        ..Node::default()
    };
    Snapshot {
        nodes: [1, 2, 3].map(node).into(),
        ..Snapshot::default()
    }
}

fn topic(name: &str, leader: Option<i32>, replicas: &[i32], isr: &[i32]) -> Topic {
    let partition = Partition {
        leader,
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        ..Partition::default()
    };
    Topic {
        name: name.to_owned(),
        partitions: vec![partition],
        ..Topic::default()
    }
}

/// It writes the topic with its name.
fn job(name: &str, state: JobState, problems: &[Problem]) -> Job {
    Job {
        name: name.to_owned(),
        kind: JobKind::View,
        inputs: Vec::new(),
        output: Some(JobOutput::Topic {
            topic: name.to_owned(),
        }),
        group: format!("mainstem.{name}"),
        lag: None,
        state,
        worker: None,
        read_rate: None,
        write_rate: None,
        delay_seconds: None,
        commit_age_seconds: None,
        state_bytes: None,
        guarantee: JobGuarantee {
            is_exactly_once: true,
            reason: String::new(),
        },
        dead_letters: JobDeadLetters {
            topic: String::new(),
            by_cause: BTreeMap::new(),
            rate: None,
            waiting: None,
        },
        event_time: None,
        problem: mainstem_problem::describe(problems),
        problems: problems.to_vec(),
        reconciled: None,
        sql: String::new(),
    }
}

fn waits_for(topic: &str) -> Problem {
    Problem::new(ProblemKind::WaitsForView, "").about(Subject::topic(topic))
}

fn cannot_reach(address: &str) -> Problem {
    Problem::new(ProblemKind::Unavailable, "").about(Subject::system(address))
}

#[test]
fn a_dead_node_is_one_problem() {
    let mut snapshot = cluster();
    snapshot.topics.push(topic("alone", None, &[2], &[2]));
    let replicated = |number| topic(&format!("t{number}"), Some(1), &[1, 2, 3], &[1, 3]);
    snapshot.topics.extend((10..82).map(replicated));
    snapshot.jobs = vec![
        job(
            "a",
            JobState::Retrying,
            &[Problem::new(ProblemKind::ClusterUnavailable, "")],
        ),
        job("b", JobState::Running, &[waits_for("a")]),
    ];
    assert_eq!(alerts(&snapshot).len(), 76);
    check(&alerts(&snapshot), &snapshot, &["node-down 2 75"]);
}

#[test]
fn a_dead_node_hides_no_other_cause() {
    let mut snapshot = cluster();
    snapshot
        .topics
        .push(topic("slow", Some(1), &[1, 2, 3], &[1]));
    snapshot.jobs.push(job("a", JobState::Failed, &[]));
    let expected = [
        "job-down a 0",
        "node-down 2 0",
        "partitions-under-replicated slow 0",
    ];
    check(&alerts(&snapshot), &snapshot, &expected);
}

#[test]
fn a_silenced_alert_is_no_cause() {
    let mut snapshot = cluster();
    snapshot.topics.push(topic("alone", None, &[2], &[2]));
    let mut alerts = alerts(&snapshot);
    let node = alerts.iter_mut().find(|it| it.metric == Metric::NodeUp);
    node.unwrap().silenced_until_ms = Some(1);
    check(
        &alerts,
        &snapshot,
        &["node-down 2 0", "partitions-offline alone 0"],
    );
}

#[test]
fn a_cause_is_as_severe_as_its_worst_effect() {
    let mut snapshot = cluster();
    snapshot.topics.push(topic("alone", None, &[2], &[2]));
    let mut alerts = alerts(&snapshot);
    let node = alerts.iter_mut().find(|it| it.metric == Metric::NodeUp);
    node.unwrap().severity = Severity::Warning;
    assert_eq!(
        group_by_cause(&alerts, &snapshot)[0].cause.severity,
        Severity::Critical
    );
}

#[test]
fn a_failed_view_explains_only_the_waiting_of_its_dependents() {
    let lost = Problem::new(ProblemKind::RecordsLost, "");
    let snapshot = Snapshot {
        jobs: vec![
            job("a", JobState::Failed, &[]),
            job("b", JobState::Running, &[waits_for("a")]),
            job("c", JobState::Running, &[waits_for("b")]),
            job("d", JobState::Running, &[lost, waits_for("a")]),
            job("x", JobState::Running, &[waits_for("y")]),
            job("y", JobState::Running, &[waits_for("x")]),
        ],
        ..Snapshot::default()
    };
    let expected = [
        "job-down a 2",
        "job-problem d 0",
        "job-problem x 0",
        "job-problem y 0",
    ];
    check(&alerts(&snapshot), &snapshot, &expected);
}

#[test]
fn the_users_of_an_unreachable_database_are_one_problem() {
    let snapshot = Snapshot {
        jobs: vec![
            job("a", JobState::Retrying, &[cannot_reach("db:5432")]),
            job("b", JobState::Retrying, &[cannot_reach("other:5432")]),
        ],
        connectors: vec![Connector {
            name: "c".to_owned(),
            state: ConnectorState::Retrying,
            problems: vec![cannot_reach("db:5432")],
            ..Connector::default()
        }],
        ..Snapshot::default()
    };
    let groups = group_by_cause(&alerts(&snapshot), &snapshot);
    let mut found = Vec::from_iter(
        groups
            .iter()
            .map(|it| (it.cause.summary.as_str(), it.effects.len())),
    );
    found.sort_unstable();
    assert_eq!(
        found,
        [
            ("Job b isn't running.", 0),
            ("The system at db:5432 can't be reached.", 2)
        ]
    );
}
