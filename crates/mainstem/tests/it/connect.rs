//! Connectors in the real binary: the REST API, the command line, and workers that are killed.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use mainstem_stdx::transcript;
use serde_json::Value;

use crate::node::{Node, run};

const SECRET: &str = "open-sesame";

/// A node that works in a directory, and may use no other.
pub(crate) fn start(dir: &Path, listen: &str) -> Node {
    let mut command = Node::server(&dir.join("data"), listen);
    command
        .args(["--files", "."])
        .current_dir(dir)
        .env("SECRET", SECRET);
    Node::spawn(command)
}

/// Sends `METHOD PATH [BODY]`. Returns the body and the status.
pub(crate) fn request(url: &str, line: &str, header: &str) -> String {
    let mut words = line.splitn(3, ' ');
    let mut curl = Command::new("curl");
    curl.args([
        "-s",
        "--noproxy",
        "*",
        "-w",
        " %{http_code}",
        "-H",
        header,
        "-X",
        words.next().unwrap(),
    ]);
    curl.arg([url, words.next().unwrap()].concat());
    curl.args(words.flat_map(|body| ["--data-binary", body]));
    run(curl, "").out.trim().to_owned()
}

pub(crate) const JSON: &str = "Content-Type: application/json";

/// Asks again and again. Each question starts a process, which sets the pace.
pub(crate) fn until(what: &str, mut is_true: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_true() {
        assert!(
            began.elapsed() < Duration::from_secs(120),
            "waited in vain for {what}"
        );
    }
}

/// Compares a file of the repository with what it should contain. `UPDATE=1` writes it.
pub(crate) fn check_file(path: &str, expected: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, expected).unwrap();
    }
    let found = std::fs::read_to_string(&path).unwrap_or_default();
    let difference = found
        .lines()
        .zip(expected.lines())
        .find(|(found, expected)| found != expected);
    assert!(
        found == expected,
        "{} differs; UPDATE=1 cargo tests writes it: {difference:#?}",
        path.display()
    );
}

#[test]
fn the_pages_of_the_connectors_are_up_to_date() {
    for (name, text) in mainstem_connect::docs::pages(mainstem_connectors::CONNECTORS) {
        check_file(&format!("../../docs/connectors/{name}"), &text);
    }
}

#[test]
fn the_api_and_the_command_line_follow_the_transcript() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("in.txt"), "1\nnot json\n3\n").unwrap();
    let mut node = start(dir.path(), "127.0.0.1:0");
    let (log, url) = (node.listen(), node.url("connect").unwrap().to_owned());
    let perform = |line: &str| match line.split_once(' ').unwrap() {
        ("mainstem", arguments) => {
            let done = node.run(arguments);
            format!("{}{}exit {}", done.out, done.err, done.code.unwrap())
        }
        ("cat", file) => std::fs::read_to_string(dir.path().join(file)).unwrap(),
        ("until", rest) => {
            let (wanted, line) = rest.split_once(' ').unwrap();
            until(rest, || request(&url, line, JSON).contains(wanted));
            request(&url, line, JSON)
        }
        (header, rest) if header.contains(':') => request(&url, rest, header),
        _ => request(&url, line, JSON),
    };
    let address = url.trim_start_matches("http://");
    let played = transcript::run(include_str!("connect.txt"), |line| {
        perform(line).replace(address, "WORKER")
    });
    check_file("tests/it/connect.txt", &played);
    drop(node);
    assert!(!(played + &log.join().unwrap()).contains(SECRET));
}

/// `mainstem worker`. It is killed on drop.
struct Worker(Child);

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn workers_of(node: &Node, connector: &str) -> usize {
    let status: Value = node
        .must(&format!("connector status {connector} --json"))
        .out
        .parse()
        .unwrap();
    let running = status["tasks"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|task| task["state"] == "running");
    running
        .map(|task| task["worker_id"].as_str())
        .collect::<BTreeSet<_>>()
        .len()
}

