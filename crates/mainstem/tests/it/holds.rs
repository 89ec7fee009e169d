//! A retention that nobody chose deletes no rows that are still needed. Old timestamps stand for the days.

use std::path::Path;

use mainstem_client::{NewRecord, OffsetSpec, Producer, ProducerOptions};

use crate::connect::until;
use crate::directories::{can_mount, shell};
use crate::mirror::{live_sink, sql};
use crate::node::Node;
use crate::recovery::{TOTAL, await_total, with_client};

const OFTEN: &str = "log.retention.check.interval.ms=50";
/// In 2020.
const LONG_AGO_MS: i64 = 1_600_000_000_000;

fn start(dir: &Path, options: &[&str]) -> Node {
    Node::start_with(
        &dir.join("data"),
        "127.0.0.1:0",
        &[&[OFTEN], options].concat(),
    )
}

/// Writes records whose time has expired.
fn produce_old(node: &Node, topic: &str, values: &[&str]) {
    with_client(node, async |cluster| {
        let (producer, topic) = (
            Producer::new(&cluster, ProducerOptions::default()),
            topic.into(),
        );
        for value in values {
            let record = NewRecord {
                timestamp: LONG_AGO_MS,
                ..NewRecord::new(&topic, None, Some(value.as_bytes()))
            };
            producer.send(record).await.unwrap().await.unwrap();
        }
    });
}

fn log_start(node: &Node, topic: &str) -> i64 {
    with_client(node, async |it| {
        it.offset(topic, 0, OffsetSpec::Earliest).await
    })
    .unwrap()
    .unwrap()
    .0
}

/// Returns after a whole check of the retention, with its holds.
fn await_retention(node: &Node) {
    node.must("topic create unneeded --if-not-exists");
    for _ in 0..2 {
        let before = log_start(node, "unneeded");
        produce_old(node, "unneeded", &["x"]);
        until("the retention", || log_start(node, "unneeded") > before);
    }
}

fn run_sql(node: &Node, text: &str) -> crate::node::Done {
    node.run_with(&["sql", "--format=csv", "-e", text], "")
}

