//! Tests `mainstem user`, `acl` and `quota` on a secured node.

use crate::node::{Node, run};
use crate::secured::{Secured, fails, succeeded};

#[test]
fn a_user_is_created_changed_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    let name = "jö,rg=1;";
    let with = |password: &str, arguments: &str| {
        let mut command = secured.user(name, arguments);
        command.env("MAINSTEM_PASSWORD", password);
        command
    };
    let first = secured
        .must(&format!("user create {name} --role admin"))
        .out;
    fails(
        secured.admin(&format!("user create {name}")),
        1,
        &["exists already"],
    );
    let second = succeeded(run(with(&first, &format!("user password {name}")), "")).out;
    fails(with(&first, "cluster"), 3, &["failed"]);
    succeeded(run(with(&second, "topic create orders"), ""));

    secured.must(&format!("acl allow {name} --role viewer"));
    let listed = secured.must("user list").out;
    assert!(
        listed.starts_with("admin\tsuper user\t0\tSCRAM-SHA-256,SCRAM-SHA-512\n"),
        "{listed}"
    );
    assert!(listed.contains(&format!("{name}\tviewer\t")), "{listed}");
    fails(
        with(&second, "topic create more"),
        1,
        &["29]", "lacks the permission"],
    );
    fails(with(&second, "user create eve"), 1, &["31]"]);

    fails(secured.admin(&format!("user delete {name}")), 2, &["--yes"]);
    secured.must(&format!("user delete {name} --yes"));
    assert_eq!(secured.must("acl list").out, "");
    fails(with(&second, "cluster"), 3, &["failed"]);
    for name in ["*", "ANONYMOUS"] {
        let create = secured.admin(&format!("user create {name} --role admin"));
        fails(create, 1, &["stands for every"]);
    }
    fails(
        secured.admin("user password admn"),
        1,
        &["did you mean \"admin\"?"],
    );
    fails(
        secured.admin("user create eve --password-stdin"),
        2,
        &["empty"],
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn check_agrees_with_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("alice");
    secured.must("topic create eu.orders");
    let check = |change: &str, expected: &str| {
        secured.must(change);
        let done = run(
            secured.admin("acl check alice write eu.orders --host 127.0.0.1"),
            "",
        );
        let code = Some(i32::from(expected.starts_with("no")));
        assert_eq!((done.out.trim(), done.code), (expected, code), "{change}");
        let produced = run(secured.user("alice", "produce eu.orders"), "a\n");
        assert_eq!(produced.code, code, "{change}: {produced:?}");
    };
    check(
        "acl list",
        "no: the resource has no ACL, and allow.everyone.if.no.acl.found is false",
    );
    // A topic that the user may not see isn't missing.
    fails(
        secured.user("alice", "consume eu.orders"),
        1,
        &["29]", "lacks the permission"],
    );
    check("acl allow alice read eu.orders", "no: no ACL allows it");
    fails(
        secured.user("alice", "consume eu.orders --group g"),
        1,
        &["30]"],
    );
    check(
        "acl allow alice write eu.orders",
        "yes: ALLOW User:alice WRITE on topic eu.orders",
    );
    check(
        "acl deny * all eu. --prefix --host 10.0.0.0/8",
        "yes: ALLOW User:alice WRITE on topic eu.orders",
    );
    check(
        "acl deny alice write eu. --prefix",
        "no: DENY User:alice WRITE on topics that start with eu.",
    );
    check(
        "acl delete alice write eu. --prefix --dry-run",
        "no: DENY User:alice WRITE on topics that start with eu.",
    );
    check(
        "acl delete alice write eu. --prefix --yes",
        "yes: ALLOW User:alice WRITE on topic eu.orders",
    );
    assert_eq!(
        secured.must("acl list alice --on eu.orders").lines().len(),
        3
    );
    assert!(
        secured
            .must("acl check admin alter cluster")
            .out
            .contains("super.users")
    );
    secured.must("acl allow alice create cluster");
    assert!(
        secured
            .must("acl check alice create new")
            .out
            .contains("on the cluster")
    );
}

#[test]
fn acls_that_would_do_nothing_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (line, words) in [
        ("acl allow alice write group:g", "no meaning for a group"),
        ("acl deny alice read eu.*", "--prefix"),
        (
            "acl deny alice read t --host example.org",
            "host names never match",
        ),
        ("acl deny alice read", "<RESOURCE>"),
        ("acl allow alice read", "--role"),
    ] {
        let arguments: Vec<&str> = line.split_whitespace().collect();
        fails(node.command(&arguments), 2, &[words]);
    }
}

#[test]
fn the_first_acl_on_an_open_topic_warns() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &["allow.everyone.if.no.acl.found=true"]);
    secured.add_user("bob");
    secured.must("topic create orders");
    let reads = || run(secured.user("bob", "consume orders --until-end"), "").code == Some(0);
    let warns = |line| {
        secured
            .must(line)
            .err
            .contains("warning: because allow.everyone")
    };
    assert!(reads());
    assert!(warns("acl allow alice read orders"));
    assert!(!reads());
    assert!(!warns("acl allow carol read orders"));
    assert!(!warns("acl delete carol --yes"));
    assert!(warns("acl delete alice --yes"));
    assert!(reads());
}

#[test]
fn a_node_without_acls_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    assert_eq!(
        node.must("acl check alice write orders").out,
        "yes: the cluster has no authorizer\n"
    );
    let create = node.command(&["user", "create", "alice", "--role", "viewer"]);
    fails(create, 1, &["54]", "--secure"]);
    assert_eq!(node.must("user list").out, "");
}

#[test]
fn quotas_are_set_listed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("quota set user:CN=a,O=b,client-id producer_byte_rate=1MiB request_percentage=12.5");
    node.must("quota set ip:10.0.0.5 connection_creation_rate=50");
    let listed = [
        "user:CN=a,O=b,client-id\tproducer_byte_rate\t1048576",
        "user:CN=a,O=b,client-id\trequest_percentage\t12.5",
        "ip:10.0.0.5\tconnection_creation_rate\t50",
    ];
    assert_eq!(node.must("quota list").lines(), listed);
    node.must("quota delete user:CN=a,O=b,client-id");
    assert_eq!(node.must("quota list").lines(), listed[2..]);
    fails(
        node.command(&["quota", "set", "user", "producer_byte_rate=0"]),
        1,
        &["42]"],
    );
    fails(
        node.command(&["quota", "delete", "alice"]),
        2,
        &["user:NAME"],
    );
}
