//! Three processes with `--secure`: users, logins, the audit log and work for an owner are the cluster's, and its key can change.

use std::path::Path;
use std::process::Command;

use crate::cluster::Nodes;
use crate::connect::until;
use crate::http_rights::request;
use crate::node::{BINARY, run};
use crate::secured::{PASSWORD, Secured, fails, succeeded};

pub(crate) fn new_key() -> String {
    let mut command = Command::new(BINARY);
    command.args(["cluster", "key"]);
    succeeded(run(command, "")).out
}

fn replace(path: &Path, text: &str) {
    std::fs::write(path.with_extension("new"), text).unwrap();
    std::fs::rename(path.with_extension("new"), path).unwrap();
}

fn start(cluster: &Nodes, at: usize) -> Secured {
    let mut command = cluster.command(at);
    command
        .args(["--secure", "--cluster-key"])
        .arg(cluster.dir.path().join("key"));
    let mut secured = Secured::spawn(&cluster.dir.path().join(at.to_string()), command);
    secured.node.listen();
    secured
}

/// With the users alice, an administrator, and victor, a viewer.
pub(crate) fn start_all(key: &str) -> (Nodes, Vec<Secured>) {
    let cluster = Nodes::new();
    replace(&cluster.dir.path().join("key"), key);
    let nodes = crate::cluster::together(|at| start(&cluster, at));
    nodes[0].add_user("victor --role viewer");
    nodes[0].add_user("alice --role admin");
    for node in &nodes {
        until("alice", || {
            run(node.user("alice", "user list"), "").code == Some(0)
        });
    }
    (cluster, nodes)
}

fn await_count(node: &Secured, count: u32) {
    succeeded(run(node.user("alice", "produce e"), "{\"id\":1}\n"));
    until("the view", || {
        run(node.user("alice", "consume v --until-end"), "")
            .out
            .contains(&format!("\"n\":{count}"))
    });
}

fn check_idempotency_key(nodes: &[Secured]) {
    for (node, is_duplicate) in nodes.iter().zip([false, true, true]) {
        let line = "alice metrics POST /topics/posted {}";
        let response = request(node, line, "Idempotency-Key: 1");
        let expected = format!("\"duplicate\":{is_duplicate}");
        assert!(response.contains(&expected), "{response}");
    }
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn rights_sessions_the_audit_log_and_owned_work_outlive_each_node() {
    let (cluster, mut nodes) = start_all(&new_key());
    assert!(
        nodes[1]
            .node
            .banner
            .contains("in the data directory of node 1")
    );
    for (at, node) in nodes.iter().enumerate() {
        fails(
            node.user("victor", "topic create forbidden"),
            1,
            &["forbidden"],
        );
        succeeded(run(node.user("alice", &format!("topic create t{at}")), ""));
    }
    succeeded(run(
        nodes[1].user("alice", "user password alice --password-stdin"),
        PASSWORD,
    ));
    check_idempotency_key(&nodes);
    nodes[0].must("topic create e --partitions 3");
    let view = "CREATE SOURCE e (id INT); CREATE MATERIALIZED VIEW v AS SELECT 'all' AS name, count(*) AS n FROM e;";
    crate::owned_work::sql(&nodes[0], "alice", view);
    let issued = request(
        &nodes[0],
        "victor metrics POST /api/tokens {}",
        "x-mainstem: 1",
    );
    let token = issued
        .split('"')
        .find(|it| it.starts_with("mst_"))
        .expect(&issued);
    let bearer = format!("Authorization: Bearer {token}\nx-mainstem: 1");
    let status = |node: &Secured, line| {
        request(node, line, &bearer)
            .rsplit(' ')
            .next()
            .unwrap()
            .to_owned()
    };
    for (at, count) in (0..3).zip(1..) {
        let next = (at + 1) % 3;
        succeeded(run(
            nodes[next].user("alice", &format!("cluster may-stop {count} --wait=90s")),
            "",
        ));
        drop(nodes.remove(at));
        await_count(&nodes[0], count);
        assert_eq!(status(&nodes[1], "- metrics GET /metrics"), "200");
        fails(
            nodes[0].user("alice", &format!("cluster may-stop {}", next + 1)),
            1,
            &["would lose its majority"],
        );
        nodes.insert(at, start(&cluster, at));
    }
    assert!(status(&nodes[2], "- metrics POST /api/logout {}").starts_with("20"));
    until("the logout", || {
        status(&nodes[0], "- metrics GET /metrics") == "401"
    });
    let audit = nodes[0].must("consume __mainstem_audit --until-end").out;
    for word in ["/1\"", "/2\"", "/3\"", "forbidden", "token.create"] {
        assert!(audit.contains(word), "{word}: {audit}");
    }
    fails(
        nodes[0].admin("cluster remove 3 --yes"),
        1,
        &["Too few nodes would remain"],
    );
}

#[test]
fn commands_with_the_file_of_admin_outlive_its_node() {
    let (_cluster, mut nodes) = start_all(&new_key());
    let file = nodes.iter().map(|it| it.dir.join("admin.properties"));
    let (at, file) = file.enumerate().find(|(_, it)| it.exists()).unwrap();
    until("the addresses of all nodes", || {
        let stored = run(
            nodes[at].admin("consume mainstem.nodes --until-end --json"),
            "",
        );
        stored.lines().len() >= 3
    });
    nodes.remove(at).node.terminate();
    for words in ["schema list", "connector list", "alert list"] {
        until(words, || {
            let mut command = std::process::Command::new(crate::node::BINARY);
            command
                .args(words.split(' '))
                .arg("--command-config")
                .arg(&file);
            run(command, "").code == Some(0)
        });
    }
}

#[test]
fn the_key_changes_while_the_cluster_runs_and_the_old_one_is_then_refused() {
    let (old, new) = (new_key(), new_key());
    let (cluster, mut nodes) = start_all(&old);
    let certificate = |key: &String| key[key.find("-----BEGIN CERTIFICATE").unwrap()..].to_owned();
    for keys in [&[&old, &new][..], &[&new, &old], &[&new]] {
        replace(
            &cluster.dir.path().join("key"),
            &String::from_iter(keys.iter().map(|it| it.as_str())),
        );
        let trusted = String::from_iter(keys.iter().map(|it| certificate(it)));
        for node in &nodes {
            until("the authorities", || {
                std::fs::read_to_string(node.dir.join("ca.pem")).unwrap() == trusted
            });
        }
        succeeded(run(nodes[0].admin("produce e"), "x\n"));
    }
    assert_eq!(nodes[0].must("consume e --until-end").lines().len(), 3);
    nodes.pop();
    replace(&cluster.dir.path().join("old"), &old);
    let mut stale = cluster.command(2);
    stale
        .args(["--secure", "--cluster-key"])
        .arg(cluster.dir.path().join("old"));
    crate::cluster::await_words(stale, "it has another cluster key");
    let mut open = cluster.command(2);
    open.arg("--insecure");
    crate::cluster::await_words(open, "it has a cluster key, and this node has none");
    start(&cluster, 2);
}
