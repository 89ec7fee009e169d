//! Tests the `storage` commands.

use std::path::Path;
use std::process::Command;

use mainstem_protocol::batch::{BatchHeader, HEADER_BYTES, batches};

use crate::administration::json;
use crate::node::{BINARY, Done, Node, run};

fn storage(dir: &Path, arguments: &str) -> Done {
    let mut command = Command::new(BINARY);
    command.arg("storage").args(arguments.split_whitespace());
    command.arg("--data-dir").arg(dir);
    run(command, "")
}

#[test]
fn random_uuids_have_kafkas_format_and_differ() {
    let id = || {
        let mut command = Command::new(BINARY);
        command.args(["storage", "random-uuid"]);
        run(command, "").out.trim().to_owned()
    };
    let (first, second) = (id(), id());
    assert_ne!(first, second);
    for id in [first, second] {
        let uuid: mainstem_protocol::Uuid = id.parse().unwrap();
        assert_eq!(uuid.to_string(), id);
        assert!(!id.starts_with('-'), "{id}");
    }
}

/// Batches without timestamps and checksums. The checksums depend on the timestamps.
fn apart_from_times(file: Vec<u8>) -> Vec<(BatchHeader, Vec<u8>)> {
    let file = file.into();
    let found = batches(&file).map(|found| {
        let (mut header, batch) = found.unwrap();
        header.check_crc(&batch).unwrap();
        (header.crc, header.base_timestamp, header.max_timestamp) = (0, 0, 0);
        (header, batch[HEADER_BYTES..].to_vec())
    });
    let found: Vec<_> = found.collect();
    assert_eq!(found.len(), 3);
    found
}

