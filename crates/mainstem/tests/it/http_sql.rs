//! SQL over the node's HTTP port, and the metrics of views.

use std::io::Write;
use std::net::TcpStream;

use crate::connect::until;
use crate::node::Node;

/// Sends a request, and returns the status code and the body's lines.
fn post(node: &Node, headers: &str, body: &str) -> (u16, Vec<String>) {
    let length = body.len();
    let request = format!(
        "POST /sql HTTP/1.0\r\n{headers}Content-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    );
    let response = send(node, &request);
    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    let code = head.split_whitespace().nth(1).expect("a status code");
    // Empty lines keep a slow response alive.
    let lines = body.lines().filter(|line| !line.is_empty());
    let lines = lines.map(str::to_owned).collect();
    (code.parse().unwrap(), lines)
}

pub(crate) fn send(node: &Node, request: &str) -> String {
    std::io::read_to_string(open(node, request)).unwrap()
}

pub(crate) fn open(node: &Node, request: &str) -> TcpStream {
    let line = node.banner.lines().find(|line| line.contains("metrics"));
    let address = line.and_then(|line| line.split("http://").nth(1));
    let address = address.and_then(|address| address.split('/').next());
    let mut stream = TcpStream::connect(address.expect("HTTP is on")).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn rows_come_as_lines_of_json() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(
        &["produce", "o"],
        "{\"id\":1,\"n\":3}\n{\"id\":2,\"n\":5}\n",
    );
    let json = "Host: localhost\r\nContent-Type: application/json\r\n";
    let view = "CREATE TABLE o (id BIGINT PRIMARY KEY, n BIGINT); CREATE MATERIALIZED VIEW v AS SELECT id, n * 2 AS d FROM o;";
    let question = format!("{{\"sql\": \"{view} SELECT * FROM v ORDER BY id\", \"wait\": true}}");
    let (code, lines) = post(&node, json, &question);
    assert_eq!(code, 200, "{lines:?}");
    assert_eq!(
        lines,
        [
            r#"{"done":"created o over topic o"}"#,
            r#"{"done":"v runs on node 1"}"#,
            r#"{"id":1,"d":6}"#,
            r#"{"id":2,"d":10}"#
        ]
    );
    // The process of the jobs reports its counters to the node a moment later.
    until("the view's metrics", || {
        let metrics = send(&node, "GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n");
        metrics.contains("mainstem_job_up{job=\"v\"} 1\n")
            && metrics.contains("mainstem_job_written_records_total{job=\"v\"} 2\n")
    });

    // Browsers send such requests for any web page.
    let text = "Host: localhost\r\nContent-Type: text/plain\r\n";
    assert_eq!(post(&node, text, &question).0, 415);
    let foreign = "Host: evil.example\r\nContent-Type: application/json\r\n";
    assert_eq!(post(&node, foreign, &question).0, 403);
    let (code, lines) = post(&node, json, "{\"sql\": \"SELECT x FROM nothing\"}");
    assert_eq!(code, 400);
    assert!(lines.concat().contains("nothing"), "{lines:?}");
    assert_eq!(post(&node, json, "{}").0, 400);

    // The planner recurses over operators, on the threads of HTTP and of the worker.
    let long = format!("SELECT id, n{} AS s FROM o", " + 1".repeat(200));
    let script = format!("CREATE MATERIALIZED VIEW w AS {long}; SELECT max(s) AS s FROM w");
    let question = format!(r#"{{"sql": "{script}", "wait": true}}"#);
    assert_eq!(post(&node, json, &question).1[1..], [r#"{"s":205}"#]);

    node.run_with(&["produce", "o"], "broken\n");
    let (_, lines) = post(&node, json, r#"{"sql": "SELECT count(*) FROM o"}"#);
    assert!(lines[1].starts_with(r#"{"warning":"1 record"#), "{lines:?}");
}

/// Checks the status of a response, and that its error has Mainstem's own form.
#[track_caller]
fn check_error(response: &str, status: u16, code: &str) {
    assert!(
        response.starts_with(&format!("HTTP/1.0 {status}")),
        "{response}"
    );
    let (_, body) = response.split_once("\r\n\r\n").unwrap();
    let body: serde_json::Value = serde_json::from_str(body).expect(response);
    let fields = body["error"].as_object().expect(response).keys();
    let mut fields: Vec<&String> = fields.collect();
    fields.sort();
    assert_eq!(fields, ["code", "remedy", "what", "why"], "{response}");
    assert_eq!(body["error"]["code"], code, "{response}");
}

#[test]
fn the_errors_of_the_port_have_one_form() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (request, host, body, status, code) in [
        ("GET /api/nothing", "localhost", "", 404, "NOT_FOUND"),
        ("POST /sql", "localhost", "{}", 400, "BAD_REQUEST"),
        (
            "POST /sql",
            "localhost",
            r#"{"sql": "SELECT x"}"#,
            400,
            "BAD_REQUEST",
        ),
        ("POST /sql", "evil.example", "{}", 403, "FORBIDDEN"),
        ("GET /metrics", "evil.example", "", 403, "FORBIDDEN"),
        ("PUT /metrics", "localhost", "", 405, "METHOD_NOT_ALLOWED"),
    ] {
        let length = body.len();
        let headers =
            format!("Host: {host}\r\nContent-Type: application/json\r\nContent-Length: {length}");
        let request = format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}");
        check_error(&send(&node, &request), status, code);
    }
}

#[test]
fn a_port_that_other_machines_reach_serves_only_metrics_and_health() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = std::process::Command::new(crate::node::BINARY);
    command.args(
        "server --insecure --listen 127.0.0.1:0 --http 0.0.0.0:0 --registry off --connect off"
            .split(' '),
    );
    command.arg("--data-dir").arg(dir.path());
    let node = Node::spawn(command);
    assert_eq!(node.url("console"), None);
    let ask = |request: &str| {
        send(
            &node,
            &format!("{request} HTTP/1.0\r\nHost: localhost\r\n\r\n"),
        )
    };
    for path in ["/healthz", "/readyz", "/metrics"] {
        assert!(ask("GET /").contains(path), "{path}");
        assert!(
            ask(&format!("GET {path}")).starts_with("HTTP/1.0 200"),
            "{path}"
        );
    }
    for request in [
        "GET /topics",
        "GET /api/me",
        "GET /api/openapi.json",
        "POST /sql",
        "POST /api/sql",
    ] {
        check_error(&ask(request), 404, "NOT_FOUND");
    }
}
