//! Tests that no power failure tears a transaction or leaves it open, whenever the power fails.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use mainstem_protocol::batch::{batches, records};
use mainstem_protocol::messages::FetchRequest;
use mainstem_protocol::{ErrorCode, Str};
use mainstem_storage::disk::MemDisk;

use super::administration::topics;
use super::offsets::list_offset;
use super::power_failure::node_on;
use super::serving::{fetch_request, fetched};
use super::transactional_producers::{BOTH, Producer, Protocol};
use super::wire::Wire;

/// Number of power failures.
const CUTS: u64 = 16;
/// Each transaction writes its number to all of them.
const TOPICS: [&str; 2] = ["orders", "payments"];
const OPTIONS: [&str; 1] = ["transaction.state.log.num.partitions=1"];

/// A disk after a power failure, and how many transactions were committed before.
struct Cut {
    disk: MemDisk,
    committed: usize,
}

/// Commits transactions, and cuts the power of a copy of the disk from time to time.
fn cuts(dir: &Path, protocol: Protocol) -> Vec<Cut> {
    let disk = MemDisk::new();
    let node = node_on(dir, disk.clone(), &OPTIONS);
    topics(&mut Wire::to(&node), &TOPICS.map(|topic| (topic, 1)));
    let mut producer = Producer::claim(&node, protocol, 60_000);
    let committed = AtomicUsize::new(0);
    let cuts = std::thread::scope(|scope| {
        let cutter = scope.spawn(|| {
            let cuts = (0..CUTS).map(|seed| {
                // A transaction takes about 20 operations.
                let next = disk.operations() + 5 + seed % 23;
                while disk.operations() < next {
                    std::thread::yield_now();
                }
                let committed = committed.load(Ordering::Acquire);
                let disk = disk.crash(seed);
                Cut { disk, committed }
            });
            cuts.collect::<Vec<_>>()
        });
        while !cutter.is_finished() {
            let number = committed.load(Ordering::Acquire).to_string();
            assert_eq!(producer.send_to(&TOPICS, &number), ErrorCode::None);
            assert_eq!(producer.end(true), ErrorCode::None);
            committed.fetch_add(1, Ordering::Release);
        }
        cutter.join().unwrap()
    });
    node.stop().unwrap();
    cuts
}

/// The numbers of the transactions whose records a `read_committed` consumer gets.
fn read(wire: &mut Wire, topic: &str) -> Vec<usize> {
    let mut request = FetchRequest {
        isolation_level: 1,
        ..fetch_request(0, 0)
    };
    request.topics[0].topic = Str::from(topic);
    let end = list_offset(wire, topic, -1); // waits until the rest of the log is synced
    let response = wire.ask(12, &request);
    let data = &response.responses[0].partitions[0];
    assert_eq!(
        data.last_stable_offset, end,
        "a transaction is open, and nobody will end it"
    );
    let aborted = data.aborted_transactions.iter().flatten();
    let aborted: BTreeSet<i64> = aborted.map(|one| one.first_offset).collect();
    let bytes = Bytes::from(fetched(&response).2);
    let mut is_aborted = false;
    let mut numbers = Vec::new();
    for found in batches(&bytes) {
        let (header, batch) = found.unwrap();
        if header.attributes.is_control() {
            is_aborted = false;
            continue;
        }
        is_aborted |= aborted.contains(&header.base_offset);
        if !is_aborted {
            let records = records(&header, &batch, batch.len()).unwrap();
            let values = records.iter().map(|record| record.unwrap().value.unwrap());
            numbers.extend(values.map(|value| {
                let number = std::str::from_utf8(value).unwrap();
                number.parse::<usize>().unwrap()
            }));
        }
    }
    numbers
}

#[test]
fn a_power_failure_tears_no_transaction() {
    for protocol in BOTH {
        let dir = tempfile::tempdir().unwrap();
        for Cut { disk, committed } in cuts(dir.path(), protocol) {
            let node = node_on(dir.path(), disk, &OPTIONS);
            // This ends the transaction of the earlier producer.
            Producer::claim(&node, protocol, 60_000);
            let [orders, payments] = TOPICS.map(|topic| read(&mut Wire::to(&node), topic));
            assert_eq!(orders, payments, "{protocol:?}: a transaction is torn");
            let all: Vec<usize> = (0..orders.len()).collect();
            assert_eq!(orders, all, "{protocol:?}");
            assert!(orders.len() >= committed, "{protocol:?}: {committed}");
            node.stop().unwrap();
        }
    }
}
