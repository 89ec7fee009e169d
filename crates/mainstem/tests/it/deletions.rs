//! The commands that delete a topic, a group or a directory's contents, beside a second writer, with few permissions, and after a crash.

use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::connect::until;
use crate::node::{BINARY, Node, run};
use crate::secured::{Secured, fails, succeeded};
use crate::terminal::Terminal;
use crate::wire::{Wire, aged, produce_request};

fn records(node: &Node, topic: &str) -> String {
    node.must(&format!("consume {topic} --until-end")).out
}

fn spawn(mut command: Command) -> Child {
    command.stdin(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().unwrap()
}

fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command.arg("-aT").args([from, to]);
    succeeded(run(command, ""));
}

#[test]
fn the_earlier_of_two_replacements_fails() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t --partitions 1");
    let arguments = [
        "produce",
        "t",
        "-",
        "--replace",
        "--no-check",
        "--format=lines",
    ];
    let mut earlier = spawn(node.command(&arguments));
    writeln!(earlier.stdin.as_ref().unwrap(), "a").unwrap();
    until("the first record", || records(&node, "t") == "a\n");
    succeeded(node.run_with(&arguments, "b\n"));
    drop(earlier.stdin.take());
    let ended = earlier.wait_with_output().unwrap();
    let error = String::from_utf8(ended.stderr).unwrap();
    assert!(error.contains("another client replaced"), "{error}");
    assert_eq!(ended.status.code(), Some(1));
}

/// The files of the old topic are put back, as if the node had crashed right after it stored the change.
#[test]
fn a_crash_before_the_files_are_deleted_brings_no_record_back() {
    let dir = tempfile::tempdir().unwrap();
    let (data, saved) = (dir.path().join("data"), dir.path().join("saved"));
    let node = Node::start(&data);
    for topic in ["deleted", "replaced"] {
        node.must(&format!("topic create {topic} --retention 90d"));
        succeeded(node.run_with(&["produce", topic], "old\n"));
    }
    node.must("group reset g --topic replaced --to-offset 1 --yes");
    node.terminate();
    copy(&data, &saved);
    let node = Node::start(&data);
    node.must("topic delete deleted --yes");
    node.must("produce replaced --replace --yes");
    node.kill();
    for folder in ["deleted-0", "replaced-0"] {
        copy(&saved.join(folder), &data.join(folder));
    }

    let node = Node::start(&data);
    assert!(!data.join("deleted-0").exists());
    let retention = node.must("config get --topic replaced retention.ms");
    assert_eq!(retention.out, "7776000000\n");
    succeeded(node.run_with(&["produce", "replaced"], "new\n"));
    assert_eq!(records(&node, "replaced"), "new\n");
    assert_eq!(
        node.must("consume replaced --group g --from-beginning --until-end")
            .out,
        "new\n"
    );
}

#[test]
fn a_confirmation_holds_only_for_what_it_has_shown() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    node.must("topic create t");
    node.must("group reset g --topic t --to-offset 0 --yes");
    let confirm_after = |command: &str, meanwhile: &mut dyn FnMut()| {
        let mut terminal = Terminal::new();
        let command = node.command(&Vec::from_iter(command.split(' ')));
        let mut child = terminal.run(&command).spawn().unwrap();
        terminal.wait_for("[y/N] ");
        meanwhile();
        terminal.press("y\n");
        child.wait().unwrap().code()
    };
    let mut member = None;
    let code = confirm_after("group delete g", &mut || {
        member = Some(spawn(node.command(&["consume", "t", "--group", "g"])));
        until("the member", || {
            node.must("group list").out.contains("stable")
        });
    });
    let mut member = member.unwrap();
    member.kill().unwrap();
    member.wait().unwrap();
    assert_eq!(code, Some(1));
    assert!(
        node.must("group describe g --json")
            .out
            .contains(r#""committed":0"#)
    );

    let code = confirm_after("topic delete t", &mut || {
        succeeded(node.run_with(&["produce", "t", "--replace"], "new\n"));
    });
    assert_eq!((code, records(&node, "t").as_str()), (Some(1), "new\n"));
}

