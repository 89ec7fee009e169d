//! Tests ports, addresses and log output of a node.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::node::{BINARY, Node, run, signal};

fn server(dir: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(BINARY);
    command
        .arg("server")
        .arg("--data-dir")
        .arg(dir)
        .args(arguments);
    command
}

#[test]
fn a_used_default_http_port_is_only_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    // If this fails, another program uses the port, which is just as good.
    let _taken = TcpListener::bind(("127.0.0.1", 8080));
    let node = Node::spawn(server(dir.path(), &["--listen", "127.0.0.1:0"]));
    assert!(!node.banner.contains("  metrics  "), "{}", node.banner);
    let warning =
        "WARNING    the console, /metrics and /readyz are off, because another program uses";
    assert!(node.banner.contains(warning), "{}", node.banner);
    assert!(node.banner.contains(":8090"), "{}", node.banner);
}

#[test]
fn a_used_port_is_an_error_if_it_was_requested() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    for (option, other) in [("--listen", "--http"), ("--http", "--listen")] {
        let arguments = [option, &taken, other, "127.0.0.1:0"];
        let done = run(server(dir.path(), &arguments), "");
        assert_eq!(done.code, Some(1), "{done:?}");
        let (first, second) = done.err.split_once('\n').unwrap();
        assert!(
            first.starts_with(&format!("error: cannot listen on {taken}: ")),
            "{done:?}"
        );
        assert!(second.contains(option), "{done:?}");
    }
}

#[test]
fn the_suggested_first_commands_work() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(dir.path());
    let steps = node.next_line();
    let steps = steps.strip_prefix("try:  ").unwrap().trim();
    for (step, expected) in steps.split("   ·   ").zip(["", "hello\n"]) {
        // The second command runs until it is interrupted.
        let step = step.replace("--from-beginning", "--from-beginning --max 1");
        let bin = Path::new(BINARY).parent().unwrap().display();
        let mut shell = Command::new("sh");
        shell.args(["-c", &step]).env_remove("MAINSTEM_BOOTSTRAP");
        shell.env("PATH", format!("{bin}:{}", std::env::var("PATH").unwrap()));
        let done = run(shell, "");
        assert_eq!(
            (done.code, done.out.as_str()),
            (Some(0), expected),
            "{step}: {done:?}"
        );
    }
}

#[test]
fn other_machines_can_connect_only_with_insecure() {
    let dir = tempfile::tempdir().unwrap();
    for address in ["0.0.0.0:0", ":0", "[::]:0"] {
        for arguments in [
            ["--listen", address, "--http", "127.0.0.1:0"],
            ["--http", address, "--listen", "127.0.0.1:0"],
        ] {
            let done = run(server(dir.path(), &arguments), "");
            assert_eq!(done.code, Some(2), "{arguments:?}: {done:?}");
            assert!(done.err.contains("open to other machines"), "{done:?}");
            let hint = format!(
                "--insecure   ·   serve this machine only: {} 127.0.0.1:",
                arguments[0]
            );
            assert!(done.err.contains(&hint), "{done:?}");
        }
    }
    let open = [
        "--insecure",
        "--listen",
        "0.0.0.0:0",
        "--http",
        "127.0.0.1:0",
    ];
    let mut node = Node::spawn(server(dir.path(), &open));
    assert!(
        node.banner
            .contains("open to the network without authentication"),
        "{}",
        node.banner
    );
    assert!(
        node.banner.contains("-o advertised.listeners="),
        "{}",
        node.banner
    );
    // Clients can use any address of this machine.
    for host in ["127.0.0.1", "127.0.0.2"] {
        let port = node.address.rsplit(':').next().unwrap().to_owned();
        node.address = format!("{host}:{port}");
        node.must(&format!("topic create reached-at-{host}"));
        let nodes = node.must("cluster").out;
        assert!(nodes.starts_with(&format!("1\t{host}:{port}\t")), "{nodes}");
    }
}

#[test]
fn every_listener_for_other_machines_needs_encryption_and_logins() {
    let dir = tempfile::tempdir().unwrap();
    let cases = [
        (
            "PLAINTEXT",
            "required",
            "without authentication or encryption",
        ),
        ("SASL_PLAINTEXT", "required", "without encryption"),
        ("SSL", "requested", "without authentication"),
        // These pass the check, and then lack a keystore.
        ("SSL", "required", "set ssl.keystore.location"),
        ("SASL_SSL", "none", "set ssl.keystore.location"),
    ];
    for (protocol, client_auth, expected) in cases {
        let listeners = "listeners=A://127.0.0.1:0,B://:0";
        let protocols = format!("listener.security.protocol.map=A:PLAINTEXT,B:{protocol}");
        let client_auth = format!("ssl.client.auth={client_auth}");
        let arguments = [
            "--http",
            "off",
            "-o",
            listeners,
            "-o",
            &protocols,
            "-o",
            &client_auth,
        ];
        let done = run(server(dir.path(), &arguments), "");
        assert!(
            done.err.contains(expected) && done.err.contains("--secure"),
            "{done:?}"
        );
        assert_eq!(
            done.err.contains("--insecure"),
            expected.starts_with("without"),
            "{done:?}"
        );
    }
}

/// The messages of a log that must contain only JSON.
fn messages(log: &str) -> Vec<String> {
    let message = |line: &str| {
        let line: Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{log}"));
        line["fields"]["message"].as_str().unwrap().to_owned()
    };
    log.lines().map(message).collect()
}

#[test]
fn a_json_log_contains_only_json() {
    let dir = tempfile::tempdir().unwrap();
    let json = [
        "--listen",
        "127.0.0.1:0",
        "--http",
        "127.0.0.1:0",
        "--log-format",
        "json",
    ];
    let mut command = server(dir.path(), &json);
    let mut node = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(node.stderr.take().unwrap()).lines();
    let mut log = String::new();
    while !log.contains("\"ready\"") {
        log += &format!("{}\n", lines.next().unwrap().unwrap());
    }
    // The first node uses the directory.
    let refused = run(server(dir.path(), &json), "");
    assert_eq!(
        (refused.code, messages(&refused.err).len()),
        (Some(1), 1),
        "{refused:?}"
    );
    signal("INT", node.id());
    lines.for_each(|line| log += &format!("{}\n", line.unwrap()));
    assert_eq!(node.wait().unwrap().code(), Some(0));
    let messages_of_node = messages(&log);
    assert!(
        messages_of_node.contains(&"stopped cleanly".to_owned()),
        "{log}"
    );
    let wrong = run(
        server(dir.path(), &["--log-format", "json", "--nonsense"]),
        "",
    );
    assert_eq!(wrong.code, Some(2));
    assert_eq!(
        messages(&wrong.err),
        ["unexpected argument '--nonsense' found"]
    );
}

#[test]
fn the_removed_legacy_setting_stops_a_node() {
    let dir = tempfile::tempdir().unwrap();
    let server = |flags: &[&str], variable: &str| {
        let mut command = Node::server(dir.path(), "127.0.0.1:0");
        command.args(flags).env("MAINSTEM_LEGACY", variable);
        command
    };
    for (flags, variable) in [
        (&["--legacy", "time-zone"][..], ""),
        (&["--legacy=sqlstate"], ""),
        (&[], "time-zone"),
    ] {
        let done = run(server(flags, variable), "");
        assert_eq!(done.code, Some(2), "{done:?}");
        for words in ["removed in 0.6", "upgrade steps in CHANGELOG.md"] {
            assert!(done.err.contains(words), "{done:?}");
        }
    }
    // An empty value is the usual way to turn a variable off.
    Node::spawn(server(&[], ""));
}
