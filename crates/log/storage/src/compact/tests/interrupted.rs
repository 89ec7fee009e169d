//! Swaps that a crash interrupted, also those of Apache Kafka.

use std::path::Path;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};

use crate::compact::finish_swaps;
use crate::compact::swap::end_of_file;
use crate::disk::{Disk, MemDisk};

const DIR: &str = "/table-0";

/// A batch with the offsets from `first` to `last`.
fn batch(first: i64, last: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        base_offset: first,
        ..BatchOptions::default()
    });
    for _ in first..=last {
        builder.append(0, Some(b"key"), None, &[]);
    }
    builder.build().unwrap()
}

/// Creates files with names like `40.log.swap`. Each has the offsets from its base offset to the given one. Returns the names afterwards, also
/// with their last offsets.
fn finished(files: &[(&str, i64)]) -> Vec<String> {
    let (disk, dir) = (MemDisk::new(), Path::new(DIR));
    disk.create_dir(dir).unwrap();
    for (name, last) in files {
        let (base, extension) = name.split_once('.').unwrap();
        let base: i64 = base.parse().unwrap();
        let file = disk.open(&dir.join(format!("{base:020}.{extension}")), true);
        file.unwrap().write_at(0, &batch(base, *last), &[]).unwrap();
    }
    finish_swaps(&disk, dir).unwrap();
    let left = disk.list(dir).unwrap().into_iter().map(|entry| {
        let file = disk.open(&dir.join(&entry.name), false).unwrap();
        let end = end_of_file(&*file).unwrap().unwrap();
        let name = entry.name.trim_start_matches('0');
        format!("{name} {}", end - 1)
    });
    left.collect()
}

#[test]
fn the_next_start_finishes_or_undoes_an_interrupted_swap() {
    let check = |files: &[(&str, i64)], expected: &[&str]| {
        assert_eq!(finished(files), expected, "{files:?}");
    };
    // Nothing was swapped.
    check(
        &[("10.log", 39), ("10.log.cleaned", 20)],
        &["10.log 39", "10.log.cleaned 20"],
    );
    // Some files were renamed, but not all.
    check(
        &[
            ("10.log", 39),
            ("10.log.cleaned", 20),
            ("10.index.swap", 20),
        ],
        &["10.log 39", "10.log.cleaned 20"],
    );
    // The copy replaces two segments. One of them was already removed.
    let copy = [("10.index.swap", 79), ("10.log.swap", 79)];
    let old = [
        ("10.index", 39),
        ("40.log", 79),
        ("40.txnindex", 79),
        ("80.log", 99),
    ];
    check(
        &[copy, [old[0], old[1]], [old[2], old[3]]].concat(),
        &["10.index 79", "10.log 79", "80.log 99"],
    );
    // The log has its final name already.
    check(
        &[("10.log", 39), ("10.index.swap", 38)],
        &["10.index 38", "10.log 39"],
    );
    // Apache Kafka splits a segment that is too large for its index.
    let halves = [("10.log", 99), ("10.log.swap", 49), ("50.log.swap", 98)];
    check(&halves, &["10.log 49", "50.log 98"]);
    check(
        &[("10.log", 99), ("10.log.cleaned", 49), ("50.log.swap", 98)],
        &["10.log 99", "10.log.cleaned 49"],
    );
}

#[test]
fn a_second_power_cut_does_not_lose_the_transaction_index() {
    let dir = Path::new(DIR);
    let names = ["log", "txnindex"].map(|extension| format!("{:020}.{extension}", 10));
    for count in 1.. {
        let disk = MemDisk::new();
        disk.create_dir(dir).unwrap();
        disk.sync_dir("/".as_ref()).unwrap();
        for name in &names {
            let file = disk.open(&dir.join(format!("{name}.swap")), true).unwrap();
            file.write_at(0, &batch(10, 20), &[]).unwrap();
            file.sync().unwrap();
        }
        disk.sync_dir(dir).unwrap();
        disk.fail_from(disk.operations() + count);
        let finished = finish_swaps(&disk, dir);
        for seed in 0..32 {
            let after = disk.crash(seed);
            finish_swaps(&after, dir).unwrap();
            let left = after.list(dir).unwrap().into_iter().map(|entry| entry.name);
            assert_eq!(left.collect::<Vec<_>>(), names, "at {count}, seed {seed}");
        }
        if finished.is_ok() {
            break;
        }
    }
}
