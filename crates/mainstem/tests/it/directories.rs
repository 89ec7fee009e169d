//! Tests data directories that are locked, read-only or full, with real processes and file systems.

use std::path::Path;
use std::process::{Command, Stdio};

use mainstem_protocol::ErrorCode;
use mainstem_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, OffsetCommitRequest, offset_commit_request,
};

use crate::node::{BINARY, Node, run};
use crate::wire::{Wire, batch, fetch_request, produce_request};

/// Starts a node that must fail. Returns its exit code and its error message.
fn refused(mut command: Command) -> (Option<i32>, String) {
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    let done = run(command, "");
    (done.code, done.err)
}

fn server(dir: &Path) -> Command {
    let mut command = Command::new(BINARY);
    command.arg("server").arg("--data-dir").arg(dir);
    command
}

/// A shell that runs `before` and then becomes a node on `dir`.
pub(crate) fn shell(before: &str, dir: &Path, wrapper: &[&str]) -> Command {
    let script = format!("{before}; exec \"$0\" server --data-dir \"$1\" \"${{@:2}}\"");
    let mut words = wrapper.to_vec();
    words.extend(["bash", "-c", &script, BINARY]);
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).arg(dir);
    command
}

/// True if this user can create a mount namespace.
pub(crate) fn can_mount() -> bool {
    let tried = Command::new("unshare")
        .args(["-rm", "mount", "-t", "tmpfs", "none", "/mnt"])
        .stderr(Stdio::null())
        .status();
    tried.is_ok_and(|status| status.success())
}

#[test]
fn two_processes_cannot_use_the_same_directory() {
    let dir = tempfile::tempdir().unwrap();
    let first = Node::start(dir.path());
    first.must("topic create orders");
    let (code, said) = refused(server(dir.path()));
    assert_eq!(code, Some(1), "{said}");
    let name = dir.path().display().to_string();
    assert!(
        said.contains(&format!("{name} is locked by another node")),
        "{said}"
    );
    assert!(said.contains("--data-dir"), "{said}");
    assert_eq!(Wire::to(&first).produce("orders", b"undisturbed"), 0);
    // The lock ends with the process, even if it was killed.
    first.kill();
    let second = Node::start(dir.path());
    assert_eq!(Wire::to(&second).produce("orders", b"next"), 1);
}

#[test]
fn an_error_names_a_directory_that_cannot_be_written() {
    // Even root can't create files there.
    let nowhere = Path::new("/sys/kernel/mainstem");
    let (code, said) = refused(server(nowhere));
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("error: /sys/kernel/mainstem"), "{said}");
    let file = tempfile::NamedTempFile::new().unwrap();
    let (code, said) = refused(server(file.path()));
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains(&file.path().display().to_string()), "{said}");
    if can_mount() {
        // A directory with data, mounted read-only.
        let dir = tempfile::tempdir().unwrap();
        drop(Node::start(dir.path()).interrupt());
        let name = dir.path().display();
        let before = format!("mount --bind {name} {name} && mount -o remount,bind,ro {name}");
        let (code, said) = refused(shell(&before, dir.path(), &["unshare", "-rm"]));
        assert_eq!(code, Some(1), "{said}");
        assert!(said.contains(&format!("error: {name}")), "{said}");
        assert!(said.contains("Read-only file system"), "{said}");
        drop(Node::start(dir.path()).interrupt());
    }
}

/// Produces until the disk is full. Returns the number of acknowledged records.
fn fill(wire: &mut Wire, topic: &str, bytes: usize) -> i64 {
    for offset in 0..1_000 {
        let request = produce_request(topic, batch(&vec![7; bytes]));
        let response = wire.ask(9, &request);
        let answer = &response.responses[0].partition_responses[0];
        match ErrorCode::from_code(answer.error_code) {
            ErrorCode::None => assert_eq!(answer.base_offset, offset),
            code => {
                assert_eq!(code, ErrorCode::KafkaStorageError);
                assert!(offset > 0);
                return offset;
            }
        }
    }
    panic!("the disk is not full");
}

/// Checks that acknowledged records can be read, that new ones fail, and that the node keeps running.
fn check_full(node: &Node, topic: &str, records: i64) {
    let mut wire = Wire::to(node);
    for offset in [0, records - 1] {
        let response = wire.ask(12, &fetch_request(topic, offset, 1 << 16));
        let data = &response.responses[0].partitions[0];
        assert_eq!((data.error_code, data.high_watermark), (0, records));
        assert!(
            data.records
                .as_ref()
                .is_some_and(|records| !records.is_empty())
        );
    }
    let again = wire.ask(9, &produce_request(topic, batch(&[7; 200_000])));
    assert_eq!(
        ErrorCode::from_code(again.responses[0].partition_responses[0].error_code),
        ErrorCode::KafkaStorageError
    );
    let all = MetadataRequest {
        topics: None,
        ..MetadataRequest::default()
    };
    assert!(wire.ask(9, &all).topics.len() >= 2);
}

