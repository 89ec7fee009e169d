//! Applies to a real node: changed views, competing applies, and a node that disappears.

use std::path::Path;
use std::time::Duration;

use mainstem_pipeline::deploy::{Consent, DeployError, DeployTarget, Endpoints};
use mainstem_pipeline::{Folder, Pipeline, Vars};
use tempfile::TempDir;

use crate::connect::{JSON, request, start, until};
use crate::node::{Done, Node, run};
use crate::sql_jobs::await_jobs;

const YAML: &str = "name: shop
vars: {least: 0, interval: 1, segment: 1000000, class: FileStreamSink}
topics:
  orders: {partitions: 2, key: id, schema: order.json, contract: divert, config: {segment.ms: '${segment}'}}
sinks:
  live: {from: large, connector: sqlite, path: live.db, refill: true, commit.interval.ms: '${interval}'}
  file: {connector.class: '${class}', topics: orders, file: out.txt, key.converter: StringConverter, value.converter: StringConverter}
quality:
  orders: [range: {column: id, max: 2}, freshness: 1h]
";
const SQL: &str = "CREATE SOURCE orders (id BIGINT);
CREATE MATERIALIZED VIEW large AS SELECT id FROM orders WHERE id > ${least};";
const SCHEMA: &str = r#"{"type":"object","properties":{"id":{"type":"integer"}}}"#;

fn shop() -> (TempDir, Node) {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("shop")).unwrap();
    for (name, text) in [
        ("pipeline.yaml", YAML),
        ("shop.sql", SQL),
        ("order.json", SCHEMA),
    ] {
        std::fs::write(dir.path().join("shop").join(name), text).unwrap();
    }
    let mut node = start(dir.path(), "127.0.0.1:0");
    node.listen();
    (dir, node)
}

fn pipeline(node: &Node, dir: &Path, arguments: &str) -> Done {
    let mut command = node.command(&["pipeline"]);
    command.args(arguments.split(' ')).current_dir(dir);
    run(command, "")
}

#[track_caller]
fn check(done: Done, code: i32, text: &str) {
    assert!(
        done.code == Some(code) && (done.out.contains(text) || done.err.contains(text)),
        "{done:?}"
    );
}

fn await_rows(dir: &Path, expected: &str) {
    let read = || {
        let query = "SELECT group_concat(id) FROM (SELECT id FROM live ORDER BY id)";
        rusqlite::Connection::open(dir.join("live.db"))?
            .query_row(query, [], |row| row.get::<_, String>(0))
    };
    until(expected, || read().is_ok_and(|rows| rows == expected));
}

