//! What a user with few rights can't reach through SQL, pipelines and `redrive`.

use std::path::Path;
use std::process::Command;

use crate::connect::until;
use crate::node::run;
use crate::psql::Client;
use crate::secured::{PASSWORD, Secured, fails, succeeded};

/// A node with the topic `orders`, which `ann` may read. She has all rights on the names that start with `ann_`.
fn scene(dir: &Path) -> Secured {
    let mut secured = Secured::start(dir, &[]);
    drop(secured.node.listen());
    secured.add_user("ann");
    produce(&secured, "orders", "{\"id\":1}");
    admin(&secured, "CREATE SOURCE orders (id BIGINT)");
    secured.must("acl allow ann read orders");
    for prefix in ["ann_", "dlq.ann_", "late.ann_"] {
        secured.must(&format!("acl allow ann all {prefix} --prefix"));
    }
    secured
}

fn produce(secured: &Secured, topic: &str, line: &str) {
    succeeded(run(secured.admin(&format!("produce {topic}")), line));
}

fn records(secured: &Secured, topic: &str) -> String {
    let consume = format!("consume {topic} --from-beginning --until-end");
    run(secured.admin(&consume), "").out
}

fn admin(secured: &Secured, statements: &str) -> String {
    succeeded(run(secured.admin("sql --wait"), statements)).out
}

fn ann(secured: &Secured, statements: &str) -> Command {
    let file = secured.dir.join("admin.properties");
    let options = format!("sql --wait --command-config {}", file.display());
    let mut command = secured.user("ann", &options);
    command.args(["-e", statements]);
    command
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_rename_touches_only_the_topics_of_its_user() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let must = |statements: &str| succeeded(run(ann(&secured, statements), "")).out;
    secured.must("acl allow ann create cluster");
    for topic in ["late.payroll", "dlq.billing"] {
        produce(&secured, topic, "secret");
    }
    must(
        "CREATE MATERIALIZED VIEW payroll WITH (topic = 'ann_t', errors.deadletterqueue.topic.name = 'ann_d') AS SELECT id FROM orders;
         ALTER MATERIALIZED VIEW payroll RENAME TO ann_x",
    );
    assert_eq!(records(&secured, "late.ann_x"), "");

    secured.must("acl allow ann write dlq.billing");
    must("CREATE MATERIALIZED VIEW billing WITH (topic = 'ann_b') AS SELECT id FROM orders");
    let rename = "ALTER MATERIALIZED VIEW billing RENAME TO ann_y; SELECT * FROM ann_y";
    for right in ["READ", "DELETE"] {
        let lacked = format!("{right} on topic dlq.billing");
        fails(ann(&secured, rename), 1, &[&lacked]);
        assert_eq!(records(&secured, "dlq.billing"), "secret\n");
        secured.must(&format!(
            "acl allow ann {} dlq.billing",
            right.to_lowercase()
        ));
    }
    assert_eq!(must(rename), "1\n");
    assert_eq!(records(&secured, "dlq.ann_y"), "secret\n");
    assert_eq!(records(&secured, "late.payroll"), "secret\n");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_widening_deletes_nothing_that_the_owner_may_not_delete() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    produce(&secured, "ann_in", "{\"n\":1}");
    produce(&secured, "dlq.billing", "secret");
    secured.must("acl allow ann create cluster");
    secured.must("acl allow ann write dlq.billing");
    let create =
        "CREATE MATERIALIZED VIEW billing WITH (topic = 'ann_b') AS SELECT max(n) AS n FROM ann_in";
    succeeded(run(ann(&secured, create), ""));
    produce(&secured, "ann_in", "{\"n\":1.5}");
    until("the wider column", || {
        run(ann(&secured, "SELECT n FROM billing"), "").out == "1.5\n"
    });
    assert_eq!(records(&secured, "dlq.billing"), "secret\n");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_user_replaces_and_widens_a_view_that_has_a_reader() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let must = |statements: &str| succeeded(run(ann(&secured, statements), "")).out;
    produce(&secured, "ann_in", "{\"n\":1}");
    // A group has the grants of the views that were running when it started, and needs those of later ones.
    must(
        "CREATE MATERIALIZED VIEW ann_count AS SELECT 'all' AS k, count(n) AS n FROM ann_in;
         CREATE MATERIALIZED VIEW ann_sum AS SELECT 'all' AS k, sum(n) AS n FROM ann_in;
         CREATE MATERIALIZED VIEW ann_top AS SELECT k, max(n) AS n FROM ann_sum GROUP BY k",
    );
    must(
        "CREATE OR REPLACE FORCE MATERIALIZED VIEW ann_sum AS SELECT 'all' AS k, sum(n * 10) AS n FROM ann_in",
    );
    assert_eq!(must("SELECT n FROM ann_top"), "10\n");
    produce(&secured, "ann_in", "{\"n\":0.25}");
    until("the wider column", || {
        run(ann(&secured, "SELECT n FROM ann_top"), "").out == "12.5\n"
    });
    let refused = run(secured.admin("sql"), "REBUILD ann_sum");
    let taken = Vec::from_iter(refused.err.lines().filter(|it| it.contains("its owner")));
    assert!(
        matches!(taken[..], [line] if line.contains("take ann_sum from its owner User:ann")),
        "{refused:?}"
    );
}

