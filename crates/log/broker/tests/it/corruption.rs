//! Tests that a single node serves no corrupt batch, and reports it.

use std::path::Path;

use mainstem_broker::{NodeConfig, RunningNode, start};
use mainstem_protocol::ErrorCode;

use super::housekeeping::wait_until;
use super::metrics::{get, samples};
use super::serving::{fetch_request, fetched};
use super::wire::{Wire, batch, config, produce, topic};

fn node(dir: &Path, scrub_interval_ms: u32) -> RunningNode {
    let option = format!("log.scrub.interval.ms={scrub_interval_ms}");
    let http = Some("127.0.0.1:0".parse().unwrap());
    start(NodeConfig {
        http,
        ..config(dir, &[&option])
    })
    .unwrap()
}

/// Stores three batches with values of this size, and flips a bit of the second one. Returns the size of a batch.
fn store_corrupt(dir: &Path, value_bytes: usize) -> usize {
    let running = node(dir, 0);
    let mut wire = Wire::to(&running);
    topic(&mut wire, "orders");
    for _ in 0..3 {
        assert_eq!(
            produce(&mut wire, "orders", batch(&vec![b'1'; value_bytes])).error_code,
            0
        );
    }
    running.stop().unwrap();
    let path = dir.join("orders-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&path).unwrap();
    let size = bytes.len() / 3;
    bytes[2 * size - 2] = b'9';
    std::fs::write(&path, bytes).unwrap();
    size
}

fn await_report(node: &RunningNode) {
    wait_until("the damage is reported", || {
        samples(&get(node.http_address.unwrap(), "/metrics"))["mainstem_damaged_replicas"] > 0.0
    });
}

#[test]
fn a_fetch_ends_before_a_corrupt_batch_and_fails_at_it() {
    // Large batches are sent from their file.
    for value_bytes in [4, 100_000] {
        let dir = tempfile::tempdir().unwrap();
        let size = store_corrupt(dir.path(), value_bytes);
        let running = node(dir.path(), 0);
        let mut wire = Wire::to(&running);
        let found = [0, 1, 2, 0].map(|offset| {
            let (error, _, bytes) = fetched(&wire.ask(12, &fetch_request(offset, 0)));
            (error, bytes.len())
        });
        let sound = (ErrorCode::None, size);
        assert_eq!(found, [sound, (ErrorCode::CorruptMessage, 0), sound, sound]);
        await_report(&running);
        running.stop().unwrap();
    }
}

#[test]
fn the_scrub_finds_damage_that_nobody_reads() {
    let dir = tempfile::tempdir().unwrap();
    store_corrupt(dir.path(), 4);
    let running = node(dir.path(), 1_000);
    await_report(&running);
    running.stop().unwrap();
}