/// Applies a pipeline of three topics, and calls `disturb` after the first step.
fn disturbed_apply(bootstrap: String, disturb: impl FnOnce()) -> DeployError {
    let folder =
        Folder::from_files([("pipeline.yaml", "name: shop\ntopics: {a: {}, b: {}, c: {}}")]);
    let (pipeline, mut disturb) = (
        Pipeline::load(&folder, &Vars::new()).unwrap(),
        Some(disturb),
    );
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(async {
            let target = DeployTarget::connect_with(
                Endpoints {
                    bootstrap,
                    ..Endpoints::default()
                },
                Duration::from_secs(4),
            )
            .await?;
            target
                .apply(&pipeline, Consent::default(), |_| {
                    if let Some(disturb) = disturb.take() {
                        disturb();
                    }
                })
                .await
        })
        .unwrap_err()
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_pipeline_is_planned_changed_repaired_and_deleted() {
    let (dir, node) = shop();
    let run = |arguments| pipeline(&node, dir.path(), arguments);
    let topics = node.must("topic list --internal").out;
    check(
        run("plan shop --check"),
        1,
        "at least once: file may repeat",
    );
    check(run("status"), 0, "no pipelines");
    assert_eq!(node.must("topic list --internal").out, topics);
    check(
        run("apply shop --var class=Unknown"),
        1,
        "nothing was changed",
    );
    check(run("apply shop"), 0, "create view large");
    check(run("apply shop"), 0, "is unchanged");
    node.run_with(
        &["produce", "orders"],
        "{\"id\":1}\n{\"id\":2}\n{\"id\":3}\nbroken\n",
    );
    await_rows(dir.path(), "1,2,3");
    node.run_with(&["sql", "-e", "PAUSE live"], "");
    check(run("apply shop --var least=1"), 0, "change view large");
    check(
        run("apply shop --var least=1 --var interval=5"),
        1,
        "hasn't got the rows of its changed view yet",
    );
    await_rows(dir.path(), "1,2,3");
    node.run_with(&["sql", "-e", "RESUME live"], "");
    await_rows(dir.path(), "2,3");
    until("the violation", || {
        run("status shop").out.contains("violations: 1")
    });
    node.run_with(&["sql", "-e", "DROP SINK live"], "");
    check(run("status shop"), 1, "drift: apply would create sink live");
    check(run("apply shop --allow-data-loss"), 0, "create sink live");
    await_rows(dir.path(), "1,2,3");
    node.run_with(&["produce", "orders"], &"{\"id\":0}\n".repeat(300));
    check(
        run("plan shop --check"),
        0,
        "100% of 303 recent records have no key",
    );
    check(run("delete shoq --yes"), 1, "did you mean \"shop\"?");
    check(run("delete shop --yes"), 0, "keep topic orders");
    check(run("apply shop"), 1, "--allow-data-loss");
    check(run("apply shop --allow-data-loss"), 0, "adopt topic orders");
    check(
        run("delete shop --yes --with-data"),
        0,
        "delete topic dlq.contract.orders",
    );
    assert!(!node.must("topic list --internal").out.contains("orders"));
}

/// A pipeline whose sink has copied the ids 1 and 2.
fn copy_of_orders() -> (TempDir, Node) {
    let (dir, node) = shop();
    let yaml = "name: copy\ntopics: {orders: {}}
sinks: {live: {from: orders, connector: sqlite, path: live.db, refill: true}}";
    std::fs::write(dir.path().join("pipeline.yaml"), yaml).unwrap();
    std::fs::write(dir.path().join("a.sql"), "CREATE SOURCE orders (id INT)").unwrap();
    check(pipeline(&node, dir.path(), "apply"), 0, "is applied");
    node.run_with(&["produce", "orders"], "{\"id\":1}\n{\"id\":2}\n");
    await_rows(dir.path(), "1,2");
    (dir, node)
}

#[test]
fn a_replaced_topic_empties_no_table_without_consent() {
    let (dir, node) = copy_of_orders();
    let run = |arguments| pipeline(&node, dir.path(), arguments);
    let sql = |statement| node.run_with(&["sql"], statement);
    node.must("topic delete orders --yes");
    node.run_with(&["produce", "orders"], "{\"id\":3}\n");
    await_jobs(&node, "may be the last copy");
    await_rows(dir.path(), "1,2");
    check(sql("DROP SINK live"), 0, "dropped");
    run("apply");
    await_jobs(&node, "may be the last copy");
    await_rows(dir.path(), "1,2");
    check(sql("DROP SINK live"), 0, "dropped");
    check(run("apply --allow-data-loss"), 0, "create sink live");
    await_rows(dir.path(), "3");
    node.must("topic delete orders --yes");
    check(run("apply"), 1, "would empty its table");
    check(run("apply --allow-data-loss"), 0, "create sink live");
    node.run_with(&["produce", "orders"], "{\"id\":4}\n");
    await_rows(dir.path(), "4");
}

#[test]
fn the_lag_of_a_failed_sink_grows() {
    let (dir, node) = copy_of_orders();
    let database = rusqlite::Connection::open(dir.path().join("live.db")).unwrap();
    until("the offsets", || {
        let group = node.run("group describe mainstem.live --json");
        group.out.contains("\"committed\":2")
    });
    database.execute_batch("DROP TABLE live").unwrap();
    node.run_with(&["produce", "orders"], "{\"id\":3}\n");
    await_jobs(&node, "failed");
    node.run_with(&["produce", "orders"], "{\"id\":4}\n{\"id\":5}\n");
    let status = pipeline(&node, dir.path(), "status --json");
    let status = crate::administration::json(&status.out);
    let sink = &status["parts"][1];
    assert_eq!(
        (&sink["state"], &sink["lag"]),
        (&"failed".into(), &3.into())
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn applies_at_the_same_time_run_one_after_another() {
    let (dir, node) = shop();
    let run = |verb, version| {
        let arguments = format!("{verb} shop --var least={version} --var segment={version}000000");
        pipeline(&node, dir.path(), &arguments)
    };
    std::thread::scope(|scope| {
        for version in 1..=3 {
            scope.spawn(move || check(run("apply --allow-data-loss", version), 0, "is applied"));
        }
    });
    assert_eq!(
        (1..=3)
            .filter(|version| run("plan --check", *version).code == Some(0))
            .count(),
        1
    );
}

#[test]
fn a_second_pipeline_cannot_close_a_cycle_or_share_a_table() {
    let (dir, node) = shop();
    let apply = |name: &str, other: &str, rest: &str| {
        let yaml = format!("name: {name}\ntopics: {{{name}: , {other}: {{external: true}}}}");
        let sql = format!(
            "CREATE SOURCE {name} (id INT); CREATE SOURCE {name}_in (id INT) WITH (topic = '{other}'); {rest}"
        );
        std::fs::write(dir.path().join("pipeline.yaml"), yaml).unwrap();
        std::fs::write(dir.path().join("a.sql"), sql).unwrap();
        pipeline(&node, dir.path(), "apply")
    };
    let insert = |name| format!("INSERT INTO {name} SELECT id FROM {name}_in;");
    let sink = |name| {
        format!(
            "CREATE SINK {name}_out FROM {name} WITH (connector = 'sqlite', path = 'a.db', table = 't');"
        )
    };
    check(apply("c", "d", &sink("c")), 0, "is applied");
    check(
        apply("d", "c", &sink("d")),
        1,
        "nothing was changed, because sink c_out of pipeline c writes",
    );
    check(apply("d", "c", &insert("d")), 0, "is applied");
    check(apply("c", "d", &insert("c")), 1, "would go round forever");
}

#[test]
fn a_view_in_avro_can_change_its_types() {
    let (dir, node) = shop();
    std::fs::write(
        dir.path().join("pipeline.yaml"),
        "name: avro\ntopics: {t: {}}",
    )
    .unwrap();
    let query = |text: &str| node.run_with(&["sql", "--wait"], text);
    let apply = |column: &str| {
        let sql = format!(
            "CREATE SOURCE t (id INT); CREATE MATERIALIZED VIEW v WITH (format = 'avro') AS SELECT {column} AS c FROM t"
        );
        std::fs::write(dir.path().join("v.sql"), sql).unwrap();
        pipeline(&node, dir.path(), "apply")
    };
    check(apply("id"), 0, "create view v");
    check(query("INSERT INTO t VALUES (7); SELECT c FROM v"), 0, "7");
    for (column, row) in [("-id", "-7"), ("id > 0", "true")] {
        assert_eq!(apply(column).out, "change view v\n");
        check(query("SELECT c FROM v"), 0, row);
    }
    // This version has no rows, so the old one stays, and so does its schema.
    check(apply("1 / (id - 7)"), 1, "has no rows");
    // The switch would have to delete this subject.
    let freeze = r#"PUT /mode/v-value {"mode":"READONLY"}"#;
    assert!(request(node.url("registry").unwrap(), freeze, JSON).ends_with(" 200"));
    std::thread::scope(|scope| {
        let applied = scope.spawn(|| apply("'text'"));
        await_jobs(&node, "read-only");
        check(query("CANCEL v"), 0, "");
        assert_eq!(applied.join().unwrap().code, Some(1));
    });
    let reader = "CREATE SOURCE r WITH (topic = 'v', format = 'avro'); SELECT c FROM r";
    check(query(reader), 0, "true");
}

/// No version deletes `total`, which the sink would refuse without `refill`.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_serves_while_all_around_it_changes() {
    const FUNCTION: &str = "CREATE FUNCTION f(x BIGINT) RETURNS BIGINT LANGUAGE HTTP WITH (url = 'http://127.0.0.1:1/f');";
    let (dir, node) = shop();
    // Views as `name=column from`, other statements, options of the sink, some steps, and the total.
    for (views, others, sink, steps, total) in [
        ("a=id t,total=id a", "", "", "create view total", "1"),
        (
            "a=id+1 t,total=id a",
            FUNCTION,
            "",
            "create function f()\nchange view a",
            "2",
        ),
        (
            "a=id+2 t,m=id*2 a,total=id m",
            "",
            "",
            "change view a\ncreate view m\nchange view total",
            "6",
        ),
        (
            "a=id+3 t,total=id a",
            "",
            "",
            "change sink live\ndelete view m\ndelete topic m",
            "4",
        ),
        (
            "a=id+4 t,total=id a",
            "",
            ", commit.interval.ms: 5",
            "change view total\ncreate sink live",
            "5",
        ),
        ("a=id+4 t,z=id+5 t,total=id a", "", "", "create view z", "5"),
        (
            "z=id+6 t,a=id z,total=id a",
            "",
            "",
            "change view z\nchange view a",
            "7",
        ),
    ] {
        let yaml = format!(
            "name: sums\ntopics: {{t: }}\nsinks: {{live: {{from: total, connector: sqlite, path: live.db{sink}}}}}"
        );
        let views = views.split(',').map(|view| {
            let [name, id, from] = view.split(['=', ' ']).collect::<Vec<_>>().try_into().unwrap();
            format!("CREATE MATERIALIZED VIEW {name} AS SELECT k, max({id}) AS id FROM {from} GROUP BY k;")
        });
        let sql = format!(
            "CREATE SOURCE t (k INT, id BIGINT); {others} {}",
            views.collect::<String>()
        );
        std::fs::write(dir.path().join("pipeline.yaml"), yaml).unwrap();
        std::fs::write(dir.path().join("a.sql"), sql).unwrap();
        let done = pipeline(&node, dir.path(), "apply --allow-data-loss");
        assert!(!done.out.contains("delete view total"), "{done:?}");
        check(done, 0, steps);
        if total == "1" {
            node.run_with(&["produce", "t"], "{\"k\":1,\"id\":1}\n");
        }
        await_rows(dir.path(), total);
        check(pipeline(&node, dir.path(), "plan --check"), 0, "no changes");
    }
}

/// Each version changes the inputs of `total`. Its sink only gets the difference, so it needs neither `refill` nor consent.
#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_serves_while_it_gains_loses_and_changes_inputs() {
    let (dir, node) = shop();
    let apply = |topics: &str, sql: &str, steps: &str, total: &str| {
        let yaml = format!(
            "name: sums\ntopics: {{t: , {topics}}}\nsinks: {{live: {{from: total, connector: sqlite, path: live.db}}}}"
        );
        std::fs::write(dir.path().join("pipeline.yaml"), yaml).unwrap();
        std::fs::write(dir.path().join("a.sql"), sql).unwrap();
        let done = pipeline(&node, dir.path(), "apply");
        assert!(!done.out.contains("delete view total"), "{done:?}");
        check(done, 0, steps);
        if total == "1" {
            node.run_with(&["produce", "t"], "{\"id\":1,\"n\":7}\n");
        }
        await_rows(dir.path(), total);
    };
    let view = |name: &str, query: &str| format!("CREATE MATERIALIZED VIEW {name} AS {query};");
    let total = |sum: &str, from: &str| {
        view(
            "total",
            &format!("SELECT 'all' AS k, sum({sum}) AS id FROM {from} GROUP BY 1"),
        )
    };
    let t = "CREATE TABLE t (id BIGINT PRIMARY KEY);";
    let sql = [t, &total("id", "t")].concat();
    apply("", &sql, "create view total", "1");
    let u = "CREATE TABLE u (id BIGINT PRIMARY KEY);";
    let sql = [t, u, &total("t.id + 1", "t LEFT JOIN u USING (id)")].concat();
    apply("u: ", &sql, "create table u\nchange view total", "2");
    let both = |one: &str, other: &str| {
        let (a, b) = (
            format!("SELECT id, {one} AS x FROM t"),
            format!("SELECT id, {other} AS y FROM t"),
        );
        [
            t,
            &view("a", &a),
            &view("b", &b),
            &total("x + y", "a JOIN b USING (id)"),
        ]
        .concat()
    };
    apply(
        "",
        &both("id + 1", "id"),
        "change sink live\ndelete table u\ndelete topic u",
        "3",
    );
    apply(
        "",
        &both("id + 2", "id + 1"),
        "change view a\nchange view b",
        "5",
    );
    let wider = both("id + 2", "id + 1").replace("KEY)", "KEY, n BIGINT)");
    std::fs::write(dir.path().join("a.sql"), wider).unwrap();
    check(pipeline(&node, dir.path(), "plan"), 0, "change table t\n");
}

/// To others, a frozen apply looks like a killed one.
#[test]
fn a_frozen_apply_is_overtaken_and_runs_no_further_step() {
    let (dir, node) = shop();
    std::fs::write(
        dir.path().join("pipeline.yaml"),
        "name: shop\nsql: []\ntopics: {z: {}}",
    )
    .unwrap();
    let run = |arguments| pipeline(&node, dir.path(), arguments);
    let frozen = disturbed_apply(node.address.clone(), || {
        check(run("status"), 1, "hasn't finished");
        check(run("apply"), 0, "delete topic a\ncreate topic z\n");
    });
    let error = frozen.to_string();
    assert!(
        error.contains("\"create topic b\": another apply has taken over"),
        "{error}"
    );
    check(run("plan --check"), 0, "no changes");
    assert_eq!(node.run("topic describe b").code, Some(1));
}

#[test]
fn a_lost_node_stops_an_apply_with_its_progress() {
    let (_dir, node) = shop();
    let error = disturbed_apply(node.address.clone(), || node.kill());
    assert!(
        error.to_string().starts_with("stopped after 1 of 3 steps"),
        "{error}"
    );
    assert!(
        matches!(&error, DeployError::Stopped { cause, .. } if matches!(**cause, DeployError::Cluster(_))),
        "{error:?}"
    );
}
