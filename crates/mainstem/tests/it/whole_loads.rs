//! A file is loaded whole or not at all, and dropped rows can be brought back.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use mainstem_client::OffsetSpec;

use crate::connect::until;
use crate::mirror::{refused, sql};
use crate::node::{Node, run, signal};
use crate::recovery::with_client;
use crate::secured::{Secured, succeeded};

fn file(dir: &Path, name: &str, rows: usize) -> PathBuf {
    let lines = (0..rows).map(|n| format!("{{\"n\":{n},\"text\":\"{name} {n:0100}\"}}\n"));
    std::fs::write(dir.join(name), String::from_iter(lines)).unwrap();
    dir.join(name)
}

fn count(node: &Node, topic: &str) -> usize {
    node.must(&format!("consume {topic} --until-end"))
        .lines()
        .len()
}

/// Kills a load once the topic has a part of its records. A quota keeps it from finishing first.
fn kill_load(node: &Node, arguments: &[&str]) {
    node.must("quota set client-id producer_byte_rate=300000");
    let mut load = node
        .command(arguments)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    until("a part of the file", || {
        assert!(load.try_wait().unwrap().is_none());
        with_client(node, async |it| it.offset("t", 0, OffsetSpec::Latest).await)
            .is_ok_and(|end| end.unwrap().0 > 100)
    });
    signal("KILL", load.id());
    load.wait().unwrap();
    node.must("quota delete client-id");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_killed_load_leaves_the_old_rows() {
    std::thread::scope(|scope| {
        for flags in [&[][..], &["--replace"]] {
            scope.spawn(move || {
                let dir = tempfile::tempdir().unwrap();
                let (data, dir) = (dir.path().join("data"), dir.path());
                let (old, new) = (file(dir, "old.jsonl", 3), file(dir, "new.jsonl", 60_000));
                let node = Node::start(&data);
                node.must(&format!("produce t {}", old.display()));
                let before = node.must("consume t --until-end").out;
                kill_load(
                    &node,
                    &[&["produce", "t", new.to_str().unwrap()], flags].concat(),
                );
                node.kill();
                let node = Node::start(&data);
                succeeded(node.run_with(&["produce", "t"], "later\n"));
                until("the end of the load", || count(&node, "t") >= 4);
                let after = node.must("consume t --until-end").out;
                assert_eq!(after.replace("later\n", ""), before, "{flags:?}");
                until("the end of the copy", || {
                    !node
                        .must("topic list --internal")
                        .out
                        .contains("__mainstem_replaced")
                });
            });
        }
    });
}

#[test]
fn a_refused_record_costs_the_whole_file() {
    let dir = tempfile::tempdir().unwrap();
    let (node, dir) = (Node::start(&dir.path().join("data")), dir.path());
    let (old, new) = (file(dir, "old.jsonl", 3), file(dir, "new.jsonl", 20_000));
    let broken = dir.join("broken.jsonl");
    std::fs::write(&broken, std::fs::read_to_string(&new).unwrap() + "{\n}}\n").unwrap();
    node.must("topic create t --partitions 3");
    node.must(&format!("produce t {}", old.display()));
    for (flags, words) in [
        ("", "no record was stored"),
        ("--replace", "the topic has its old records"),
    ] {
        refused(
            &node.run(&format!(
                "produce t {} --no-check {flags}",
                broken.display()
            )),
            words,
        );
        assert_eq!(count(&node, "t"), 3, "{flags}");
    }
    node.must(&format!("produce queued {}", old.display()));
    refused(
        &node.run(&format!("produce queued {} --no-check", broken.display())),
        "no record was stored",
    );
    node.must(&format!("produce queued {}", old.display()));
    assert_eq!(
        node.must("consume queued --share workers --until-end")
            .lines()
            .len(),
        6
    );
    node.must(&format!("produce t {} --replace", new.display()));
    assert_eq!(count(&node, "t"), 20_000);
    assert!(
        !node
            .must("topic list --internal")
            .out
            .contains("__mainstem_replaced")
    );
}

#[test]
fn a_load_needs_only_the_permissions_on_its_topic() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("loader");
    secured.must("topic create t --partitions 2 --retention forever");
    secured.must("acl allow loader write t");
    let load = format!("produce t {}", file(dir.path(), "new.jsonl", 5).display());
    succeeded(run(secured.user("loader", &load), ""));
    assert_eq!(secured.must("consume t --until-end").lines().len(), 5);
}

#[test]
fn a_table_is_empty_after_drop_and_create_unless_others_have_written() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let (create, rows) = (
        "CREATE TABLE t (id INT PRIMARY KEY, n INT)",
        "SELECT id, n FROM t ORDER BY 1",
    );
    sql(
        &node,
        &format!(
            "{create}; INSERT INTO t VALUES (1, 10), (2, 20), (3, 30); DELETE FROM t WHERE id = 3"
        ),
    );
    let saved = node.must("consume t --until-end --lossless").out;
    assert_eq!(
        sql(&node, &format!("DROP TABLE t; {create}; {rows}")),
        "id,n\n"
    );
    sql(&node, "INSERT INTO t VALUES (4, 40)");
    refused(&node.run("topic undelete t"), "--to t_old");
    sql(&node, "DROP TABLE t");
    node.must("topic undelete t --back 2");
    assert_eq!(node.must("consume t --until-end --lossless").out, saved);
    refused(&node.run("topic undelete t --back 3"), "2 deletions");

    succeeded(node.run_with(
        &["produce", "t", "--format", "json", "--key", "id"],
        r#"{"id":5,"n":50}"#,
    ));
    let kept = sql(&node, &format!("{create}; DROP TABLE t; {create}; {rows}"));
    assert_eq!(kept, "id,n\n1,10\n2,20\n5,50\n");
}

#[test]
fn the_rows_of_a_dropped_view_and_of_a_deleted_topic_come_back() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let view = "CREATE MATERIALIZED VIEW v AS SELECT n FROM a";
    sql(
        &node,
        &format!("CREATE SOURCE a (n INT); INSERT INTO a VALUES (1), (2); {view}"),
    );
    until("the view", || count(&node, "v") == 2);
    sql(
        &node,
        &format!(
            "DROP MATERIALIZED VIEW v; {view} WHERE n > 9; DROP SOURCE a CASCADE DELETE TOPIC"
        ),
    );
    for topic in ["v", "a"] {
        node.must(&format!("topic undelete {topic} --to {topic}_old"));
        assert_eq!(
            sql(&node, &format!("SELECT n FROM {topic}_old ORDER BY 1")),
            "n\n1\n2\n"
        );
    }
}
