//! `mainstem sql` against a real node.

use crate::node::{Done, Node};

pub(crate) fn sql(node: &Node, arguments: &[&str], script: &str) -> Done {
    let arguments = [&["sql"], arguments].concat();
    node.run_with(&arguments, script)
}

/// The JSON output of a script.
pub(crate) fn check(node: &Node, script: &str, expected: &[&str]) {
    let done = sql(node, &["--json", "--wait"], script);
    assert_eq!(
        (done.code, done.lines()),
        (Some(0), expected.to_vec()),
        "{script}\n{done:?}"
    );
}

/// The error of a script.
pub(crate) fn check_error(node: &Node, script: &str, expected: &str) {
    let done = sql(node, &["--wait"], script);
    assert_eq!(done.code, Some(1), "{script}\n{done:?}");
    assert!(done.err.contains(expected), "{script}\n{}", done.err);
}

#[test]
fn the_first_query_works_as_written() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let records = "{\"id\":1,\"amount\":3}\n{\"id\":2,\"amount\":5,\"ts\":\"2026-01-01T00:00:00Z\"}\n{\"id\":3,\"amount\":7,\"ts\":1767225600000}\n";
    node.run_with(&["produce", "o"], records);
    let statements = "CREATE SOURCE o (id BIGINT, amount BIGINT, ts TIMESTAMP) WITH (topic='o', format='json'); SELECT count(*) AS n, sum(amount) AS s FROM o WHERE amount > 4;";
    let done = sql(&node, &["-e", statements], "");
    assert_eq!(
        (done.code, done.out.as_str()),
        (Some(0), "2\t12\n"),
        "{done:?}"
    );
    let done = sql(&node, &["--json", "-e", statements], "");
    assert_eq!(done.out, "{\"n\":2,\"s\":12}\n", "{done:?}");
}

#[test]
fn a_topic_without_a_source_gets_a_proposal() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let records = "{\"id\":1}\n".repeat(6000) + &"{\"day\":\"2026-01-31\"}\n".repeat(6000);
    node.run_with(&["produce", "o"], &records);
    let proposed = "CREATE SOURCE o (id BIGINT, day DATE);";
    for statement in ["CREATE SOURCE o", "CREATE SOURCE o;"] {
        check_error(&node, statement, proposed);
    }
    let renamed = "CREATE SOURCE p (id BIGINT, day DATE) WITH (topic = 'o');";
    check_error(&node, "CREATE SOURCE p WITH (topic = 'o')", renamed);
    check_error(&node, "CREATE SOURCE none", "topic none has no records");
    let count = format!("{proposed} SELECT count(day) AS n FROM o");
    check(&node, &count, &[r#"{"n":6000}"#]);
}

#[test]
fn a_topic_of_changes_gets_a_proposal() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let event = r#"{"id":7}|{"op":"c","after":{"name":"Ada","id":7}}"#;
    node.run_with(&["produce", "o", "--key-separator", "|"], event);
    let proposed =
        "CREATE TABLE o (name TEXT, id BIGINT, PRIMARY KEY (id)) WITH (format = 'debezium');";
    for kind in ["SOURCE", "TABLE"] {
        let statement = format!("CREATE {kind} o WITH (format = 'debezium')");
        check_error(&node, &statement, &format!("newest records: {proposed}"));
    }
    let all = format!("{proposed} SELECT * FROM o");
    check(&node, &all, &[r#"{"name":"Ada","id":7}"#]);
}

#[test]
fn the_types_of_postgresql_work_in_columns_and_casts() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let record = r#"{"n":70000,"t":"abc","at":"2026-01-31T13:00:00+01:00"}"#;
    node.run_with(&["produce", "o"], record);
    let script = "CREATE SOURCE o (n SMALLINT, t VARCHAR(2), at TIMESTAMPTZ);
        CREATE MATERIALIZED VIEW v AS SELECT n::DEC(6,1) AS n, CAST(t AS CHARACTER VARYING(2)) AS t, n::BPCHAR AS b,
            UUID 'A0EEBC999C0B4EF8BB6D6BB9BD380A11' AS u, '{\"a\":1}'::JSONB ->> 'a' AS j, at::TIMESTAMP(2) WITH TIME ZONE AS at FROM o;
        SELECT * FROM v";
    let row = r#"{"n":70000.0,"t":"ab","b":"70000","u":"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11","j":"1","at":"2026-01-31T12:00:00Z"}"#;
    check(&node, script, &[row]);
}

#[test]
fn hashes_and_patterns_of_times_work_in_queries_and_views() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "o"], "{\"t\":\"abc\"}\n{}\n");
    let script = "CREATE SOURCE o (t TEXT, day DATE);
        CREATE MATERIALIZED VIEW v AS SELECT md5(t) AS m, sha256(t) AS s FROM o;
        SELECT * FROM v ORDER BY m; SELECT md5(1) AS one, md5(NULL) AS none";
    let rows = [
        r#"{"m":"900150983cd24fb0d6963f7d28e17f72","s":"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"}"#,
        r#"{"m":null,"s":null}"#,
        r#"{"one":"c4ca4238a0b923820dcc509a6f75849b","none":null}"#,
    ];
    check(&node, script, &rows);
    for statement in [
        "SELECT to_char(now(), 'HH:mm')",
        "SELECT (SELECT max(date_format(day, 'HH:MM')) FROM o)",
        "SELECT to_date(t, 'YYYY-MM-DD HH:mm') FROM o",
        "CREATE MATERIALIZED VIEW w AS SELECT to_char(day, 'HH24:MM') AS d FROM o",
    ] {
        check_error(&node, statement, "has the month where the minute belongs");
    }
    let unknown = "to_char doesn't know %Q in the pattern '%Y-%Q'";
    for (statement, cause) in [
        ("SELECT to_char(now(), '%Y-%Q')", unknown),
        (
            "SELECT to_char(now(), replace(t, 'abc', '%Y-%Q')) FROM o",
            unknown,
        ),
        ("EXPLAIN SELECT to_char(day, '%Y-%Q') AS d FROM o", unknown),
        (
            "EXPLAIN SELECT to_char(CAST(t AS TIME), '%H %Y') AS d FROM o",
            "can't print %Y, because the value has no date",
        ),
        ("SELECT to_char(now(), '%H %z')", "can't print %z"),
        (
            "SELECT to_char(now(), replace(t, 'abc', '%z')) FROM o",
            "can't print %z",
        ),
        (
            "CREATE MATERIALIZED VIEW w AS SELECT to_char(CAST(t AS TIMESTAMP), '%z') AS d FROM o",
            "can't print %z",
        ),
    ] {
        check_error(&node, statement, cause);
    }
    let unfit = "error: the arguments don't fit the function: to_char(BIGINT, TEXT)\n";
    check_error(&node, "SELECT to_char(1, '99')", unfit);
    check_error(
        &node,
        "SELECT sum(t) FROM o",
        "fit the function: sum(TEXT)\n",
    );
    check_error(&node, "SELECT len(t) FROM o", "use length(text)");
}