#[test]
fn a_file_size_limit_stops_only_the_affected_partition() {
    let dir = tempfile::tempdir().unwrap();
    // Files can't exceed 1,000 KiB. The signal for that is ignored, as a service manager may configure it.
    let mut command = shell("trap '' XFSZ; ulimit -f 1000", dir.path(), &[]);
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    let mut node = Node::spawn(command);
    let said = node.listen();
    node.must("topic create orders");
    node.must("topic create others");
    let mut wire = Wire::to(&node);
    let records = fill(&mut wire, "orders", 200_000);
    check_full(&node, "orders", records);
    assert_eq!(wire.produce("others", b"goes on"), 0);
    node.kill();
    assert!(
        said.join().unwrap().contains("a write failed"),
        "the node logs the cause"
    );
    let again = Node::start(dir.path());
    let (_, high_watermark) = Wire::to(&again).fetch("orders", 0);
    assert!(high_watermark >= records, "{high_watermark} of {records}");
    assert_eq!(Wire::to(&again).produce("orders", b"more"), high_watermark);
}

/// Commits an offset of a group. Returns the error code.
fn commit(wire: &mut Wire, offset: i64) -> ErrorCode {
    let partition = offset_commit_request::OffsetCommitRequestPartition {
        committed_offset: offset,
        committed_leader_epoch: -1,
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: "billing".into(),
        generation_id_or_member_epoch: -1,
        topics: vec![offset_commit_request::OffsetCommitRequestTopic {
            name: "orders".into(),
            partitions: vec![partition],
            ..Default::default()
        }],
        ..OffsetCommitRequest::default()
    };
    let answer = wire.ask(8, &request);
    ErrorCode::from_code(answer.topics[0].partitions[0].error_code)
}

/// Retries until the record is accepted, as clients do. If the node never accepts it, the test hangs.
fn produce_patiently(wire: &mut Wire, topic: &str, bytes: usize) -> i64 {
    loop {
        let response = wire.ask(9, &produce_request(topic, batch(&vec![7; bytes])));
        let answer = &response.responses[0].partition_responses[0];
        match ErrorCode::from_code(answer.error_code) {
            ErrorCode::None => return answer.base_offset,
            code => assert_eq!(code, ErrorCode::KafkaStorageError),
        }
        let message = answer.error_message.as_deref().unwrap_or_default();
        assert!(message.contains("the disk is full"), "{message}");
        std::thread::yield_now();
    }
}

#[test]
fn a_full_disk_serves_reads_and_accepts_records_once_there_is_room() {
    if !can_mount() {
        return; // `mainstem-storage` and `mainstem-broker` test the same with simulated disks
    }
    let dir = tempfile::tempdir().unwrap();
    let before = format!("mount -t tmpfs -o size=8m none {}", dir.path().display());
    let mut command = shell(&before, dir.path(), &["unshare", "-rm"]);
    command.args(["--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    command.args(["-o", "offsets.topic.num.partitions=1"]);
    let mut node = Node::spawn(command);
    let said = node.listen();
    node.must("topic create orders --set segment.bytes=1048576");
    node.must("topic create others");
    let mut wire = Wire::to(&node);
    let coordinator = FindCoordinatorRequest {
        key: "billing".into(),
        ..FindCoordinatorRequest::default()
    };
    while wire.ask(3, &coordinator).error_code != 0 {}
    let records = fill(&mut wire, "orders", 200_000);
    check_full(&node, "orders", records);
    for command in ["status", "doctor --watch 0s"] {
        let done = node.run(command);
        let refusal = "critical  Node 1 refuses writes, because its disk is full";
        assert!(done.out.contains(refusal), "{done:?}");
    }
    for offset in 0..100 {
        assert_eq!(commit(&mut wire, offset), ErrorCode::None);
    }
    // Retention makes room without a restart. New records follow the old ones without a gap.
    node.must("topic alter orders --set retention.bytes=2097152");
    assert_eq!(produce_patiently(&mut wire, "orders", 200_000), records);
    let (_, high_watermark) = wire.fetch("orders", records);
    assert_eq!(high_watermark, records + 1);
    // Deleting a topic makes room, too.
    while wire
        .ask(9, &produce_request("others", batch(&[7; 200_000])))
        .responses[0]
        .partition_responses[0]
        .error_code
        == 0
    {}
    node.must("topic delete orders --yes");
    produce_patiently(&mut wire, "others", 200_000);
    assert!(!node.run("doctor --watch 0s").out.contains("refuses writes"));
    node.kill();
    let said = said.join().unwrap();
    let warnings = said.matches("the disk is full: producers are refused");
    assert_eq!(warnings.count(), 1, "{said}");
}
