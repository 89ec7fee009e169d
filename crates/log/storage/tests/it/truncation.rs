//! A log that is truncated and then gets other batches at the same offsets.

use std::sync::Arc;

use mainstem_protocol::batch::BatchHeader;
use mainstem_storage::disk::{Disk, MemDisk};
use mainstem_storage::{Log, OpenMode, validate_produced};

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