#[test]
fn tables_windows_and_files_keep_their_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), &[]);
    node.must("topic create users");
    node.must("topic create clicks");
    let created = run_sql(
        &node,
        "CREATE TABLE users (id INT PRIMARY KEY); \
         CREATE SOURCE clicks (at TIMESTAMP, WATERMARK FOR at AS at); \
         CREATE MATERIALIZED VIEW days AS SELECT window_start, count(*) AS n FROM TUMBLE(clicks, at, INTERVAL '1 day') \
         GROUP BY window_start, window_end EMIT FINAL",
    );
    assert!(
        created.code == Some(0) && !created.err.contains("lose"),
        "{created:?}"
    );
    produce_old(&node, "users", &[r#"{"id":1}"#]);
    produce_old(
        &node,
        "clicks",
        &[
            r#"{"at":"2020-01-01 10:00:00"}"#,
            r#"{"at":"2020-01-03 10:00:00"}"#,
        ],
    );
    until("the window", || {
        sql(&node, "SELECT n FROM days") == "n\n1\n"
    });
    // The view has read its input, so that goes.
    until("the end of the input", || log_start(&node, "clicks") == 2);

    let saved = dir.path().join("saved.jsonl");
    std::fs::write(
        &saved,
        node.must("consume users --until-end --lossless").out,
    )
    .unwrap();
    node.must(&format!("produce restored {}", saved.display()));
    let file = dir.path().join("file.csv");
    std::fs::write(&file, "id\n7\n").unwrap();
    node.must(&format!("produce loaded {}", file.display()));
    assert!(
        node.must("topic describe loaded")
            .err
            .contains("retention.ms")
    );

    await_retention(&node);
    assert_eq!(sql(&node, "SELECT id FROM users"), "id\n1\n");
    assert_eq!(sql(&node, "SELECT id FROM restored"), "id\n1\n");
    assert_eq!(sql(&node, "SELECT n FROM days"), "n\n1\n");
    sql(&node, "DROP TABLE users; DROP MATERIALIZED VIEW days");
    until("the end of the undeclared rows", || {
        log_start(&node, "users") == 1
    });
}

#[test]
fn paused_jobs_keep_their_input_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let (node, (sink, stored)) = (start(dir.path(), &[]), live_sink(dir.path()));
    node.must("topic create orders");
    let out = dir.path().join("out.txt");
    let options = "value.converter=org.apache.kafka.connect.storage.StringConverter topics=orders";
    node.must(&format!(
        "connector create lines connector.class=file-sink file={} {options}",
        out.display()
    ));
    sql(&node, &format!("{TOTAL}; {sink}; PAUSE total; PAUSE live"));
    node.must("connector pause lines");
    produce_old(&node, "orders", &[r#"{"n":10}"#, r#"{"n":1000}"#]);
    node.kill();

    let node = start(dir.path(), &[]);
    for step in ["RESUME total", "RESUME live"] {
        await_retention(&node);
        assert_eq!(log_start(&node, "orders"), 0, "before {step}");
        sql(&node, step);
    }
    await_total(&node, 1010);
    until("the sink", || stored() == "10,1000");
    await_retention(&node);
    assert_eq!(
        log_start(&node, "orders"),
        0,
        "only the connector needs them"
    );
    node.must("connector resume lines");
    until("the end of the input", || log_start(&node, "orders") == 2);
    assert_eq!(std::fs::read_to_string(out).unwrap().lines().count(), 2);
}

#[test]
fn a_chosen_retention_wins_and_stops_the_job() {
    for (of_node, of_topic) in [
        (&["log.retention.hours=168"][..], ""),
        (&[], "--retention 7d"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let node = start(dir.path(), of_node);
        node.must(&format!("topic create orders {of_topic}"));
        let (sink, stored) = live_sink(dir.path());
        sql(&node, &format!("{TOTAL}; {sink}"));
        until("the sink's group", || {
            node.run("group describe mainstem.live")
                .out
                .contains("orders")
        });
        sql(&node, "PAUSE total; PAUSE live");
        // A fetch from before the pause could still get the record.
        node.kill();
        let node = start(dir.path(), of_node);
        produce_old(&node, "orders", &[r#"{"n":1000}"#]);
        until("the retention", || log_start(&node, "orders") == 1);
        crate::mirror::produce(&node, "orders", &[5]);
        for job in ["total", "live"] {
            let confirmed = format!("RESTART {job} CONFIRMED");
            run_sql(&node, &format!("RESUME {job}"));
            until("the stop", || sql(&node, "SHOW JOBS").contains(&confirmed));
            run_sql(&node, &format!("RESTART {job}"));
            until("the second stop", || {
                sql(&node, "SHOW JOBS").contains("offsets 0 to 0 of orders-0 were deleted")
            });
            sql(&node, &confirmed);
        }
        await_total(&node, 5);
        until("the sink", || stored() == "5");
    }
}

#[test]
fn the_tier_keeps_what_a_job_has_yet_to_read() {
    let dir = tempfile::tempdir().unwrap();
    let node = crate::recovery::start_tiered(dir.path(), "data");
    sql(&node, &format!("{TOTAL}; PAUSE total"));
    produce_old(&node, "orders", &[r#"{"n":7}"#]);
    crate::recovery::offload(&node, &dir.path().join("data"), 1);
    node.must("backup --wait");
    assert_eq!(log_start(&node, "orders"), 0);
    sql(&node, "RESUME total");
    await_total(&node, 7);
    until("the end of the input", || {
        node.must("backup --wait");
        log_start(&node, "orders") == 1
    });
}

#[test]
fn a_filling_disk_costs_the_job_that_holds_the_most() {
    if !can_mount() {
        return; // `mainstem-broker` tests the order
    }
    let dir = tempfile::tempdir().unwrap();
    let before = format!("mount -t tmpfs -o size=64m none {}", dir.path().display());
    let mut command = shell(&before, dir.path(), &["unshare", "-rm"]);
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    command.args(["--registry", "off", "--connect", "off", "--psql", "off"]);
    for option in [
        OFTEN,
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
    ] {
        command.args(["-o", option]);
    }
    let mut node = Node::spawn(command);
    node.listen();
    let row = format!(r#"{{"n":1,"padding":"{}"}}"#, "x".repeat(200_000));
    for topic in ["large", "small"] {
        node.must(&format!("topic create {topic}"));
        let view =
            format!("CREATE MATERIALIZED VIEW of_{topic} AS SELECT sum(n) AS s FROM {topic}");
        sql(
            &node,
            &format!("CREATE SOURCE {topic} (n INT); {view}; PAUSE of_{topic}"),
        );
    }
    produce_old(&node, "small", &[row.as_str(); 10]);
    produce_old(&node, "large", &[row.as_str(); 100]);
    await_retention(&node);
    assert_eq!(log_start(&node, "large"), 0);
    until("room", || {
        node.run_with(&["produce", "filler"], &format!("{row}\n").repeat(5));
        log_start(&node, "large") == 100
    });
    assert_eq!(log_start(&node, "small"), 0);
    run_sql(&node, "RESUME of_large");
    until("the stop", || {
        sql(&node, "SHOW JOBS").contains("RESTART of_large CONFIRMED")
    });
}
