//! `mainstem status`.

use serde_json::Value;

use crate::connect::until;
use crate::node::{Done, Node, run};
use crate::secured::Secured;
use crate::terminal::Terminal;

/// The default rules would depend on this machine's disk. Without them, the console also misses a failed connector.
const RULES: &str = "defaults: false
rules:
  - {name: filled, metric: topic_bytes, subject: alarm, above: 0}
  - {name: spike, metric: requests, above: 0, for: 1h}";

fn start(dir: &std::path::Path, options: &[&str]) -> std::process::Command {
    std::fs::write(dir.join("alerts.yaml"), RULES).unwrap();
    let mut server = Node::server(&dir.join("data"), "127.0.0.1:0");
    let files = dir.join("files");
    std::fs::create_dir(&files).unwrap();
    server.args(options).arg("--files").arg(files);
    server.arg("--alerts").arg(dir.join("alerts.yaml"));
    server
}

/// Only the console knows [`RULES`]. Without it, `status` applies the default rules, and a full disk makes it exit with 1.
fn with_console(node: &Node) -> String {
    let url = node.url("metrics").unwrap().trim_end_matches("/metrics");
    format!("status --console-url {url}")
}

#[track_caller]
fn shows(done: &Done, code: i32, texts: &[&str]) {
    assert_eq!(done.code, Some(code), "{done:?}");
    for text in texts {
        assert!(done.out.contains(text), "no {text:?} in\n{}", done.out);
    }
}

#[test]
fn status_shows_what_runs_and_what_is_wrong() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(start(dir.path(), &[]));
    node.listen();
    let status = with_console(&node);
    node.run_with(&["produce", "words"], "a\nb\n");
    node.must("group reset slow --topic words --to-earliest --yes");
    let folder = dir.path().join("shop");
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("pipeline.yaml"), "name: shop\ntopics: {a: {}}").unwrap();
    node.must(&format!("pipeline apply {}", folder.display()));
    let healthy = node.run(&status);
    let rows = [
        "node\t1\trunning\t",
        "topic\twords\tonline\t\t\t\t1 partition · 2 records",
        "group\tslow\tempty\t2\t",
        "pipeline\tshop\thealthy\t",
        "service\tregistry\trunning\t",
        "service\tconnect\trunning\t",
        "service\tconsole\trunning\t",
    ];
    shows(&healthy, 0, &rows);
    assert!(!healthy.out.contains("unchecked"), "{healthy:?}");

    let view = "CREATE SOURCE words (word TEXT) WITH (format = 'text');
        CREATE MATERIALIZED VIEW copied AS SELECT word FROM words;";
    assert_eq!(node.run_with(&["sql"], view).code, Some(0));
    node.must("topic delete a --yes");
    node.run("connector create denied connector.class=file-source topic=t file=/etc/hosts");
    node.run_with(&["produce", "alarm"], "x\n");
    // Only the console knows the rule "filled".
    until("the alert", || node.run(&status).out.contains("[filled]"));
    let (address, connect) = (&node.address, node.url("connect").unwrap());
    let broken = node.run(&format!(
        "{status} --bootstrap {address} --connect-url {connect}"
    ));
    let texts = [
        "view\tcopied\t",
        "connector\tdenied\tfailed\t",
        "pipeline\tshop\tbroken\t\t\t\ttopic a: missing",
        "critical  Connector denied isn't running.",
        &format!("`mainstem connector status denied --connect-url {connect}`"),
        &format!("`mainstem pipeline status shop --bootstrap {address} --connect-url {connect}`"),
    ];
    shows(&broken, 1, &texts);
    assert!(!broken.out.contains("group\tmainstem."), "{broken:?}");
    let lists = |command| node.must(command).out.contains("mainstem.definitions");
    assert!(
        lists("topic list --internal")
            && !lists("topic list")
            && !broken.out.contains("topic\tmainstem.")
    );

    // Without the console, it applies the rules itself.
    let alone = node.run("status --json");
    let object: Value = serde_json::from_str(&alone.out).unwrap();
    let has = |list: &str, pairs: [(&str, &str); 2]| {
        let mut items = object[list].as_array().unwrap().iter();
        items.any(|item| pairs.iter().all(|(key, value)| item[key] == *value))
    };
    let failed = [("name", "denied"), ("state", "failed")];
    let down = [("check", "connector-down"), ("subject", "denied")];
    let unseen = [("subject", "console's alerts"), ("severity", "info")];
    assert!(has("parts", failed), "{object}");
    assert!(has("findings", down) && has("findings", unseen), "{object}");
    assert_eq!(alone.code, Some(1));
}

#[test]
fn status_says_how_to_clear_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(start(dir.path(), &[]));
    node.listen();
    node.run_with(&["produce", "words"], "a\n");
    let view = "CREATE SOURCE words (word TEXT) WITH (format = 'text');
        CREATE MATERIALIZED VIEW copied AS SELECT word FROM words;";
    assert_eq!(node.run_with(&["sql", "--wait"], view).code, Some(0));
    node.must("topic delete words --yes");
    node.run_with(&["produce", "words"], "b\n");
    let command = with_console(&node);
    let status = || node.run(&command);
    until("the warning", || status().out.contains("[job-problem]"));
    shows(
        &status(),
        1,
        &["created again", "-e 'RESTART \"'copied'\"'"],
    );
    until("the new record", || {
        node.run("consume copied -e").out.contains("\"b\"")
    });
    node.run_with(&["sql"], "RESTART \"copied\";");
    until("the end of the warning", || status().code == Some(0));
}

