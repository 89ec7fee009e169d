//! Two sites with a past: what was built on the records follows them.

use std::path::Path;

use serde_json::Value;

use crate::cluster::Nodes;
use crate::connect::until;
use crate::mirror::{live_sink, offsets, produce, reaches, refused, sites, sql};
use crate::node::Node;
use crate::recovery::{TOTAL, await_total, expire, offload, start_tiered, with_client};
use crate::secured::succeeded;

/// A field of the first row that a command prints.
fn field(node: &Node, command: &str, name: &str) -> Value {
    let done = node.run(&format!("{command} --json"));
    let row = done.out.lines().next().map(serde_json::from_str::<Value>);
    row.map_or(Value::Null, |it| it.unwrap()[name].clone())
}

fn committed(node: &Node, group: &str) -> Value {
    field(node, &format!("group describe {group}"), "committed")
}

fn await_rows(node: &Node, rows: &str) {
    until(rows, || {
        offsets(node, "orders") == format!("_offset,n\n{rows}")
    });
}

fn await_current(node: &Node) {
    until("a current mirror", || {
        field(node, "mirror status", "state") == "current"
    });
}

/// Repeats the command while the mirror searches where the sites have parted.
fn resync(node: &Node, saved: &Path) {
    let command = format!("mirror resync back --yes --save-to {}", saved.display());
    until("the resync", || {
        let done = node.run(&command);
        let is_done = done.code == Some(0);
        assert!(is_done || done.err.contains("still comparing"), "{done:?}");
        is_done
    });
}

/// The records of a topic that a command has saved.
fn saved_orders(saved: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(saved.join("orders.jsonl")).unwrap();
    let rows = text.lines().map(serde_json::from_str::<Value>);
    Vec::from_iter(rows.map(|it| it.unwrap()["value"].as_str().unwrap().to_owned()))
}