#[test]
fn formatting_writes_the_same_files_as_a_first_start() {
    let dir = tempfile::tempdir().unwrap();
    let (formatted, started) = (dir.path().join("a/b"), dir.path().join("c"));
    let done = storage(&formatted, "info");
    assert_eq!(done.code, Some(1), "{done:?}");
    assert!(done.err.contains("does not exist"), "{done:?}");

    let done = storage(&formatted, "format --cluster-id my-cluster -o node.id=1");
    assert_eq!(done.code, Some(0), "{done:?}");
    let info = storage(&formatted, "info --json");
    let info: serde_json::Value = serde_json::from_str(&info.out).unwrap();
    assert_eq!(info["cluster_id"], "my-cluster");
    assert_eq!(info["node_id"], 1);

    let snapshot = "__cluster_metadata-0/00000000000000000000-0000000000.checkpoint";
    let of_format = std::fs::read(formatted.join(snapshot)).unwrap();
    let node = Node::start(&formatted);
    assert!(
        node.banner.contains("cluster my-cluster"),
        "{}",
        node.banner
    );
    assert!(node.banner.contains("(new)"), "{}", node.banner);
    let busy = storage(&formatted, "format --ignore-formatted");
    assert!(busy.err.contains("locked by another node"), "{busy:?}");
    assert_eq!(node.interrupt().0, Some(0));
    Node::start(&started).interrupt();
    let of_start = std::fs::read(started.join(snapshot)).unwrap();
    assert_eq!(apart_from_times(of_format), apart_from_times(of_start));
    let names = |dir: &Path| -> Vec<_> {
        let entries = std::fs::read_dir(dir.join("__cluster_metadata-0")).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    assert_eq!(names(&formatted), names(&started));

    let node = Node::start(&formatted);
    assert!(node.banner.contains(", clean stop)"), "{}", node.banner);
    node.must("topic create t");
}

#[test]
fn options_of_apache_kafka_are_accepted_or_rejected() {
    let check = |options: &str, code: i32, said: &str| {
        let dir = tempfile::tempdir().unwrap();
        let done = storage(dir.path(), &format!("format -t one {options}"));
        assert_eq!(done.code, Some(code), "{options}: {done:?}");
        assert!(done.err.contains(said), "{options}: {done:?}");
        assert_eq!(dir.path().join("meta.properties").exists(), code == 0);
    };
    check("--standalone --release-version 4.4", 0, "formatted");
    check(
        "-s -r 4.4-IV2 -f metadata.version=33 -f group.version=0",
        0,
        "formatted",
    );
    check("-r 4.1", 2, "release 4.1 isn't supported");
    check(
        "-f metadata.version=25",
        2,
        "metadata.version=25 isn't supported",
    );
    check("-f transaction.version=1", 0, "formatted");
    check(
        "-f transaction.version=3",
        2,
        "transaction.version=3 isn't supported",
    );
    check("-f group.version=2", 2, "group.version=2 isn't supported");
    check("-f metadata.version", 2, "is not NAME=LEVEL");
    check("-S SCRAM-SHA-256=[name=a,password=b]", 0, "formatted");
    check("-S SCRAM-SHA-256=[name=a,password=b,c]", 2, "part 3");
}

#[test]
fn users_come_from_a_windows_file_and_a_dump_hides_their_keys() {
    let dir = tempfile::tempdir().unwrap();
    let (users, data) = (dir.path().join("users"), dir.path().join("data"));
    let lines = "SCRAM-SHA-256=[name=ada,password=pw,salt=cGVwcGVy]\r\n\r\nSCRAM-SHA-512=[name=bob,password=pw]\r\n";
    std::fs::write(&users, lines).unwrap();
    let done = storage(&data, &format!("format --add-scram @{}", users.display()));
    assert_eq!(done.code, Some(0), "{done:?}");
    let first = data.join("__cluster_metadata-0/00000000000000000000-0000000000.checkpoint");
    let mut dump = Command::new(BINARY);
    dump.args(["log", "dump", "--deep"]).arg(first);
    let shown = run(dump, "").out;
    assert!(shown.contains("ada") && shown.contains("bob"), "{shown}");
    assert_eq!(shown.matches("[hidden]").count(), 6, "{shown}");
    assert!(!shown.contains("pepper"), "{shown}");
}

#[test]
fn security_comes_from_the_directory_of_a_running_node() {
    let dir = tempfile::tempdir().unwrap();
    let (old, new) = (dir.path().join("old"), dir.path().join("new"));
    let import = format!("format -g --security-from {}", old.display());
    let assert_refused = |what: &str| {
        let done = storage(&new, &import);
        assert!(done.code == Some(1) && done.err.contains(what), "{done:?}");
        assert!(!new.exists());
    };
    assert_refused("check the path");
    storage(&old, "format -S SCRAM-SHA-256=[name=ada,password=pw]");
    assert_refused("no metadata log of a cluster that has run");
    let _running = Node::start(&old);
    let done = storage(&new, &import);
    let counts = "imported 1 SCRAM credential, 0 ACLs and 0 quotas";
    assert!(
        done.code == Some(0) && done.err.contains(counts),
        "{done:?}"
    );
    let again = storage(&new, &import);
    assert!(
        again.code == Some(0) && !again.err.contains("imported"),
        "{again:?}"
    );
}

#[test]
fn a_new_cluster_has_the_feature_levels_it_was_formatted_with() {
    for (options, level) in [
        ("", 2),
        ("-f transaction.version=1", 1),
        ("-f transaction.version=0", 0),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let done = storage(dir.path(), &format!("format {options}"));
        assert_eq!(done.code, Some(0), "{options}: {done:?}");
        let node = Node::start(dir.path());
        let cluster = json(&node.must("cluster --json").out);
        let features = cluster["features"].as_array().unwrap();
        let found = features
            .iter()
            .find(|row| row["name"] == "transaction.version");
        assert_eq!(found.unwrap()["level"], level, "{options}");
    }
}

#[test]
fn one_command_raises_the_feature_levels() {
    let dir = tempfile::tempdir().unwrap();
    storage(dir.path(), "format -f group.version=0 -f share.version=1");
    let node = Node::start(dir.path());
    for command in ["cluster upgrade --dry-run", "cluster upgrade"] {
        assert!(node.must("cluster").err.contains("cluster upgrade"));
        assert_eq!(
            node.must(command).out,
            "group.version\t0\t1\nshare.version\t1\t2\n"
        );
    }
    assert_eq!(node.must("cluster upgrade").out, "");
    // The first definition brings the level of views.
    crate::sql::check(&node, "CREATE SOURCE e (id INT)", &[]);
    assert_eq!(node.must("cluster upgrade").out, "");
}

#[test]
fn an_unknown_property_causes_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    let done = storage(dir.path(), "format -o nobody.knows=1");
    assert_eq!(done.code, Some(0), "{done:?}");
    assert!(done.err.contains("warning: "), "{done:?}");
    assert!(done.err.contains("nobody.knows"), "{done:?}");
}

#[test]
fn a_formatted_directory_cannot_be_formatted_again() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(storage(dir.path(), "info").code, Some(1));
    assert_eq!(storage(dir.path(), "format -t one").code, Some(0));
    let meta = || std::fs::read(dir.path().join("meta.properties")).unwrap();
    let before = meta();
    let done = storage(dir.path(), "format -t one");
    assert_eq!(done.code, Some(1), "{done:?}");
    assert!(done.err.contains("is already formatted"), "{done:?}");
    let done = storage(dir.path(), "format -t one --ignore-formatted");
    assert_eq!(done.code, Some(0), "{done:?}");
    for other in ["-t two", "-t one -o node.id=7"] {
        let done = storage(dir.path(), &format!("format {other} --ignore-formatted"));
        assert_eq!(done.code, Some(1), "{done:?}");
        assert!(
            done.err.contains("belongs to cluster one, node 1"),
            "{done:?}"
        );
    }
    assert_eq!(meta(), before);
    std::fs::write(dir.path().join("meta.properties"), "version=9\n").unwrap();
    let done = storage(dir.path(), "info");
    assert!(done.err.contains("version is not 1"), "{done:?}");
}

#[test]
fn info_warns_of_a_journal() {
    let dir = tempfile::tempdir().unwrap();
    storage(dir.path(), "format --cluster-id my-cluster");
    assert_eq!(storage(dir.path(), "info").err, "");
    std::fs::write(dir.path().join("mainstem-journal"), "").unwrap();
    assert!(storage(dir.path(), "info").err.contains("storage flush"));
}
