//! Tests `produce` and `consume` with schemas.

use crate::node::{Done, Node};

const AVRO: &str = r#"{"type":"record","name":"Row","fields":[{"name":"id","type":"int"},{"name":"zip","type":"string"},
    {"name":"paid","type":"boolean","default":true}]}"#;
const JSON: &str = r#"{"type":"object","properties":{"id":{"type":"integer"},"zip":{"type":"string"},"paid":{"type":"boolean"}}}"#;
const PROTOBUF: &str =
    r#"syntax = "proto3"; message Row { int32 id = 1; string zip = 2; bool paid = 3; }"#;
const ROW: &str = r#"{"id":7,"zip":"10115","paid":true}"#;

/// Runs a command, and checks its exit code and a part of its message.
fn check(node: &Node, arguments: &str, input: &str, code: i32, message: &str) -> Done {
    let done = node.run_with(&Vec::from_iter(arguments.split(' ')), input);
    assert_eq!(done.code, Some(code), "{arguments}: {done:?}");
    assert!(done.err.contains(message), "{arguments}: {done:?}");
    done
}

#[test]
fn json_and_csv_come_back_in_every_format() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for (format, schema) in [("avro", AVRO), ("json", JSON), ("protobuf", PROTOBUF)] {
        let register = format!("schema register {format}-value - --type {format}");
        check(&node, &register, schema, 0, "");
        check(&node, &format!("produce {format} --schema"), ROW, 0, "");
        let produce = format!("produce {format} --schema --format csv");
        let csv = "id,zip,paid\n7,10115,true\n8,null,\nnine,x,true\n";
        let done = check(&node, &produce, csv, 1, "line 4: the value doesn't match");
        for part in ["field id: ", "2 records were sent"] {
            assert!(done.err.contains(part), "{done:?}");
        }
        for how in ["-e", "--last 3", "-e --group g"] {
            let done = node.must(&format!("consume {format} {how}"));
            assert_eq!(done.lines()[..2], [ROW, ROW]);
            assert!(
                done.lines()[2].starts_with(r#"{"id":8,"zip":"null""#),
                "{done:?}"
            );
        }
    }
}

#[test]
fn keys_tombstones_and_foreign_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let key = r#"{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}"#;
    // Arguments, input, exit code, output, and a part of the message.
    #[rustfmt::skip]
    let steps = [
        ("schema register t-key -", key, 0, "", "id 1"),
        ("schema register text -", r#""string""#, 0, "", "id 2"),
        ("produce t --schema", "", 1, "", "t-value"),
        ("produce t --schema 9", "", 1, "", "[40403]"),
        ("produce t --key-schema", "", 2, "", "without keys"),
        ("produce t --schema 1 --format csv --text id", "", 2, "", "--text"),
        ("topic describe t", "", 1, "", "does not exist"),
        ("produce t --format json --key id --key-schema", r#"{"id":"x"}"#, 1, "", "line 1: the key doesn't match schema 1: field id"),
        ("produce t --format json --key id --key-schema", r#"{"id":7}"#, 0, "", ""),
        ("produce t -K = -Z --key-schema text --schema 1", "7=", 0, "", ""),
        ("consume t -e -K = -Z", "", 0, "{\"id\":7}={\"id\":7}\n\"7\"=NULL\n", ""),
        ("consume t --last 1 -f %k --raw", "", 0, "\0\0\0\0\x02\x027", ""),
        ("consume t -e --registry-url http://127.0.0.1:0", "", 3, "", "cannot reach"),
        ("produce t", "\0\0\0\0\x09unknown\n\0\0\0\0\x02\x08cut\n", 0, "", ""),
        ("consume t --last 2", "", 0, "\0\0\0\0\x09unknown\n\0\0\0\0\x02\x08cut\n", "offset 2 of partition 0 with schema 9"),
        ("consume t --last 1 -f %o", "", 0, "3", "offset 3 of partition 0 with schema 2"),
    ];
    for (arguments, input, code, out, message) in steps {
        let done = check(&node, arguments, input, code, message);
        assert_eq!(done.out, out, "{arguments}");
    }
}
