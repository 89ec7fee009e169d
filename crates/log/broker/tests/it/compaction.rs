//! Tests log compaction by a running node, with readers and restarts.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use bytes::Bytes;
use mainstem_broker::{NodeConfig, RunningNode, start};
use mainstem_protocol::ErrorCode;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, batches, records};

use super::groups::{commit, commit_request, ready};
use super::housekeeping::{topic_with, wait_until};
use super::metrics::{get, samples};
use super::offsets::committed;
use super::power_failure::set_config;
use super::serving::{fetch_request, fetched};
use super::wire::{Wire, config, now_ms, produce};

const KEYS: i64 = 10;
const RECORDS_PER_BATCH: i64 = 5;
const BATCHES: i64 = 400;

/// A node that compacts all the time.
fn node(dir: &Path, options: &[&str]) -> RunningNode {
    let mut all = vec![
        "log.cleaner.backoff.ms=10",
        "log.cleaner.min.cleanable.ratio=0.01",
        "log.cleaner.threads=2",
        "offsets.topic.num.partitions=1",
    ];
    all.extend_from_slice(options);
    let config = NodeConfig {
        http: Some("127.0.0.1:0".parse().unwrap()),
        ..config(dir, &all)
    };
    start(config).unwrap()
}

/// Whether a pass over a log has ended since the node started.
fn has_compacted(node: &RunningNode) -> bool {
    let page = get(node.http_address.unwrap(), "/metrics");
    samples(&page)["mainstem_compaction_before_bytes_total"] > 0.0
}

/// A batch whose values are the offsets of its records. Its timestamps make each batch start a new segment.
fn numbered(first: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for offset in first..first + RECORDS_PER_BATCH {
        let (key, value) = ((offset % KEYS).to_be_bytes(), offset.to_be_bytes());
        builder.append(first * 10, Some(&key), Some(&value), &[]);
    }
    builder.build().unwrap()
}

/// Reads the whole topic, and checks each record. Returns the number of records and the latest value of each key.
fn read_all(wire: &mut Wire) -> (usize, BTreeMap<i64, i64>) {
    let number = |bytes: Option<&[u8]>| i64::from_be_bytes(bytes.unwrap().try_into().unwrap());
    let (mut next, mut count, mut latest) = (0, 0, BTreeMap::new());
    loop {
        let (error, high_watermark, bytes) = fetched(&wire.ask(12, &fetch_request(next, 0)));
        assert_eq!(error, ErrorCode::None, "at offset {next}");
        if next >= high_watermark {
            return (count, latest);
        }
        let from = next;
        for batch in batches(&Bytes::from(bytes)) {
            let (header, batch) = batch.unwrap();
            header.check_crc(&batch).unwrap();
            for record in records(&header, &batch, 1 << 20).unwrap().iter() {
                let record = record.unwrap();
                let (key, value) = (number(record.key), number(record.value));
                assert_eq!((key, value), (record.offset % KEYS, record.offset));
                latest.insert(key, value);
                count += 1;
            }
            next = header.next_offset();
        }
        assert!(next > from, "nothing to read at offset {from}");
    }
}

#[test]
fn a_compacted_topic_shrinks_while_it_is_read_and_written() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path(), &[]);
    let mut wire = Wire::to(&running);
    let configs = [("cleanup.policy", "compact"), ("segment.ms", "1")];
    topic_with(&mut wire, "orders", &configs);
    let (is_written, reads) = (AtomicBool::new(false), AtomicU32::new(0));
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut wire = Wire::to(&running);
            while !is_written.load(Ordering::Relaxed) {
                read_all(&mut wire);
                reads.fetch_add(1, Ordering::Relaxed);
            }
        });
        for batch in 0..BATCHES {
            // Write the second half once the topic was read twice, however slow the machine is.
            while batch == BATCHES / 2 && reads.load(Ordering::Relaxed) < 2 {
                assert!(!reader.is_finished());
                std::thread::yield_now();
            }
            let response = produce(&mut wire, "orders", numbered(batch * RECORDS_PER_BATCH));
            assert_eq!(response.error_code, 0);
        }
        is_written.store(true, Ordering::Relaxed);
    });
    let end = BATCHES * RECORDS_PER_BATCH;
    let expected: BTreeMap<i64, i64> = (end - KEYS..end).map(|at| (at % KEYS, at)).collect();
    // The last batch is in the active segment, so the records of its keys can be there twice.
    let most = usize::try_from(KEYS + RECORDS_PER_BATCH).unwrap();
    wait_until("the topic has only a few records", || {
        let (count, latest) = read_all(&mut wire);
        assert_eq!(latest, expected);
        count <= most
    });
    drop(wire);
    running.stop().unwrap();
    // The node may have stopped after the last swap, but before the end of the pass. Then the next one repeats it.
    let covers_all = || {
        let checkpoint = dir.path().join("cleaner-offset-checkpoint");
        let entry = format!("orders 0 {}\n", end - RECORDS_PER_BATCH);
        let entries = std::fs::read_to_string(checkpoint).unwrap();
        entries.contains(&entry)
    };
    let has_covered_all = covers_all();
    let running = node(dir.path(), &[]);
    assert!(running.report.repairs.is_empty());
    if !has_covered_all {
        wait_until("the pass is repeated", || has_compacted(&running));
    }
    let (count, latest) = read_all(&mut Wire::to(&running));
    assert!(count <= most && latest == expected);
    running.stop().unwrap();
    assert!(covers_all(), "everything but the last batch is compacted");
}

