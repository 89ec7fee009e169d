//! Transactions at the PostgreSQL port. PostgreSQL itself judges those of one session, in `interop/connect/surface/transactions.sql`.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::cluster::Nodes;
use crate::node::Node;
use crate::psql::Client;
use crate::secured::succeeded;
use crate::sql::sql;

const TABLES: &str =
    "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 0), (2, 0), (3, 0);
    CREATE TABLE u (id INT PRIMARY KEY, n INT); INSERT INTO u VALUES (1, 0);
    CREATE TABLE log (n INT); INSERT INTO log VALUES (1)";

/// One of two sessions, its query, and the responses. The data of a `COPY` follows after `|`.
type Exchange = (usize, &'static str, &'static str);

#[rustfmt::skip]
const ROLLBACKS: &[Exchange] = &[
    (0, "BEGIN; DELETE FROM t; SELECT count(*) FROM t", "C C T D0 C ZT"),
    (1, "SELECT count(*) FROM t", "T D3 C ZI"),
    (0, "SELECT 1 / 0", "T E22012 ZE"),
    (0, "COMMIT; SELECT count(*) FROM t", "C T D3 C ZI"),
    // A lookup by key has an index, which lacks the transaction's rows.
    (0, "SELECT n FROM t WHERE id = 1", "T D0 C ZI"),
    (0, "BEGIN; UPDATE t SET n = n + 1; UPDATE t SET n = n + 1; SELECT n FROM t WHERE id = 1", "C C C T D2 C ZT"),
    (0, "TRUNCATE log; COPY log FROM STDIN|7\n8\n", "N C G C ZT"),
    (0, "SAVEPOINT s; TRUNCATE t; TRUNCATE log; ROLLBACK TO s; SELECT sum(n) FROM (SELECT n FROM t UNION ALL SELECT n FROM log) a", "C N C N C C T D21 C ZT"),
    (1, "SELECT sum(n) FROM log", "T D1 C ZI"),
    (0, "ROLLBACK; SELECT sum(n) FROM t; SELECT sum(n) FROM log", "C T D0 C T D1 C ZI"),
    // A timeout replaces the session, but not its writes.
    (0, "BEGIN; INSERT INTO u VALUES (2, 5); SAVEPOINT s; SET statement_timeout = 50", "C C C C ZT"),
    (0, "SELECT n FROM log EMIT CHANGES", "E57014 ZE"),
    (0, "ROLLBACK TO s", "C ZT"),
    (0, "INSERT INTO log VALUES (2); TRUNCATE log; INSERT INTO log VALUES (4); SET LOCAL statement_timeout = 1", "C N C C C ZT"),
    // A commit outlasts the timeout.
    (0, "COMMIT", "C ZI"),
    (1, "SELECT sum(n) FROM u; SELECT sum(n) FROM log", "T D5 C T D4 C ZI"),
];

#[rustfmt::skip]
const CONFLICTS: &[Exchange] = &[
    (0, "BEGIN; UPDATE t SET n = n + 1 WHERE id = 1; INSERT INTO log VALUES (2)", "C C C ZT"),
    (1, "UPDATE t SET n = n + 10 WHERE id = 1", "C ZI"),
    (0, "COMMIT", "E40001 ZI"),
    (0, "SELECT sum(n) FROM t; SELECT sum(n) FROM log", "T D10 C T D1 C ZI"),
    // Other rows are no conflict.
    (0, "BEGIN; UPDATE t SET n = n + 1 WHERE id = 1", "C C ZT"),
    (1, "UPDATE t SET n = n + 100 WHERE id = 2", "C ZI"),
    (0, "UPDATE t SET n = n + 1 WHERE id = 2; COMMIT; SELECT sum(n) FROM t", "C C T D112 C ZI"),
    (0, "BEGIN; UPDATE t SET n = 5 WHERE id = 3", "C C ZT"),
    (1, "DELETE FROM t WHERE id = 3", "C ZI"),
    (0, "COMMIT", "E40001 ZI"),
    (0, "BEGIN; SELECT n FROM u WHERE id = 1 FOR UPDATE", "C T D0 C ZT"),
    (1, "UPDATE u SET n = n + 1", "C ZI"),
    (0, "UPDATE u SET n = 1; COMMIT", "C E40001 ZI"),
    (0, "BEGIN; INSERT INTO u VALUES (2, 0); INSERT INTO log VALUES (2)", "C C C ZT"),
    (1, "DROP TABLE log; CREATE TABLE log (n INT)", "N C N C ZI"),
    (0, "COMMIT", "E40001 ZI"),
    (0, "SELECT count(*) FROM u; SELECT count(*) FROM log", "T D1 C T D0 C ZI"),
];

