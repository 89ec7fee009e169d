//! `consume --lossless`, and `produce` of its output.

use mainstem_client::when::now_ms;
use mainstem_protocol::batch::{BatchBuilder, BatchHeader, BatchOptions, records};

use crate::node::{Done, Node};
use crate::wire::{Wire, produce_request};

/// Key, value and headers.
type Parts<'a> = (
    Option<&'a [u8]>,
    Option<&'a [u8]>,
    &'a [(&'a [u8], Option<&'a [u8]>)],
);

/// Every byte value, in a record that nearly fills a batch.
fn large() -> Vec<u8> {
    (0..=255).cycle().take(900_000).collect()
}

/// A node whose topic `a` has records that no text format keeps.
fn start(dir: &std::path::Path) -> Node {
    let node = Node::start(&dir.join("data"));
    node.must("topic create a --partitions 1");
    let large = large();
    let all: [Parts<'_>; 7] = [
        (None, Some(b"\x08\x96\x01"), &[]),
        (Some(b""), Some(b""), &[(b"", None), (b"", Some(b""))]),
        (
            Some(&150_u64.to_be_bytes()),
            None,
            &[(b"retry", Some(b"\0\0\0\xff")), (b"retry", Some(b"2"))],
        ),
        (Some("größe\r\n".as_bytes()), Some(b"two\nlines \"\\"), &[]),
        (None, Some(br#"{"base64":"AA=="}"#), &[]),
        // It looks as if it had a schema id.
        (None, Some(b"\0\0\0\0\x01\x02"), &[]),
        (None, Some(&large), &[]),
    ];
    let mut batch = BatchBuilder::new(BatchOptions::default());
    for (age_ms, (key, value, headers)) in (1..).zip(all) {
        batch.append(now_ms() - age_ms * 60_001, key, value, headers);
    }
    let request = produce_request("a", batch.build().unwrap());
    let response = Wire::to(&node).ask(9, &request);
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    node
}

/// The records of partition 0 as the broker stores them.
fn stored(node: &Node, topic: &str) -> Vec<String> {
    let (mut wire, mut all, mut offset) = (Wire::to(node), Vec::new(), 0);
    loop {
        let (bytes, end) = wire.fetch(topic, offset);
        if offset == end {
            return all;
        }
        let header = BatchHeader::parse(&bytes).unwrap();
        offset = header.next_offset();
        if header.attributes.is_control() {
            continue;
        }
        let batch = records(&header, &bytes, 1 << 20).unwrap();
        all.extend(batch.iter().map(Result::unwrap).map(|it| {
            let headers = Vec::from_iter(it.headers.iter().map(|it| (it.key, it.value)));
            format!("{:?}", (it.timestamp, it.key, it.value, headers))
        }));
    }
}

#[track_caller]
fn has(done: &Done, code: i32, words: &str) {
    assert!(
        done.code == Some(code) && done.err.contains(words),
        "{:?}: {}",
        done.code,
        done.err
    );
}

#[test]
fn saved_records_come_back_byte_for_byte() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let saved = node.must("consume a --until-end --lossless");
    assert_eq!(saved.err, "");
    let (saved, original) = (saved.out, stored(&node, "a"));
    assert_eq!(original.len(), 7);

    has(
        &node.run_with(&["produce", "piped"], &saved),
        0,
        "7 records",
    );
    assert!(stored(&node, "piped") == original);

    // As PowerShell's `>` saves it.
    let windows = format!("\u{feff}{}\r\n", saved.replace('\n', "\r\n"));
    let utf16 = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
    let file = dir.path().join("saved.jsonl");
    std::fs::write(&file, utf16).unwrap();
    node.must("topic create kept --partitions 5");
    node.must(&format!(
        "produce kept {} --keep-partitions",
        file.display()
    ));
    assert!(stored(&node, "kept") == original);
}

#[test]
fn json_has_every_byte_of_keys_values_and_headers() {
    use serde_json::Value;
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    let parts = |option: &str| {
        let done = node.must(&format!("consume a --until-end -p 0 {option}"));
        assert_eq!(done.err, "");
        let mut parts = Vec::new();
        for line in done.lines() {
            let record: Value = serde_json::from_str(line).unwrap();
            for pair in record["headers"]
                .as_array()
                .unwrap()
                .iter()
                .chain([&record])
            {
                parts.extend([pair["key"].clone(), pair["value"].clone()]);
            }
        }
        parts
    };
    let (printed, saved) = (parts("--json --raw"), parts("--lossless"));
    assert!(printed.len() == saved.len() && printed.iter().any(|it| it["base64"].is_string()));
    for (printed, saved) in printed.iter().zip(&saved) {
        // Only the lossless format encodes text with control characters.
        let is_text = |text: &str| text.contains(char::is_control) && !text.contains('\u{fffd}');
        assert!(
            printed == saved || printed.as_str().is_some_and(is_text),
            "{printed}"
        );
    }
}

#[test]
fn consume_fails_at_a_batch_that_is_corrupt_on_disk() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    for value in ["before", "1111"] {
        has(&node.run_with(&["produce", "t"], value), 0, "1 record");
    }
    node.terminate();
    let path = dir.path().join("t-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.windows(4).rposition(|it| it == b"1111").unwrap();
    bytes[at] = b'9';
    std::fs::write(&path, bytes).unwrap();
    let done = Node::start(dir.path()).run("consume t --until-end");
    has(&done, 1, "corrupt on its disk");
    assert_eq!(done.lines(), ["before"]);
}

#[test]
fn lossy_output_warns_and_a_damaged_line_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path());
    has(
        &node.run("consume a --offset 3 --max 1"),
        0,
        "contains a line feed",
    );
    assert_eq!(node.must("consume a --offset 4 --max 1 --json").err, "");

    let line = node.must("consume a --until-end --max 1 --lossless").out;
    for (from, to, option, code, words) in [
        (
            "]}",
            "",
            "--quiet",
            1,
            "line 1 isn't a record in the lossless format",
        ),
        (
            "{\"mainstem",
            "[{\"mainstem",
            "--quiet",
            1,
            "line 1 isn't a record",
        ),
        ("CJYB", "CJ?B", "--quiet", 1, "invalid Base64"),
        (
            "\"value\"",
            "\"valve\"",
            "--quiet",
            1,
            "missing field `value`",
        ),
        ("record\":1", "record\":2", "--quiet", 1, "version 2"),
        (
            "\"partition\":0",
            "\"partition\":3",
            "--keep-partitions",
            1,
            "partition 3",
        ),
        (
            "\n",
            "\n",
            "--key-separator=:",
            2,
            "--key-separator has no effect",
        ),
    ] {
        has(
            &node.run_with(&["produce", "a", option], &line.replace(from, to)),
            code,
            words,
        );
    }
    assert_eq!(stored(&node, "a").len(), 7);
}

#[test]
fn a_replacement_keeps_the_column_types_only_for_the_topics_own_records() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(dir.path());
    let saved = ["a", "b"].map(|topic| {
        node.run_with(&["produce", topic, "--format=csv"], "day\n31.01.2026\n");
        node.must(&format!("consume {topic} --until-end --lossless"))
            .out
    });
    for (records, has_types) in saved.iter().zip([true, false]) {
        let done = node.run_with(&["produce", "a", "--replace"], records);
        assert_eq!(done.code, Some(0), "{done:?}");
        let described = node.must("config list --topic a --changed").out;
        assert_eq!(
            described.contains("mainstem.columns"),
            has_types,
            "{described}"
        );
    }
}
