//! What jobs cost a node: descriptors and wake-ups. And jobs with many partitions.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_protocol::Str;

use crate::connect::{self, request, until};
use crate::idle::{assert_asleep, await_monitor};
use crate::node::Node;
use crate::sql::{check, check_error, sql};
use crate::sql_jobs::await_jobs;

const SOURCE: &str = "CREATE SOURCE e (id INT);";

fn views(numbers: std::ops::Range<usize>) -> String {
    let view = |number| {
        format!("CREATE MATERIALIZED VIEW v{number} AS SELECT 'all' AS name, count(*) AS n FROM e;")
    };
    numbers.map(view).collect()
}

fn start_with_limit(dir: &Path, limit: usize) -> Node {
    let server = Node::server(&dir.join("data"), "127.0.0.1:0");
    let mut limited = Command::new("sh");
    limited.args(["-c", &format!("ulimit -n {limit} && exec \"$@\""), "sh"]);
    limited.arg(server.get_program()).args(server.get_args());
    limited.args(["--files", "."]).current_dir(dir);
    limited.envs(
        server
            .get_envs()
            .map(|(name, value)| (name, value.unwrap())),
    );
    let mut node = Node::spawn(limited);
    node.listen();
    node
}

/// The node's descriptors that aren't files.
fn sockets_and_pollers(node: &Node) -> usize {
    let targets = node
        .entries("fd")
        .flat_map(|entry| entry.path().read_link());
    targets.filter(|target| !target.is_absolute()).count()
}

fn call_connect(node: &Node, line: &str) -> String {
    request(
        node.url("connect").unwrap(),
        line,
        "Content-Type: application/json",
    )
}

fn create_file_sink(node: &Node, name: &str) {
    let config = r#"{"connector.class":"FileStreamSink","topics":"e","file":"out.txt","value.converter":"org.apache.kafka.connect.storage.StringConverter"}"#;
    let created = call_connect(node, &format!("PUT /connectors/{name}/config {config}"));
    assert!(created.ends_with(" 201"), "{created}");
}

fn await_lines(dir: &Path, count: usize) {
    let text = || std::fs::read_to_string(dir.join("out.txt")).unwrap_or_default();
    until("the lines of the sink", || text().lines().count() == count);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_takes_one_connection() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "{}\n");
    // These open what all jobs share.
    check(&node, &format!("{SOURCE}{}", views(0..4)), &[]);
    // The monitor starts later. It has all its connections once it has read a job's report.
    await_monitor(&node, "/api/pipelines/v0", r#""state":"running""#);
    let before = sockets_and_pollers(&node);
    check(&node, &views(4..12), &[]);
    // The connections of the last command may still be open.
    until("two descriptors for each view", || {
        sockets_and_pollers(&node) <= before + 2 * 8 + 4
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn jobs_leave_descriptors_to_clients() {
    let dir = tempfile::tempdir().unwrap();
    let node = start_with_limit(dir.path(), 416);
    node.run_with(&["produce", "e"], "{}\n");
    check(&node, &format!("{SOURCE}{}", views(0..8)), &[]);
    let refusal =
        "the node may open 416 files, and its jobs have used up their share of 16; raise the limit";
    check_error(&node, &views(8..9), refusal);
    assert!(!sql(&node, &[], "SHOW JOBS").out.contains("v8"));
    check(&node, "RESTART v7; SELECT n FROM v7", &[r#"{"n":1}"#]);

    // With a lower limit, one view waits until another is gone.
    node.kill();
    let node = start_with_limit(dir.path(), 414);
    await_jobs(&node, "their share of 14");
    assert_eq!(node.run_with(&["produce", "e"], "{}\n").code, Some(0));
    check(&node, "DROP MATERIALIZED VIEW v0", &[]);
    until("the view that waited", || {
        sql(&node, &["--json"], "SELECT n FROM v7").lines() == [r#"{"n":2}"#]
    });

    // Connectors have a share of their own, because they run in another process.
    for (name, lines) in [("a", 2), ("b", 4)] {
        create_file_sink(&node, name);
        await_lines(dir.path(), lines);
    }
    create_file_sink(&node, "c");
    until("the refusal of the connector", || {
        call_connect(&node, "GET /connectors/c/status").contains("their share of 14")
    });
    call_connect(&node, "DELETE /connectors/a");
    await_lines(dir.path(), 6);
}

#[tokio::test]
async fn idle_jobs_sleep_until_a_record_or_a_partition_comes() {
    let dir = tempfile::tempdir().unwrap();
    let node = connect::start(dir.path(), "127.0.0.1:0");
    node.must("topic create e --partitions 1");
    node.run_with(&["produce", "e"], "{}\n");
    check(&node, &format!("{SOURCE}{}", views(0..1)), &[]);
    create_file_sink(&node, "copy");
    await_lines(dir.path(), 1);
    assert_asleep(&node, &["v0", "copy-0"]).await;
    node.must("topic alter e --partitions 2");
    node.run_with(&["produce", "e", "--partition", "1"], "{}\n");
    check(&node, "SELECT n FROM v0", &[r#"{"n":2}"#]);
    await_lines(dir.path(), 2);
    node.run_with(&["produce", "e", "--partition", "0"], "{}\n");
    check(&node, "SELECT n FROM v0", &[r#"{"n":3}"#]);
    await_lines(dir.path(), 3);
}

#[tokio::test]
async fn offsets_that_exceed_a_batch_are_committed_in_parts() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create e --partitions 101");
    let options = ClusterOptions {
        bootstrap: node.address.clone(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::connect(options).await.unwrap();
    // Each offset is stored with the name of its group: 3 MB in all.
    let group = "g".repeat(30_000);
    let offsets = (0..101).map(|partition| ((Str::from("e"), partition), i64::from(partition)));
    let offsets: BTreeMap<_, _> = offsets.collect();
    cluster.set_committed(&group, &offsets).await.unwrap();
    assert_eq!(cluster.committed(&group).await.unwrap(), offsets);
}

#[test]
fn a_view_shows_that_it_cannot_commit_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create e --partitions 70");
    node.must("topic create other");
    check(&node, &format!("{SOURCE}{}", views(0..1)), &[]);
    // Only its members may commit the offsets of a group.
    let mut member = node.command(&["consume", "other", "--group", "mainstem.v0"]);
    let mut member = member.stdout(Stdio::null()).spawn().unwrap();
    let problem = "can't commit the offsets of group mainstem.v0";
    let has_problem = || sql(&node, &["--json"], "SHOW JOBS").out.contains(problem);
    let mut records = 0;
    until("the problem", || {
        node.run_with(&["produce", "e"], "{}\n");
        records += 1;
        has_problem()
    });
    crate::node::signal("INT", member.id());
    member.wait().unwrap();
    until("the end of the problem", || !has_problem());
    node.run_with(&["produce", "e"], "{}\n");
    check(
        &node,
        "SELECT n FROM v0",
        &[&format!(r#"{{"n":{}}}"#, records + 1)],
    );
}