#[rustfmt::skip]
const DEFINITIONS: &[Exchange] = &[
    (0, "BEGIN; DELETE FROM t; CREATE VIEW w AS SELECT n FROM t; SELECT count(*) FROM w", "C C N N C T D0 C ZT"),
    (0, "ROLLBACK", "E0A000 ZI"),
    (0, "SELECT count(*) FROM w", "T D3 C ZI"),
    // As dbt replaces a table.
    (0, "BEGIN; CREATE TABLE fresh (n INT); INSERT INTO fresh VALUES (5); INSERT INTO log VALUES (6)", "C N N C C C ZT"),
    (0, "DROP TABLE log; ALTER TABLE fresh RENAME TO log; COMMIT; SELECT n FROM log", "N N C N N C C T D5 C ZI"),
    (0, "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS n FROM u", "N C ZI"),
    (0, "BEGIN; UPDATE u SET n = 4; SELECT n FROM total", "C C T D0 N C ZT"),
    (0, "SAVEPOINT s; REFRESH MATERIALIZED VIEW total", "C E0A000 ZE"),
    (0, "ROLLBACK TO s; COMMIT; REFRESH MATERIALIZED VIEW total; SELECT n FROM total", "C C C T D4 C ZI"),
];

fn ask(client: &mut Client, request: &str) -> String {
    let mut parts = request.split('|');
    client.send(b"Q", format!("{}\0", parts.next().unwrap()).as_bytes());
    if let Some(data) = parts.next() {
        client.send(b"d", data.as_bytes());
        client.send(b"c", b"");
    }
    client.responses(b'Z')
}

fn create_tables(node: &Node) -> Client {
    let mut client = Client::log_in(node);
    let responses = ask(&mut client, TABLES);
    assert!(!responses.contains('E'), "{}", client.error);
    client
}

fn check(exchanges: &[Exchange]) {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut clients = [create_tables(&node), Client::log_in(&node)];
    for (session, request, expected) in exchanges {
        let client = &mut clients[*session];
        let found = ask(client, request);
        // A timeout can come before or after the first rows.
        let found = found.find("E57014").map_or(&*found, |at| &found[at..]);
        assert_eq!(found, *expected, "{request}\n{}", client.error);
    }
}

#[test]
fn a_rollback_undoes_every_change_of_rows() {
    check(ROLLBACKS);
}

#[test]
fn the_later_of_two_writers_of_a_row_fails() {
    check(CONFLICTS);
}

#[test]
fn definitions_take_effect_at_once_and_say_so() {
    check(DEFINITIONS);
}