#[test]
fn a_deletion_needs_its_permission_and_does_not_understate_the_loss() {
    let dir = tempfile::tempdir().unwrap();
    let secured = Secured::start(dir.path(), &[]);
    secured.add_user("ann");
    succeeded(run(secured.admin("produce t"), "old\n"));
    secured.must("group reset g --topic t --to-offset 1 --yes");
    secured.must("acl allow ann describe group:g");
    let ann = |command: &str| secured.user("ann", command);
    fails(ann("group delete g"), 2, &["all its committed offsets"]);
    fails(
        ann("group delete g --yes"),
        1,
        &["GROUP_AUTHORIZATION_FAILED"],
    );
    for operation in ["read", "write", "create", "describe-configs"] {
        secured.must(&format!("acl allow ann {operation} topic:t"));
    }
    fails(ann("topic delete t"), 2, &["its 1 record"]);
    for command in ["topic delete t --yes", "produce t --replace --yes"] {
        fails(ann(command), 1, &["TOPIC_AUTHORIZATION_FAILED"]);
    }
    assert_eq!(secured.must("consume t --until-end").out, "old\n");
    secured.must("acl allow ann delete group:g");
    secured.must("acl allow ann delete topic:t");
    succeeded(run(ann("group delete g --yes"), ""));
    succeeded(run(ann("topic delete t --yes"), ""));
}

#[test]
fn a_node_that_forbids_deletions_replaces_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start_with(dir.path(), "127.0.0.1:0", &["delete.topic.enable=false"]);
    succeeded(node.run_with(&["produce", "t"], "old\n"));
    for command in ["topic delete t --yes", "produce t --replace --yes"] {
        let command = node.command(&Vec::from_iter(command.split(' ')));
        fails(command, 1, &["TOPIC_DELETION_DISABLED"]);
    }
    assert_eq!(records(&node, "t"), "old\n");
}

/// The objects of a bucket that is a folder.
fn objects(bucket: &Path) -> Vec<String> {
    let mut find = Command::new("find");
    find.arg(bucket).args(["-type", "f"]);
    let mut all = Vec::from_iter(run(find, "").out.lines().map(str::to_owned));
    all.sort();
    all
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_restore_overwrites_only_its_own_unfinished_work() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new, bucket] = ["old", "new", "bucket"].map(|it| dir.path().join(it));
    let url = format!("file://{}", bucket.display());
    let option = format!("backup.bucket={url}");
    let restore = |into: &Path| {
        let mut command = Command::new(BINARY);
        command
            .args(["storage", "restore", &url, "--data-dir"])
            .arg(into);
        command
    };
    let node = Node::start_with(&old, "127.0.0.1:0", &[&option]);
    node.must("topic create t --retention forever");
    let year_old = produce_request("t", aged(365 * 86_400_000, b"a record from last year"));
    Wire::to(&node).ask(9, &year_old);
    node.must("backup --wait");
    fails(restore(&old), 1, &["locked by another node"]);
    node.terminate();
    fails(restore(&old), 1, &["isn't empty"]);
    assert!(old.join("t-0").exists());

    let all = objects(&bucket);
    let has_record = |path: &&String| {
        String::from_utf8_lossy(&std::fs::read(path).unwrap()).contains("last year")
    };
    let object = all.iter().find(has_record).unwrap();
    let aside = dir.path().join("aside");
    std::fs::rename(object, &aside).unwrap();
    fails(restore(&new), 1, &["partition t-0"]);
    fails(Node::server(&new, "127.0.0.1:0"), 1, &["restore"]);

    // Opening a named pipe blocks until both ends are open, so the restore is halfway when it is killed.
    let mut fifo = Command::new("mkfifo");
    fifo.arg(object);
    succeeded(run(fifo, ""));
    std::fs::remove_dir_all(&new).unwrap();
    let mut halfway = spawn(restore(&new));
    until("the partition's folder", || new.join("t-0").exists());
    fails(restore(&new), 1, &["locked"]);
    halfway.kill().unwrap();
    halfway.wait().unwrap();
    fails(Node::server(&new, "127.0.0.1:0"), 1, &["restore"]);

    std::fs::rename(&aside, object).unwrap();
    succeeded(run(restore(&new), ""));
    assert_eq!(
        objects(&bucket),
        all,
        "a restore needs only the permission to read"
    );
    let node = Node::start_with(&new, "127.0.0.1:0", &[&option]);
    assert_eq!(records(&node, "t"), "a record from last year\n");
}
