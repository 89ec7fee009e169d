//! A log that is truncated and then gets other batches at the same offsets.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use mainstem_protocol::batch::{BatchBuilder, BatchHeader, BatchOptions};
use mainstem_storage::disk::{Disk, MemDisk, read_small};
use mainstem_storage::{Log, LogConfig, OpenMode, validate_internal, validate_produced};

use super::span::CountedDisk;
use super::{NOW_MS, batch, contents, open, small, sync};

/// All batches have the same size, so an old one fits exactly after a new one.
fn append(log: &mut Log, epoch: i32, count: u64) -> Result<(), String> {
    let valid = validate_produced(batch(0, 1, NOW_MS), log.config(), NOW_MS).unwrap();
    for _ in 0..count {
        let appended = log.append_as_leader(&valid, epoch, NOW_MS);
        appended.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// A durable log with 12 batches of epoch 1, and 12 of epoch 3.
fn filled() -> (Log, MemDisk) {
    let disk = MemDisk::new();
    disk.create_dir("/data".as_ref()).unwrap();
    disk.sync_dir("/".as_ref()).unwrap();
    let (mut log, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
    append(&mut log, 1, 12).unwrap();
    append(&mut log, 3, 12).unwrap();
    sync(&mut log).unwrap();
    assert!(log.segment_count() > 2);
    (log, disk)
}

#[test]
fn a_sync_from_before_the_cut_makes_nothing_durable() {
    let (mut log, _) = filled();
    let early = log.sync_ticket();
    early.sync().unwrap();
    log.truncate_to(10, NOW_MS).unwrap();
    append(&mut log, 4, 3).unwrap();
    assert_eq!(log.on_synced(&early), 10);
    assert_eq!(sync(&mut log), Ok(13));
}

#[test]
fn a_power_cut_leaves_the_end_that_was_announced_for_any_offset() {
    for cut in 0..36 {
        for operation in 0.. {
            let (mut log, disk) = filled();
            for tag in 0..4 {
                super::append(&mut log, batch(tag, 3, NOW_MS), NOW_MS).unwrap();
            }
            sync(&mut log).unwrap();
            let announced = log.end_before(cut).unwrap();
            disk.fail_from(disk.operations() + operation);
            let is_cut = log.truncate_to(cut, NOW_MS).is_ok();
            let crashed = Arc::new(disk.crash(operation));
            let (log, _) = open(crashed, small(), OpenMode::default()).unwrap();
            assert!(
                log.log_end() >= announced,
                "cut {cut}, operation {operation}"
            );
            if is_cut {
                assert_eq!(log.log_end(), announced, "cut {cut}");
                break;
            }
        }
    }
}

#[test]
fn no_old_batch_or_epoch_returns_after_a_power_cut() {
    for (cut, seed) in [5, 10]
        .into_iter()
        .flat_map(|cut| (0..12).map(move |seed| (cut, seed)))
    {
        for operation in 0.. {
            let (mut log, disk) = filled();
            disk.fail_from(disk.operations() + operation);
            let is_cut = log.truncate_to(cut, NOW_MS).is_ok();
            let is_done = is_cut && append(&mut log, 2, 8).is_ok() && sync(&mut log).is_ok();
            let mode = OpenMode {
                recovery_point: cut,
                ..OpenMode::default()
            };
            let (log, _) = open(Arc::new(disk.crash(seed)), small(), mode).unwrap();
            let case = format!("cut {cut}, operation {operation}, seed {seed}");
            assert!(
                log.log_end() >= if is_done { cut + 8 } else { cut },
                "{case}"
            );
            for (offset, bytes) in contents(&log) {
                let epoch = BatchHeader::parse(&bytes).unwrap().leader_epoch;
                assert_eq!(
                    epoch == 2,
                    is_cut && offset >= cut,
                    "{case}: offset {offset}"
                );
                assert_eq!(
                    log.epochs().epoch_of(offset),
                    Some(epoch),
                    "{case}: offset {offset}"
                );
            }
            if is_done {
                break;
            }
        }
    }
}

/// Appends batches of 5 KB from many producers, with timestamps out of order.
fn grow(log: &mut Log, end: i64) {
    for offset in log.log_end()..end {
        let mut builder = BatchBuilder::new(BatchOptions {
            producer_id: offset / 300 + offset % 3,
            producer_epoch: 0,
            transactional: true,
            ..BatchOptions::default()
        });
        builder.append(
            NOW_MS + offset + offset % 7 * 3,
            None,
            Some(&[7; 5_000]),
            &[],
        );
        let batch = validate_internal(builder.build().unwrap(), 1).unwrap();
        log.append_as_leader(&batch, 0, NOW_MS).unwrap();
        log.on_committed(offset - 20);
    }
}

#[test]
fn a_cut_reads_little_and_leaves_what_a_log_without_those_batches_has() {
    for (cut, read_max) in [(2_990, 5 << 20), (2_400, usize::MAX), (1, 1 << 20)] {
        let [was_cut, straight] = [3_000, cut].map(|end| {
            let disk = Arc::new(CountedDisk::default());
            let (mut log, _) =
                open(disk.clone(), LogConfig::default(), OpenMode::default()).unwrap();
            grow(&mut log, end);
            log.truncate_to(cut, NOW_MS).unwrap();
            assert!(disk.1.load(Ordering::Relaxed) <= read_max, "cut {cut}");
            let producers = Vec::from_iter(log.producers().map(|(id, it)| (id, it.clone())));
            grow(&mut log, cut + 3);
            log.close().unwrap();
            let indexes = ["index", "timeindex"].map(|extension| {
                let path = log.dir().join(format!("{:020}.{extension}", 0));
                read_small(&*disk, &path).unwrap().unwrap()
            });
            (producers, indexes)
        });
        assert!(was_cut == straight, "cut {cut}");
    }
}
