//! `pipeline apply` and `delete` for a source `s`, a view `v` and its reader `w`.

use std::path::Path;
use std::process::{Child, Command};
use std::sync::Mutex;

use mainstem_protocol::ApiKey;

use super::proxy::Step;
use super::switches::with_worker;
use super::{expire, rows, start};
use crate::connect::until;
use crate::node::{Node, run};
use crate::secured::{fails, succeeded};
use crate::sql_jobs::await_jobs;

const SELECT: &str = "SELECT * FROM w";

/// `v` adds up this value in a column of this name.
fn pipeline(node: &Node, dir: &Path, (value, column): (&str, &str), arguments: &str) -> Command {
    let statements = format!(
        "CREATE SOURCE s (k TEXT, n BIGINT);
        CREATE MATERIALIZED VIEW v AS SELECT k, sum({value}) AS {column} FROM s GROUP BY k;
        CREATE MATERIALIZED VIEW w AS SELECT sum({column}) AS n FROM v;"
    );
    std::fs::write(dir.join("p.sql"), statements).unwrap();
    std::fs::write(dir.join("pipeline.yaml"), "name: p\ntopics: {s: {}}").unwrap();
    let mut command = node.command(&["pipeline"]);
    command.args(arguments.split(' ')).current_dir(dir);
    command
}

fn fill(node: &Node, dir: &Path) {
    succeeded(run(pipeline(node, dir, ("n", "n"), "apply"), ""));
    let insert = "INSERT INTO s VALUES ('a', 1), ('a', 2)";
    assert_eq!(rows(node, &format!("{insert}; {SELECT}")), "3");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_old_views_serve_until_an_apply_has_built_the_new_ones() {
    let (data, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, dir) = (&start(data.path(), &["--no-sql-jobs"]), dir.path());
    let mut served = Vec::new();
    let look = |step: &Step| {
        // The next version of `w` is about to commit its first rows.
        if (step.api, &*step.name) == (ApiKey::EndTxn, "mainstem.w.next") && served.is_empty() {
            served.push(
                node.run_with(&["sql"], "SELECT n FROM v; SELECT n FROM w")
                    .out,
            );
        }
        false
    };
    with_worker(node, look, || {
        fill(node, dir);
        succeeded(run(pipeline(node, dir, ("n * 10", "m"), "apply"), ""));
        assert_eq!(rows(node, SELECT), "30");
    });
    assert_eq!(served, ["3\n3\n"]);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn an_apply_ends_the_replacement_of_one_that_has_crashed() {
    let (data, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, dir) = (&start(data.path(), &["--no-sql-jobs"]), dir.path());
    let apply = |value| pipeline(node, dir, (value, "n"), "apply");
    let running = Mutex::new(None::<Child>);
    let kill_apply = |step: &Step| {
        if step.name == "mainstem.v.next.rows"
            && let Some(mut child) = running.lock().unwrap().take()
        {
            child.kill().unwrap();
            child.wait().unwrap();
        }
        false
    };
    with_worker(node, kill_apply, || {
        fill(node, dir);
        // This version rejects a record, so its replacement stays before the switch.
        (running.lock().unwrap()).get_or_insert_with(|| apply("10 / (n - 1)").spawn().unwrap());
        await_jobs(node, "rejects 1 of the records");
        assert_eq!(rows(node, SELECT), "3");
        succeeded(run(apply("n * 100"), ""));
        assert_eq!(rows(node, SELECT), "300");
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn rows_from_a_topic_that_was_created_again_need_consent_even_after_a_restart() {
    let (data, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, dir) = (start(data.path(), &[]), dir.path());
    fill(&node, dir);
    node.must("topic delete s --yes");
    succeeded(node.run_with(&["produce", "s"], r#"{"k":"b","n":4}"#));
    until("the new record", || rows(&node, SELECT) == "7");
    node.kill();
    let node = &start(data.path(), &[]);
    rows(node, "RESTART v");
    let apply = pipeline(node, dir, ("n * 10", "n"), "apply");
    fails(apply, 1, &["topic s was deleted and created again"]);
    let replace =
        "CREATE OR REPLACE MATERIALIZED VIEW v AS SELECT k, max(n) AS n FROM s GROUP BY k";
    let replace = node.command(&["sql", "-e", replace]);
    fails(replace, 2, &["records that topic s no longer has"]);
    assert_eq!(rows(node, SELECT), "7");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_record_that_a_new_version_has_processed_is_not_redriven() {
    let (data, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, dir) = (&start(data.path(), &[]), dir.path());
    let apply = |value| {
        succeeded(run(
            pipeline(node, dir, (value, "n"), "apply --allow-data-loss"),
            "",
        ))
    };
    fill(node, dir);
    let drop = "DROP MATERIALIZED VIEW v CASCADE";
    for before in ["SELECT 1", drop] {
        let warning = apply("10 / (n - 1)").err;
        assert!(
            warning.contains("v has rejected 1 of its records"),
            "{warning}"
        );
        rows(node, before);
        apply("n");
        node.must("redrive v --yes");
        assert_eq!(rows(node, SELECT), "3");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_pipeline_loses_rows_only_with_consent() {
    let (data, dir) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (node, dir) = (&start(data.path(), &[]), dir.path());
    let pipeline = |value, arguments| pipeline(node, dir, (value, "n"), arguments);
    fill(node, dir);
    let refused = |value, cause| {
        fails(pipeline(value, "apply"), 1, &[cause, "--allow-data-loss"]);
        assert_eq!(rows(node, "SELECT n FROM v"), "3");
    };
    refused("10 / (n - 1)", "rejects 1 of the records");
    expire(node, "s", 1);
    refused("n * 10", "records of topic s have expired");
    succeeded(run(pipeline("n", "delete p --yes"), ""));
    refused("n", "records of topic s have expired");
    succeeded(run(pipeline("n", "apply --allow-data-loss"), ""));
    assert_eq!(rows(node, SELECT), "2");
    succeeded(run(pipeline("n * 10", "apply --allow-data-loss"), ""));
    assert_eq!(rows(node, SELECT), "20");
}
