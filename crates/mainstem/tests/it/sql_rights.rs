//! What a user with few rights can't reach through SQL and `redrive`.

use std::path::Path;
use std::process::Command;

use crate::connect::until;
use crate::node::run;
use crate::secured::{Secured, fails, succeeded};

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
