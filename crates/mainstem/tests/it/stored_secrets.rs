//! Passwords are stored encrypted, with a key that only nodes and admins have.

use std::path::Path;

use crate::cluster::Nodes;
use crate::connect::until;
use crate::mirror::{sites, sql};
use crate::node::{Node, run};
use crate::recovery::with_client;
use crate::secured::{Secured, succeeded};

const SECRET: &str = "s3cret-of-the-shop";

/// It has no server. Only with its password does it get far enough to say so.
fn sink() -> String {
    format!(
        "CREATE SINK hook FROM a WITH (connector = 'postgres', url = 'postgres://app:{SECRET}@127.0.0.1:1/shop')"
    )
}

fn connector(dir: &Path) -> String {
    let file = dir.join("out.txt");
    format!(
        "connector create lines --replace connector.class=file-sink topics=a file={} audit.password={SECRET}",
        file.display()
    )
}

fn define(node: &Node, dir: &Path) {
    node.must("topic create a");
    sql(node, &format!("CREATE SOURCE a (n INT); {}", sink()));
    node.must(&connector(dir));
}

fn has_secret(path: &Path) -> bool {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|it| has_secret(&it.path())),
        Err(_) => std::fs::read(path).is_ok_and(|it| String::from_utf8_lossy(&it).contains(SECRET)),
    }
}

fn await_running(node: &Node) {
    until("the sink", || {
        node.run_with(&["sql", "-e", "SHOW JOBS"], "")
            .out
            .contains("cannot reach PostgreSQL")
    });
    until("the connector", || {
        node.run("connector status lines")
            .out
            .to_lowercase()
            .contains("running")
    });
    node.must("connector status lines");
}

#[test]
fn a_restore_without_the_key_asks_for_the_passwords() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, old) = (dir.path(), crate::backup::start(dir.path(), "old"));
    define(&old, dir);
    old.must("backup --wait");
    assert!(!has_secret(dir), "neither the logs nor the bucket have it");
    for name in ["asks", "has_key"] {
        crate::backup::restore(&old, dir, name);
    }
    old.kill();
    let key = std::fs::read_to_string(dir.join("old/secret.keys")).unwrap();

    let node = Node::start(&dir.join("asks"));
    until("the sink's failure", || {
        sql(&node, "SHOW JOBS").contains("give them again with CREATE OR REPLACE")
    });
    until("the connector's failure", || {
        node.run("connector status lines")
            .err
            .contains("send its configuration again")
    });
    sql(&node, &sink().replace("CREATE", "CREATE OR REPLACE"));
    node.must(&connector(dir));
    await_running(&node);
    assert_ne!(
        std::fs::read_to_string(dir.join("asks/secret.keys")).unwrap(),
        key
    );
    // The old key must not take the place of the new one.
    std::fs::write(dir.join("asks/secret.keys"), &key).unwrap();
    sql(&node, "SHOW JOBS");
    node.kill();
    await_running(&Node::start(&dir.join("asks")));

    std::fs::write(dir.join("has_key/secret.keys"), key).unwrap();
    await_running(&Node::start(&dir.join("has_key")));
}

#[test]
fn a_reader_of_all_topics_gets_neither_passwords_nor_the_key() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("analyst");
    secured.must("acl allow analyst read *");
    secured.must("topic create a");
    let mut create = secured.admin("sql");
    create.args(["-e", &format!("CREATE SOURCE a (n INT); {}", sink())]);
    assert!(
        !succeeded(run(create, ""))
            .out
            .contains("can read this password")
    );
    let seen = succeeded(run(
        secured.user("analyst", "consume mainstem.definitions --until-end"),
        "",
    ))
    .out;
    assert!(
        seen.contains("CREATE SINK hook") && !seen.contains(SECRET),
        "{seen}"
    );
}

#[test]
fn every_node_and_a_standby_get_the_key() {
    let nodes = Nodes::new();
    let mut all = nodes.start_all();
    let dir = nodes.dir.path();
    all[0].must("topic create a");
    sql(&all[0], &format!("CREATE SOURCE a (n INT); {}", sink()));
    let key_of = |name: &str| std::fs::read_to_string(dir.join(name).join("secret.keys")).ok();
    let key = key_of("0").unwrap();
    assert_eq!(
        [key_of("1"), key_of("2")],
        [Some(key.clone()), Some(key.clone())]
    );
    all.pop().unwrap().terminate();
    std::fs::remove_file(dir.join("2/secret.keys")).unwrap();
    all.push(nodes.start(2));
    until("the key on the node that has lost it", || {
        key_of("2").as_ref() == Some(&key)
    });
    drop(all);

    let [source, standby] = sites(dir);
    define(&source, dir);
    standby.must(&format!(
        "mirror create old --from {} --standby",
        source.address
    ));
    until("the key on the standby", || {
        key_of("b").is_some() && key_of("b") == key_of("a")
    });
}

#[test]
fn passwords_become_text_for_apache_s_workers_and_are_encrypted_on_return() {
    let dir = tempfile::tempdir().unwrap();
    let (data, configs) = (
        dir.path().join("data"),
        "consume connect-configs --until-end",
    );
    let node = Node::start(&data);
    define(&node, dir.path());
    assert!(node.run("connector decrypt").err.contains("--connect off"));
    node.terminate();

    let mut command = Node::server(&data, "127.0.0.1:0");
    command.args(["--connect", "off"]);
    let node = Node::spawn(command);
    until("the end of the old worker", || {
        node.run("connector decrypt").code == Some(0)
    });
    assert!(
        node.must(configs)
            .out
            .contains(&format!(r#""audit.password":"{SECRET}""#))
    );
    node.terminate();

    let node = Node::start_with(&data, "127.0.0.1:0", &["log.cleaner.backoff.ms=100"]);
    until("the demand for compaction", || {
        node.must("topic describe connect-configs")
            .err
            .contains("max.compaction.lag.ms")
    });
    node.must("topic alter connect-configs --set max.compaction.lag.ms=100");
    until("the end of the old records", || {
        !node.must(configs).out.contains(SECRET)
    });
    await_running(&node);
    assert!(
        !with_client(&node, async |it| it.sealing_keys().await)
            .unwrap()
            .is_empty()
    );
}
