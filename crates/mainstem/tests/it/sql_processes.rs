//! A node's child processes for SQL are killed and aborted.

use std::io::Read;
use std::net::TcpStream;

use crate::connect::{JSON, request, until};
use crate::node::{Node, signal};
use crate::psql::Client;
use crate::sql::{check, sql};

const VIEW: &str = "CREATE SOURCE e (id INT); CREATE MATERIALIZED VIEW v AS SELECT 'all' AS name, count(*) AS n FROM e";
const ENDLESS: &str = "SELECT max(random()) FROM range(1000000000000000)";
/// Fields of `/proc/PID/stat`, counted from the one after the name.
const STATE: usize = 0;
const USER_TICKS: usize = 11;
const NICENESS: usize = 16;
const POLICY: usize = 38;

fn read(process: u32, file: &str) -> String {
    std::fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default()
}

fn field(stat: &str, at: usize) -> Option<&str> {
    stat.rsplit_once(") ")?.1.split(' ').nth(at)
}

fn child(node: &Node, name: &str) -> Option<u32> {
    let is_named = |it: &u32| read(*it, "cmdline").ends_with(&format!("\0{name}\0"));
    node.children().into_iter().find(is_named)
}

fn await_end(process: u32) {
    until("the end of a child", || {
        field(&read(process, "stat"), STATE).is_none_or(|it| it == "Z")
    });
}

fn end(node: &Node, name: &str, how: &str) {
    let process = child(node, name).unwrap();
    signal(how, process);
    until("the node to notice", || !node.children().contains(&process));
}

fn post(node: &Node, sql: &str) -> String {
    request(
        node.url("console").unwrap(),
        &format!(r#"POST /sql {{"sql":"{sql}"}}"#),
        JSON,
    )
}

/// Returns once the first statement has run, and the second never ends.
fn begin_endless(node: &Node, path: &str) -> TcpStream {
    let body = format!(r#"{{"sql":"SELECT 1; {ENDLESS}"}}"#);
    let head = format!(
        "POST {path} HTTP/1.0\r\nHost: localhost\r\n{JSON}\r\nx-mainstem: 1\r\nContent-Length: {}",
        body.len()
    );
    let mut stream = crate::http_sql::open(node, &format!("{head}\r\n\r\n{body}"));
    let mut bytes = [0];
    while bytes != *b"{" {
        stream.read_exact(&mut bytes).unwrap();
    }
    stream
}

/// The directory gets any core dump.
fn start(dir: &tempfile::TempDir, flags: &[&str]) -> Node {
    let mut server = Node::server(&dir.path().join("data"), "127.0.0.1:0");
    server.args(flags).current_dir(dir);
    let node = Node::spawn(server);
    node.run_with(&["produce", "e"], "{}\n");
    node
}

#[test]
fn a_crash_fails_running_queries_and_nothing_else() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir, &[]);
    assert!(node.children().is_empty());
    check(&node, &format!("{VIEW}; SELECT n FROM v"), &[r#"{"n":1}"#]);
    let jobs = child(&node, "jobs").unwrap();
    for how in ["KILL", "ABRT"] {
        let mut client = Client::log_in(&node);
        client.send(b"Q", format!("{ENDLESS}\0").as_bytes());
        assert_eq!(client.responses(b'T'), "T");
        let requests = ["/sql", "/api/sql"].map(|path| begin_endless(&node, path));
        end(&node, "queries", how);
        assert_eq!(client.responses(b'Z'), "E57P02 closed");
        for rest in requests.map(|it| std::io::read_to_string(it).unwrap()) {
            assert!(rest.contains("The process for queries has ended"), "{rest}");
        }
        assert!(post(&node, "SELECT n FROM v").contains(r#"{"n":1}"#));
    }
    assert_eq!(child(&node, "jobs"), Some(jobs));
    let metrics = request(node.url("metrics").unwrap(), "GET ?", JSON);
    assert!(metrics.contains("restarts_total{process=\"queries\"} 2\n"));
    let children = node.children();
    node.kill();
    children.into_iter().for_each(await_end);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_job_that_computes_at_every_crash_fails_and_the_others_go_on() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir, &[]);
    check(&node, VIEW, &[]);
    node.run_with(&["produce", "work"], &"{\"n\":100000}\n".repeat(5000));
    let heavy = "CREATE SOURCE work (n INT); CREATE MATERIALIZED VIEW heavy AS SELECT length(reverse(repeat('ä', n))) AS l FROM work";
    assert_eq!(sql(&node, &[], heavy).code, Some(0));
    let is_busy = |thread: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.contains("(heavy) R")
            && field(&stat, USER_TICKS).unwrap().parse::<u32>().unwrap() >= 20
    };
    let mut crashes = 0;
    // A signal between two steps gives no strike, so the number of crashes can vary.
    until("the failure of the job", || {
        if node.entries("task").any(is_busy) {
            node.run_with(&["produce", "e"], "{}\n");
            end(&node, "jobs", ["KILL", "ABRT"][crashes % 2]);
            crashes += 1;
        }
        crashes >= 5
            && sql(&node, &[], "SHOW JOBS")
                .out
                .contains("has ended 4 times while this job was computing")
    });
    check(
        &node,
        "SELECT n FROM v",
        &[&format!(r#"{{"n":{}}}"#, crashes + 1)],
    );
    assert_eq!(sql(&node, &[], "RESTART heavy").code, Some(0));
    until("another chance", || node.entries("task").any(is_busy));
}

#[test]
fn a_node_without_jobs_runs_queries_last_and_stops_them() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(&dir, &["--no-sql-jobs", "--query-priority=idle"]);
    check(&node, "CREATE SOURCE e (id INT)", &[]);
    let _client = Client::log_in(&node);
    let queries = child(&node, "queries").unwrap();
    assert_eq!(node.children(), [queries]);
    let stat = read(queries, "stat");
    if mainstem_os::system().is_linux() {
        assert_eq!(read(queries, "oom_score_adj"), "1000\n");
        assert_eq!(field(&stat, POLICY), Some("5"), "SCHED_IDLE");
    } else {
        assert_eq!(field(&stat, NICENESS), Some("19"));
    }
    // As from a terminal, which signals all processes.
    signal("INT", queries);
    let (code, said) = node.interrupt();
    assert!(code == Some(0) && !said.contains("process for"), "{said}");
    assert_eq!(read(queries, "stat"), "");
}
