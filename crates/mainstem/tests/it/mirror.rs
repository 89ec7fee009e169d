//! Mirrors between two nodes. `cargo xtask connect mirror` has Apache Kafka as the source.

use std::path::Path;

use serde_json::Value;

use crate::connect::{JSON, request, until};
use crate::node::{Done, Node, run};
use crate::secured::{Secured, fails, succeeded};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"n","type":"long"}]}"#;

pub(crate) fn sites(dir: &Path) -> [Node; 2] {
    ["a", "b"].map(|name| Node::start_reserved(&dir.join(name)))
}

/// Starts site A again, which begins a new leader epoch.
fn restart(a: Node, dir: &Path) -> Node {
    let address = a.address.clone();
    a.terminate();
    Node::start_at(&dir.join("a"), &address)
}

pub(crate) fn produce(node: &Node, topic: &str, numbers: &[u32]) -> Done {
    let lines = String::from_iter(numbers.iter().map(|n| format!("{{\"n\":{n}}}\n")));
    node.run_with(&["produce", topic], &lines)
}

pub(crate) fn sql(node: &Node, text: &str) -> String {
    succeeded(node.run_with(&["sql", "--format=csv", "-e", text], "")).out
}

pub(crate) fn offsets(node: &Node, topic: &str) -> String {
    let text = format!("SELECT _offset, n FROM {topic} ORDER BY 1");
    node.run_with(&["sql", "--format=csv", "-e", &text], "").out
}

/// Waits for a topic's state, and returns its cause.
pub(crate) fn reaches(node: &Node, link: &str, topic: &str, state: &str) -> String {
    let mut detail = None;
    until(&format!("{topic} to be {state}"), || {
        let done = node.run(&format!("mirror status {link} --json"));
        let mut rows = done
            .out
            .lines()
            .map(|it| serde_json::from_str::<Value>(it).unwrap());
        detail = rows
            .find(|it| it["topic"] == topic && it["state"] == state)
            .map(|it| it["detail"].to_string());
        detail.is_some()
    });
    detail.unwrap()
}

/// The statement of a sink, and what its table has.
pub(crate) fn live_sink(dir: &Path) -> (String, impl Fn() -> String + use<>) {
    let database = dir.join("live.db");
    let sink = format!(
        "CREATE SINK live FROM orders WITH (connector = 'sqlite', path = '{}')",
        database.display()
    );
    let stored = move || {
        let query = |it: rusqlite::Connection| {
            it.query_row("SELECT group_concat(n) FROM live", [], |row| row.get(0))
        };
        rusqlite::Connection::open(&database)
            .and_then(query)
            .unwrap_or_default()
    };
    (sink, stored)
}

#[track_caller]
pub(crate) fn refused(done: &Done, words: &str) {
    assert!(done.code != Some(0) && done.err.contains(words), "{done:?}");
}

#[test]
fn views_and_sinks_go_on_after_a_promotion_and_the_way_leads_back() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let (sink, stored) = live_sink(dir.path());
    succeeded(produce(&a, "orders", &[1, 2]));
    sql(&a, &sink);
    until("the sink", || stored() == "1,2");
    sql(&a, "PAUSE live");
    a.must("group reset readers --topic orders --to-offset 1 --yes");

    refused(
        &b.run(&format!("mirror create old --from {}", b.address)),
        "this cluster itself",
    );
    assert!(
        b.must(&format!("mirror create old --from {} --dry-run", a.address))
            .out
            .contains("follows\ttopic\torders")
    );
    assert_eq!(b.must("mirror status").out, "");
    b.must(&format!("mirror create old --from {}", a.address));
    reaches(&b, "old", "orders", "current");
    refused(&produce(&b, "orders", &[9]), "read-only mirror");
    refused(
        &b.run_with(&["produce", "orders", "--replace"], "x\n"),
        "read-only mirror",
    );
    refused(&b.run("mirror delete old"), "still copies 1 topic");
    sql(
        &b,
        "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS s FROM orders",
    );
    succeeded(produce(&a, "orders", &[3]));
    assert_eq!(
        b.must("mirror promote old --quiet-period 100ms").out,
        "orders\t0\t3\t4\t\n"
    );
    assert!(
        b.must("group describe readers --json")
            .out
            .contains(r#""committed":1"#)
    );
    b.must("reconcile old");

    // The sink finds the position that it has stored on the other site.
    sql(&b, &sink);
    succeeded(produce(&b, "orders", &[4]));
    until("the sink", || stored() == "1,2,3,4");
    until("the view", || sql(&b, "SELECT s FROM total") == "s\n10\n");

    a.must(&format!(
        "mirror reverse back --from {} --topics orders --yes",
        b.address
    ));
    refused(&produce(&a, "orders", &[9]), "read-only mirror");
    b.must("mirror delete old");
    a.must("mirror promote back --quiet-period 100ms");
    b.must(&format!("mirror reverse old --from {} --yes", a.address));
    a.must("mirror delete back");
    succeeded(produce(&a, "orders", &[5]));
    until("the copy", || {
        offsets(&b, "orders") == "_offset,n\n0,1\n1,2\n2,3\n4,4\n6,5\n"
    });
}