#[test]
fn a_record_of_any_producer_is_a_conflict() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t --partitions 1");
    let mut client = create_tables(&node);
    let update = "BEGIN; UPDATE t SET n = n + 1 WHERE id = 1";
    for (keyless, expected) in [
        ("broken", "C ZI"),
        (r#"{"id":2,"n":7}"#, "C ZI"),
        (r#"{"id":1,"n":7}"#, "E40001 ZI"),
    ] {
        assert!(ask(&mut client, update).ends_with("C ZT"));
        succeeded(node.run_with(&["produce", "t"], keyless));
        assert_eq!(ask(&mut client, "COMMIT"), expected, "{keyless}");
    }
}

#[test]
fn a_row_that_a_contract_would_divert_fails_its_statement() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"));
    let (mut client, file) = (create_tables(&node), dir.path().join("u.json"));
    let schema = r#"{"type":"object","properties":{"id":{"type":"integer"},"n":{"type":"integer","minimum":0}}}"#;
    std::fs::write(&file, schema).unwrap();
    node.must(&format!("schema register u-value {}", file.display()));
    node.must("config set --topic u mainstem.contract=payload");
    node.must("config set --topic u mainstem.contract.violation=divert");
    for (request, expected) in [
        ("UPDATE u SET n = -1", "E42000 ZI"),
        ("BEGIN; INSERT INTO u VALUES (2, 1), (3, -1)", "C E42000 ZE"),
    ] {
        assert_eq!(ask(&mut client, request), expected, "{}", client.error);
        assert!(client.error.contains("move 1 of"), "{}", client.error);
    }
}

/// Each node gets a session with transactions, one without, and `mainstem sql`.
fn check_increments(nodes: &[Node], rounds: usize) {
    const INCREMENT: &str = "UPDATE t SET n = n + 1 WHERE id = 1";
    let mut client = create_tables(&nodes[0]);
    let both = format!("BEGIN; UPDATE u SET n = n + 1; {INCREMENT}; COMMIT");
    std::thread::scope(|scope| {
        for node in nodes {
            for (request, may_fail) in [(INCREMENT, false), (&*both, true)] {
                scope.spawn(move || {
                    let (mut client, mut done) = (Client::log_in(node), 0);
                    while done < rounds {
                        let responses = ask(&mut client, request);
                        if !(may_fail && responses.ends_with("E40001 ZI")) {
                            assert!(responses.ends_with("C ZI"), "{}", client.error);
                            done += 1;
                        }
                    }
                });
            }
            scope.spawn(move || succeeded(sql(node, &[], &vec![INCREMENT; rounds].join(";"))));
        }
    });
    let each = nodes.len() * rounds;
    assert_eq!(
        ask(&mut client, "SELECT sum(n) FROM t; SELECT sum(n) FROM u"),
        format!("T D{} C T D{each} C ZI", 3 * each)
    );
}

#[test]
fn concurrent_increments_all_count() {
    let dir = tempfile::tempdir().unwrap();
    check_increments(&[Node::start(dir.path())], 20);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn concurrent_increments_on_three_nodes_all_count() {
    let nodes = Nodes::new();
    check_increments(&nodes.start_all(), 7);
}

#[test]
fn a_query_on_the_same_node_sees_no_half_of_a_commit() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let (mut writer, mut reader) = (create_tables(&node), Client::log_in(&node));
    let total = "SELECT sum(n) FROM (SELECT n FROM t UNION ALL SELECT n FROM u) a";
    let has_ended = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                assert_eq!(ask(&mut reader, total), "T D0 C ZI");
            }
        });
        let transfer = |n| {
            format!("BEGIN; INSERT INTO t VALUES (1, {n}); INSERT INTO u VALUES (1, -{n}); COMMIT")
        };
        let failed = (1..100).find(|n| ask(&mut writer, &transfer(*n)) != "C C C C ZI");
        has_ended.store(true, Ordering::Relaxed);
        assert_eq!(failed, None, "{}", writer.error);
    });
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_transaction_can_write_256_mib() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let mut client = Client::log_in(&node);
    ask(&mut client, "CREATE TABLE big (a TEXT); BEGIN");
    // With its overhead, a row takes a little less than half a MiB.
    let insert = format!("INSERT INTO big VALUES ('{}')", "x".repeat((1 << 19) - 500));
    for _ in 0..512 {
        assert_eq!(ask(&mut client, &insert), "C ZT", "{}", client.error);
    }
    assert_eq!(
        ask(&mut client, &format!("SAVEPOINT s; {insert}")),
        "C E54000 ZE"
    );
    assert_eq!(
        ask(
            &mut client,
            "ROLLBACK TO s; COMMIT; SELECT count(*) FROM big"
        ),
        "C C T D512 C ZI"
    );
}
