//! A roll whose files are created without the log's lock, while the log goes on.

use std::sync::Arc;

use mainstem_storage::disk::MemDisk;
use mainstem_storage::{Log, OpenMode, Successor, ValidBatch, validate_produced};

use super::{NOW_MS, batch, contents, open, small, sync};

fn valid() -> ValidBatch {
    validate_produced(batch(7, 2, NOW_MS), &small(), NOW_MS).unwrap()
}

fn append(log: &mut Log) {
    log.append_as_leader(&valid(), 0, NOW_MS).unwrap();
}

fn rolling() -> (MemDisk, Log, Arc<Successor>) {
    let disk = MemDisk::new();
    let (mut log, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
    loop {
        match log.begin_roll_for(&valid(), NOW_MS).unwrap() {
            Some(successor) => return (disk, log, successor),
            None => append(&mut log),
        }
    }
}

#[test]
fn after_the_preparation_a_roll_takes_only_the_write_of_its_batch() {
    let (disk, mut log, successor) = rolling();
    successor.prepare(NOW_MS);
    let before = disk.operations();
    append(&mut log);
    assert_eq!((log.segment_count(), disk.operations() - before), (2, 1));
}

#[test]
fn a_preparation_harms_nothing_that_comes_before_or_after_it() {
    let changes: [fn(&mut Log); 5] = [
        |_| {},
        append,
        |log| log.truncate_to(2, NOW_MS).unwrap(),
        |log| log.restart_at(500, NOW_MS).unwrap(),
        |log| {
            log.apply_retention(2 * NOW_MS, log.log_end())
                .unwrap()
                .remove()
                .unwrap();
        },
    ];
    for (case, change) in changes.into_iter().enumerate() {
        for (is_early, appends) in [(true, 0), (true, 9), (false, 0), (false, 9)] {
            let (disk, mut log, successor) = rolling();
            sync(&mut log).unwrap();
            if is_early {
                successor.prepare(NOW_MS);
            }
            change(&mut log);
            (0..appends).for_each(|_| append(&mut log));
            let expected = (contents(&log), log.log_end());
            successor.prepare(NOW_MS);
            sync(&mut log).unwrap();
            for seed in 0..20 {
                let (log, _) =
                    open(Arc::new(disk.crash(seed)), small(), OpenMode::default()).unwrap();
                assert_eq!(
                    (contents(&log), log.log_end()),
                    expected,
                    "{case} {is_early} {appends} {seed}"
                );
            }
        }
    }
}
