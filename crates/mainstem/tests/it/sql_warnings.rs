//! Warnings about declarations that don't fit their topics reach the users of queries and views.

use crate::node::Node;
use crate::sql::{check, check_error, sql};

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
    let found = warnings(&node, "SELECT n * 0.01 / 3000000000000000000 FROM o");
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
fn syntax_that_postgresql_reads_differently_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "o"], r#"{"n":1}"#);
    warnings(&node, "CREATE SOURCE o (n INT)");
    #[rustfmt::skip]
    let cases = [
        ("WITH q AS (SELECT n FROM o ORDER BY n) SELECT * FROM q LIMIT 1", "has no effect"),
        ("CREATE MATERIALIZED VIEW v AS SELECT n FROM (SELECT n FROM o ORDER BY n) q", "has no effect"),
        ("SELECT n FROM (SELECT n FROM o ORDER BY n LIMIT 1) q ORDER BY n", ""),
        ("SELECT coalesce(n, 0) AS n FROM o ORDER BY n IS NULL", ""),
        ("SELECT DISTINCT ON (n) abs(n) AS n FROM o", ""),
        ("SELECT abs(n) AS n FROM o ORDER BY n", ""),
    ];
    for (script, wanted) in cases {
        let found = warnings(&node, script);
        let is_right = found.contains(wanted) && found.is_empty() == wanted.is_empty();
        assert!(is_right, "{script}: {found}");
    }
    // Before version 16, PostgreSQL needs a name for each subquery, so it can't judge these.
    #[rustfmt::skip]
    let unnamed = [
        ("SELECT -n AS n FROM (SELECT n FROM o UNION ALL SELECT 2) ORDER BY n + 0 LIMIT 1", r#"{"n":-1}"#),
        ("SELECT * FROM (SELECT 2 AS m, n FROM o) JOIN (SELECT 3 AS k, n FROM o) USING (n)", r#"{"n":1,"m":2,"k":3}"#),
    ];
    for (script, wanted) in unnamed {
        check(&node, script, &[wanted]);
    }
    let growing = "WITH RECURSIVE r AS (SELECT 1.0 AS x UNION ALL SELECT x * 1.25 FROM r WHERE x < 2) SELECT * FROM r";
    check_error(&node, growing, "more digits than its first part");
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
        assert_eq!(warnings(&node, &table), "");
        node.run_with(&["produce", topic, "--key-separator", "|"], "1|{\"id\":1}");
        assert_eq!(
            warnings(&node, &table),
            "",
            "the default retention keeps its rows"
        );
        node.must(&format!("topic alter {topic} --retention 7d"));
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
fn a_table_warns_if_compaction_can_merge_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    // The record key of the row 7, and whether other rows can have it.
    let cases = [
        ("7", false),
        (r#"{"id":7}"#, false),
        ("order-007", false),
        ("\0\0\0\x07", false),
        ("anna", true),
        ("17", true),
        (r#"{"customer":3}"#, true),
    ];
    for (at, (key, is_shared)) in cases.into_iter().enumerate() {
        let topic = format!("t{at}");
        node.must(&format!(
            "topic create {topic} --set cleanup.policy=compact"
        ));
        let produce = ["produce", &topic, "--raw", "--key-separator", "|"];
        node.run_with(&produce, &format!(r#"{key}|{{"id":7}}"#));
        let table = format!("CREATE TABLE {topic} (id INT PRIMARY KEY)");
        for script in [table, format!("SELECT * FROM {topic}")] {
            let found = warnings(&node, &script);
            let is_warned = found.contains("lose rows if they share a record key");
            assert_eq!(is_warned, is_shared, "{key}: {script}: {found}");
        }
    }
    node.must("topic alter t4 --set cleanup.policy=delete --retention forever");
    assert_eq!(warnings(&node, "SELECT * FROM t4"), "");
    // The key has both primary keys by chance.
    let produce = ["produce", "t2", "--key-separator", "|"];
    node.run_with(&produce, r#"2026-01-31|{"id":31}"#);
    assert!(warnings(&node, "SELECT * FROM t2").contains("share a record key"));
}

#[test]
fn a_table_warns_if_its_record_keys_mislead() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t --partitions 2 --retention forever");
    let produce = |partition, line| {
        let command = ["produce", "t", "-K", "|", "-Z", "--partition", partition];
        node.run_with(&command, line);
        warnings(
            &node,
            "CREATE TABLE t (id TEXT PRIMARY KEY); SELECT * FROM t",
        )
    };
    assert_eq!(produce("0", r#"user:a|{"id":"a"}"#), "");
    assert!(produce("0", "user:a|").contains("a deletion misses its row"));
    assert!(produce("1", r#"user:a|{"id":"a"}"#).contains("in several partitions"));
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

#[test]
fn a_sink_warns_of_an_empty_table_only_if_its_input_has_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let path = dir.path().join("copy.db");
    let create = format!(
        "CREATE TABLE t (id INT PRIMARY KEY); CREATE SINK s FROM t WITH (connector = 'sqlite', path = '{}')",
        path.display()
    );
    warnings(&node, &create);
    let jobs_after_restart = || {
        warnings(&node, "RESTART s; INSERT INTO t VALUES (9)");
        sql(&node, &["--wait"], "SHOW JOBS").out
    };
    warnings(
        &node,
        "INSERT INTO t VALUES (1); DELETE FROM t WHERE id = 1",
    );
    let jobs = jobs_after_restart();
    assert!(
        jobs.contains("running") && !jobs.contains("was empty"),
        "{jobs}"
    );

    let database = rusqlite::Connection::open(&path).unwrap();
    assert_eq!(database.execute("DELETE FROM s", []).unwrap(), 1);
    let jobs = jobs_after_restart();
    assert!(jobs.contains("was empty"), "{jobs}");
}

#[test]
fn the_advice_for_left_out_records_names_the_input_with_that_column() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "a"], r#"{"id":1}"#);
    node.run_with(&["produce", "b"], r#"{"id":1,"n":1}"#);
    warnings(
        &node,
        "CREATE MATERIALIZED VIEW v AS SELECT id, 0 AS n FROM a UNION ALL SELECT id, n FROM b",
    );
    node.run_with(&["produce", "b"], r#"{"id":2,"n":{"x":1}}"#);
    let found = warnings(&node, "SELECT * FROM v");
    assert!(found.contains("SHOW CREATE b"), "{found}");
}
