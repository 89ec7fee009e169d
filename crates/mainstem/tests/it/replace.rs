//! `--replace` and the console's "replace" keep a topic's records until they know that the new ones will be stored.

use std::process::Command;

use crate::connect::until;
use crate::node::{Done, run};
use crate::secured::{PASSWORD, Secured, succeeded};

const OLD: &str = "{\"n\":5}\n{\"n\":7}\n";

/// `ann` has all permissions on her own topics, and none on groups.
fn start(dir: &std::path::Path) -> Secured {
    let secured = Secured::start(&dir.join("data"), &[]);
    secured.add_user("ann");
    for prefix in ["ann_", "dlq.contract.ann_"] {
        secured.must(&format!("acl allow ann all topic:{prefix} --prefix"));
    }
    secured
}

fn upload(secured: &Secured, topic: &str, text: &str) -> String {
    let console = secured
        .node
        .url("console")
        .unwrap()
        .split_whitespace()
        .next()
        .unwrap();
    let mut curl = Command::new("curl");
    curl.args([
        "-s",
        "--noproxy",
        "*",
        "-w",
        " %{http_code}",
        "--data-binary",
        "@-",
    ]);
    curl.args([
        "-H",
        "x-mainstem: 1",
        "-H",
        "content-type: application/json",
    ]);
    curl.arg("--cacert").arg(secured.dir.join("ca.pem"));
    curl.args(["-u", &format!("ann:{PASSWORD}")]);
    curl.arg(format!(
        "{}/api/topics/{topic}/file?name=a.jsonl&action=replace",
        console.trim_end_matches('/')
    ));
    run(curl, text).out
}

/// Tries a pipe, a file and the console. Each must fail with these words, and leave the records.
#[track_caller]
fn is_refused(secured: &Secured, topic: &str, text: &str, words: &str) {
    let file = secured.dir.with_file_name("new.jsonl");
    std::fs::write(&file, text).unwrap();
    for input in ["--format json".to_owned(), file.display().to_string()] {
        let done = run(
            secured.user("ann", &format!("produce {topic} --replace {input}")),
            text,
        );
        assert!(
            done.code == Some(1) && done.err.contains(words),
            "{input}: {done:?}"
        );
    }
    let response = upload(secured, topic, text);
    assert!(
        response.contains(words) && !response.ends_with(" 200"),
        "{response}"
    );
    assert_eq!(
        secured.must(&format!("consume {topic} --until-end")).out,
        OLD
    );
}

fn load(secured: &Secured, topic_and_options: &str) -> Done {
    secured.must(&format!("topic create {topic_and_options}"));
    let topic = topic_and_options.split(' ').next().unwrap();
    succeeded(run(secured.admin(&format!("produce {topic}")), OLD))
}

#[test]
fn a_reader_that_the_user_cannot_see_prevents_it() {
    let dir = tempfile::tempdir().unwrap();
    let secured = start(dir.path());
    load(&secured, "ann_sales");
    succeeded(run(secured.user("ann", "produce ann_sales --replace"), OLD));
    let view = "CREATE MATERIALIZED VIEW total AS SELECT sum(n) AS s FROM ann_sales;";
    succeeded(run(secured.admin("sql --wait"), view));
    until("the view's position", || {
        run(secured.admin("group describe mainstem.total"), "")
            .out
            .contains("ann_sales")
    });
    is_refused(&secured, "ann_sales", OLD, "would have its rows twice");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn the_topic_of_a_view_is_not_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let secured = start(dir.path());
    load(&secured, "sales");
    let views = "CREATE MATERIALIZED VIEW ann_v AS SELECT n FROM sales;
        CREATE MATERIALIZED VIEW w WITH (topic = 'rows') AS SELECT n FROM sales";
    succeeded(run(secured.admin("sql --wait"), views));
    is_refused(&secured, "ann_v", OLD, "reads or fills it");
    let done = run(secured.admin("produce rows --replace"), OLD);
    assert!(done.err.contains("the rows of the view w"), "{done:?}");
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_step_that_would_fail_after_the_deletion_prevents_it() {
    let dir = tempfile::tempdir().unwrap();
    let secured = start(dir.path());
    let schema = dir.path().join("n.json");
    std::fs::write(&schema, r#"{"type":"object","required":["n"]}"#).unwrap();
    for topic in ["ann_divert", "ann_reject", "ann_all"] {
        secured.must(&format!(
            "schema register {topic}-value {}",
            schema.display()
        ));
    }
    let contract = "--set mainstem.contract=payload";
    let divert =
        "--set mainstem.contract.violation=divert --set mainstem.contract.divert.topic=rejects";
    load(&secured, &format!("ann_divert {contract} {divert}"));
    is_refused(
        &secured,
        "ann_divert",
        OLD,
        "may not create it with its settings",
    );

    load(&secured, &format!("ann_reject {contract}"));
    let many = "{\"n\":1}\n".repeat(5_000);
    is_refused(
        &secured,
        "ann_reject",
        &format!("{many}{{\"m\":1}}\n"),
        "violates the contract",
    );
    is_refused(
        &secured,
        "ann_reject",
        &format!("{many}{{\"n\":]\n"),
        "line 5001",
    );

    load(&secured, "ann_empty --retention 7d");
    let done = run(secured.user("ann", "produce ann_empty --replace"), "");
    assert!(
        done.code == Some(2) && done.err.contains("no records"),
        "{done:?}"
    );
    assert!(upload(&secured, "ann_empty", "").contains("no records"));
    let expired =
        r#"{"mainstem_record":1,"partition":0,"timestamp":1,"key":null,"value":"a","headers":[]}"#;
    let done = run(secured.user("ann", "produce ann_empty --replace"), expired);
    assert!(
        done.code == Some(1) && done.err.contains("older than the retention"),
        "{done:?}"
    );
    assert_eq!(secured.must("consume ann_empty --until-end").out, OLD);

    load(
        &secured,
        &format!("ann_all {contract} --set mainstem.contract.violation=divert"),
    );
    is_refused(
        &secured,
        "ann_all",
        "{\"m\":1}\n",
        "would divert every new record",
    );

    let some = run(
        secured.user("ann", "produce ann_all --replace"),
        "{\"m\":1}\n{\"n\":1}\n",
    );
    assert!(succeeded(some).err.contains("diverts 1 new record"));

    load(&secured, "ann_denied");
    secured.must("acl deny ann write topic:ann_denied");
    is_refused(&secured, "ann_denied", OLD, "ann_denied");

    assert!(upload(&secured, "ann_reject", &many).ends_with(" 200"));
    assert!(secured.must("consume ann_reject --until-end").out == many);
}