#[test]
fn a_topic_is_described_without_the_right_to_see_its_configuration() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let done = succeeded(run(secured.user("ann", "topic describe orders"), ""));
    assert!(done.err.contains("needs DESCRIBE_CONFIGS"), "{done:?}");
    assert_eq!(done.lines().len(), 1, "{done:?}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_drop_removes_nothing_unless_its_user_may_remove_everything() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let must = |statements: &str| succeeded(run(ann(&secured, statements), "")).out;
    must("CREATE MATERIALIZED VIEW ann_v AS SELECT id FROM orders");
    for (reader, refusal) in [
        ("ann_other", "only its owner or an admin may drop ann_other"),
        ("hidden", "a job that you may not see uses ann_v"),
    ] {
        let create = |name| format!("CREATE MATERIALIZED VIEW {name} AS SELECT id FROM ann_v");
        admin(&secured, &create(reader));
        // Her own reader is the first that CASCADE would remove.
        must(&create("ann_w"));
        let before = admin(&secured, "SHOW TABLES");
        let cascade = ann(&secured, "DROP MATERIALIZED VIEW ann_v CASCADE");
        fails(cascade, 1, &[refusal]);
        assert_eq!(admin(&secured, "SHOW TABLES"), before);
        must("DROP MATERIALIZED VIEW ann_w");
        let plain = ann(&secured, "DROP MATERIALIZED VIEW ann_v");
        fails(plain, 1, &["uses ann_v"]);
        admin(&secured, &format!("DROP MATERIALIZED VIEW {reader}"));
    }
    must("DROP MATERIALIZED VIEW ann_v");
    assert_eq!(records(&secured, "ann_v"), "{\"id\":1}\n");
}

#[test]
fn a_commit_needs_only_the_right_to_write() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let mut client = Client::open(&secured.node, b"\0\x03\0\0user\0ann\0\0");
    assert_eq!(client.responses(b'R'), "R");
    client.send(b"p", format!("{PASSWORD}\0").as_bytes());
    assert!(client.responses(b'Z').ends_with("ZI"));
    secured.must("acl allow ann write orders");
    for (id, meanwhile, is_committed) in [
        (2, "acl deny ann read orders", true),
        (3, "acl deny ann write orders", false),
    ] {
        let insert = format!("BEGIN; INSERT INTO orders VALUES ({id})\0");
        client.send(b"Q", insert.as_bytes());
        assert_eq!(client.responses(b'Z'), "C C ZT", "{}", client.error);
        secured.must(meanwhile);
        client.send(b"Q", b"COMMIT\0");
        let expected = if is_committed { "C ZI" } else { "E42501 ZI" };
        assert_eq!(client.responses(b'Z'), expected, "{}", client.error);
    }
    assert_eq!(records(&secured, "orders"), "{\"id\":1}\n{\"id\":2}\n");
}

