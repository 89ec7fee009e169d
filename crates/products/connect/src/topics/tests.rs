//! The formats of the topics, and what their records add up to.

use bytes::Bytes;
use serde_json::json;

use super::configs::{Restart, Target};
use super::offsets::Offsets;
use super::statuses::{Report, State};
use super::*;

fn fold<F: Fold>(mut fold: F, entries: &[Entry]) -> F {
    for (offset, entry) in (0..).zip(entries.iter().cloned()) {
        let (key, value) = (Some(entry.key.into()), entry.value.map(Bytes::from));
        fold.apply(&Record {
            topic: "t".into(),
            partition: 0,
            offset,
            growths: 0,
            timestamp: 0,
            key,
            value,
            headers: Vec::new(),
        });
    }
    fold
}

fn properties(value: &str) -> mainstem_plugin::Properties {
    [("k".to_owned(), value.to_owned())].into()
}

#[test]
fn records_have_the_formats_of_kafka_connect() {
    let task = TaskId::new("a-b", 0);
    let mut entries = vec![configs::connector("a-b", &properties("v"), None, None)];
    entries.extend(configs::tasks("a-b", &properties("v"), 1));
    entries.extend([
        configs::target("a-b", Target::Stopped),
        configs::restart("a-b", Restart::Failed),
        statuses::task(&task, Some(&Report::default())),
        statuses::topic("t", &task, 5),
    ]);
    let lines: Vec<String> = entries
        .into_iter()
        .map(|entry| format!("{} {}", entry.key, entry.value.unwrap()))
        .collect();
    assert_eq!(
        lines,
        [
            r#"connector-a-b {"properties":{"k":"v"}}"#,
            r#"task-a-b-0 {"properties":{"k":"v"}}"#,
            r#"commit-a-b {"tasks":1}"#,
            r#"target-state-a-b {"state":"PAUSED","state.v2":"STOPPED"}"#,
            r#"restart-connector-a-b {"include-tasks":true,"only-failed":true}"#,
            r#"status-task-a-b-0 {"state":"UNASSIGNED","trace":null,"worker_id":"","generation":0}"#,
            r#"status-topic-t:connector-a-b {"topic":{"name":"t","connector":"a-b","task":0,"discoverTimestamp":5}}"#,
        ]
    );
}

#[test]
fn tasks_without_their_commit_change_nothing() {
    let mut entries = vec![
        configs::target("a", Target::Paused),
        configs::connector("a", &properties("old"), None, None),
    ];
    entries.extend(configs::tasks("a", &properties("old"), 2));
    entries.extend(
        configs::tasks("a", &properties("new"), 3)
            .into_iter()
            .take(3),
    );
    let configs = fold(Configs::default(), &entries);
    let found = configs.get("a").unwrap();
    assert_eq!(
        (
            found.tasks(),
            found.target,
            &found.properties,
            found.generation
        ),
        (2, Target::Paused, &properties("old"), 5)
    );
    assert_eq!(configs.owner, Owner::Apache);
    entries.extend(configs::deletion("a", found));
    let compacted: std::collections::BTreeMap<_, _> = entries
        .iter()
        .map(|entry| (&entry.key, &entry.value))
        .collect();
    assert_eq!(
        Vec::from_iter(compacted.into_values().flatten()),
        [r#"{"tasks":0}"#]
    );
    assert_eq!(fold(Configs::default(), &entries).all().count(), 0);
}

#[test]
fn a_report_counts_until_the_user_asks_for_a_change() {
    let task = TaskId::new("a", 0);
    for (reported, change, shown) in [
        (
            State::Failed,
            configs::connector("b", &properties("v"), None, None),
            State::Failed,
        ),
        (
            State::Failed,
            configs::connector("a", &properties("w"), None, None),
            State::Unassigned,
        ),
        (
            State::Failed,
            configs::restart("a", Restart::Failed),
            State::Restarting,
        ),
        (
            State::Running,
            configs::restart("a", Restart::Failed),
            State::Running,
        ),
        (
            State::Running,
            configs::restart("a", Restart::Task(1)),
            State::Running,
        ),
        (
            State::Running,
            configs::restart("a", Restart::Task(0)),
            State::Restarting,
        ),
    ] {
        let configs = fold(
            Configs::default(),
            &[
                configs::connector("a", &properties("v"), None, None),
                change.clone(),
            ],
        );
        let report = Report {
            state: reported,
            generation: 1,
            ..Report::default()
        };
        let statuses = fold(Statuses::default(), &[statuses::task(&task, Some(&report))]);
        assert_eq!(
            statuses.current(&task, configs.get("a").unwrap()).state,
            shown,
            "{change:?}"
        );
    }
}

#[test]
fn an_offset_keeps_the_bytes_of_its_key() {
    let stored = [
        r#"["a",{"y":2,"x":1}]"#,
        r#"["ab",{"x":1}]"#,
        r#"["a",broken"#,
    ];
    let offsets = fold(
        Offsets::new("a"),
        &stored.map(|key| Entry::new(key.to_owned(), Some(json!({"at": 1})))),
    );
    assert_eq!(offsets.all().len(), 1);
    assert_eq!(
        offsets
            .entry(json!({"x": 1, "y": 2}).as_object().unwrap(), None)
            .key,
        stored[0]
    );
}

fn versioned(key: &'static str, value: &'static str, version: &'static str) -> Record {
    Record {
        topic: "t".into(),
        partition: 0,
        offset: 9,
        growths: 0,
        timestamp: 0,
        key: Some(key.into()),
        value: Some(value.into()),
        headers: vec![(Bytes::from_static(OUR_HEADER), Some(version.into()))],
    }
}

#[test]
fn a_connector_with_an_unreadable_record_keeps_its_name_and_refuses_changes() {
    let own = [configs::connector("a", &properties("v"), None, None)];
    for (key, value, version) in [
        ("connector-a", r#"{"properties":{"k":"v"}}"#, "2"),
        ("connector-a", r#"{"options":[]}"#, "1"),
        ("target-state-a", r#"{"state.v2":"DRAINING"}"#, "1"),
    ] {
        let mut stored = fold(Configs::default(), &own);
        stored.apply(&versioned(key, value, version));
        let refusal = stored.get("a").unwrap().check_readable().unwrap_err();
        assert!(refusal.to_string().contains(key), "{refusal}");
        assert!(stored.check_change(&own[0]).is_err(), "{value}");
        let other = configs::target("b", Target::Paused);
        assert!(stored.check_change(&other).is_ok(), "{value}");
    }
}

#[test]
fn an_unreadable_offset_is_refused() {
    for (value, version, is_readable) in
        [("{}", "1", true), ("{}", "2", false), ("[7]", "1", false)]
    {
        let mut offsets = Offsets::new("a");
        offsets.apply(&versioned(r#"["a",{"x":1}]"#, value, version));
        assert_eq!(
            offsets.check_readable().is_ok(),
            is_readable,
            "{value} {version}"
        );
    }
}
