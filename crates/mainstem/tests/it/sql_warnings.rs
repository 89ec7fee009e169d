//! Warnings about declarations that don't fit their topics reach the users of queries and views.

use crate::node::Node;
use crate::sql::{check, sql};

/// The warnings of a script that succeeds.
fn warnings(node: &Node, script: &str) -> String {
    let done = sql(node, &["--json", "--wait", "--quiet"], script);
    assert_eq!(done.code, Some(0), "{done:?}");
    done.err
}

#[test]
fn a_view_doubts_a_column_until_a_record_has_it() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(
        &["produce", "o"],
        r#"{"order-date":"2026-01-31","at":1769860800,"n":1}"#,
    );
    let missing = r#"no record read from topic o has "order_date"; did you mean "order-date"?"#;
    let found = warnings(
        &node,
        "CREATE SOURCE o (order_date DATE, at TIMESTAMP, n INT); SELECT * FROM o LIMIT 1",
    );
    assert!(
        found.contains(missing) && found.contains("timestamp.unit"),
        "{found}"
    );
    assert_eq!(warnings(&node, "SELECT n FROM o"), "");
    let found = warnings(&node, "SELECT n FROM o WHERE order_date IS NULL");
    assert!(found.contains(missing), "{found}");
    let found = warnings(&node, "SELECT n / 1000000.0 FROM o");
    assert!(found.contains("a quotient"), "{found}");
    let view = "CREATE MATERIALIZED VIEW v AS SELECT order_date, n FROM o;";
    let wanted = format!("warning: v: {missing}\n");
    for script in [view, "SELECT * FROM v", &format!("{view} SELECT * FROM v")] {
        assert_eq!(warnings(&node, script), wanted, "{script}");
    }
    node.run_with(&["produce", "o"], r#"{"order_date":"2026-01-31"}"#);
    assert_eq!(warnings(&node, "SELECT * FROM v"), "");
}

#[test]
fn the_command_in_the_warning_keeps_a_tables_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (topic, cure) in [
        ("a", "--set cleanup.policy=compact"),
        ("b", "--retention forever"),
    ] {
        let table = format!("CREATE TABLE {topic} (id INT PRIMARY KEY)");
        let found = warnings(&node, &table);
        assert!(
            found.contains(&format!("mainstem topic create {topic}")),
            "{found}"
        );
        node.run_with(&["produce", topic], "{\"id\":1}");
        let (found, command) = (
            warnings(&node, &table),
            format!("topic alter {topic} {cure}"),
        );
        assert!(
            found.contains("deletes records after 7d") && found.contains(&command),
            "{found}"
        );
        node.run_with(&Vec::from_iter(command.split(' ')), "");
        assert_eq!(warnings(&node, &table), "");
    }
}

#[test]
fn queries_views_and_sinks_follow_a_changed_key() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let events = r#"{"id":1}|{"op":"c","after":{"id":1,"mail":"a"}}
{"id":1}|{"op":"u","before":{"id":1,"mail":"a"},"after":{"id":1,"mail":"b"}}
{"id":2}|{"op":"c","after":{"id":2,"mail":"c"}}"#;
    node.run_with(&["produce", "t", "--key-separator", "|"], events);
    let file = dir.path().join("copy.db");
    let script = format!(
        "CREATE TABLE t (id INT, mail TEXT PRIMARY KEY) WITH (format = 'debezium');
        CREATE MATERIALIZED VIEW v AS SELECT mail FROM t;
        CREATE SINK s FROM t WITH (connector = 'sqlite', path = '{}', table = 't');
        SELECT mail FROM t ORDER BY 1; SELECT mail FROM v ORDER BY 1",
        file.display()
    );
    check(
        &node,
        &script,
        &[r#"{"mail":"b"}"#, r#"{"mail":"c"}"#].repeat(2),
    );
    let copy = rusqlite::Connection::open(file).unwrap();
    let mails = copy.query_row(
        "SELECT group_concat(mail, '' ORDER BY mail) FROM t",
        [],
        |row| row.get(0),
    );
    assert_eq!(mails, Ok("bc".to_owned()));
}
