//! Records over HTTP, sent with curl. `interop/connect/check_http.py` has other clients, and a cluster whose nodes are killed.

use std::path::Path;
use std::process::Command;

use mainstem_stdx::transcript;

use crate::connect::check_file;
use crate::node::{BINARY, Node, run};
use crate::secured::Secured;

/// `post PATH OPTIONS` prints the response and its status. `show TOPIC` prints the committed records.
const FUNCTIONS: &str = r#"exec 2>&1
mainstem() { "$BINARY" --quiet "$@"; }
post() { curl -sS --noproxy '*' -w '%{http_code}\n' "$URL$@"; }
show() { mainstem consume "$@" --until-end --committed --show-null -f '%p %k %s\n' | sort -s -k1,1; }
"#;

/// Runs a script with the variables of `client`.
fn shell(node: &Node, client: &Command, dir: &Path, script: &str) -> String {
    let mut bash = Command::new("bash");
    bash.args(["-c", &[FUNCTIONS, script].concat()])
        .current_dir(dir);
    bash.envs(
        client
            .get_envs()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    let url = node.url("metrics").unwrap().trim_end_matches("/metrics");
    bash.envs([
        ("BINARY", BINARY),
        ("URL", url),
        ("CURL_CA_BUNDLE", "data/ca.pem"),
        ("LC_ALL", "C"),
    ]);
    run(bash, "").out
}

fn server(dir: &Path) -> Command {
    let mut command = Node::server(&dir.join("data"), "127.0.0.1:0");
    command.args([
        "--allow-origin",
        "https://shop.example",
        "-o",
        "transaction.state.log.num.partitions=1",
    ]);
    command
}

#[test]
fn posted_records_are_stored_or_refused_with_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = None;
    let found = transcript::run(include_str!("ingest.txt"), |script| {
        if script == "crash" {
            node = None;
            return String::new();
        }
        let node = node.get_or_insert_with(|| Node::spawn(server(dir.path())));
        shell(node, &node.command(&[]), dir.path(), script)
    });
    check_file("tests/it/ingest.txt", &found);
}

#[test]
fn posted_records_obey_logins_rights_and_quotas() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = server(dir.path());
    command.arg("--secure");
    let secured = Secured::spawn(&dir.path().join("data"), command);
    let perform = |script: &str| shell(&secured.node, &secured.admin(""), dir.path(), script);
    let found = transcript::run(include_str!("ingest_secure.txt"), perform);
    check_file("tests/it/ingest_secure.txt", &found);
}

#[tokio::test]
async fn a_polite_stop_leaves_no_transaction_open() {
    use mainstem_client::NewRecord;

    let dir = tempfile::tempdir().unwrap();
    let node = Node::spawn(server(dir.path()));
    let post = |key: u8| format!("post /topics/orders -H 'Idempotency-Key: {key}' -d {{}}");
    shell(&node, &node.command(&[]), dir.path(), &post(1));
    // An earlier transaction in each partition keeps the next request waiting, with its own open.
    let mut blocker = crate::txn::writer(&node, "blocker").await;
    let topic = "mainstem.http-receipts".into();
    for partition in (0..8).map(Some) {
        let record = NewRecord::new(&topic, None, None);
        let record = NewRecord {
            partition,
            ..record
        };
        blocker.append(record).await.unwrap().await.unwrap();
    }
    let background = format!("{} >/dev/null 2>&1 &", post(2));
    shell(&node, &node.command(&[]), dir.path(), &background);
    let is_open = |node: &Node| {
        let listed = node.must("txn list").out.to_lowercase();
        let mut own = listed
            .lines()
            .filter(|line| line.contains("mainstem.http:"));
        own.any(|line| line.contains("ongoing"))
    };
    crate::connect::until("the transaction", || is_open(&node));
    assert_eq!(node.interrupt().0, Some(0));
    assert!(!is_open(&Node::spawn(server(dir.path()))));
}