/// Site A returns after a failover, with a record that B lacks.
fn check_resync(mut nodes: Vec<Node>, dir: &Path) {
    let (a, b) = (&nodes[0], Node::start(&dir.join("b")));
    let identity = |node: &Node| {
        let all = with_client(node, async |it| it.topics().await.unwrap());
        let id = all.into_iter().find(|it| it.name == "orders").unwrap().id;
        let own = node.must("config get min.insync.replicas --topic orders --json");
        (id, own.out, committed(node, "readers"))
    };
    a.must("topic create orders --partitions 1 -o min.insync.replicas=1");
    succeeded(produce(a, "orders", &[1]));
    a.must("group reset readers --topic orders --to-offset 1 --yes");
    let before = identity(a);
    b.must(&format!("mirror create old --from {}", a.address));
    until("the group", || committed(&b, "readers") == 1);
    b.must("mirror pause old");
    reaches(&b, "old", "orders", "paused");
    succeeded(produce(a, "orders", &[2]));
    b.must("mirror failover old --gap 100 --yes");
    succeeded(produce(&b, "orders", &[3]));

    let reverse = format!("mirror reverse back --from {} --yes", b.address);
    refused(&a.run(&reverse), "is stopped");
    resync(a, &dir.join("saved"));
    await_rows(a, "0,1\n101,3\n");
    assert_eq!(saved_orders(&dir.join("saved")), [r#"{"n":2}"#]);
    assert_eq!(identity(a), before);
    b.must("mirror delete old");
    if nodes.len() > 1 {
        // The followers must have dropped the record too.
        until("the followers", || {
            field(a, "topic describe orders", "isr")
                .as_array()
                .map(Vec::len)
                == Some(3)
        });
        let leader = field(a, "topic describe orders", "leader").as_u64();
        let at = usize::try_from(leader.unwrap()).unwrap() - 1;
        nodes.remove(at).terminate();
    }
    let a = &nodes[0];
    a.must("mirror promote back --quiet-period 100ms");
    b.must(&format!("mirror reverse old --from {} --yes", a.address));
    succeeded(produce(a, "orders", &[4]));
    for site in [a, &b] {
        await_rows(site, "0,1\n101,3\n103,4\n");
    }
}

#[test]
fn a_resync_saves_and_cuts_only_the_tail() {
    let dir = tempfile::tempdir().unwrap();
    check_resync(vec![Node::start(&dir.path().join("a"))], dir.path());
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_resync_cuts_the_tail_of_every_replica() {
    let cluster = Nodes::new();
    check_resync(cluster.start_all(), cluster.dir.path());
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_revocation_follows_after_each_turn_of_the_sites() {
    let dir = tempfile::tempdir().unwrap();
    let acls = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS",
    ];
    let [a, b] = ["a", "b"].map(|it| Node::start_with(&dir.path().join(it), "127.0.0.1:0", &acls));
    let users = ["ann", "bob", "cyd"];
    let allowed = |node: &Node| {
        let check = |user| node.run(&format!("acl check {user} read topic:orders"));
        users.map(|user| check(user).code == Some(0))
    };
    a.must("topic create orders");
    for user in users {
        a.must(&format!("acl allow {user} read topic:orders"));
    }
    b.must(&format!("mirror create old --from {}", a.address));
    until("the ACLs", || allowed(&b) == [true; 3]);
    for ((old, new), (link, next), revoked, left) in [
        ((&a, &b), ("old", "back"), "ann", [false, true, true]),
        ((&b, &a), ("back", "old"), "bob", [false, false, true]),
    ] {
        new.must(&format!("mirror promote {link} --quiet-period 100ms"));
        old.must(&format!(
            "mirror reverse {next} --from {} --yes",
            new.address
        ));
        new.must(&format!("mirror delete {link}"));
        new.must(&format!("acl delete {revoked} read topic:orders --yes"));
        until("the revocation", || allowed(old) == left);
        assert_eq!(allowed(new), left);
    }
}

#[test]
fn a_split_shows_although_only_the_bucket_has_the_records() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b) = (
        start_tiered(dir.path(), "a"),
        Node::start(&dir.path().join("b")),
    );
    succeeded(produce(&a, "orders", &[1]));
    b.must(&format!("mirror create old --from {}", a.address));
    b.must("mirror promote old --quiet-period 100ms");
    // B has a batch that starts at A's end.
    for (site, n) in [(&a, 2), (&a, 3), (&b, 4), (&b, 5)] {
        succeeded(produce(site, "orders", &[n]));
    }
    offload(&a, &dir.path().join("a"), 3);
    let reverse = format!("mirror reverse back --from {} --yes", b.address);
    refused(&a.run(&reverse), "is stopped");
    await_rows(&a, "0,1\n1,2\n2,3\n");
    resync(&a, &dir.path().join("saved"));
    await_rows(&a, "0,1\n2,4\n3,5\n");
    let saved = saved_orders(&dir.path().join("saved"));
    assert_eq!(saved, [r#"{"n":2}"#, r#"{"n":3}"#]);
    offload(&a, &dir.path().join("a"), 4);
    await_rows(&a, "0,1\n2,4\n3,5\n");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_offset_of_a_group_waits_for_the_output_that_lags() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    succeeded(produce(&a, "in", &[1, 2]));
    // At the mirror's rate, these take several of its rounds.
    let lines = format!("{}\n", "x".repeat(50_000)).repeat(300);
    succeeded(a.run_with(&["produce", "out"], &lines));
    a.must("group reset app --topic in --to-latest --yes");
    b.must(&format!("mirror create old --from {} --rate 1", a.address));
    until("the group", || committed(&b, "app") == 2);
    assert_eq!(field(&b, "topic describe out", "end"), 300);
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn only_the_dead_letters_of_a_job_stay_behind() {
    for is_early in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let [a, b] = sites(dir.path());
        let letters = |node: &Node, topic: &str| {
            let done = node.run(&format!("consume {topic} --until-end --committed"));
            done.lines().len()
        };
        let spoil = || {
            succeeded(a.run_with(&["produce", "orders"], "oops\n"));
            until("A's letter", || letters(&a, "dlq.total") == 1);
        };
        sql(&a, TOTAL);
        succeeded(produce(&a, "dlq.payments", &[1]));
        is_early.then(spoil);
        let create = format!("mirror create old --from {} --exclude total", a.address);
        b.must(&create);
        sql(&b, TOTAL);
        (!is_early).then(spoil);
        succeeded(produce(&a, "orders", &[5]));
        await_total(&b, 5);
        // The round that finds this topic has seen A's dead letters too.
        succeeded(produce(&a, "late.payments", &[1]));
        for topic in ["dlq.total", "dlq.payments", "late.payments"] {
            until(topic, || letters(&b, topic) == 1);
        }
        await_current(&b);
        assert!(!b.must("mirror status old").out.contains("dlq.total"));
    }
}

/// A's view and sink have read 1, 2 and 4, of which two have expired. B is its standby.
fn with_standby(dir: &Path) -> ([Node; 2], impl Fn() -> String) {
    let ([a, b], (sink, stored)) = (sites(dir), live_sink(dir));
    sql(&a, &format!("{TOTAL}; {sink}"));
    succeeded(produce(&a, "orders", &[1, 2, 4]));
    await_total(&a, 7);
    until("the sink", || stored() == "1,2,4");
    expire(&a, 2);
    b.must(&format!("mirror create old --from {} --standby", a.address));
    await_current(&b);
    ([a, b], stored)
}

#[test]
fn a_standby_continues_a_view_without_its_expired_input_and_the_old_site_returns() {
    let dir = tempfile::tempdir().unwrap();
    let ([a, b], stored) = with_standby(dir.path());
    let saved = dir.path().join("saved");
    // B gets this record and its result, usually after its recovery point.
    succeeded(produce(&a, "orders", &[8]));
    await_total(&b, 15);
    await_rows(&b, "2,4\n3,8\n");
    b.must("mirror pause old");
    reaches(&b, "old", "orders", "paused");
    succeeded(produce(&a, "orders", &[16]));
    await_total(&a, 31);
    until("the row that will be lost", || stored().ends_with("16"));
    let address = a.address.clone();
    a.kill();
    b.must("mirror failover old --yes --discard");
    succeeded(produce(&b, "orders", &[100]));
    await_total(&b, 115);
    until("the sink", || stored().ends_with("100"));
    assert_eq!(stored(), "1,2,4,8,16,100");

    let a = Node::start_at(&dir.path().join("a"), &address);
    let reverse = format!("mirror reverse back --from {} --standby --yes", b.address);
    refused(&a.run(&reverse), "is stopped");
    resync(&a, &saved);
    assert_eq!(saved_orders(&saved), [r#"{"n":16}"#]);
    b.must("mirror delete old");
    await_current(&a);
    b.kill();
    a.must("mirror failover back --yes --discard");
    succeeded(produce(&a, "orders", &[1000]));
    await_total(&a, 1115);
    until("the sink", || stored().ends_with("1000"));
    assert_eq!(stored(), "1,2,4,8,16,100,1000");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_drill_moves_the_jobs_to_the_standby_and_back() {
    let dir = tempfile::tempdir().unwrap();
    let ([a, b], stored) = with_standby(dir.path());
    for ((old, new), (link, next), (n, total)) in [
        ((&a, &b), ("old", "back"), (100, 107)),
        ((&b, &a), ("back", "old"), (2000, 2107)),
    ] {
        let from = &new.address;
        old.must(&format!(
            "mirror reverse {next} --from {from} --standby --yes"
        ));
        new.must(&format!("mirror promote {link} --quiet-period 100ms"));
        new.must(&format!("mirror delete {link}"));
        succeeded(produce(new, "orders", &[n]));
        await_total(new, total);
        await_total(old, total);
        until("the sink", || stored().ends_with(&n.to_string()));
        await_current(old);
    }
    assert_eq!(stored(), "1,2,4,100,2000");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_connector_with_an_empty_target_ignores_the_mirrored_offsets_of_its_group() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let create = |node: &Node, site: &str| {
        let folder = dir.path().join(format!("target-{site}"));
        std::fs::create_dir(&folder).unwrap();
        node.must(&format!(
            r#"connector create copy connector.class=io.confluent.connect.jdbc.JdbcSinkConnector
            topics=orders connection.url=jdbc:sqlite:{}/live.db table.name.format=live auto.create=true
            value.converter=org.apache.kafka.connect.json.JsonConverter
            value.converter.schema.content={{"type":"struct","fields":[{{"field":"n","type":"int64"}}]}}"#,
            folder.display()
        ));
        live_sink(&folder).1
    };
    succeeded(produce(&a, "orders", &[1, 2]));
    let on_a = create(&a, "a");
    b.must(&format!("mirror create old --from {}", a.address));
    until("the group", || committed(&b, "connect-copy") == 2);
    let on_b = create(&b, "b");
    succeeded(produce(&a, "orders", &[3]));
    for stored in [on_a, on_b] {
        until("the sink", || stored().ends_with('3'));
        assert_eq!(stored(), "1,2,3");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_standby_follows_views_that_are_dropped_and_created_again() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let view = |name: &str, factor: i32| {
        sql(
            &a,
            &format!(
                "CREATE MATERIALIZED VIEW {name} AS SELECT sum(n * {factor}) AS n FROM orders"
            ),
        );
    };
    succeeded(produce(&a, "orders", &[1, 2]));
    view("gone", 1);
    view("again", 1);
    b.must(&format!("mirror create old --from {} --standby", a.address));
    await_current(&b);
    sql(
        &a,
        "DROP MATERIALIZED VIEW gone; DROP MATERIALIZED VIEW again",
    );
    view("again", 10);
    until("the new view", || {
        let rows = b.run_with(&["sql", "--format=csv", "-e", "SELECT n FROM again"], "");
        rows.out == "n\n30\n"
    });
    await_current(&b);
    assert!(
        !b.must("mirror status old")
            .out
            .contains("mainstem.gone.state")
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_standby_refuses_the_steps_that_would_strand_its_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let [a, b] = sites(dir.path());
    let create =
        |name| format!("CREATE MATERIALIZED VIEW {name} AS SELECT sum(n) AS n FROM orders");
    succeeded(produce(&a, "orders", &[1]));
    sql(&a, &create("first"));
    b.must(&format!("mirror create old --from {} --standby", a.address));
    await_current(&b);
    let refusal = b.run_with(&["sql", "-e", &create("second")], "");
    assert!(refusal.err.contains("is a standby"), "{refusal:?}");
    assert!(!b.must("topic list").out.contains("second"));
    let refusal = b.run("mirror failover old --topics orders --yes");
    assert!(refusal.err.contains("take over together"), "{refusal:?}");
    b.must("mirror failover old --yes --discard");
    let reverse = format!("mirror reverse back --from {} --yes", b.address);
    refused(&a.run(&reverse), "add --standby");
}
