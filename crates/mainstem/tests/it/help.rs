//! Tests help texts, and options that all commands share.

use std::path::Path;
use std::process::Command;

use crate::node::{BINARY, Node, run};

/// Runs a command that connects to no node and returns its output.
fn said(arguments: &str) -> String {
    let mut command = Command::new(BINARY);
    command.args(arguments.split_whitespace());
    command.env_remove("MAINSTEM_BOOTSTRAP");
    let done = run(command, "");
    assert_eq!(done.code, Some(0), "{arguments}: {done:?}");
    done.out
}

/// The options under a heading.
fn below(help: &str, heading: &str) -> Vec<String> {
    let lines = help.lines().skip_while(|line| *line != heading);
    let lines = lines.skip(1).take_while(|line| !line.is_empty());
    let options =
        lines.filter_map(|line| line.split_whitespace().find(|word| word.starts_with("--")));
    options.map(str::to_owned).collect()
}

#[test]
fn help_works_as_a_command() {
    assert_eq!(said("help"), said("--help"));
    assert_eq!(said("help topic create"), said("topic create --help"));
}

#[test]
fn the_version_names_the_commit_of_a_clone() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut git = Command::new("git");
    git.arg("--git-dir").arg(root.join(".git"));
    let head = git.args(["rev-parse", "HEAD"]).output().ok();
    let commit = match head.filter(|it| it.status.success()) {
        Some(head) => format!(" ({})", String::from_utf8_lossy(&head.stdout[..8])),
        None => String::new(),
    };
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(said("--version"), format!("mainstem {version}{commit}\n"));
}

#[test]
fn only_a_debug_build_says_how_to_get_the_fast_one() {
    let version = Command::new(BINARY).arg("--version").output().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let node = crate::node::Node::start(dir.path());
    for text in [&String::from_utf8(version.stderr).unwrap(), &node.banner] {
        let is_notice = |line: &&str| line.contains("debug build") && line.contains("--release");
        let notices = text.lines().filter(is_notice).count();
        assert_eq!(notices, usize::from(cfg!(debug_assertions)), "{text}");
    }
}

#[test]
fn a_missing_command_shows_the_help_even_if_a_variable_is_set() {
    for words in [&[][..], &["topic"]] {
        let mut command = Command::new(BINARY);
        command.args(words).env("MAINSTEM_BOOTSTRAP", "a:1");
        let done = run(command, "");
        assert_eq!(done.code, Some(2), "{done:?}");
        assert!(done.err.contains("\nCommands:\n"), "{done:?}");
    }
}

#[test]
fn help_lists_only_the_options_that_a_command_uses() {
    let check = |command: &str, own: &[&str], connection: &[&str], global: &[&str]| {
        let help = said(&format!("{command} -h"));
        assert_eq!(below(&help, "Connection:"), connection, "{help}");
        assert_eq!(below(&help, "Global options:"), global, "{help}");
        let options = below(&help, "Options:");
        let (common, options): (Vec<_>, Vec<_>) = options
            .iter()
            .map(String::as_str)
            .partition(|option| ["--help", "--version"].contains(option));
        assert_eq!(options, own, "{help}");
        assert_eq!(common.len(), 2, "{help}");
    };
    let connection = [
        "--bootstrap",
        "--command-config",
        "--profile",
        "--user",
        "--ca",
        "--timeout",
    ];
    let common = ["--json", "--quiet", "--verbose"];
    let asking = ["--json", "--quiet", "--yes", "--verbose"];
    check("topic list", &["--internal"], &connection, &common);
    check("topic delete", &[], &connection, &asking);
    check("cluster", &[], &connection, &common);
    check("log dump", &["--deep", "--decode"], &[], &["--json"]);
    check("storage random-uuid", &[], &[], &["--json"]);
    check("man", &[], &[], &["--quiet"]);
    check("completions", &[], &[], &[]);
    let of_server = [
        "--data-dir",
        "--bucket",
        "--listen",
        "--http",
        "--allow-origin",
        "--cluster",
        "--cluster-key",
        "--cluster-listen",
        "--advertise",
        "--registry",
        "--connect",
        "--connect-topics",
        "--connect-env",
        "--psql",
        "--alerts",
        "--webhook",
        "--files",
        "--lake",
        "--state-memory",
        "--state-dir",
        "--state-disk",
        "--commit-interval",
        "--no-sql-jobs",
        "--query-priority",
        "--flink",
        "--flink-manager",
        "--flink-client",
        "--secure",
        "--reset-admin",
        "--insecure",
        "--temporary",
        "--test-container",
        "--config",
        "--set",
        "--log-format",
    ];
    check("server", &of_server, &[], &[]);
}

