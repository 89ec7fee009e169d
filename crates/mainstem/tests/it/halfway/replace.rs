//! `produce --replace`.

use super::{CHANGES, Victim, start};
use crate::secured::succeeded;

#[test]
fn a_topic_keeps_its_settings_through_a_crash_and_beside_a_producer() {
    let dir = tempfile::tempdir().unwrap();
    let (node, file) = (
        &start(&dir.path().join("data"), &[]),
        dir.path().join("new.txt"),
    );
    std::fs::write(&file, "new\n").unwrap();
    for count in 0.. {
        let topic = format!("t{count}");
        node.must(&format!(
            "topic create {topic} --partitions 3 --retention forever"
        ));
        let command = node.command(&["produce", &topic, file.to_str().unwrap(), "--replace"]);
        let mut victim = Victim::start(node, command, CHANGES);
        let Some(step) = victim.hold_after(count) else {
            succeeded(victim.finish());
            return assert!(count > 1, "the proxy has seen too few steps");
        };
        drop(victim);
        // This would create a missing topic with the defaults.
        succeeded(node.run_with(&["produce", &topic], "other\n"));
        let retention = node.must(&format!("config get --topic {topic} retention.ms"));
        let partitions = node.must(&format!("topic describe {topic}")).lines().len();
        assert_eq!((&*retention.out, partitions), ("-1\n", 3), "{:?}", step.api);
    }
}
