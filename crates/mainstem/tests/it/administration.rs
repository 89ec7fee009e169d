//! Tests the `config`, `topic` and `cluster` commands.

use serde_json::Value;

use crate::node::Node;

pub(crate) fn json(line: &str) -> Value {
    serde_json::from_str(line).unwrap()
}

#[test]
fn retention_is_a_time_with_a_unit() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (command, code, ms) in [
        ("create t --retention 12h", 0, "43200000\n"),
        ("alter t --retention forever", 0, "-1\n"),
        ("alter t --retention 7", 2, "-1\n"),
        ("alter t --retention 1d --set retention.ms=1", 2, "-1\n"),
        ("alter t --retention 1d --unset retention.ms", 2, "-1\n"),
        ("alter t --retention 1d", 0, "86400000\n"),
    ] {
        let done = node.run(&format!("topic {command}"));
        assert_eq!(done.code, Some(code), "{command}: {done:?}");
        let found = node.must("config get --topic t retention.ms");
        assert_eq!(found.out, ms, "{command}");
    }
    for (command, advice) in [
        ("create u --set retention=7d", "use --retention 7d"),
        (
            "alter t --set retention=7",
            "use --retention, and write a time with its unit",
        ),
    ] {
        let done = node.run(&format!("topic {command}"));
        assert!(
            done.code == Some(2) && done.err.contains(advice),
            "{done:?}"
        );
    }
}

#[test]
fn topic_configuration_can_be_set_shown_and_reset() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create orders");
    assert_eq!(
        node.must("config get --topic orders retention.ms").out,
        "604800000\n"
    );
    let done = node.must("config set --topic orders retention.ms=1000 --dry-run");
    assert_eq!(done.err, "1 value can be changed\n");
    assert_eq!(node.must("config list --topic orders --changed").out, "");
    node.must("config set --topic orders retention.ms=86400000 max.message.bytes=1000");
    let done = node.must("config list --topic orders --changed");
    assert_eq!(
        done.lines(),
        [
            "max.message.bytes\t1000\ttopic\t1048588\tany time",
            "retention.ms\t86400000\ttopic\t604800000\tany time"
        ]
    );
    node.must("config unset --topic orders retention.ms");
    let entry = json(
        &node
            .must("config get --topic orders retention.ms --json")
            .out,
    );
    assert_eq!(entry["value"], "604800000");
    assert_eq!(entry["source"], "default");
    assert!(node.must("config list --topic orders").lines().len() > 20);

    let done = node.run("config get --topic orders retention.m");
    assert_eq!(done.code, Some(1), "{done:?}");
    assert!(
        done.err.contains("did you mean \"retention.ms\"?"),
        "{done:?}"
    );
    let done = node.run("config set --topic orders retention.ms=seven");
    assert_eq!(done.code, Some(1), "{done:?}");
    assert!(done.err.contains("retention.ms"), "{done:?}");
    let done = node.run("config set --topic order retention.ms=1");
    assert!(done.err.contains("did you mean \"orders\"?"), "{done:?}");
}

#[test]
fn unset_and_unknown_properties_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create orders --set cleanup.policy=compact");
    let check = |arguments: &str, code: i32, said: &str| {
        let done = node.run(arguments);
        assert_eq!(done.code, Some(code), "{arguments}: {done:?}");
        assert!(done.err.contains(said), "{arguments}: {done:?}");
    };
    for (target, near) in [
        ("--topic orders", "cleanup.polic"),
        ("--broker 1", "num.partition"),
    ] {
        let unset = format!("config unset {target} {near}");
        check(
            &unset,
            1,
            &format!("there is no property \"{near}\" here\n  did you mean"),
        );
    }
    check("config unset --topic orders nope", 1, "config docs --topic");
    check("config unset --brokers nope", 1, "config docs --broker");
    check(
        "config unset --topic orders retention.ms cleanup.policy",
        0,
        "retention.ms isn't set here, its value comes from: default\n1 value changed",
    );
    check(
        "config unset --topic orders cleanup.policy",
        0,
        "0 values changed",
    );
    check(
        "config unset --brokers message.max.bytes",
        0,
        "message.max.bytes isn't set here\n0 values",
    );

    check(
        "config set --brokers message.max.byte=1",
        0,
        "warning: no broker reads the property \"message.max.byte\"; did you mean \"message.max.bytes\"?",
    );
    check(
        "config unset --brokers message.max.byte",
        0,
        "1 value changed",
    );
}

/// Runs a command that must fail. Checks its exit code, the error in the first line, and the hint after it.
fn check_refused(node: &Node, arguments: &str, code: i32, said: &str, hint: &str) {
    let done = node.run(arguments);
    assert_eq!(done.code, Some(code), "{arguments}: {done:?}");
    let (first, second) = done.err.split_once('\n').unwrap();
    assert!(first.contains(said), "{arguments}: {done:?}");
    assert!(second.contains(hint), "{arguments}: {done:?}");
}