#[test]
fn a_copy_writes_only_with_the_right_to_write() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let mut client = Client::open(&secured.node, b"\0\x03\0\0user\0ann\0\0");
    assert_eq!(client.responses(b'R'), "R");
    client.send(b"p", format!("{PASSWORD}\0").as_bytes());
    assert!(client.responses(b'Z').ends_with("ZI"));
    let begin = b"COPY orders FROM STDIN\0";
    client.send(b"Q", begin);
    assert_eq!(client.responses(b'Z'), "E42501 ZI");
    secured.must("acl allow ann write orders");
    for (row, meanwhile, expected) in [
        ("2\n", "acl deny ann read orders", "C ZI"),
        ("3\n", "acl deny ann write orders", "E42P01 ZI"),
    ] {
        client.send(b"Q", begin);
        assert_eq!(client.responses(b'G'), "G");
        client.send(b"d", row.as_bytes());
        secured.must(meanwhile);
        client.send(b"c", b"");
        assert_eq!(client.responses(b'Z'), expected, "{}", client.error);
    }
    assert_eq!(records(&secured, "orders"), "{\"id\":1}\n{\"id\":2}\n");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_pipeline_changes_nothing_if_its_user_lacks_a_right() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(&dir.path().join("data"));
    secured.add_user("dora --role admin");
    secured.must("acl deny dora delete cluster");
    let pipeline = |user: &str, arguments: &str, factor: i32| {
        let view = format!("CREATE MATERIALIZED VIEW v AS SELECT n * {factor} AS n FROM s");
        let statements = format!("CREATE SOURCE s (n BIGINT); {view}");
        std::fs::write(dir.path().join("a.sql"), statements).unwrap();
        std::fs::write(dir.path().join("pipeline.yaml"), "name: p\ntopics: {s: {}}").unwrap();
        let mut command = secured.user(user, &format!("pipeline {arguments}"));
        command.current_dir(dir.path());
        command
    };
    succeeded(run(pipeline("dora", "apply", 1), ""));
    produce(&secured, "s", "{\"n\":1}");
    for (user, acl, refusal) in [
        ("ann", "allow ann all v", "mainstem.pipelines"),
        ("dora", "deny dora delete v", "may not delete topic v"),
        ("dora", "deny dora all v", "topic v"),
    ] {
        secured.must(&format!("acl {acl}"));
        for arguments in ["apply --allow-data-loss", "delete p --yes --with-data"] {
            fails(pipeline(user, arguments, 2), 1, &[refusal]);
            let rows = admin(&secured, "SELECT n FROM v; SHOW CREATE v");
            assert!(rows.starts_with("1\n") && rows.contains("n * 1"), "{rows}");
        }
    }
}

#[test]
fn a_function_keeps_its_secrets_and_its_hidden_callers() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let must = |statements: &str| succeeded(run(ann(&secured, statements), "")).out;
    admin(
        &secured,
        "CREATE FUNCTION ask(a TEXT) RETURNS TEXT LANGUAGE HTTP WITH (url = 'http://127.0.0.1:1/token', api.key /* prod */ = 'hunter2')",
    );
    assert_eq!(
        must("SHOW FUNCTIONS"),
        "ask\tCREATE FUNCTION ask(a TEXT) RETURNS TEXT LANGUAGE HTTP\n"
    );
    let shown = admin(&secured, "SHOW FUNCTIONS");
    assert!(shown.contains("/* prod */ = '*******'"), "{shown}");

    must("CREATE FUNCTION twice(n BIGINT) RETURNS BIGINT RETURN n * 2");
    admin(
        &secured,
        "CREATE SOURCE secret (n BIGINT); CREATE VIEW doubled AS SELECT twice(n) FROM secret",
    );
    let refused = ann(&secured, "DROP FUNCTION twice");
    fails(refused, 1, &["something that you may not see calls twice"]);
}

#[test]
fn a_redrive_fails_if_it_cannot_see_the_views() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    secured.add_user("olga --role operator");
    produce(&secured, "orders", "broken");
    admin(
        &secured,
        "CREATE MATERIALIZED VIEW v AS SELECT id FROM orders",
    );
    let blind = secured.user("olga", "redrive v --yes");
    fails(blind, 1, &["can't tell", "only admins see views"]);
    let none = secured.must("redrive orders --yes");
    assert!(none.err.contains("only the DLQs of Mainstem"), "{none:?}");
}

#[test]
fn a_refused_view_keeps_the_rows_of_a_dropped_one() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    let create =
        |options| format!("CREATE MATERIALIZED VIEW ann_v {options} AS SELECT id FROM orders");
    let dropped = create("") + "; SELECT * FROM ann_v; DROP MATERIALIZED VIEW ann_v";
    succeeded(run(ann(&secured, &dropped), ""));
    secured.must("acl deny ann alter-configs ann_v");
    let refused = ann(&secured, &create("WITH (retention = '1 day')"));
    fails(refused, 1, &["on topic ann_v"]);
    assert_eq!(records(&secured, "ann_v"), "{\"id\":1}\n");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_reader_is_warned_of_a_hidden_job_without_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let secured = scene(dir.path());
    admin(
        &secured,
        "CREATE MATERIALIZED VIEW hidden AS SELECT id FROM orders;
         CREATE MATERIALIZED VIEW ann_total AS SELECT sum(id) AS n FROM hidden",
    );
    let warnings = || succeeded(run(ann(&secured, "SELECT * FROM ann_total"), "")).err;
    assert!(!warnings().contains("may be old"));
    admin(&secured, "PAUSE hidden");
    let said = warnings();
    assert!(
        said.contains("may be old") && !said.contains("hidden"),
        "{said}"
    );
}