/// The number of rows, and of different events.
fn count(dir: &Path) -> (i64, i64) {
    let database = rusqlite::Connection::open(dir.join("copy.db")).unwrap();
    let counts = database.query_row(
        "SELECT count(*), count(DISTINCT event_id) FROM orders",
        [],
        |row| row.try_into(),
    );
    counts.unwrap_or_default()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn tasks_move_and_each_row_counts_once_when_worker_and_node_are_killed() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), "127.0.0.1:0");
    node.must("topic create orders --partitions 4");
    let avro = "value.converter=io.confluent.connect.avro.AvroConverter";
    node.must(&format!("connector create make connector.class=datagen kafka.topic=orders quickstart=orders rate=100 tasks.max=4 {avro}"));
    node.must(&format!("connector create copy connector.class=jdbc-sink topics=orders connection.url=jdbc:sqlite:copy.db auto.create=true tasks.max=2 {avro}"));

    let mut command = node.command(&[
        "worker",
        "--connect",
        "127.0.0.1:0",
        "--registry",
        "127.0.0.1:0",
    ]);
    let mut worker = Worker(
        command
            .current_dir(dir.path())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap(),
    );
    let mut lines = BufReader::new(worker.0.stderr.take().unwrap()).lines();
    let url = lines
        .find_map(|line| Some(line.ok()?.strip_prefix("connect")?.trim().to_owned()))
        .unwrap();
    assert_eq!(
        request(&url, "GET /connectors", JSON),
        r#"["copy","make"] 200"#
    );

    let work_with = |node: &Node, workers| {
        until("the tasks to move", || workers_of(node, "make") == workers);
        let before = count(dir.path()).0;
        until("more rows", || {
            workers_of(node, "make") == workers && count(dir.path()).0 > before + 200
        });
    };
    work_with(&node, 2);
    drop(worker);
    work_with(&node, 1);
    node.kill();
    let node = start(dir.path(), "127.0.0.1:0");
    work_with(&node, 1);

    node.must("connector stop make");
    let offsets = node.must("connector offsets make --json");
    let made = offsets
        .out
        .lines()
        .map(|line| {
            line.parse::<Value>().unwrap()["offset"]["current.iteration"]
                .as_i64()
                .unwrap()
        })
        .sum();
    node.must("connector status copy --wait");
    assert_eq!(count(dir.path()), (made, made));
    let metrics = request(node.url("metrics").unwrap(), "GET ?", JSON);
    assert!(
        metrics.contains(r#"mainstem_connector_up{connector="copy",task="0"}"#),
        "{metrics}"
    );
}

#[test]
fn the_apis_listen_on_loopback_only() {
    let dir = tempfile::tempdir().unwrap();
    for option in ["--registry", "--connect", "--psql"] {
        let mut command = Node::server(dir.path(), "127.0.0.1:0");
        command.args(["--insecure", option, "0.0.0.0:0"]);
        let done = run(command, "");
        assert!(
            done.code == Some(2) && done.err.contains("loopback only"),
            "{done:?}"
        );
    }
}

#[test]
fn a_node_that_serves_other_machines_shares_only_the_named_variables() {
    for (listen, options, is_shared) in [
        ("127.0.0.1:0", "--files .", true),
        ("0.0.0.0:0", "--insecure --files .", false),
        (
            "0.0.0.0:0",
            "--insecure --files . --connect-env SECRET",
            true,
        ),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Node::server(&dir.path().join("data"), listen);
        command.args(options.split(' ')).current_dir(dir.path());
        command.env("SECRET", SECRET);
        let node = Node::spawn(command);
        let validate = r#"PUT /connector-plugins/file-sink/config/validate {"connector.class":"file-sink","name":"x","file":"x","topics":"${env:SECRET}"}"#;
        let response = request(node.url("connect").unwrap(), validate, JSON);
        assert!(response.ends_with(" 200"), "{response}");
        let is_refused = response.contains("--connect-env SECRET");
        assert_eq!(is_refused, !is_shared, "{options}: {response}");
    }
}