#[test]
fn values_are_exact_or_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let records = [
        r#"{"n":9223372036854775807,"d":1.10,"orderId":1,"t":"x"}"#,
        r#"{"n":1,"d":2.20,"orderId":2,"t":"a\tb"}"#,
        r#"{"n":1.5,"d":0,"orderId":3}"#,
        r#"{"n":2,"d":1.005,"orderId":4}"#,
        r#"{"n":0,"d":0,"orderId":"5"}"#,
    ];
    node.run_with(&["produce", "v"], &(records.join("\n") + "\n"));
    let create = "CREATE SOURCE v (n BIGINT, d DECIMAL(10,2), orderId BIGINT, t TEXT);";
    let with = |select: &str| format!("{create} {select}");
    check(
        &node,
        &with("SELECT orderId, n FROM v ORDER BY orderId"),
        &[
            r#"{"orderid":1,"n":9223372036854775807}"#,
            r#"{"orderid":2,"n":1}"#,
            r#"{"orderid":5,"n":0}"#,
        ],
    );
    check(
        &node,
        &with("SELECT sum(d) AS d, 1.1 + 2.2 AS x FROM v"),
        &[r#"{"d":3.30,"x":3.3}"#],
    );
    check(
        &node,
        &with("SELECT _offset, t FROM v WHERE t IS NOT NULL AND _offset > 0"),
        &[r#"{"_offset":1,"t":"a\tb"}"#],
    );
    check(
        &node,
        &with(
            "SELECT sum(DISTINCT d) AS d, count(*) AS n FROM (SELECT d FROM v UNION ALL SELECT d FROM v) AS t",
        ),
        &[r#"{"d":3.30,"n":6}"#],
    );
    check(
        &node,
        &with("SELECT 7 / 2 AS a, 7 % 2 AS b"),
        &[r#"{"a":3,"b":1}"#],
    );
    // Nothing wraps around.
    check_error(&node, &with("SELECT sum(n) FROM v"), "out of range");
    check_error(&node, &with("SELECT n + 1 FROM v"), "verflow");
    check_error(&node, &with("SELECT -(-n - 2) FROM v"), "verflow");
    check_error(
        &node,
        &with("SELECT sum(DISTINCT n), count(*) FROM v"),
        "out of range",
    );
    node.run_with(&["produce", "late"], "{\"t\":\"9999-12-31T23:00:00Z\"}\n");
    let late = "CREATE SOURCE late (t TIMESTAMP); SELECT date_trunc('month', t) FROM late";
    check_error(&node, late, "can't handle times");
    let done = sql(&node, &[], &with("SELECT count(*) FROM v"));
    assert!(
        done.err
            .contains("1 record of v left out: \"n\" isn't a BIGINT"),
        "{}",
        done.err
    );
    assert!(
        done.err
            .contains("mainstem consume v --partition 0 --offset 2 --max 1"),
        "{}",
        done.err
    );
}

#[test]
fn errors_point_at_their_place() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "orders"], "{}\n");
    let create = "CREATE SOURCE orders (id BIGINT, amount BIGINT);\n";
    let check = |statement: &str, expected: &str| {
        check_error(&node, &format!("{create}{statement}"), expected);
    };
    check(
        "SELECT amont FROM orders",
        "  2 | SELECT amont FROM orders\n    |        ^^^^^\n  did you mean \"amount\"?",
    );
    check("SELECT * FROM order", "did you mean \"orders\"?");
    check("SELECT * FROM ordres", "^^^^^^\n  did you mean \"orders\"?");
    check("SELEC 1", "^^^^^\n  did you mean SELECT?");
    check("CREATE SOURCE x (id BIGNT)", "^^^^^");
    check(
        "CREATE SOURCE x (id BIGINT) WITH (topc = 'x')",
        "did you mean \"topic\"?",
    );
    check(
        "CREATE SINK s FROM orders WITH (connector = 'postgres', url = 'postgres://h:x/shop')",
        "invalid connection string",
    );
    check(
        "CREATE MATERIALIZED VIEW v AS SELECT a.id FROM orders a JOIN orders b ON a.id = b.id",
        "as a TABLE with a PRIMARY KEY",
    );
    check("SELECT * FROM missing", "CREATE SOURCE missing");
    check("DROP TABLE orders", "DROP SOURCE orders");
    for link in [
        " + 1",
        "::int",
        " = true",
        " IS NULL",
        " UNION SELECT 1",
        "[1]",
    ] {
        check(
            &format!("SELECT 1{}", link.repeat(3000)),
            "more than 500 operators",
        );
    }
    let tables = ", orders".repeat(3000);
    check(
        &format!("SELECT 1 FROM orders{tables}"),
        "more than 100 tables",
    );
    // A view never writes to a topic with other records.
    let own = "CREATE TABLE o (id BIGINT PRIMARY KEY) WITH (topic = 'orders');";
    check(
        &format!(
            "{own} CREATE MATERIALIZED VIEW orders2 WITH (topic = 'orders') AS SELECT id FROM o"
        ),
        "used by a source or table",
    );
    node.run_with(&["produce", "theirs"], "{\"id\":1}\n");
    check(
        &format!("{own} CREATE MATERIALIZED VIEW theirs AS SELECT id FROM o"),
        "topic theirs has records already",
    );
}

