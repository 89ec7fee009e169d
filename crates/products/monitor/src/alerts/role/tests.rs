//! Three monitors on a virtual clock, and the notifications that one receiver gets from them.

use super::*;
use crate::alerts::tracker::Tracker;
use crate::alerts::{Observation, RuleSet};
use crate::model::{Node, Quorum};

const STEP_MS: i64 = 15_000;
const HOOK: &str = "hook";

/// One letter per node: `u` runs, `x` is dead, `f` runs but is fenced, `c` runs but reaches no quorum. `L` runs and leads the
/// quorum; without it, node 1 leads.
fn snapshot(nodes: &str, own: i32) -> Snapshot {
    let is_cut_off = (1..).zip(nodes.chars()).any(|it| it == (own, 'c'));
    let node = |(id, letter): (i32, char)| Node {
        id,
        name: id.to_string(),
        state: match letter {
            'u' | 'L' => NodeState::Running,
            'c' if is_cut_off => NodeState::Running,
            _ => NodeState::Fenced,
        },
        ..Node::default()
    };
    let leader = (1..).zip(nodes.chars()).find(|it| it.1 == 'L');
    Snapshot {
        nodes: (1..).zip(nodes.chars()).map(node).collect(),
        quorum: (nodes.len() > 1).then(|| Quorum {
            leader: (!is_cut_off).then_some(leader.map_or(1, |it| it.0)),
            ..Quorum::default()
        }),
        own_node: Some(own),
        ..Snapshot::default()
    }
}

#[test]
fn the_leader_sends_or_else_the_lowest_unfenced_node() {
    for (nodes, own, role) in [
        ("u", 1, Role::Alone),
        ("uuu", 1, Role::Member(1, Turn::Sends)),
        ("uuu", 2, Role::Member(2, Turn::Standby)),
        ("uuL", 1, Role::Member(1, Turn::Standby)),
        ("uuL", 3, Role::Member(3, Turn::Sends)),
        ("xuu", 2, Role::Member(2, Turn::Sends)),
        ("xuu", 3, Role::Member(3, Turn::Standby)),
        ("fuu", 1, Role::Member(1, Turn::Fenced)),
        ("cuu", 1, Role::Member(1, Turn::NoQuorum)),
    ] {
        assert_eq!(Role::of(&snapshot(nodes, own)), role, "{own} of {nodes}");
    }
    let outside = Snapshot {
        own_node: None,
        ..snapshot("uuu", 2)
    };
    assert_eq!(Role::of(&outside), Role::Alone);
}

/// A phase such as `xuu+4` lasts four steps. With `+`, the sample has its bad value. Returns notifications such as `2 job-down Firing`.
fn run(phases: &str, (metric, subject, bad, good): (Metric, &str, f64, f64)) -> Vec<String> {
    let (rules, mut trackers) = (RuleSet::default(), <[Tracker; 3]>::default());
    let (mut now_ms, mut sent) = (0, Vec::new());
    for phase in phases.split(' ') {
        let (nodes, steps) = phase.split_once(['+', '-']).unwrap();
        let value = if phase.contains('+') { bad } else { good };
        for _ in 0..steps.parse::<u32>().unwrap() {
            now_ms += STEP_MS;
            let all = (1..).zip(nodes.chars()).zip(&mut trackers);
            for ((id, _), tracker) in all.filter(|((_, letter), _)| *letter != 'x') {
                let snapshot = snapshot(nodes, id);
                let samples = snapshot.samples().chain([(metric, subject, value)]);
                tracker.role = Role::of(&snapshot);
                tracker.step(&rules, &[], &Observation::new(now_ms, samples));
                tracker.assume(HOOK, now_ms);
                while let due @ [first, ..] = &*tracker.due(HOOK, now_ms) {
                    sent.push(format!("{id} {} {:?}", first.rule, first.state));
                    tracker.record(due, HOOK, now_ms, None);
                }
            }
        }
    }
    sent
}

#[test]
fn a_shared_alert_is_sent_once_and_repeated_at_most_once() {
    // The rule fires in the fifth step, and resolves in the third good one.
    for (phases, expected) in [
        ("u+20 u-9", "1 Firing, 1 Resolved"),
        ("uuu+20 uuu-9", "1 Firing, 1 Resolved"),
        ("uuu+20 xuu+9 xuu-9", "1 Firing, 2 Resolved"),
        ("uuu+6 xuu+9 xuu-9", "1 Firing, 2 Firing, 2 Resolved"),
        ("uuu+4 xuu+9 xuu-9", "2 Firing, 2 Resolved"),
        ("uuu+20 uuu-2 xuu-9", "1 Firing, 2 Resolved"),
        ("uuu+5 uuu-3 xuu-9", "1 Firing, 1 Resolved, 2 Resolved"),
        ("uuu+20 uuu-9 xuu-9", "1 Firing, 1 Resolved"),
        ("uuu+20 fuu+9 fuu-9 uuu-9", "1 Firing, 2 Resolved"),
        ("uuu+20 xuu+2 uxu+2 uux+2 uuu-9", "1 Firing, 1 Resolved"),
        ("xuu+20 uuu-9", "2 Firing, 2 Resolved"),
        ("xLu+20 uLu+20 uLu-9", "2 Firing, 2 Resolved"),
        ("uuu-2 xcc+20 xuu+2", "2 Firing"),
        ("uuu+1000 xuu+9", "1 Firing, 1 Firing"),
    ] {
        let mut sent = run(phases, (Metric::JobUp, "view", 0.0, 1.0));
        sent.retain(|line| line.contains("job-down"));
        assert_eq!(
            sent.join(", ").replace(" job-down", ""),
            expected,
            "{phases}"
        );
    }
}

#[test]
fn nodes_report_deaths_and_their_own_health() {
    let disk = (Metric::DiskFreeBytes, "3", 0.0, 9.0);
    let errors = (Metric::RequestErrors, "", 9.0, 0.0);
    for (phases, sample, expected) in [
        ("u-40", disk, ""),
        ("xuu-4 uuu-1 uxu-4 uuu-1 uux-4 uuu-9", disk, ""),
        (
            "uux-20 uuu-9",
            disk,
            "1 node-down Firing, 1 node-down Resolved",
        ),
        (
            "xuu-20 uuu-9",
            disk,
            "2 node-down Firing, 2 node-down Resolved",
        ),
        ("ccc-2 uuu-9", disk, ""),
        ("xxc-20", disk, "3 quorum-lost Firing"),
        (
            "cuu-3 uuu-9",
            disk,
            "1 quorum-lost Firing, 1 quorum-lost Resolved",
        ),
        ("uuu+9", disk, "3 writes-refused Firing"),
        (
            "uu+30",
            errors,
            "1 request-errors Firing, 2 request-errors Firing",
        ),
    ] {
        assert_eq!(run(phases, sample).join(", "), expected, "{phases}");
    }
}
