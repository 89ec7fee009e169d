//! A roll whose files are created without the log's lock, while the log goes on.

use std::sync::Arc;

use mainstem_storage::disk::{Disk, MemDisk};
use mainstem_storage::{Log, LogConfig, OpenMode, Successor, ValidBatch, validate_produced};

use super::{NOW_MS, batch, contents, open, small, sync};

fn valid() -> ValidBatch {
    validate_produced(batch(7, 2, NOW_MS), &small(), NOW_MS).unwrap()
}

fn append(log: &mut Log) {
    log.append_as_leader(&valid(), 0, NOW_MS).unwrap();
}

fn rolling() -> (MemDisk, Log, Arc<Successor>) {
    let disk = MemDisk::new();
    disk.create_dir("/data".as_ref()).unwrap();
    disk.sync_dir("/".as_ref()).unwrap();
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

#[test]
fn a_full_disk_or_a_close_leaves_no_file_of_the_roll() {
    let has_successor = |disk: &MemDisk, name: &str| {
        disk.list("/data/orders-0".as_ref())
            .unwrap()
            .iter()
            .any(|it| it.name.ends_with(name) && !it.name.starts_with(&"0".repeat(20)))
    };
    let (disk, mut log, successor) = rolling();
    disk.set_capacity(Some(disk.used()));
    successor.prepare(NOW_MS);
    log.append_as_leader(&valid(), 0, NOW_MS).unwrap_err();
    assert!(!has_successor(&disk, ".snapshot"));
    disk.set_capacity(None);
    log.begin_roll_for(&valid(), NOW_MS)
        .unwrap()
        .unwrap()
        .prepare(NOW_MS);
    assert!(has_successor(&disk, ".log"));
    log.close().unwrap();
    assert!(!has_successor(&disk, ".log"));
}

#[test]
fn the_flush_after_a_roll_shows_progress_after_each_file() {
    let (disk, mut log, _) = rolling();
    sync(&mut log).unwrap();
    append(&mut log);
    let mut marks = vec![disk.operations()];
    let mut on_step = || marks.push(disk.operations());
    log.sync_ticket().sync_in_steps(&mut on_step).unwrap();
    marks.push(disk.operations());
    // On a disk that needs a second for each, they would together look like a hang.
    let steps = Vec::from_iter(marks.windows(2).map(|it| it[1] - it[0]));
    assert_eq!(steps, [1; 6]);
}

#[test]
fn a_quiet_compacted_log_closes_one_segment_and_gets_one_pass() {
    use mainstem_storage::{CompactionLimits, CompactionStep};
    let config = LogConfig {
        compact: true,
        max_compaction_lag_ms: 1_000,
        ..LogConfig::default()
    };
    let disk = Arc::new(MemDisk::new());
    let (mut log, _) = open(disk, config.clone(), OpenMode::default()).unwrap();
    assert_eq!(log.close_overdue_segment(NOW_MS + 5_000), Ok(false));
    // The lag counts from the write, not from the old timestamp.
    super::append(&mut log, batch(0, 2, 5), NOW_MS).unwrap();
    for (age_ms, closes) in [(1_000, false), (1_001, true), (9_000, false)] {
        assert_eq!(log.close_overdue_segment(NOW_MS + age_ms), Ok(closes));
    }
    sync(&mut log).unwrap();
    let (now_ms, dirt) = (NOW_MS + 9_000, log.dirt(2, NOW_MS + 9_000));
    assert!(dirt.is_due(&config));
    let limits = CompactionLimits {
        key_map_bytes: 4_096,
        load_factor: 0.9,
        read_bytes: 4_096,
    };
    let mut pass = log.begin_compaction(&dirt, limits, now_ms);
    loop {
        match pass.step().unwrap() {
            CompactionStep::Worked(_) => {}
            CompactionStep::Swap(copy) => {
                copy.commit().unwrap();
                log.replace(*copy).unwrap().remove().unwrap();
            }
            CompactionStep::Done(end) => break log.on_compacted(end),
        }
    }
    log.note_tombstones(&pass);
    assert!(!log.dirt(2, 2 * now_ms).is_due(&config));
}
