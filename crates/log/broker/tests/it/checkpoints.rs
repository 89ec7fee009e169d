//! Tests checkpoint files: concurrent writes while topics are created and deleted, and files from Apache Kafka.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use mainstem_broker::{NodeConfig, start};
use mainstem_storage::disk::{Disk, MemDisk, read_small};
use mainstem_storage::write_offsets;

use super::administration::topics;
use super::housekeeping::{large, topic_with};
use super::offsets::list_offset;
use super::power_failure::{delete_records, delete_topic};
use super::wire::{Wire, batch, produce};

const ROUNDS: usize = 100;
const OTHERS: usize = 8;

/// Stops the other threads on drop.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn a_deleted_topic_does_not_return_to_the_log_start_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    // A disk in memory doesn't wait for syncs, so the test can run many rounds.
    let disk = MemDisk::new();
    let running = start(NodeConfig {
        disk: Some(Arc::new(disk.clone())),
        ..NodeConfig::for_tests(dir.path().to_owned())
    })
    .unwrap();
    let node = &running;
    let stop = AtomicBool::new(false);
    let stop = &stop;
    let mut wire = Wire::to(node);
    topics(&mut wire, &[("others", 1)]);
    produce(&mut wire, "others", batch(b"one"));
    let path = dir.path().join("log-start-offset-checkpoint");
    let starts = || String::from_utf8(read_small(&disk, &path).unwrap().unwrap()).unwrap();
    std::thread::scope(|scope| {
        for _ in 0..OTHERS {
            scope.spawn(move || {
                let mut wire = Wire::to(node);
                while !stop.load(Ordering::Relaxed) {
                    delete_records(&mut wire, "others", 1);
                }
            });
        }
        let _however_this_ends = Stop(stop);
        for round in 0..ROUNDS {
            topics(&mut wire, &[("orders", 1)]);
            produce(&mut wire, "orders", batch(b"one"));
            delete_records(&mut wire, "orders", 1);
            assert!(starts().contains("orders 0 1"));
            delete_topic(&mut wire, "orders");
            // Any writer with an old list has finished by now.
            delete_records(&mut wire, "others", 1);
            assert!(!starts().contains("orders"), "round {round}");
        }
    });
    running.stop().unwrap();
}

/// Removes all batches of a segment above the recovery point, and returns the log end after an unclean stop. Either Mainstem or
/// Apache Kafka wrote the checkpoint.
fn end_with_a_gap(is_from_kafka: bool) -> i64 {
    let dir = tempfile::tempdir().unwrap();
    let on = |disk: &MemDisk| {
        start(NodeConfig {
            disk: Some(Arc::new(disk.clone())),
            ..NodeConfig::for_tests(dir.path().to_owned())
        })
        .unwrap()
    };
    let disk = MemDisk::new();
    let running = on(&disk);
    let mut wire = Wire::to(&running);
    topic_with(&mut wire, "orders", &[("segment.bytes", "1048576")]);
    for _ in 0..4 {
        assert_eq!(produce(&mut wire, "orders", large(0)).error_code, 0);
    }
    // The power fails. Each segment contains one batch.
    let disk = disk.crash(1);
    drop(wire);
    running.stop().unwrap();
    let segment = dir.path().join("orders-0/00000000000000000001.log");
    disk.open(&segment, false).unwrap().set_length(0).unwrap();
    if is_from_kafka {
        let path = dir.path().join("recovery-point-offset-checkpoint");
        write_offsets(&disk, &path, &[("orders".to_owned(), 0, 0)]).unwrap();
    }
    let running = on(&disk);
    let end = list_offset(&mut Wire::to(&running), "orders", -1);
    running.stop().unwrap();
    end
}

#[test]
fn a_gap_above_the_recovery_point_is_data_loss_unless_kafka_wrote_the_log() {
    assert_eq!(end_with_a_gap(true), 4);
    assert_eq!(end_with_a_gap(false), 1);
}