#[test]
fn unsupported_queries_of_views_are_rejected_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let tables = "CREATE TABLE t (id BIGINT PRIMARY KEY, n BIGINT);
        CREATE TABLE w (id BIGINT PRIMARY KEY, n BIGINT);";
    for (query, refused) in [
        ("SELECT id, n FROM t LIMIT 1", "needs ORDER BY"),
        (
            "SELECT t.id, t.n, w.n FROM t JOIN w ON t.id = w.id",
            "two columns",
        ),
        (
            "SELECT id, n AS _offset FROM t",
            "has the column \"_offset\" already",
        ),
        ("SELECT id, now() AS at FROM t", "now()"),
        ("SELECT id, random() AS r FROM t", "random()"),
        (
            "SELECT id, row_number() OVER (ORDER BY id) AS r FROM t",
            "add PARTITION BY",
        ),
        (
            "SELECT t.id, w.id AS other FROM t CROSS JOIN w",
            "JOIN ... ON",
        ),
    ] {
        check_error(
            &node,
            &format!("{tables} CREATE MATERIALIZED VIEW v AS {query}"),
            refused,
        );
    }
}

#[test]
fn a_view_removes_rows_that_can_no_longer_be_computed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let script = "CREATE TABLE a (id BIGINT PRIMARY KEY, x BIGINT);
        CREATE MATERIALIZED VIEW v AS SELECT id, 100 / x AS share FROM a;
        SELECT * FROM v;";
    node.run_with(&["produce", "a"], "{\"id\":1,\"x\":2}\n");
    check(&node, script, &[r#"{"id":1,"share":50}"#]);
    node.run_with(&["produce", "a"], "{\"id\":1,\"x\":0}\n");
    check(&node, script, &[]);
    node.run_with(&["produce", "a"], "{\"id\":1,\"x\":4}\n");
    check(&node, script, &[r#"{"id":1,"share":25}"#]);
}

#[test]
fn a_sink_reads_partitions_that_are_added_later() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("node"));
    let database = dir.path().join("live.db");
    let script = format!(
        "CREATE TABLE a (id BIGINT PRIMARY KEY); CREATE SINK s FROM a WITH (connector = 'sqlite', path = '{}');",
        database.display()
    );
    node.run_with(&["produce", "a"], "{\"id\":1}\n");
    check(&node, &script, &[]);
    node.must("topic alter a --partitions 4");
    for partition in ["1", "2", "3"] {
        let record = format!("{{\"id\":1{partition}}}\n");
        node.run_with(&["produce", "a", "--partition", partition], &record);
    }
    check(&node, &script, &[]);
    let database = rusqlite::Connection::open(database).unwrap();
    let count = database.query_row("SELECT count(*) FROM s", [], |row| row.get::<_, i64>(0));
    assert_eq!(count.unwrap(), 4);
}

#[test]
fn a_restarted_view_writes_only_the_changes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(
        &["produce", "a"],
        "{\"id\":1,\"x\":\"one\"}\n{\"id\":2,\"x\":\"two\"}\nbroken\n",
    );
    node.run_with(
        &["produce", "b"],
        "{\"id\":1,\"y\":10}\n{\"id\":2,\"y\":0}\n",
    );
    let script = "CREATE TABLE a (id BIGINT PRIMARY KEY, x TEXT);
        CREATE TABLE b (id BIGINT PRIMARY KEY, y BIGINT);
        CREATE MATERIALIZED VIEW v AS SELECT a.id, x, 100 / y AS share FROM a JOIN b ON a.id = b.id;
        SELECT * FROM v ORDER BY id;";
    // A row that can't be computed doesn't block the others.
    check(&node, script, &[r#"{"id":1,"x":"one","share":10}"#]);
    check(&node, script, &[r#"{"id":1,"x":"one","share":10}"#]);
    assert_eq!(
        node.must("consume v --from-beginning --until-end")
            .lines()
            .len(),
        1
    );
    let letters = node.must("consume dlq.v --from-beginning --until-end --json");
    assert_eq!(
        letters.lines().len(),
        2,
        "each once, even after a restart: {letters:?}"
    );
    assert!(
        letters.out.contains("isn't valid JSON") && letters.out.contains("ivide by zero"),
        "{letters:?}"
    );

    node.run_with(
        &["produce", "b"],
        "{\"id\":2,\"y\":50}\n{\"id\":1,\"y\":10}\n",
    );
    check(
        &node,
        script,
        &[
            r#"{"id":1,"x":"one","share":10}"#,
            r#"{"id":2,"x":"two","share":2}"#,
        ],
    );
    assert_eq!(
        node.must("consume v --from-beginning --until-end")
            .lines()
            .len(),
        2
    );
}

#[test]
fn an_insert_writes_to_a_table_until_it_is_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(
        &["produce", "clicks"],
        "{\"id\":1,\"n\":3}\n{\"id\":2,\"n\":50}\n",
    );
    let tables = "CREATE SOURCE clicks (id BIGINT, n BIGINT); CREATE TABLE large (id BIGINT PRIMARY KEY, n BIGINT, note TEXT);";
    let insert = "INSERT INTO large SELECT id, n FROM clicks WHERE n > 10;";
    let script = format!("{tables} {insert} SELECT id, n FROM large;");
    check(&node, &script, &[r#"{"id":2,"n":50}"#]);
    check(&node, &script, &[r#"{"id":2,"n":50}"#]);
    check_error(
        &node,
        "INSERT INTO large SELECT id, n AS m FROM clicks",
        "no column \"m\"",
    );
    check_error(
        &node,
        "INSERT INTO large SELECT n FROM clicks",
        "\"id\" must be filled",
    );
    check_error(
        &node,
        "INSERT INTO large SELECT id, 1.5 AS n FROM clicks",
        "CAST(n AS BIGINT)",
    );
    check_error(
        &node,
        "INSERT INTO clicks SELECT id, n FROM large",
        "never end",
    );
    let configs = node.must("config list --topic large --changed").out;
    assert!(configs.contains("compact"), "{configs}");
    check_error(&node, "DROP TABLE large", "DROP INSERT insert_into_large");
    check(
        &node,
        "DROP INSERT insert_into_large; DROP TABLE large;",
        &[],
    );
}