#[test]
fn an_invalid_value_comes_with_a_hint() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create orders");
    let check = |arguments: &str, code: i32, said: &str, hint: &str| {
        check_refused(&node, arguments, code, said, hint);
    };
    let topic = |change: &str, hint: &str| {
        let set = format!("config set --topic orders {change}");
        check(&set, 1, "INVALID_CONFIG", hint);
    };
    topic("retention.ms=7d", "write it in ms: retention.ms=604800000");
    topic("retention.ms=-2", "config docs retention.ms");
    topic("retention.mz=1", "did you mean \"retention.ms\"?");
    let (bare, option) = ("retention.ms=VALUE", "--set retention.ms=VALUE");
    let set = "config set --topic orders retention.ms";
    check(
        set,
        2,
        "is not KEY=VALUE",
        &format!("add the value: {bare}"),
    );
    let alter = "topic alter orders --set retention.ms";
    check(
        alter,
        2,
        "is not KEY=VALUE",
        &format!("add the value: {option}"),
    );
    let hours = "config set --broker 1 log.retention.ms=1h";
    check(
        hours,
        1,
        "Invalid value 1h",
        "write it in ms: log.retention.ms=3600000",
    );
    let dirs = "config set --broker 1 log.dirs=/a";
    check(dirs, 1, "log.dirs", "server -o log.dirs=VALUE");
}

#[test]
fn topic_errors_come_with_a_hint() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create orders --partitions 2");
    let check = |arguments: &str, said: &str, hint: &str| {
        check_refused(&node, &format!("topic {arguments}"), 1, said, hint);
    };
    let describe = "mainstem topic describe orders";
    check("create orders", "TOPIC_ALREADY_EXISTS", describe);
    check(
        "create a --partitions 0",
        "INVALID_PARTITIONS",
        "at least 1 partition",
    );
    check(
        "alter orders --partitions 1",
        "INVALID_PARTITIONS",
        "can only grow",
    );
    check(
        "create a --partitions 2000000",
        "POLICY_VIOLATION",
        "at most 9,999 partitions",
    );
    check(
        "create a --replication-factor 3",
        "INVALID_REPLICATION_FACTOR",
        "mainstem cluster",
    );
}

#[test]
fn a_brokers_own_configuration_overrides_the_cluster_default() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_with(dir.path(), "127.0.0.1:0", &["num.partitions=3"]);
    let value = |name: &str| {
        let asked = format!("config get --broker 1 {name} --json");
        let entry = json(&node.must(&asked).out);
        let text = |key: &str| entry[key].as_str().unwrap().to_owned();
        (text("value"), text("source"), text("default"))
    };
    let strings = |of: [&str; 3]| (of[0].to_owned(), of[1].to_owned(), of[2].to_owned());
    assert_eq!(
        value("num.partitions"),
        strings(["3", "start of the node", "1"])
    );
    node.must("config set --brokers message.max.bytes=2000");
    assert_eq!(
        value("message.max.bytes"),
        strings(["2000", "all brokers", "1048588"])
    );
    node.must("config set --broker 1 message.max.bytes=3000");
    assert_eq!(
        value("message.max.bytes"),
        strings(["3000", "broker", "1048588"])
    );
    node.must("config unset --broker 1 message.max.bytes");
    assert_eq!(value("message.max.bytes").0, "2000");
    assert_eq!(
        node.must("config get --brokers message.max.bytes").out,
        "2000\n"
    );

    let done = node.run("config set --broker 1 log.dirs=/elsewhere");
    assert_eq!(done.code, Some(1), "{done:?}");
    let done = node.run("config list --broker 7");
    assert_eq!(done.code, Some(1), "{done:?}");
    assert!(done.err.contains("there is no broker 7"), "{done:?}");
    assert_eq!(node.run("config list").code, Some(2));
}

#[test]
fn a_group_is_configured_before_it_exists() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let limit = "--group workers share.delivery.count.limit";
    node.must(&format!("config set {limit}=3"));
    assert_eq!(node.must(&format!("config get {limit}")).out, "3\n");
    let typo = node.run(&format!("config set {limit}s=3"));
    assert!(
        typo.err.contains("did you mean \"share.delivery"),
        "{typo:?}"
    );
    node.must(&format!("config unset {limit}"));
    assert_eq!(node.must(&format!("config get {limit}")).out, "5\n");
}

#[test]
fn a_useless_dead_letter_topic_gets_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let set = |topic: &str| {
        node.must(&format!(
            "config set --group g errors.deadletterqueue.topic.name={topic}"
        ))
        .err
    };
    assert!(set("tasks").contains("must begin with"));
    assert!(set("dlq.a").contains("doesn't exist"));
    node.must("topic create dlq.a");
    assert!(set("dlq.a").contains("it needs"));
    node.must("config set --topic dlq.a errors.deadletterqueue.group.enable=true");
    assert!(!set("dlq.a").contains("can't take"));
}

#[test]
fn telemetry_is_turned_on_and_off() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (command, status) in [
        ("on --interval 1m --clients a", "on\t60000\tclient_id=a"),
        ("on", "on\t10000"),
        ("off", "off"),
    ] {
        node.must(&format!("cluster telemetry {command}"));
        assert_eq!(node.must("cluster telemetry status").out.trim(), status);
    }
}

#[test]
fn cluster_shows_id_nodes_and_features() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let meta = std::fs::read_to_string(dir.path().join("meta.properties")).unwrap();
    let cluster = json(&node.must("cluster --json").out);
    let id = cluster["cluster"].as_str().unwrap();
    assert!(meta.contains(&format!("cluster.id={id}\n")), "{meta}");
    assert_eq!(cluster["controller"], 1);
    assert_eq!(cluster["nodes"][0]["address"], node.address.as_str());
    let features = cluster["features"].as_array().unwrap();
    let metadata = features
        .iter()
        .find(|feature| feature["name"] == "metadata.version")
        .unwrap();
    assert_eq!(metadata["level"], 33);

    let done = node.must("cluster");
    assert_eq!(done.lines()[0], format!("1\t{}\t\tyes", node.address));
    assert!(done.err.contains(id), "{done:?}");
}
