//! Windows and time-bounded joins on a real node, with its real clock.

use crate::node::Node;
use crate::sql::{check, sql};

const VIEWS: &str = "
    CREATE SOURCE o (order_id BIGINT, amount BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH (topic='o', format='json');
    CREATE SOURCE p (order_id BIGINT, status TEXT, ts TIMESTAMP, WATERMARK FOR ts AS ts - INTERVAL '2' MINUTE) WITH (topic='p', format='json');
    CREATE MATERIALIZED VIEW w AS SELECT window_start, count(*) AS n, sum(amount) AS s FROM TUMBLE(o, ts, INTERVAL '1' MINUTE) GROUP BY window_start;
    CREATE MATERIALIZED VIEW paid AS SELECT o.order_id, o.amount, p.status FROM o JOIN p ON o.order_id = p.order_id AND p.ts BETWEEN o.ts AND o.ts + INTERVAL '1' MINUTE;
";

fn produce(node: &Node, topic: &str, events: &[(u32, &str)]) {
    let line = |(id, time): &(u32, &str)| {
        format!(r#"{{"order_id":{id},"amount":10,"status":"OK","ts":"2020-01-01T{time}Z"}}"#)
    };
    let lines: Vec<String> = events.iter().map(line).collect();
    let arguments = ["produce", topic, "--format", "json", "--key", "order_id"];
    let done = node.run_with(&arguments, &lines.join("\n"));
    assert_eq!(done.code, Some(0), "{done:?}");
}

#[test]
fn waiting_includes_the_windows_that_close_when_partitions_are_idle() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create o --partitions 12");
    node.must("topic create p --partitions 12");
    produce(
        &node,
        "o",
        &[(1, "12:00:10"), (2, "12:00:20"), (3, "12:05:00")],
    );
    produce(&node, "p", &[(1, "12:00:30"), (2, "12:01:21")]);
    check(&node, VIEWS, &[]);
    let window = r#"{"window_start":"2020-01-01T12:00:00Z","n":2,"s":20}"#;
    let paid = r#"{"order_id":1,"amount":10,"status":"OK"}"#;
    let results = "SELECT * FROM w; SELECT * FROM paid";
    check(&node, results, &[window, paid]);

    // Only the first is behind the watermark of its own partition.
    produce(&node, "o", &[(3, "12:00:40"), (4, "12:00:40")]);
    let done = sql(&node, &["--wait"], VIEWS);
    assert!(
        done.err
            .contains("w: 1 record came too late, see topic late.w"),
        "{done:?}"
    );
    let corrected = r#"{"window_start":"2020-01-01T12:00:00Z","n":3,"s":30}"#;
    check(&node, results, &[corrected, paid]);
    let shown = sql(&node, &["--json"], "SHOW JOBS; DESCRIBE o").out;
    for part in [
        r#""watermark":"2020-01-01T12:03:00.000Z","late":1"#,
        "event time, watermark 120 s behind",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn views_wait_for_their_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let done = sql(&node, &["--wait"], VIEWS);
    let waits = "w waits for topic o, which doesn't exist yet";
    assert!(
        done.code == Some(0) && format!("{}{}", done.out, done.err).contains(waits),
        "{done:?}"
    );
    node.must("topic create o --partitions 12");
    produce(
        &node,
        "o",
        &[(1, "12:00:10"), (2, "12:00:20"), (3, "12:05:00")],
    );
    let window = r#"{"window_start":"2020-01-01T12:00:00Z","n":2,"s":20}"#;
    check(&node, "SELECT * FROM w; SELECT * FROM paid", &[window]);
    // The producer creates this one.
    produce(&node, "p", &[(1, "12:00:30")]);
    let paid = r#"{"order_id":1,"amount":10,"status":"OK"}"#;
    check(&node, "SELECT * FROM paid", &[paid]);
}

#[test]
fn a_cleaning_view_keeps_the_partitions_and_the_watermark() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create o --partitions 2");
    let views = "
        CREATE SOURCE o (order_id BIGINT, ts TIMESTAMP, WATERMARK FOR ts AS ts);
        CREATE MATERIALIZED VIEW c AS SELECT * FROM o WHERE order_id > 1;
    ";
    check(&node, views, &[]);
    node.must("topic alter o --partitions 6");
    for time in ["12:00:10", "12:05:00"] {
        let events: Vec<_> = (1..=40).map(|id| (id, time)).collect();
        produce(&node, "o", &events);
    }
    check(
        &node,
        "SELECT count(DISTINCT _partition) AS n FROM c",
        &[r#"{"n":6}"#],
    );
    let windows = "
        CREATE MATERIALIZED VIEW w WITH (idle.timeout = 'off') AS SELECT window_start, count(*) AS n FROM TUMBLE(c, ts, INTERVAL '1' MINUTE) GROUP BY window_start;
        SELECT n FROM w
    ";
    check(&node, windows, &[r#"{"n":39}"#]);
    let mixed =
        "CREATE SOURCE s (ts TIMESTAMP, WATERMARK FOR ts AS ts); INSERT INTO s SELECT ts FROM o";
    let done = sql(&node, &[], mixed);
    assert!(
        format!("{done:?}").contains("warning: s has a WATERMARK"),
        "{done:?}"
    );
}