#[test]
fn the_old_site_keeps_what_a_failover_has_lost_until_it_is_told_to_drop_it() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    succeeded(produce(&a, "orders", &[1]));
    b.must(&format!("mirror create old --from {}", a.address));
    reaches(&b, "old", "orders", "current");
    b.must("mirror pause old");
    reaches(&b, "old", "orders", "paused");
    refused(&b.run("mirror promote old"), "it is paused");
    succeeded(produce(&a, "orders", &[2]));
    b.must("mirror failover old --gap 100 --yes");
    b.must("mirror resume old");
    assert!(reaches(&b, "old", "orders", "split").contains("offset 1 of"));
    refused(&b.run("reconcile old"), "split");
    succeeded(produce(&b, "orders", &[3]));

    refused(
        &a.run(&format!("mirror reverse back --from {} --yes", b.address)),
        "is stopped",
    );
    assert_eq!(a.run("status").code, Some(1));
    assert_eq!(offsets(&a, "orders"), "_offset,n\n0,1\n1,2\n");
    a.must("mirror resync back --yes --discard");
    until("the new copy", || {
        offsets(&a, "orders") == "_offset,n\n0,1\n101,3\n"
    });
    reaches(&b, "old", "orders", "promoted");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_resync_deletes_a_copy_only_if_the_source_can_replace_it() {
    let dir = tempfile::tempdir().unwrap();
    let acls = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let a = Node::start_with(&dir.path().join("a"), "127.0.0.1:0", &acls);
    let b = Node::start(&dir.path().join("b"));
    succeeded(produce(&a, "orders", &[1, 2]));
    b.must(&format!("mirror create old --from {}", a.address));
    let has = |node: &Node, rows: &str| {
        until(rows, || {
            offsets(node, "orders") == format!("_offset,n\n{rows}")
        });
    };
    has(&b, "0,1\n1,2\n");
    // Without --yes, it stops at the question, or before it.
    let says = |node: &Node, words: &str| {
        until(words, || {
            node.run("mirror resync old --topics orders")
                .err
                .contains(words)
        });
    };
    let resync = "mirror resync old --topics orders --yes --discard";

    a.must("acl allow ANONYMOUS all topic:orders");
    a.must("acl deny ANONYMOUS read topic:orders");
    says(&b, "may be the only copy");
    refused(&b.run(resync), "may be the only copy");
    a.must("acl delete ANONYMOUS read topic:orders --yes");
    says(&b, "also records that only it has");

    // The source has lost a record that the copy has, and gets another one during the resync.
    succeeded(a.run_with(&["produce", "orders", "--replace"], "{\"n\":2}\n"));
    reaches(&b, "old", "orders", "stopped");
    has(&b, "0,1\n1,2\n");
    b.must(resync);
    b.kill();
    succeeded(produce(&a, "orders", &[3]));
    let b = Node::start(&dir.path().join("b"));
    has(&b, "0,2\n1,3\n");

    a.kill();
    says(&b, "may be the only copy");
    has(&b, "0,2\n1,3\n");
}

#[test]
fn a_sink_never_takes_back_the_position_of_the_other_site() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let (sink, stored) = live_sink(dir.path());
    let says = |node: &Node, words: &str| until(words, || sql(node, "SHOW JOBS").contains(words));
    succeeded(produce(&a, "orders", &[1]));
    b.must(&format!("mirror create old --from {}", a.address));
    reaches(&b, "old", "orders", "current");
    b.must("mirror pause old");
    reaches(&b, "old", "orders", "paused");
    succeeded(produce(&a, "orders", &[2]));
    sql(&a, &sink);
    until("the sink", || stored() == "1,2");
    sql(&a, "PAUSE live");
    b.run_with(&["sql", "-e", &sink], "");
    says(&b, "hasn't reached the stored position 2");

    b.must("mirror failover old --yes");
    succeeded(produce(&b, "orders", &[3]));
    until("the sink", || stored() == "1,2,3");
    a.run_with(&["sql", "-e", "RESUME live"], "");
    succeeded(produce(&a, "orders", &[9]));
    says(&a, "another site has taken over");
    succeeded(produce(&b, "orders", &[4]));
    until("the sink", || stored() == "1,2,3,4");
}

