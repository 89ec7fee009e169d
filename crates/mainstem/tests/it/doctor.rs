//! `mainstem doctor` and `mainstem alert check`.

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_monitor::alerts::{RuleStore, Silence};

use crate::node::Node;
use crate::wire::Wire;

#[test]
fn doctor_reports_the_rules_that_hold() {
    let (dir, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let node = Node::start(dir.path());
    let file = files.path().join("alerts.yaml");
    // The default rules would depend on this machine's disk.
    for (rules, command, code, expected) in [
        (
            "",
            "doctor --watch 0s --alerts",
            0,
            "not checked: node's metrics",
        ),
        (
            "{name: cluster-unreachable, enabled: true, above: 0}",
            "doctor --watch 0s --json --alerts",
            1,
            r#""check":"cluster-unreachable""#,
        ),
        ("", "alert check", 0, "is valid"),
        (
            "{name: a, abov: 1}",
            "alert check",
            1,
            "line 2: unknown key",
        ),
    ] {
        std::fs::write(&file, format!("defaults: false\nrules: [{rules}]")).unwrap();
        let done = node.run(&format!("{command} {}", file.display()));
        let output = done.out + &done.err;
        assert_eq!(done.code, Some(code), "{output}");
        assert!(output.contains(expected), "{output}");
    }
}

#[cfg(feature = "products")]
#[test]
fn doctor_finds_the_metrics_at_the_console_of_its_cluster() {
    let dir = tempfile::tempdir().unwrap();
    let [node, stranger] = ["a", "b"].map(|name| Node::start(&dir.path().join(name)));
    let [own, other] = [&node, &stranger].map(|it| it.url("console").unwrap());
    let file = dir.path().join("client");
    std::fs::write(&file, format!("mainstem.console.url={own}")).unwrap();
    for (variable, flags, is_checked) in [
        (Some(own), String::new(), true),
        (None, format!("--command-config {}", file.display()), true),
        (None, format!("--console-url {other},{own}/"), true),
        (Some(other), String::new(), false),
    ] {
        let mut command = node.command(&["doctor", "--watch", "0s"]);
        command.args(flags.split_whitespace());
        command.envs(variable.map(|url| ("MAINSTEM_CONSOLE_URL", url)));
        let done = crate::node::run(command, "");
        // The default rules depend on this machine's disk.
        assert!(matches!(done.code, Some(0 | 1)), "{done:?}");
        let is_missed = format!("{}{}", done.out, done.err).contains("node's metrics");
        assert_eq!(is_missed, !is_checked, "{variable:?} {flags}: {done:?}");
    }
}

#[test]
fn doctor_tells_a_wrong_advertised_address_from_a_stopped_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_with(
        dir.path(),
        "127.0.0.1:0",
        &["advertised.listeners=PLAINTEXT://127.0.0.1:1"],
    );
    let done = node.run("doctor");
    assert_eq!(done.code, Some(1), "{}", done.err);
    assert!(done.out.contains("advertised.listeners"), "{}", done.out);
    let command = node.command(&["doctor"]);
    node.kill();
    assert_eq!(crate::node::run(command, "").code, Some(3));
}

#[tokio::test]
async fn doctor_applies_stored_rules_and_silences() {
    let (dir, files) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let node = Node::start(dir.path());
    let file = files.path().join("alerts.yaml");
    std::fs::write(&file, "defaults: false").unwrap();
    let doctor = || {
        node.run(&format!("doctor --watch 0s --alerts {}", file.display()))
            .code
    };
    let options = ClusterOptions {
        bootstrap: node.address.clone(),
        ..ClusterOptions::default()
    };
    let cluster = Cluster::connect(options).await.unwrap();
    assert_eq!(doctor(), Some(0));
    assert!(RuleStore::open(&cluster).await.unwrap().is_none());

    let store = RuleStore::create(&cluster).await.unwrap();
    let rule = mainstem_monitor::yaml::parse("{name: always, metric: cluster_up, above: 0}");
    store.put_rule(&rule.unwrap(), None).await.unwrap();
    for (until_ms, code) in [(i64::MAX, 0), (0, 1)] {
        let silence = Silence {
            rule: "always".into(),
            subject: "*".into(),
            until_ms,
            comment: String::new(),
        };
        store.put_silence(&silence, 1).await.unwrap();
        assert_eq!(doctor(), Some(code));
    }
    store.delete_rule("always").await.unwrap();
    assert_eq!(doctor(), Some(0));
}

#[test]
fn doctor_finds_lag_loss_a_full_disk_and_failed_jobs_and_connectors() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Node::server(&dir.path().join("data"), "127.0.0.1:0");
    server
        .args(["--state-memory", "1MiB", "--state-disk", "0", "--files"])
        .arg(dir.path());
    let node = Node::spawn(server);
    node.must("topic create words --partitions 1");
    // CREATE removes a view that fails at once, so the records come later.
    let view = "CREATE SOURCE words (word TEXT) WITH (format = 'text');
        CREATE MATERIALIZED VIEW large AS SELECT word, count(*) AS n FROM words GROUP BY word;";
    let created = node.run_with(&["sql"], view);
    assert_eq!(created.code, Some(0), "{created:?}");
    let words: String = (0..2000).map(|word| format!("{word:01000}\n")).collect();
    node.run_with(&["produce", "words"], &words);
    crate::sql_jobs::await_jobs(&node, "raise --state-memory");
    node.must("group reset overtaken --topic words --to-earliest --yes");
    crate::kill::delete_records(&mut Wire::to(&node), "words", 1);
    node.must("group reset slow --topic words --to-earliest --yes");
    node.must("group reset well --topic words --to-latest --yes");
    node.run("connector create denied connector.class=file-source topic=t file=/etc/hosts");

    let file = dir.path().join("alerts.yaml");
    std::fs::write(
        &file,
        "rules: [{name: group-behind, above: 1ms}, {name: disk-full, above: 0}]",
    )
    .unwrap();
    let done = node.run(&format!(
        "doctor --watch 0s --metrics-url http://127.0.0.1:1 --alerts {}",
        file.display()
    ));
    assert_eq!(done.code, Some(1), "{done:?}");
    for expected in [
        "critical  Retention overtakes group overtaken",
        "critical  Job large isn't running",
        "critical  Connector denied isn't running",
        "has little or no room for writes",
        "warning   Group slow is",
        "warning   The node's metrics can't be checked",
    ] {
        assert!(
            done.out.contains(expected),
            "no {expected:?} in\n{}",
            done.out
        );
    }
    assert!(
        done.out.starts_with("critical  Retention") && !done.out.contains("well"),
        "{}",
        done.out
    );
}