#[test]
fn compaction_can_be_turned_on_later_and_begins_at_the_log_start() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path(), &[]);
    let mut wire = Wire::to(&running);
    topic_with(
        &mut wire,
        "orders",
        &[("segment.ms", "1"), ("retention.ms", "-1")],
    );
    for batch in 0..20 {
        produce(&mut wire, "orders", numbered(batch * RECORDS_PER_BATCH));
    }
    assert_eq!(read_all(&mut wire).0, 100);
    set_config(&mut wire, "orders", "cleanup.policy", "compact");
    wait_until("the topic has only a few records", || {
        read_all(&mut wire).0 <= 15
    });
    running.stop().unwrap();
}

/// Whether a segment of the topic has these bytes.
fn is_on_disk(dir: &Path, text: &[u8]) -> bool {
    let files = std::fs::read_dir(dir.join("orders-0")).unwrap();
    // A file that disappears meanwhile may have moved its bytes to one that isn't listed.
    files
        .map(|file| std::fs::read(file.unwrap().path()))
        .any(|bytes| match bytes {
            Ok(bytes) => bytes.windows(text.len()).any(|it| it == text),
            Err(_) => true,
        })
}

#[test]
fn the_maximum_lag_erases_a_value_and_its_key_without_further_writes() {
    // Records without a timestamp, with an old one, and with one from the future.
    for (timestamp, restarts) in [(-1, false), (5, true), (now_ms() + 1_800_000, false)] {
        let dir = tempfile::tempdir().unwrap();
        let mut running = node(dir.path(), &[]);
        let mut wire = Wire::to(&running);
        let configs = [("cleanup.policy", "compact"), ("delete.retention.ms", "50")];
        topic_with(&mut wire, "orders", &configs);
        for (key, value) in [
            ("kept", Some("stays")),
            ("ann", Some("ann@example.com")),
            ("ann", None),
        ] {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            let key = format!("<{key}>");
            builder.append(
                timestamp,
                Some(key.as_bytes()),
                value.map(str::as_bytes),
                &[],
            );
            assert_eq!(
                produce(&mut wire, "orders", builder.build().unwrap()).error_code,
                0
            );
        }
        if restarts {
            running.stop().unwrap();
            running = node(dir.path(), &[]);
            wire = Wire::to(&running);
        }
        set_config(&mut wire, "orders", "max.compaction.lag.ms", "20");
        for text in ["ann@example.com", "<ann>"] {
            wait_until(text, || !is_on_disk(dir.path(), text.as_bytes()));
        }
        running.stop().unwrap();
        let running = node(dir.path(), &[]);
        assert!(running.report.repairs.is_empty());
        let mut wire = Wire::to(&running);
        let (_, end, bytes) = fetched(&wire.ask(12, &fetch_request(0, 0)));
        assert!(end == 3 && bytes.windows(5).any(|it| it == b"stays"));
        assert_eq!(produce(&mut wire, "orders", numbered(3)).base_offset, 3);
        running.stop().unwrap();
    }
}

#[test]
fn committed_offsets_stay_small() {
    let dir = tempfile::tempdir().unwrap();
    let options = ["offsets.topic.segment.bytes=1048576"];
    let running = node(dir.path(), &options);
    let mut wire = ready(&running);
    let request = commit_request("billing", &["orders"], &"m".repeat(4_000));
    for _ in 0..600 {
        assert_eq!(commit(&mut wire, &request), [ErrorCode::None]);
    }
    let size = || -> u64 {
        let files = std::fs::read_dir(dir.path().join("__consumer_offsets-0")).unwrap();
        // Files can disappear meanwhile.
        let sizes = files.map(|file| file.unwrap().metadata().map_or(0, |file| file.len()));
        sizes.sum()
    };
    wait_until("only the active segment is large", || size() < 1_100_000);
    drop(wire);
    running.stop().unwrap();
    let running = node(dir.path(), &options);
    let mut wire = Wire::to(&running);
    wait_until("the offset is loaded", || {
        committed(&mut wire, "billing", "orders") == 3
    });
    running.stop().unwrap();
}
