//! Tests that control characters in records and names reach a pipe, but no terminal.

use crate::node::Node;
use crate::terminal::Terminal;

/// It sets the title, starts a sequence with a C1 character, and reverses the text.
const TEXT: &str = "a\x1b]0;title\x07\u{9b}\u{202e}z";
/// [`TEXT`] on a terminal, and in JSON.
const SHOWN: &str = r"a\u001b]0;title\u0007\u009b\u202ez";

/// What a command writes to a terminal, on both streams.
fn screen(node: &Node, arguments: &[&str]) -> String {
    let terminal = Terminal::new();
    let mut command = terminal.run(node.command(arguments).env_remove("NO_COLOR"));
    command.status().unwrap();
    terminal.rest().replace("\r\n", "\n")
}

fn check_escaped(screen: &str) {
    assert!(screen.contains(SHOWN), "{screen:?}");
    for raw in ["\x1b]", "\x07", "\u{9b}", "\u{202e}"] {
        assert!(!screen.contains(raw), "{screen:?}");
    }
}

#[test]
fn records_are_escaped_only_on_a_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let header = format!("{TEXT}={TEXT}");
    let produce = ["produce", "t", "--fixed-key", TEXT, "--header", &header];
    assert_eq!(node.run_with(&produce, TEXT).code, Some(0));
    let consume = ["consume", "t", "--until-end", "-f", r"\x1b[1m%k %h %s\n"];
    let line = |text: &str| format!("\x1b[1m{text} {text}={text} {text}\n");
    assert_eq!(screen(&node, &consume), line(SHOWN));
    assert_eq!(node.run_with(&consume, "").out, line(TEXT));
    let raw = [&consume[..], &["--raw"]].concat();
    assert_eq!(screen(&node, &raw), line(TEXT));

    let json = screen(&node, &["consume", "t", "--until-end", "--json"]);
    check_escaped(&json);
    let record: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(record["value"], TEXT);
}

#[test]
fn names_are_escaped_in_messages_tables_and_errors() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    assert_eq!(node.run_with(&["produce", "t"], "one").code, Some(0));
    let error = screen(&node, &["group", "delete", "--yes", TEXT]);
    check_escaped(&error);
    assert!(error.contains("\x1b[1;31merror:\x1b[0m "), "{error:?}");
    let consume = ["consume", "t", "--until-end", "--group", TEXT];
    check_escaped(&screen(&node, &consume));
    check_escaped(&screen(&node, &["group", "list"]));
    let usage = screen(&node, &[TEXT]);
    assert!(usage.contains("unrecognized subcommand"), "{usage:?}");
    assert!(!usage.contains(['\x1b', '\u{202e}']), "{usage:?}");
}

#[cfg(feature = "products")]
#[test]
fn a_row_of_sql_is_one_line() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let record = format!(r#"{{"v":"{SHOWN}\nb","n":1}}"#);
    assert_eq!(node.run_with(&["produce", "t"], &record).code, Some(0));
    let sql = |text: &str| screen(&node, &["sql", "-e", text]);
    sql("CREATE SOURCE s (v TEXT,\n n INT) WITH (topic = 't')");
    let (cell, width) = (format!(r"{SHOWN}\nb"), SHOWN.len() + 3);
    let table = format!("{:width$}  n\n{cell}  1\n", "v");
    assert_eq!(sql("SELECT v, n FROM s"), table);
    check_escaped(&sql("SELECT CAST(v AS INT) FROM s"));
    assert!(sql("SHOW CREATE s").contains("(v TEXT,\n n INT)"));
}

#[test]
fn the_log_of_a_node_is_escaped_and_keeps_its_colours() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join(TEXT);
    Node::start(&data).kill();
    // The next start logs the path of this directory.
    std::fs::create_dir(data.join("stray-0")).unwrap();
    std::fs::write(data.join("stray-0/00000000000000000000.log"), "").unwrap();
    let mut server = Node::server(&data, "127.0.0.1:0");
    let mut terminal = Terminal::new();
    let mut command = terminal.run(server.env_remove("NO_COLOR"));
    let mut child = command.spawn().unwrap();
    let screen = terminal.read_until(|shown| shown.contains("ready in "));
    child.kill().unwrap();
    child.wait().unwrap();
    check_escaped(&screen);
    let warning = screen.lines().find(|line| line.contains("moved it aside"));
    check_escaped(warning.unwrap());
    assert!(warning.unwrap().contains("\x1b[33m"), "{screen:?}");
}