#[test]
fn all_commands_agree_that_a_connector_retries() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(start(dir.path(), &[]));
    node.listen();
    let config = r#"{"name": "shop", "connector.class": "postgres-source", "topic.prefix": "p",
        "database.hostname": "127.0.0.1", "database.port": 1, "database.user": "u", "database.dbname": "d"}"#;
    let file = dir.path().join("shop.json");
    std::fs::write(&file, config).unwrap();
    node.must(&format!("connector create --file {}", file.display()));
    until("the retry", || {
        node.must("connector list").out.contains("\tretrying\t")
    });
    shows(&node.run("connector status shop"), 0, &["0\tretrying\t"]);
    let cause = "cannot reach PostgreSQL at 127.0.0.1:1: ";
    shows(&node.run("status"), 1, &["shop\tretrying\t", cause]);
    let down = node.run("connector list --connect-url http://127.0.0.1:1");
    let cause = "error: cannot reach Connect at http://127.0.0.1:1: ";
    assert!(down.err.starts_with(cause), "{down:?}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn all_commands_agree_that_a_sink_retries() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::spawn(start(dir.path(), &[]));
    node.listen();
    let folder = dir.path().join("shop");
    let file = dir.path().join("files/shop.db");
    let sql = format!(
        "CREATE SOURCE orders (id BIGINT);
        CREATE SINK copy FROM orders WITH (connector = 'sqlite', path = '{}');",
        file.display()
    );
    let manifest = "name: shop\ntopics: {orders: {}}";
    std::fs::create_dir(&folder).unwrap();
    std::fs::write(folder.join("shop.sql"), sql).unwrap();
    std::fs::write(folder.join("pipeline.yaml"), manifest).unwrap();
    node.must(&format!("pipeline apply {}", folder.display()));
    let jobs = || node.run_with(&["sql"], "SHOW JOBS;").out;
    until("the start", || jobs().contains("running"));

    let database = rusqlite::Connection::open(&file).unwrap();
    database.execute_batch("BEGIN IMMEDIATE").unwrap();
    node.run_with(&["produce", "orders"], "{\"id\":1}\n");
    until("the retry", || jobs().contains("retrying: copy: "));
    let status = with_console(&node);
    shows(&node.run(&status), 1, &["copy\tretrying\t", "[job-down]"]);
    shows(&node.run("pipeline status shop"), 0, &["copy\tretrying\t"]);

    drop(database);
    until("the recovery", || node.run(&status).code == Some(0));
}

#[test]
fn status_fits_a_screen_and_distrusts_services() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let [node, other] = [0, 1].map(|at| Node::spawn(start(dirs[at].path(), &[])));
    for name in ["a", "b", "c", "d", "e"] {
        node.must(&format!("topic create {name}"));
    }
    node.run_with(&["produce", "largest"], "x\n");
    node.must("group reset \x1b[2J --topic a --to-earliest --yes");
    let (terminal, status) = (Terminal::new(), with_console(&node));
    let command = node.command(&status.split(' ').collect::<Vec<_>>());
    terminal.run(&command).status().unwrap();
    let screen = terminal.rest();
    for text in ["6 topics", "largest", "(2 more)", "mainstem topic list"] {
        assert!(screen.contains(text), "no {text:?} in\n{screen}");
    }
    assert!(!screen.contains("\x1b[2J"), "{screen:?}");

    let foreign = node.run(&with_console(&other));
    shows(&foreign, 1, &["belongs to another cluster"]);
    let down = node.run(&format!(
        "{status} --registry-url http://me:secret@127.0.0.1:1"
    ));
    shows(&down, 1, &["warning   The schemas can't be checked"]);
    assert!(!format!("{down:?}").contains("secret"), "{down:?}");
    let down = node.run("status --console-url http://me:secret@127.0.0.1:1");
    shows(
        &down,
        1,
        &["cannot reach the console at http://127.0.0.1:1"],
    );
    assert!(!format!("{down:?}").contains("secret"), "{down:?}");

    let command = node.command(&["status"]);
    node.kill();
    assert_eq!(run(command, "").code, Some(3));
}

#[test]
fn status_tells_a_user_what_is_hidden() {
    let dir = tempfile::tempdir().unwrap();
    let server = start(dir.path(), &["--secure"]);
    let secured = Secured::spawn(&dir.path().join("data"), server);
    secured.must("topic create orders");
    secured.add_user("vera --role viewer");
    secured.add_user("nobody");
    let all = secured.must("status");
    shows(
        &all,
        0,
        &["topic\torders\t", "console\trunning\t\t\t\thttps"],
    );
    assert!(!all.out.contains("unchecked"), "{all:?}");

    let status = with_console(&secured.node);
    let hidden = "info      The views, sinks and pipelines can't be checked: only admins";
    let viewer = run(secured.user("vera", &status), "");
    shows(&viewer, 0, &["topic\torders\t", hidden]);
    let verdict = "not checked: views, sinks and pipelines";
    assert!(viewer.err.contains(verdict), "{viewer:?}");
    assert!(!viewer.err.contains("no problems"), "{viewer:?}");
    let nobody = run(secured.user("nobody", &status), "");
    shows(
        &nobody,
        0,
        &[hidden, "info      The disks can't be checked"],
    );
    assert!(!nobody.out.contains("orders"), "{nobody:?}");
}

#[test]
fn a_table_without_a_folder_names_the_option_of_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.must("topic create t");
    secured.must("config set --topic t mainstem.table=append");
    until("the advice", || {
        let status = run(secured.admin("connector status table-t"), "");
        status.err.contains("start the nodes with --files DIR")
    });
}
