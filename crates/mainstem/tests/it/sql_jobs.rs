//! Views and sinks on a real node when something goes wrong.

use std::time::{Duration, Instant};

use crate::connect::until;
use crate::node::{Node, signal};
use crate::sql::{check, check_error, sql};

/// Waits until `SHOW JOBS` contains a text.
pub(crate) fn await_jobs(node: &Node, expected: &str) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let jobs = sql(node, &[], "SHOW JOBS").out;
        if jobs.contains(expected) {
            return;
        }
        assert!(Instant::now() < deadline, "no {expected:?} in\n{jobs}");
    }
}

#[test]
fn the_largest_view_fails_when_memory_runs_out_and_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Node::server(dir.path(), "127.0.0.1:0");
    server.args(["--state-memory", "1", "--state-disk", "0"]);
    let mut node = Node::spawn(server);
    let log = node.listen();
    node.must("topic create words");
    let views = "CREATE SOURCE words (word TEXT) WITH (format = 'text');
        CREATE MATERIALIZED VIEW large AS SELECT word, count(*) AS n FROM words GROUP BY word;
        CREATE MATERIALIZED VIEW small AS SELECT 'all' AS name, count(*) AS n FROM words;";
    check(&node, views, &[]);
    let words: String = (0..2000).map(|word| format!("{word:01000}\n")).collect();
    node.run_with(&["produce", "words"], &words);
    await_jobs(&node, "raise --state-memory");
    node.run_with(&["produce", "words"], "later\n");
    check(&node, "SELECT n FROM small", &[r#"{"n":2001}"#]);
    let total = "SELECT sum(n) AS n FROM large";
    let stale = sql(&node, &[], total);
    assert!(stale.err.contains("large has failed"), "{stale:?}");

    node.kill();
    let log = log.join().unwrap();
    let failures = log.lines().filter(|line| line.contains("a job has failed"));
    let failures: Vec<&str> = failures.collect();
    assert!(
        matches!(failures[..], [line] if line.contains("large") && line.contains("--state-memory")),
        "{log}"
    );
    let node = Node::start(dir.path());
    check(
        &node,
        &format!("RESTART large; {total}"),
        &[r#"{"n":2001}"#],
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_backfill_writes_each_row_once() {
    let dir = tempfile::tempdir().unwrap();
    let (node, file) = (Node::start(dir.path()), dir.path().join("t.jsonl"));
    // More than two steps of a view, and each has every group.
    let line = |n: u32| format!("{{\"k\":{},\"pad\":\"{n:02000}\"}}\n", n % 10);
    std::fs::write(&file, String::from_iter((0..20_000).map(line))).unwrap();
    node.must(&format!("produce t {}", file.display()));
    let view = "CREATE MATERIALIZED VIEW v AS SELECT k, count(*) AS n FROM t GROUP BY k";
    let read = "SELECT count(*) AS rows, min(n) AS least FROM v";
    check(
        &node,
        &format!("{view}; {read}"),
        &[r#"{"rows":10,"least":2000}"#],
    );
    let records = "CREATE SOURCE log (k BIGINT) WITH (topic = 'v'); SELECT max(_offset) < 12 AS once FROM log";
    check(&node, records, &[r#"{"once":true}"#]);
}

#[test]
fn a_view_that_outgrows_its_memory_moves_to_disk() {
    let dir = tempfile::tempdir().unwrap();
    let start = || {
        let mut server = Node::server(dir.path(), "127.0.0.1:0");
        server
            .args(["--state-memory", "1", "--state-dir"])
            .arg(dir.path().join("states"));
        Node::spawn(server)
    };
    let node = start();
    node.must("topic create words");
    let views = "CREATE SOURCE words (word TEXT) WITH (format = 'text');
        CREATE MATERIALIZED VIEW large AS SELECT word, count(*) AS n FROM words GROUP BY word;
        CREATE MATERIALIZED VIEW small AS SELECT 'all' AS name, count(*) AS n FROM words;";
    check(&node, views, &[]);
    let words: String = (0..2000).map(|word| format!("{word:01000}\n")).collect();
    let total = "SELECT sum(n) AS n FROM large";
    node.run_with(&["produce", "words"], &words);
    check(&node, total, &[r#"{"n":2000}"#]);
    assert!(dir.path().join("states/mainstem.large.state").exists());
    assert!(!dir.path().join("states/mainstem.small.state").exists());
    node.kill();
    let node = start();
    node.run_with(&["produce", "words"], &words);
    check(&node, total, &[r#"{"n":4000}"#]);
}

#[test]
fn two_sinks_never_share_a_table() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("node"));
    node.must("topic create a");
    let path = dir.path().join("live.db");
    let target = format!(
        "connector = 'sqlite', path = '{}', table = 't'",
        path.display()
    );
    let sink =
        |name| format!("CREATE SOURCE a (id INT); CREATE SINK {name} FROM a WITH ({target})");
    check(&node, &sink("one"), &[]);
    check_error(&node, &sink("two"), "one writes to this table already");

    let create = |name: &str, connector: &str, file: &str| {
        let path = dir.path().join(file).display().to_string();
        format!("CREATE SINK {name} FROM a WITH (connector = '{connector}', path = '{path}')")
    };
    check(&node, &create("lines", "file", "out"), &[]);
    for (connector, file, expected) in [
        ("file", "live.db", "one uses the file"),
        ("file", "./out", "WITH (path = '...')"),
        ("sqlite", "./out", "lines uses the file"),
    ] {
        check_error(&node, &create("third", connector, file), expected);
    }
}

#[test]
fn a_sink_with_a_new_name_does_not_double_rows() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(&dir.path().join("data"));
    node.run_with(&["produce", "t"], r#"{"id":1}"#);
    check(
        &node,
        "CREATE SOURCE t (id INT); SELECT id FROM t",
        &[r#"{"id":1}"#],
    );
    for (connector, option) in [("sqlite", "path"), ("iceberg", "warehouse")] {
        let place = dir.path().join(connector);
        let create = |name: &str, more: &str| {
            format!(
                "CREATE SINK {connector}_{name} FROM t WITH (connector = '{connector}', {option} = '{}', table = 'copy'{more})",
                place.display()
            )
        };
        assert_eq!(sql(&node, &["--wait"], &create("a", "")).code, Some(0));
        let again = format!("DROP SINK {connector}_a; {}", create("b", ""));
        check_error(&node, &again, "rows would be there twice");
        let accepted = create("b", ", existing.rows = 'keep'");
        assert_eq!(sql(&node, &["--wait"], &accepted).code, Some(0));
    }
    check(
        &node,
        "SELECT count(*) AS n FROM iceberg_b",
        &[r#"{"n":2}"#],
    );
}

#[test]
fn a_view_moves_when_its_worker_dies() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "{}\n");
    let count = "AS SELECT 'all' AS name, count(*) AS n FROM e";
    let views = format!("CREATE MATERIALIZED VIEW a {count}; CREATE MATERIALIZED VIEW b {count}");
    check(&node, &format!("CREATE SOURCE e (id INT); {views}"), &[]);
    let worker = ["worker", "--name", "mortal", "--with-parent"];
    let mut worker = node.command(&worker).spawn().unwrap();
    await_jobs(&node, "mortal");
    node.run_with(&["produce", "e"], "{}\n");
    worker.kill().unwrap();
    worker.wait().unwrap();
    node.run_with(&["produce", "e"], "{}\n");
    check(
        &node,
        "SELECT n FROM a; SELECT n FROM b",
        &[r#"{"n":3}"#; 2],
    );
}

#[test]
fn a_late_report_of_another_worker_does_not_stay() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create e");
    let views = ["a", "b"].map(|it| format!("CREATE MATERIALIZED VIEW {it} AS SELECT id FROM e"));
    check(
        &node,
        &format!("CREATE SOURCE e (id INT); {}", views.join(";")),
        &[],
    );
    let reports = node.must("consume mainstem.status --until-end --json").out;
    let stale = reports.lines().map(|line| {
        let record: serde_json::Value = serde_json::from_str(line).unwrap();
        let [key, value] = ["key", "value"].map(|it| record[it].as_str().unwrap());
        format!("{key}={}\n", value.replace("node 1", "former"))
    });
    let stale = String::from_iter(stale);
    assert!(stale.matches("former").count() >= 2, "{stale}");
    let produce = ["produce", "mainstem.status", "--key-separator", "="];
    assert_eq!(node.run_with(&produce, &stale).code, Some(0));
    // One of the views stays on the node, and is idle.
    let mut worker = node.command(&["worker", "--with-parent"]).spawn().unwrap();
    until("the true reports", || {
        let jobs = sql(&node, &[], "SHOW JOBS").out;
        jobs.matches("running").count() == 2 && !jobs.contains("former")
    });
    worker.kill().unwrap();
    worker.wait().unwrap();
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_worker_that_has_missed_a_generation_reports_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Node::server(dir.path(), "127.0.0.1:0");
    server.arg("--no-sql-jobs");
    let node = Node::spawn(server);
    node.must("topic create e");
    let start = |name| {
        let worker = ["worker", "--name", name, "--with-parent"];
        node.command(&worker).spawn().unwrap()
    };
    let mut first = start("first");
    let view = "CREATE SOURCE e (id INT); CREATE MATERIALIZED VIEW v AS SELECT id FROM e";
    check(&node, view, &[]);
    until("the first generation", || {
        let group = node.run("group describe mainstem-jobs").err;
        group.contains("stable")
    });
    signal("STOP", first.id());
    let mut second = start("second");
    await_jobs(&node, "second");
    signal("TERM", second.id());
    second.wait().unwrap();
    signal("CONT", first.id());
    await_jobs(&node, "first");
    first.kill().unwrap();
    first.wait().unwrap();
}

#[test]
fn a_sink_follows_no_link_out_of_its_files() {
    let [data, shared, outside] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut server = Node::server(data.path(), "127.0.0.1:0");
    server.arg("--files").arg(shared.path());
    let node = Node::spawn(server);
    node.run_with(&["produce", "orders"], "{\"id\":1}\n");
    check(&node, "CREATE SOURCE orders (id BIGINT)", &[]);
    let (database, lake) = ("'sqlite', path", "'iceberg', warehouse");
    let certificates = "'postgres', url = 'postgres://app@127.0.0.1:1/shop', sslrootcert";
    // The link, its target outside, the option and its path.
    let cases = [
        ("a", "", database, "a/live.db"),
        ("b.db", "missing.db", database, "b.db"),
        ("c.db", "missing.db", database, "c.db/"),
        ("d", "", lake, "d/lake"),
        ("e/catalog.db", "missing.db", lake, "e"),
        ("f/default", "", lake, "f"),
        ("g", "", certificates, "g/ca.pem"),
    ];
    for (at, (link, target, option, path)) in cases.into_iter().enumerate() {
        let (link, path) = (shared.path().join(link), shared.path().join(path));
        std::fs::create_dir_all(link.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(outside.path().join(target), &link).unwrap();
        let options = format!("connector = {option} = '{}'", path.display());
        let name = format!("linked_{at}");
        let create = format!("CREATE SINK {name} FROM orders WITH ({options})");
        let created = sql(&node, &[], &create);
        // The job may fail after the statement has returned.
        until(&create, || {
            let jobs = sql(&node, &[], "SHOW JOBS").out;
            let own = jobs.lines().filter(|job| job.contains(&name));
            own.chain([created.err.as_str()])
                .any(|text| text.contains("may not use"))
        });
        assert_eq!(outside.path().read_dir().unwrap().count(), 0, "{create}");
    }
}

#[test]
fn a_sink_runs_where_its_certificates_may_be_read() {
    let [data, own, certificates] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut server = Node::server(data.path(), "127.0.0.1:0");
    server.arg("--files").arg(own.path());
    let node = Node::spawn(server);
    let sink = |name: &str, directory: &str| {
        format!(
            "CREATE SINK {name} FROM orders WITH (connector = 'postgres',
            url = 'postgres://app@127.0.0.1:1/shop', sslrootcert = '{directory}/ca.pem')"
        )
    };
    node.must("topic create orders");
    check(&node, "CREATE SOURCE orders (id BIGINT)", &[]);
    let refusal = "no worker may use /etc/ca.pem";
    check_error(&node, &sink("refused", "/etc"), refusal);

    let directory = certificates.path().to_str().unwrap();
    let worker = ["worker", "--name", "trusted", "--with-parent", "--files"];
    let mut worker = node.command(&worker).arg(directory).spawn().unwrap();
    until("the worker", || {
        let group = node.run("group describe mainstem-jobs").err;
        group.contains("stable") && group.contains("2 members")
    });
    // If the certificates played no part, some of these sinks would run on the node.
    for name in ["a", "b", "c", "d"] {
        let created = sql(&node, &[], &sink(name, directory));
        assert_eq!(created.code, Some(0), "{created:?}");
    }
    until("the retries", || {
        let jobs = sql(&node, &[], "SHOW JOBS").out;
        let is_placed = |job: &&str| job.contains("\ttrusted\t") && job.contains("retrying");
        jobs.lines().filter(is_placed).count() == 4
    });
    worker.kill().unwrap();
    worker.wait().unwrap();
}

#[test]
fn a_retrying_view_warns_its_readers_and_obeys_commands() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "{}\n");
    let view = "CREATE SOURCE e (id INT); CREATE MATERIALIZED VIEW v AS SELECT id FROM e";
    check(&node, view, &[]);
    node.must("topic delete e --yes");
    await_jobs(&node, "retrying: v: topic e doesn't exist");
    let stale = sql(&node, &[], "SELECT id FROM v");
    assert!(stale.err.contains("v is retrying"), "{stale:?}");
    let done = sql(&node, &[], "PAUSE v; RESUME v; RESTART v");
    assert_eq!(done.code, Some(0), "{done:?}");
}

#[test]
fn a_view_reports_its_deleted_topics() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "{}\n");
    for name in ["a", "b", "c"] {
        let view = format!("CREATE MATERIALIZED VIEW {name} AS SELECT id FROM e");
        check(&node, &format!("CREATE SOURCE e (id INT); {view}"), &[]);
    }
    for topic in ["a", "mainstem.b.state", "mainstem.c.state"] {
        node.must(&format!("topic delete {topic} --yes"));
    }
    node.must("topic create mainstem.c.state --partitions 1");
    node.run_with(&["produce", "e"], "{}\n");
    await_jobs(&node, "topic a doesn't exist");
    await_jobs(&node, "the state of b is gone");
    await_jobs(&node, "the state of c is gone");
}

#[test]
fn definitions_never_double_or_loop() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.run_with(&["produce", "e"], "{\"x\":\"a b\"}\n");
    let insert = |text| format!("INSERT INTO copies SELECT x FROM e WHERE x = '{text}';");
    let (first, second) = (insert("a  b"), insert("a b"));
    let sources = "CREATE SOURCE e (x TEXT); CREATE SOURCE copies (x TEXT);";
    check(&node, &format!("{sources} {first} {second}"), &[]);
    let again = format!("DROP INSERT insert_into_copies; {second} SELECT * FROM copies");
    check(&node, &again, &[r#"{"x":"a b"}"#]);
    // The view doesn't read the source `copies`, so nobody may wait for that.
    let shadow = "WITH copies AS (SELECT x FROM e) SELECT x FROM copies";
    check(
        &node,
        &format!("CREATE MATERIALIZED VIEW v AS {shadow}"),
        &[],
    );
    let looping = "WITH (errors.deadletterqueue.topic.name = 'e') AS SELECT x FROM v";
    let looping = format!("CREATE MATERIALIZED VIEW w {looping}");
    check_error(&node, &looping, "its dead letters can't go there");
    check_error(&node, &looping.replace("'e'", "''"), "topic.name is empty");
}

#[test]
fn a_count_over_an_empty_topic_is_zero() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create e");
    let script = "CREATE SOURCE e (id INT);
        CREATE MATERIALIZED VIEW later AS SELECT * FROM e WHERE _offset > 0;
        CREATE MATERIALIZED VIEW v AS SELECT 'all' AS name, count(*) AS n FROM e; SELECT n FROM v";
    check(&node, script, &[r#"{"n":0}"#]);
}

#[test]
fn a_sink_without_positions_continues_after_a_restart_and_with_new_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let (data, path) = (dir.path().join("node"), dir.path().join("changes.jsonl"));
    let node = Node::start(&data);
    node.must("topic create t --partitions 1");
    let produce = |node: &Node, partition: &str, row: &str| {
        let arguments = ["produce", "t", "--partition", partition];
        assert_eq!(node.run_with(&arguments, row).code, Some(0));
    };
    produce(&node, "0", r#"{"id":1,"at":"2026-01-31T12:00:00.000001Z"}"#);
    let create = format!(
        "CREATE SOURCE t (id INT, at TIMESTAMP);
        CREATE SINK copy FROM t WITH (connector = 'file', path = '{}')",
        path.display()
    );
    let created = sql(&node, &["--wait"], &create);
    let said = format!("{}{}", created.out, created.err);
    assert!(said.contains("a row can arrive twice"), "{created:?}");

    node.kill();
    let node = Node::start(&data);
    node.must("topic alter t --partitions 2");
    produce(&node, "1", r#"{"id":2}"#);
    let lines = || std::fs::read_to_string(&path).unwrap();
    until("the second row", || lines().contains(r#""id":2"#));
    let wanted = [
        r#"{"id":1,"at":"2026-01-31T12:00:00.000001Z","_key":null,"_partition":0,"_offset":0,"#,
        r#"{"id":2,"at":null,"_key":null,"_partition":1,"_offset":0,"#,
    ];
    let lines = lines();
    let found = lines.lines().filter_map(|it| it.split("\"_time\"").next());
    assert_eq!(found.collect::<Vec<_>>(), wanted);

    // The position ends with the sink, so a new one would write the rows again.
    let again = format!("DROP SINK copy; {create}");
    check_error(&node, &again, "changes.jsonl has rows already");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), lines);
    let accepted = create.replace("'file',", "'file', existing.rows = 'keep',");
    assert_eq!(sql(&node, &["--wait"], &accepted).code, Some(0));
    assert_eq!(std::fs::read_to_string(&path).unwrap().lines().count(), 4);

    node.must("topic delete t --yes");
    node.must("topic create t");
    await_jobs(&node, "was deleted and created again");
}