#[test]
fn a_sink_that_returns_after_a_restart_of_its_node_writes_no_row_twice() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let (sink, stored) = live_sink(dir.path());
    succeeded(produce(&a, "orders", &[1]));
    sql(&a, &sink);
    until("the sink", || stored() == "1");
    sql(&a, "PAUSE live");
    let a = restart(a, dir.path());
    b.must(&format!("mirror create old --from {}", a.address));
    reaches(&b, "old", "orders", "current");
    b.must("mirror promote old --quiet-period 100ms");
    sql(&b, &sink);
    succeeded(produce(&b, "orders", &[2]));
    until("the sink", || stored() == "1,2");
    sql(&b, "PAUSE live");

    a.must(&format!(
        "mirror reverse back --from {} --topics orders --yes",
        b.address
    ));
    b.must("mirror delete old");
    a.must("mirror promote back --quiet-period 100ms");
    sql(&a, "RESUME live");
    succeeded(produce(&a, "orders", &[3]));
    until("the sink", || stored().ends_with('3'));
    assert_eq!(stored(), "1,2,3");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_sink_that_starts_again_on_the_old_site_leaves_the_position_alone() {
    for is_reversed in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let [a, b] = sites(dir.path());
        let (sink, stored) = live_sink(dir.path());
        succeeded(produce(&a, "orders", &[1]));
        sql(&a, &sink);
        until("the sink", || stored() == "1");
        b.must(&format!("mirror create old --from {}", a.address));
        reaches(&b, "old", "orders", "current");
        b.must("mirror promote old --quiet-period 100ms");
        sql(&b, &sink);
        succeeded(produce(&b, "orders", &[2]));
        until("the sink", || stored() == "1,2");
        sql(&b, "PAUSE live");

        let a = restart(a, dir.path());
        until("the warning", || {
            let jobs = a.run_with(&["sql", "--format=csv", "-e", "SHOW JOBS"], "");
            jobs.out.contains("has lost offsets")
        });
        if is_reversed {
            a.must(&format!(
                "mirror reverse back --from {} --topics orders --yes",
                b.address
            ));
        } else {
            sql(&a, "PAUSE live");
            sql(&b, "RESUME live");
        }
        succeeded(produce(&b, "orders", &[3]));
        until("the sink", || stored().ends_with('3'));
        assert_eq!(stored(), "1,2,3", "{is_reversed}");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_promotion_waits_for_a_group_that_would_read_records_again() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    succeeded(produce(&a, "orders", &[1, 2, 3]));
    refused(
        &b.run(&format!(
            "mirror create old --from {} --topics orders,more",
            a.address
        )),
        "no topic of the source matches",
    );
    assert_eq!(b.run("reconcile old").code, Some(3));
    a.must("group reset readers --topic orders --to-offset 1 --yes");
    b.must("mirror alter old --topics orders");
    until("the group", || {
        b.run("group describe readers --json")
            .out
            .contains(r#""committed":1"#)
    });
    b.must("consume orders --group readers --max 1");
    a.must("group reset readers --topic orders --to-offset 3 --yes");
    refused(
        &b.run("mirror promote old --quiet-period 100ms --within 5s"),
        "would read records again",
    );
    b.must("group delete readers --yes");
    b.must("mirror promote old --quiet-period 100ms");
    assert!(
        b.must("group describe readers --json")
            .out
            .contains(r#""committed":3"#)
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn schemas_keep_their_ids_and_a_taken_one_pauses_the_link() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let register = |node: &Node, subject: &str, name: &str, text: &str, more: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        node.must(&format!(
            "schema register {subject} {} {more} --json",
            dir.path().join(name).display()
        ))
        .out
    };
    register(
        &a,
        "z-money",
        "money.proto",
        "syntax = \"proto3\"; message Money { int64 cents = 1; }",
        "",
    );
    let refund =
        "syntax = \"proto3\"; import \"money.proto\"; message Refund { Money amount = 1; }";
    register(
        &a,
        "refunds-value",
        "refund.proto",
        refund,
        "--reference money.proto=z-money:1",
    );
    register(&a, "gone", "gone.avsc", "\"string\"", "");
    a.must("schema delete gone --yes");
    a.must("topic create orders --partitions 1");
    let create = |node: &Node| {
        node.run(&format!(
            "mirror create old --from {} --from-registry {}",
            a.address,
            a.url("registry").unwrap()
        ))
    };
    succeeded(create(&b));
    assert_eq!(b.must("schema list").out, a.must("schema list").out);
    assert!(register(&b, "own", "own.avsc", "\"long\"", "").contains("1000001"));

    // The record must wait for its schema, which the next round brings.
    register(&a, "orders-value", "order.avsc", ORDER, "");
    succeeded(a.run_with(&["produce", "orders", "--schema"], "{\"n\":7}\n"));
    until("the record", || {
        b.run("reconcile old").out.starts_with("orders\t0\t0\t1\t")
    });
    assert_eq!(offsets(&b, "orders"), "_offset,n\n0,7\n");

    // Each turn of the sites gives the mirror ids that the other site never uses, also under the same name.
    let back = format!(
        "mirror reverse old --from {} --from-registry {} --yes",
        b.address,
        b.url("registry").unwrap()
    );
    b.must("mirror promote old --quiet-period 100ms");
    a.must(&back);
    b.must("mirror delete old");
    a.must("mirror promote old --quiet-period 100ms");
    b.must(&format!(
        "mirror reverse old --from {} --from-registry {} --yes",
        a.address,
        a.url("registry").unwrap()
    ));
    assert!(register(&a, "on-a", "a.avsc", "\"int\"", "").contains("2000001"));
    assert!(register(&b, "on-b", "b.avsc", "\"float\"", "").contains("3000001"));

    let c = Node::start(&dir.path().join("c"));
    register(&c, "own", "own.avsc", "\"long\"", "");
    refused(&create(&c), "can't get the id 1");
    refused(&c.run("topic describe orders"), "orders");
}

#[test]
fn a_compatibility_level_follows_without_a_new_version() {
    let dir = tempfile::tempdir().unwrap();
    let ([a, b], file) = (sites(dir.path()), dir.path().join("order.avsc"));
    let [from, to] = [&a, &b].map(|it| it.url("registry").unwrap());
    std::fs::write(&file, ORDER).unwrap();
    let register = format!("schema register orders-value {}", file.display());
    a.must(&register);
    a.must("topic create orders");
    b.must(&format!(
        "mirror create old --from {} --from-registry {from}",
        a.address
    ));
    a.must(&format!("{register} --compatibility FULL"));
    until("the level", || {
        request(to, "GET /config/orders-value", JSON).contains("FULL")
    });
}

#[test]
fn only_who_may_alter_the_cluster_gives_orders() {
    let dir = tempfile::tempdir().unwrap();
    let (source, secured) = (
        Node::start(&dir.path().join("a")),
        Secured::start(&dir.path().join("b"), &[]),
    );
    source.must("topic create orders");
    secured.must(&format!("mirror create old --from {}", source.address));
    secured.add_user("ann");
    for operation in ["describe", "describe-configs", "alter-configs"] {
        secured.must(&format!("acl allow ann {operation} cluster"));
    }
    fails(
        secured.user("ann", "mirror failover old --yes"),
        1,
        &["CLUSTER_AUTHORIZATION_FAILED"],
    );
    assert!(
        secured
            .must("mirror status old")
            .out
            .starts_with("orders\t")
    );
}

#[test]
fn copied_acls_leave_the_own_groups_closed() {
    let dir = tempfile::tempdir().unwrap();
    let acls = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ];
    let source = Node::start_with(&dir.path().join("a"), "127.0.0.1:0", &acls);
    source.must("topic create orders");
    for acl in ["read topic:orders", "all group:*", "all transactional-id:*"] {
        source.must(&format!("acl allow app {acl}"));
    }
    let here = Secured::start(&dir.path().join("b"), &[]);
    let create = format!("mirror create old --from {}", source.address);
    let planned = here.must(&format!("{create} --dry-run")).out;
    assert!(
        planned.contains("DENYs for this cluster's own groups"),
        "{planned}"
    );
    here.must(&create);
    let is_allowed =
        |what: &str| run(here.admin(&format!("acl check app {what}")), "").code == Some(0);
    until("the ACLs", || {
        is_allowed("read group:new") && is_allowed("write transactional-id:new")
    });
    for what in [
        "delete group:mainstem.totals",
        "read group:mainstem-jobs",
        "write transactional-id:mainstem.totals",
    ] {
        assert!(!is_allowed(what), "{what}");
    }
}