#[test]
fn help_starts_with_examples() {
    for command in [
        "",
        "server",
        "topic",
        "produce",
        "consume",
        #[cfg(feature = "products")]
        "schema",
        "group",
        "group reset",
        "txn",
        "txn abort",
        "user",
        "acl",
        "acl allow",
        "quota",
        "profile",
        "config",
        "cluster",
        "storage",
        "storage format",
        "log dump",
        "man",
        "completions",
        "verify",
    ] {
        let help = said(&format!("{command} --help"));
        assert!(help.starts_with("Examples:\n  "), "{command}: {help}");
        assert!(
            help.contains(&format!("mainstem {command}")),
            "{command}: {help}"
        );
    }
}

/// Checks a line of `config where`, which shows the origin of each option.
fn check_origin(arguments: &str, variable: Option<&str>, expected: &str) {
    let mut command = Command::new(BINARY);
    command.args(["config", "where"]);
    command.args(arguments.split_whitespace());
    command.env_remove("MAINSTEM_BOOTSTRAP");
    if let Some(address) = variable {
        command.env("MAINSTEM_BOOTSTRAP", address);
    }
    let done = run(command, "");
    assert_eq!(done.code, Some(0), "{done:?}");
    let mut lines = done.out.lines();
    assert!(lines.any(|line| line == expected), "{expected}: {done:?}");
}

#[test]
fn config_where_shows_the_origin_of_options() {
    let check = check_origin;
    check("", None, "--timeout\t30s\tdefault");
    let variable = "--bootstrap\tother:1\tenvironment, MAINSTEM_BOOTSTRAP";
    check("", Some("other:1"), variable);
    let said = "--bootstrap\tthird:2\tcommand line";
    check("--bootstrap third:2", Some("other:1"), said);
    check("--bootstrap third:2", None, said);
    check("--timeout 3s", None, "--timeout\t3s\tcommand line");
    check("", None, "--quiet\tfalse\tdefault");
    check("--quiet", None, "--quiet\ttrue\tcommand line");
}

#[cfg(feature = "products")]
#[test]
fn config_where_shows_the_services_without_passwords() {
    let dir = tempfile::tempdir().unwrap();
    let text = "schema.registry.url=https://ann:p@ss@registry:1\nmainstem.connect.url=http://file:2\nmainstem.metrics.url=http://file:4";
    std::fs::write(dir.path().join("client"), text).unwrap();
    let mut command = Command::new(BINARY);
    command.args(["config", "where", "--command-config", "client"]);
    command.current_dir(dir.path()).env_clear();
    command.env("MAINSTEM_CONNECT_URL", "http://variable:3");
    let done = run(command, "");
    let expected = "--registry-url\thttps://***@registry:1\tclient
--connect-url\thttp://variable:3\tenvironment, MAINSTEM_CONNECT_URL
--console-url\thttp://127.0.0.1:";
    assert!(done.out.contains(expected), "{done:?}");
    let last = "\tdefault\n--metrics-url\thttp://file:4\tclient\n";
    assert!(done.out.ends_with(last), "{done:?}");
}

#[test]
fn global_options_work_everywhere_in_any_position() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create orders");
    let expected = node.must("topic list --json").out;
    assert!(expected.contains("\"topic\":\"orders\""), "{expected}");
    assert_eq!(node.must("topic --json list").out, expected);
    assert_eq!(node.must("--json topic list").out, expected);
    let address = &node.address;
    for line in [
        format!("--bootstrap {address} topic list --json"),
        format!("topic list --json --bootstrap {address}"),
    ] {
        assert_eq!(said(&line), expected, "{line}");
    }
    // Commands accept these options even if they don't use them, so that scripts can always pass them.
    let id = said("storage random-uuid --bootstrap nowhere:1 --yes --quiet --timeout 1s");
    assert_eq!(id.trim().len(), 22, "{id}");
}
