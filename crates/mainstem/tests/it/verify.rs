//! `mainstem verify` on nodes that are killed.

use std::process::Command;

use serde_json::Value;

use crate::node::{BINARY, run};

#[test]
fn a_killed_node_passes_every_check() {
    check("1");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_cluster_passes_every_check_while_a_node_dies() {
    check("3");
}

fn check(nodes: &str) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(BINARY);
    command.args(["verify", "--chaos", "--duration", "5", "--json"]);
    command.args(["--nodes", nodes]);
    command.env("TMPDIR", dir.path());
    // A node that inherited one of these would refuse to start.
    command.env("MAINSTEM_BUCKET", "file://relative");
    command.env("MAINSTEM_CLUSTER", "127.0.0.1:1");
    command.env("MAINSTEM_FLINK", "no URL");
    let done = run(command, "");
    assert_eq!(done.code, Some(0), "{done:?}");
    let verdict: Value = serde_json::from_str(&done.out).unwrap();
    assert_eq!(verdict["verdict"], "ok", "{verdict}");
    assert!(verdict["accepted"].as_u64() > Some(0), "{verdict}");
    assert_eq!(verdict["unchecked"], serde_json::json!([]));
    assert!(verdict["kills"].as_u64() >= Some(1), "{verdict}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}
