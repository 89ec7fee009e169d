//! A log with a tail, on the disk in memory and on the real one.

use std::sync::Arc;

use mainstem_storage::disk::{Disk, MemDisk, RealDisk, read_small};
use mainstem_storage::{FoundBatches, Log, LogConfig, OpenMode, TailOptions, Tails};

use super::{NOW_MS, append, batch, contents, open};

const OPTIONS: TailOptions = TailOptions {
    bytes: 1 << 20,
    block_bytes: 16 << 10,
    busy_bytes: 1,
    reserved_bytes: 4 << 20,
};

fn append_kib(log: &mut Log, kib: u64) {
    let tag = log.log_end().unsigned_abs();
    append(log, batch(tag, kib * 18, NOW_MS), NOW_MS).unwrap();
}

fn give_tail(log: &mut Log, options: TailOptions) -> Arc<Tails> {
    let tails = Arc::new(Tails::new(options));
    log.join_tails(tails.clone(), Default::default());
    append_kib(log, 5);
    log.flush().unwrap();
    tails
}

/// A log whose last batch is only in its tail.
fn busy(options: TailOptions) -> (Log, MemDisk, Arc<Tails>) {
    let config = LogConfig {
        segment_bytes: 500_000,
        ..LogConfig::default()
    };
    let disk = MemDisk::new();
    let (mut log, _) = open(Arc::new(disk.clone()), config, OpenMode::default()).unwrap();
    let tails = give_tail(&mut log, options);
    append_kib(&mut log, 30);
    assert!(!survives_kill(&log, &disk));
    (log, disk, tails)
}

/// Whether the files have exactly the log's batches.
fn survives_kill(log: &Log, disk: &dyn Disk) -> bool {
    let names = disk.list(log.dir()).unwrap().into_iter().map(|it| it.name);
    let files = names.filter(|it| it.ends_with(".log"));
    let stored = files.flat_map(|it| read_small(disk, &log.dir().join(it)).unwrap().unwrap());
    stored.eq(contents(log).into_iter().flat_map(|(_, bytes)| bytes))
}

#[test]
fn each_end_of_a_tail_leaves_whole_files_and_frees_its_memory() {
    let check = |case, options, end: fn(&mut Log, &Tails)| {
        let (mut log, disk, tails) = busy(options);
        end(&mut log, &tails);
        assert!(survives_kill(&log, &disk), "{case}");
        assert_eq!((tails.size_bytes(), tails.tick()), (0, vec![]), "{case}");
    };
    check("a clean stop", OPTIONS, |log, _| log.close().unwrap());
    check("acks=1", OPTIONS, |log, _| {
        log.end_tail().unwrap();
        log.flush().unwrap();
        append_kib(log, 1);
    });
    check("acks=1 after rolls", OPTIONS, |log, _| {
        (0..3).for_each(|_| append_kib(log, 300));
        log.end_tail().unwrap();
    });
    check("acks=1 after a flush and a roll", OPTIONS, |log, _| {
        log.flush().unwrap();
        log.set_config(LogConfig {
            segment_bytes: 10_000,
            ..LogConfig::default()
        });
        append_kib(log, 1);
        log.end_tail().unwrap();
    });
    check("a quiet second", OPTIONS, |log, tails| {
        assert_eq!([tails.tick().len(), tails.tick().len()], [1, 1]);
        log.flush().unwrap();
    });
    let (bytes, reserved_bytes) = (100 << 10, 100 << 10);
    check("no memory", TailOptions { bytes, ..OPTIONS }, |log, _| {
        append_kib(log, 100);
    });
    let options = TailOptions {
        reserved_bytes,
        ..OPTIONS
    };
    check("no reserved space", options, |log, _| append_kib(log, 100));
}

#[test]
fn a_failed_write_fails_the_flush_and_the_batches_stay_readable() {
    let (mut log, disk, _) = busy(OPTIONS);
    let (before, durable_end) = (contents(&log), log.durable_end());
    disk.fail_from(disk.operations() + 1);
    assert!(log.flush().is_err());
    assert_eq!((contents(&log), log.durable_end()), (before, durable_end));
}

#[test]
fn a_reader_that_misses_the_memory_gets_the_page_cache() {
    let (mut log, _, tails) = busy(TailOptions {
        bytes: 300 << 10,
        ..OPTIONS
    });
    let second = log.durable_end();
    let write = |log: &mut Log| {
        append_kib(log, 80);
        log.flush().unwrap();
        tails.size_bytes() > OPTIONS.block_bytes
    };
    assert!(write(&mut log) && write(&mut log) && write(&mut log));
    log.read(second + 30 * 18, i64::MAX, 1, true).unwrap();
    assert!(!write(&mut log));
}

/// On a file system without direct writes, the log has no tail.
#[test]
fn a_reader_gets_every_byte_while_the_real_disk_is_written() {
    let (dir, config) = (tempfile::tempdir().unwrap(), LogConfig::default());
    let path = dir.path().join("orders-0");
    let (mut log, _) = Log::open(Arc::new(RealDisk), path, config, OpenMode::default(), 0).unwrap();
    give_tail(&mut log, OPTIONS);
    let (mut read, mut from) = (Vec::new(), 0);
    for round in 0..100 {
        let ticket = log.sync_ticket();
        std::thread::scope(|scope| {
            scope.spawn(|| ticket.sync().unwrap());
            append_kib(&mut log, 1 + round * 37 % 90);
            // The reader keeps up for 50 rounds, and then lags.
            if round >= 50 && round % 25 != 24 {
                return;
            }
            loop {
                let span = log.find(from, i64::MAX, 200_000, true).unwrap();
                from = match span.unwrap().find_or_read().unwrap() {
                    None => break,
                    Some(FoundBatches::Read(slice)) => {
                        read.extend_from_slice(&slice.bytes);
                        slice.next_offset
                    }
                    Some(FoundBatches::Stored(batches)) => {
                        let held = read.len();
                        read.resize(held + batches.len(), 0);
                        batches.read_at(0, &mut read[held..]).unwrap();
                        batches.next_offset()
                    }
                };
            }
        });
    }
    log.close().unwrap();
    let path = log.dir().join(format!("{:020}.log", 0));
    assert!(std::fs::read(path).unwrap() == read);
    let dir = log.dir().to_owned();
    let opened = Log::open(
        Arc::new(RealDisk),
        dir,
        LogConfig::default(),
        OpenMode::default(),
        0,
    );
    let (again, repair) = opened.unwrap();
    assert_eq!((again.log_end(), repair), (log.log_end(), None));
}

#[test]
fn the_padding_that_a_kill_leaves_is_cut_and_no_repair() {
    let (mut log, disk, _) = busy(OPTIONS);
    log.flush().unwrap();
    assert!(!survives_kill(&log, &disk));
    let (_, repair) = open(
        Arc::new(disk.clone()),
        LogConfig::default(),
        OpenMode::default(),
    )
    .unwrap();
    assert!(repair.is_none() && survives_kill(&log, &disk));
}

#[test]
fn zeros_in_place_of_synced_batches_are_reported() {
    let (mut log, disk, _) = busy(OPTIONS);
    log.flush().unwrap();
    let mode = OpenMode {
        recovery_point: log.log_end() + 1,
        ..OpenMode::default()
    };
    let (_, repair) = open(Arc::new(disk), LogConfig::default(), mode).unwrap();
    assert_eq!(repair.map(|it| it.at_offset), Some(log.log_end()));
}
