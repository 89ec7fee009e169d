//! `COPY FROM`. Its client decides when the data ends, so it needs no proxy.

use super::{rows, start};
use crate::connect::until;
use crate::node::Node;
use crate::psql::Client;
use crate::wire::Wire;

const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, a TEXT); INSERT INTO t VALUES (0, 'old')";

fn begin(node: &Node, lines: &[String]) -> Client {
    let mut client = Client::log_in(node);
    client.send(b"Q", b"COPY t FROM STDIN\0");
    assert_eq!(client.responses(b'G'), "G");
    for line in lines {
        client.send(b"d", line.as_bytes());
    }
    client
}

fn end(client: &mut Client) -> String {
    client.send(b"c", b"");
    client.responses(b'Z')
}

#[test]
fn a_copy_heeds_what_others_have_done_since_it_began() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), &[]);
    rows(&node, TABLE);
    for (line, meanwhile, responses) in [
        ("1\tcopied\n", "INSERT INTO t VALUES (2, 'other')", "C ZI"),
        (
            "0\tnew\n",
            "CREATE OR REPLACE TABLE t (id INT PRIMARY KEY, b TEXT)",
            "E42703 ZI",
        ),
        ("0\tnew\n", "DROP TABLE t", "E42000 ZI"),
    ] {
        let mut client = begin(&node, &[line.to_owned()]);
        rows(&node, meanwhile);
        assert_eq!(end(&mut client), responses, "{}", client.error);
    }
    node.must("topic undelete t");
    assert_eq!(
        rows(&node, "SELECT a FROM t ORDER BY id"),
        "old copied other"
    );
}

#[test]
#[ignore = "slow: `cargo tests` runs all tests"]
fn a_long_copy_keeps_its_first_part_after_an_error_or_a_crash() {
    /// The last of these rows ends the first 32 MiB.
    const PART: usize = 64;
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), &[]);
    rows(&node, TABLE);
    node.must("topic alter t --set max.message.bytes=1048576");
    let lines = (1..=PART + 2).map(|id| format!("{id}\t{}\n", "x".repeat(1 << 19)));
    let mut lines = Vec::from_iter(lines);

    let _open = begin(&node, &lines);
    let mut wire = Wire::to(&node);
    until("the first part", || wire.fetch("t", 1).1 > PART as i64);
    node.kill();
    let node = start(dir.path(), &[]);
    let (count, first_part) = ("SELECT count(*) FROM t", (1 + PART).to_string());
    assert_eq!(rows(&node, count), first_part);

    let half = "x".repeat(600_000);
    lines.extend([format!("0\t{half}"), half + "\n"]);
    let mut client = begin(&node, &lines);
    end(&mut client);
    let error = client.error;
    let stored = format!("first {PART} rows of the COPY are stored");
    assert!(
        error.contains(&stored) && error.contains("TOO_LARGE"),
        "{error}"
    );
    assert!(!error.contains("nothing is inserted"), "{error}");
    assert_eq!(rows(&node, count), first_part);
}
