//! Records of a newer release in the topics of a real node. Each is refused by name, and stays as it is.

use mainstem_client::{Cluster, ClusterOptions, LogTable};
use serde_json::{Value, json};

use crate::node::Node;
use crate::sql::{check, check_error, sql};

/// Changes an entry of a table, as another release would. Returns the new value.
fn edit(node: &Node, topic: &str, key: &str, change: impl FnOnce(&mut Value)) -> Value {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let options = ClusterOptions {
            bootstrap: node.address.clone(),
            ..ClusterOptions::default()
        };
        let cluster = Cluster::connect(options).await.unwrap();
        let table = LogTable::create(&cluster, topic, &[]).await.unwrap();
        let mut writer = table.claim(topic).await.unwrap();
        let old = table.get(key.as_bytes());
        let old = old.map_or(Value::Null, |old| serde_json::from_slice(&old).unwrap());
        let mut value = old.clone();
        change(&mut value);
        if value != old {
            let text = value.to_string();
            let entry = (key.as_bytes(), Some(text.as_bytes()));
            writer.write(&[entry]).await.unwrap();
        }
        value
    })
}

#[test]
fn a_newer_definition_keeps_its_fields_and_its_name() {
    const TOPIC: &str = "mainstem.definitions";
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(dir.path());
    let log = node.listen();
    node.must("topic create e");
    let view = "CREATE MATERIALIZED VIEW v AS SELECT id FROM e";
    check(&node, &format!("CREATE SOURCE e (id INT); {view}"), &[]);
    edit(&node, TOPIC, "v", |old| old["schema"]["added"] = json!(7));
    check(&node, "PAUSE v", &[]);
    let paused = edit(&node, TOPIC, "v", |_| {});
    assert!(
        paused["is_paused"] == true && paused["schema"]["added"] == 7,
        "{paused}"
    );

    let newer = edit(&node, TOPIC, "v", |old| old["kind"] = json!("index"));
    let refusal = "the definition of v can't be read";
    let jobs = sql(&node, &[], "SHOW JOBS").out;
    assert!(jobs.contains(&format!("failed: {refusal}")), "{jobs}");
    for statement in [
        view,
        "RESUME v",
        "DROP MATERIALIZED VIEW v",
        "SELECT * FROM v",
        "DROP SOURCE e",
    ] {
        check_error(&node, statement, refusal);
    }
    assert_eq!(edit(&node, TOPIC, "v", |_| {}), newer);
    node.kill();
    let log = log.join().unwrap();
    assert!(log.matches("can't be read").count() <= 1, "{log}");
}

#[test]
fn a_newer_pipeline_blocks_only_itself() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(&dir.path().join("data"));
    node.listen();
    let apply = |name: &str, topic: &str| {
        let folder = dir.path().join(name);
        std::fs::create_dir_all(&folder).unwrap();
        let text = format!("name: {name}\ntopics: {{{topic}: {{}}}}");
        std::fs::write(folder.join("pipeline.yaml"), text).unwrap();
        node.run(&format!("pipeline apply {}", folder.display()))
    };
    assert_eq!(apply("newer", "a").code, Some(0));
    let record =
        |change: fn(&mut Value)| edit(&node, "mainstem.pipelines", "pipeline/newer", change);
    let newer = record(|old| old["version"] = json!(2));
    assert_eq!(apply("other", "b").code, Some(0));
    node.must("pipeline status other");
    for (done, words) in [
        (apply("newer", "c"), "format version 2"),
        (apply("third", "a"), "belongs to pipeline newer"),
        (node.run("pipeline status"), "pipeline newer is broken"),
    ] {
        let has_words = done.out.contains(words) || done.err.contains(words);
        assert!(done.code == Some(1) && has_words, "{done:?}");
    }
    assert_eq!(record(|_| {}), newer);
}

#[test]
fn a_newer_alert_rule_is_a_problem() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::start(dir.path());
    node.listen();
    let rule = json!({"name": "mine", "metric": "job_up", "below": "1", "unless": "x"});
    edit(&node, "__mainstem_alerts", "rule/mine", |old| *old = rule);
    let done = node.run("doctor");
    assert!(done.out.contains("stored alert rule/mine"), "{done:?}");
}
