//! The templates as a user gets them. `cargo xtask interop postgres` runs the demo that needs PostgreSQL.

use std::path::Path;
use std::process::Command;

use mainstem_pipeline::Template;

use crate::node::{BINARY, Done, run};

fn check(dir: &Path, arguments: &str, code: i32) -> Done {
    let mut command = Command::new(BINARY);
    command
        .args(arguments.split(' '))
        .current_dir(dir)
        .env("TMPDIR", dir);
    let done = run(command, "");
    assert_eq!(done.code, Some(code), "{arguments}: {done:?}");
    done
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn every_template_passes_lint_and_its_tests() {
    let dir = tempfile::tempdir().unwrap();
    for Template { name, .. } in Template::ALL {
        for verb in [&format!("init --template {name}"), "lint --strict", "test"] {
            check(dir.path(), &format!("pipeline {verb} {name}"), 0);
        }
    }
}

#[test]
fn init_never_replaces_a_file() {
    for (existing, code) in [("tests/orders.yaml", 1), (".gitignore", 0)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(existing);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, "mine").unwrap();
        check(dir.path(), "pipeline init", code);
        assert_eq!(std::fs::read_to_string(path).unwrap(), "mine");
        assert_eq!(dir.path().join("pipeline.yaml").exists(), code == 0);
    }
}

#[test]
fn each_service_handles_each_event_once_despite_copies() {
    let dir = tempfile::tempdir().unwrap();
    let out = check(
        dir.path(),
        "demo --template microservice-fanout --duration 2 --rate 200",
        0,
    )
    .out;
    assert_eq!(out.matches('✓').count(), 4, "{out}");
    assert!(out.contains("billing lag 0, copies 20"), "{out}");
    assert!(out.contains("shipping crashes"), "{out}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn each_payment_is_scored_once_while_the_node_and_the_service_are_killed() {
    let dir = tempfile::tempdir().unwrap();
    let arguments = "demo --template fraud-features --chaos --duration 8s --rate 400";
    let out = check(dir.path(), arguments, 0).out;
    assert_eq!(out.matches('✓').count(), 3, "{out}");
    assert!(out.contains("a node 2, the service 1"), "{out}");
}

#[test]
fn a_demo_names_what_it_cannot_use() {
    let dir = tempfile::tempdir().unwrap();
    for (arguments, expected) in [
        ("orders-payments --mariadb", "remove --mariadb"),
        ("cdc-to-warehous", "cdc-to-warehouse"),
        ("cdc-to-warehouse --postgres localhost", "needs a URL"),
        (
            "cdc-to-warehouse --bootstrap kafka:9092",
            "starts its own node",
        ),
        (
            "microservice-fanout --postgres localhost",
            "remove --postgres",
        ),
    ] {
        let done = check(dir.path(), &format!("demo --template {arguments}"), 2);
        assert!(done.err.contains(expected), "{done:?}");
    }
}
