//! The demo from start to reconciliation.

use std::process::Command;

use crate::node::{BINARY, Node, run};

/// The demo has this line if a query has got a snapshot. In a short run with kills, all may fail.
const LIVE_QUERIES: &str = "✓ live queries whose views agree";

#[test]
fn the_demo_reconciles_and_cleans_up() {
    let out = check(&[]);
    assert!(out.contains("ALERT error-spike"), "{out}");
    assert!(out.contains(LIVE_QUERIES), "{out}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn everything_counts_once_while_everything_is_killed() {
    let out = check(&["--chaos", "--duration", "6"]);
    assert!(out.contains("the node was killed"), "{out}");
    assert!(out.contains("the worker was killed"), "{out}");
    let rows = |line: &str| -> Option<[u64; 3]> {
        let parts = line.strip_prefix("orders ")?.split(" · ").skip(2).take(3);
        let counts = parts.filter_map(|part| part.split(' ').nth(1)?.replace(',', "").parse().ok());
        Vec::from_iter(counts).try_into().ok()
    };
    let shown: Vec<_> = out.lines().filter_map(rows).collect();
    for stage in 0..3 {
        assert!(shown.is_sorted_by_key(|rows| rows[stage]), "{out}");
    }
    let [view, live, lake] = *shown.last().unwrap();
    assert!(view > 0 && live == view && lake == view, "{out}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn everything_counts_once_while_nodes_of_a_cluster_die() {
    let out = check(&["--nodes", "3", "--chaos", "--duration", "6"]);
    assert!(out.contains("node 1 up · node 2 up · node 3 up"), "{out}");
    assert!(out.contains("a node was killed"), "{out}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_demo_writes_its_own_files_if_the_node_must_not() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Node::server(&dir.path().join("data"), "127.0.0.1:0");
    // As if it were on another machine.
    server.arg("--files").arg(dir.path().join("elsewhere"));
    let mut node = Node::spawn(server);
    node.listen();
    check(&["--duration", "2", "--bootstrap", &node.address]);
}

fn check(arguments: &[&str]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(BINARY);
    command.args(["demo", "--headless", "--rate", "500"]);
    match arguments {
        [] => command.args(["--duration", "2"]),
        _ => command.args(arguments),
    };
    command.env("TMPDIR", dir.path());
    let done = run(command, "");
    assert_eq!(done.code, Some(0), "{done:?}");
    let notices = done.err.matches("debug build").count();
    assert_eq!(notices, usize::from(cfg!(debug_assertions)), "{done:?}");
    let marks = done
        .lines()
        .into_iter()
        .filter(|line| line.starts_with('✓') && !line.starts_with(LIVE_QUERIES));
    assert_eq!(marks.count(), 11, "{}", done.out);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
    done.out
}
