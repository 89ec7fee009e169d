//! Views and connectors that run for a user of a secured node.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::connect::until;
use crate::http_rights::{ask, start};
use crate::node::run;
use crate::secured::{Secured, fails, succeeded};

/// Runs SQL through the console, so that the user owns what it creates.
pub(crate) fn sql(secured: &Secured, user: &str, statements: &str) -> String {
    let options = format!(
        "sql --command-config {}/admin.properties",
        secured.dir.display()
    );
    succeeded(run(secured.user(user, &options), statements)).out
}

fn admin_sql(secured: &Secured, statements: &str) -> String {
    succeeded(run(secured.admin("sql"), statements)).out
}

fn put_connector(secured: &Secured, name: &str, options: &str) {
    let config = format!(r#"{{"value.converter":"StringConverter",{options}}}"#);
    let response = ask(
        secured,
        &format!("root connect PUT /connectors/{name}/config {config}"),
    );
    assert!(response.ends_with(" 201"), "{response}");
}

fn status(secured: &Secured, connector: &str) -> String {
    ask(
        secured,
        &format!("root connect GET /connectors/{connector}/tasks/0/status"),
    )
}

fn count(secured: &Secured, topic: &str) -> usize {
    let consume = format!("consume {topic} --from-beginning --until-end");
    run(secured.admin(&consume), "").lines().len()
}

fn is_throttled(secured: &Secured, quota: &str) -> bool {
    let page = ask(secured, "root metrics GET /metrics");
    let name = format!("mainstem_throttled_total{{quota=\"{quota}\"}} ");
    let value = page.lines().find_map(|line| line.strip_prefix(&name));
    value.unwrap() != "0"
}

/// A node with the operator `olga`, the admin `root`, and a source `orders` with one row.
fn scene(dir: &Path) -> Secured {
    let mut secured = start(dir, "info");
    drop(secured.node.listen());
    secured.add_user("olga --role operator");
    secured.add_user("root --role admin");
    succeeded(run(secured.admin("produce orders"), "{\"n\":1}\n"));
    admin_sql(&secured, "CREATE SOURCE orders (n BIGINT)");
    secured
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_owner_of_a_view_and_its_sink_needs_no_admin() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let options = format!(
        "sql --command-config {}/admin.properties",
        dir.path().display()
    );
    let refusal = |statement: &str| run(secured.user("olga", &options), statement).err;
    let file = dir.path().join("files/live.db");
    let sink = format!(
        "CREATE SINK s FROM v WITH (connector = 'sqlite', path = '{}')",
        file.display()
    );
    let change = "CREATE OR REPLACE CONFIRMED MATERIALIZED VIEW v AS SELECT -n AS m, count(*) AS c FROM orders GROUP BY 1";
    sql(
        &secured,
        "olga",
        "CREATE MATERIALIZED VIEW v AS SELECT n, count(*) AS c FROM orders GROUP BY n",
    );
    admin_sql(&secured, &sink);
    for statement in [&sink, change, "REBUILD s", "ALTER SINK s OWNER TO olga"] {
        assert!(refusal(statement).contains("admin"), "{statement}");
    }
    let typo = run(secured.admin("sql"), "ALTER SINK s OWNER TO ogla").err;
    assert!(typo.contains("s keeps its owner"), "{typo}");
    admin_sql(&secured, "ALTER SINK s OWNER TO olga");
    sql(&secured, "olga", change);
    let database = rusqlite::Connection::open(file).unwrap();
    let keys = || database.query_one("SELECT sum(m) FROM s", [], |row| row.get::<_, i64>(0));
    until("the new row", || keys() == Ok(-1));
    database.execute("UPDATE s SET c = 7", []).unwrap();
    sql(&secured, "olga", "REBUILD s");
    assert_eq!(
        database.query_one("SELECT c FROM s", [], |row| row.get(0)),
        Ok(1)
    );
    assert!(
        refusal(
            &sink
                .replace("live", "other")
                .replace("CREATE", "CREATE OR REPLACE")
        )
        .contains("admin")
    );
    sql(&secured, "olga", "DROP SINK s");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn work_has_the_quotas_and_the_rights_of_its_owner() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    sql(
        &secured,
        "olga",
        // The second view keeps the group running while the first one restarts.
        "CREATE MATERIALIZED VIEW wide AS SELECT n, repeat('x', 100000) AS x FROM orders WHERE n > 1;
         CREATE MATERIALIZED VIEW narrow AS SELECT n FROM wide;
         SELECT count(*) FROM narrow",
    );
    // The next row costs a quarter of an hour of this quota, but its transaction must not time out.
    secured.must("quota set user:olga producer_byte_rate=100");
    succeeded(run(secured.admin("produce orders"), "{\"n\":2}\n"));
    until("the row", || count(&secured, "wide") == 1);
    assert!(is_throttled(&secured, "producer_byte_rate"));
    succeeded(run(secured.admin("produce orders"), "{\"n\":3}\n"));

    secured.must("acl deny root create cluster");
    secured.must("acl deny root create new");
    secured.must("acl deny root write connect-offsets");
    for (topic, cause) in [
        ("new", "TOPIC_AUTHORIZATION_FAILED"),
        ("connect-offsets", "WRITE on topic connect-offsets"),
    ] {
        let route = format!(
            r#""connector.class":"file-source","file":"files/in.txt","topic":"orders","transforms":"t","transforms.t.type":"RegexRouter","transforms.t.regex":".+","transforms.t.replacement":"{topic}""#
        );
        put_connector(&secured, topic, &route);
        until(topic, || status(&secured, topic).contains("FAILED"));
        let status = status(&secured, topic);
        assert!(status.contains(cause), "{status}");
    }

    assert!(!is_throttled(&secured, "consumer_byte_rate"));
    secured.must("quota set user:root consumer_byte_rate=1000");
    let sink = r#""connector.class":"file-sink","file":"files/out.txt","topics":"wide""#;
    put_connector(&secured, "out", sink);
    until("the sink's quota", || {
        is_throttled(&secured, "consumer_byte_rate")
    });
    assert_eq!(count(&secured, "wide"), 1, "the view must still wait");
    secured.must("quota set user:olga producer_byte_rate=100MiB");
    sql(&secured, "olga", "RESTART wide");
    until("the next row", || count(&secured, "narrow") == 2);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_view_needs_no_rights_but_those_that_its_creation_checks() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    secured.add_user("ann");
    secured.must("topic create raw");
    admin_sql(
        &secured,
        "CREATE SOURCE raw (ts TIMESTAMP, WATERMARK FOR ts AS ts); CREATE MATERIALIZED VIEW clean AS SELECT ts FROM raw",
    );
    secured.must("acl allow ann read clean");
    for prefix in ["ann_", "dlq.ann_", "late.ann_"] {
        secured.must(&format!("acl allow ann write,create {prefix} --prefix"));
    }
    // The first view must add a partition to its result. The second one watches `raw` and the group of `clean`.
    sql(
        &secured,
        "ann",
        "CREATE MATERIALIZED VIEW ann_copy AS SELECT ts FROM clean;
         CREATE MATERIALIZED VIEW ann_minutes WITH (idle.timeout = '1 second') AS
           SELECT window_start, count(*) AS n FROM TUMBLE(clean, ts, INTERVAL '1' MINUTE) GROUP BY window_start",
    );
    secured.must("topic alter raw --partitions 2");
    let rows = "{\"ts\":\"2026-01-01T00:00:00Z\"}\n{\"ts\":\"2026-01-01T00:05:00Z\"}\n";
    succeeded(run(secured.admin("produce raw --partition 1"), rows));
    until("the copy", || count(&secured, "ann_copy") == 2);
    until("a window", || count(&secured, "ann_minutes") > 0);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_revoked_right_stops_only_one_view_of_a_large_group() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    // With these names, the grants for the state topics alone exceed a login.
    let names = Vec::from_iter((0..40).map(|at| format!("v{at:0199}")));
    let view = |name| {
        format!("CREATE MATERIALIZED VIEW {name} AS SELECT 'all' AS k, sum(n) AS n FROM orders;")
    };
    sql(
        &secured,
        "olga",
        &names.iter().map(view).collect::<String>(),
    );
    let await_sum = |sum: u64, names: &[String]| {
        let selects = names.iter().map(|name| format!("SELECT n FROM {name}"));
        let query = Vec::from_iter(selects).join(" UNION ALL ");
        let expected = format!("{sum}\n").repeat(names.len());
        until("the sums", || admin_sql(&secured, &query) == expected);
    };
    await_sum(1, &names);

    let right = format!("olga write {}", names[0]);
    secured.must(&format!("acl deny {right}"));
    succeeded(run(secured.admin("produce orders"), "{\"n\":2}\n"));
    await_sum(3, &names[1..]);
    until("the cause", || {
        admin_sql(&secured, "SHOW JOBS").contains("its owner has lost a right")
    });
    await_sum(1, &names[..1]);
}

/// It is killed on drop.
struct Worker(Child);

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn worker(mut command: Command, dir: &Path) -> Worker {
    command.current_dir(dir).stderr(Stdio::null());
    Worker(command.spawn().unwrap())
}

#[test]
fn a_redrive_has_the_quota_of_its_caller() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let broken = "x".repeat(200_000) + "\n";
    succeeded(run(secured.admin("produce orders"), &broken));
    let config = r#"{"connector.class":"file-sink","file":"files/out.txt","topics":"orders","value.converter":"JsonConverter","value.converter.schemas.enable":"false","errors.tolerance":"all","errors.deadletterqueue.topic.name":"letters"}"#;
    let created = ask(
        &secured,
        &format!("root connect PUT /connectors/out/config {config}"),
    );
    assert!(created.ends_with(" 201"), "{created}");
    until("the letter", || count(&secured, "letters") == 1);

    // The letter costs a quarter of an hour of this quota, but its transaction must not time out.
    secured.must("quota set user:olga producer_byte_rate=200");
    let done = ask(&secured, "olga connect POST /connectors/out/redrive");
    assert_eq!(done, r#"{"records":1,"skipped":0} 200"#);
    assert!(is_throttled(&secured, "producer_byte_rate"));

    // The record fails again. Her next redrive stores its progress, and learns from the response that it must wait.
    until("the next letter", || count(&secured, "letters") == 2);
    let entries = count(&secured, "connect-offsets");
    let _waiting = worker(
        secured.user("olga", "connector redrive out --yes"),
        dir.path(),
    );
    until("its progress", || {
        count(&secured, "connect-offsets") > entries
    });
    assert_eq!(count(&secured, "orders"), 3);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_worker_beside_the_node_runs_only_work_without_an_owner() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let denied = secured.user("olga", "worker --with-parent");
    fails(denied, 1, &["mainstem.definitions", "as an admin"]);
    let views = |names: [&str; 4]| {
        names
            .map(|name| format!("CREATE MATERIALIZED VIEW {name} AS SELECT n FROM orders;"))
            .concat()
    };
    sql(&secured, "olga", &views(["own1", "own2", "own3", "own4"]));
    admin_sql(&secured, &views(["any1", "any2", "any3", "any4"]));
    let command = secured.admin("worker --name helper --with-parent --connect 127.0.0.1:0");
    let _worker = worker(command, dir.path());
    let mut jobs = String::new();
    until("the worker's share", || {
        jobs = admin_sql(&secured, "SHOW JOBS");
        jobs.contains("helper") && jobs.matches("running").count() == 8
    });
    let mut helped = jobs.lines().filter(|line| line.contains("helper"));
    assert!(helped.all(|line| line.starts_with("any")), "{jobs}");

    let node = secured.node.url("connect").unwrap().replace("https://", "");
    for name in ["a", "b", "c", "d"] {
        let sink =
            format!(r#""connector.class":"file-sink","file":"files/{name}.txt","topics":"orders""#);
        put_connector(&secured, name, &sink);
    }
    until("both workers of Connect", || {
        let group = run(secured.admin("group describe mainstem-connect"), "");
        (group.out + &group.err).contains("2 members")
    });
    succeeded(run(secured.admin("produce orders"), "{\"n\":2}\n"));
    for name in ["a", "b", "c", "d"] {
        let file = dir.path().join(format!("files/{name}.txt"));
        until(name, || {
            let status = status(&secured, name);
            let copied = std::fs::read_to_string(&file).unwrap_or_default();
            status.contains("RUNNING") && status.contains(&node) && copied.contains('2')
        });
    }
    for view in [
        "own1", "own2", "own3", "own4", "any1", "any2", "any3", "any4",
    ] {
        until(view, || count(&secured, view) == 2);
    }
}
