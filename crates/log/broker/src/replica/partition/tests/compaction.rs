//! How passes over a log end, and what that means for the next ones.

use std::sync::Arc;

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_storage::disk::{BudgetDisk, Disk, MemDisk};
use mainstem_storage::{CompactionLimits, LogConfig, OpenMode};

use super::{opened, sync};
use crate::config::Durability;
use crate::replica::partition::{Conditions, Leadership, Partition, Pass, PassError};

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 500,
        compact: true,
        delete: false,
        ..LogConfig::default()
    }
}

/// A partition with several closed segments that were never compacted.
fn dirty(disk: impl Disk + 'static, config: LogConfig) -> Leadership {
    let partition = opened(disk, Durability::Disk, config, OpenMode::default());
    for number in 0..40u8 {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1, Some(&[number % 4]), Some(&[number]), &[]);
        let batch = builder.build().expect("a batch");
        let appended = partition.append_internal(batch, Conditions::default());
        appended.expect("appended");
    }
    sync(&partition);
    partition
}

pub(super) fn begin(partition: &Arc<Partition>) -> Pass {
    let limits = CompactionLimits {
        key_map_bytes: 1 << 16,
        load_factor: 0.9,
        read_bytes: 200,
    };
    partition.begin_pass(limits, 0).expect("the topic exists")
}

fn finish(mut pass: Pass) -> Result<(), PassError> {
    while pass.step()?.is_some() {}
    Ok(())
}

#[test]
fn a_pass_ends_once_the_topic_is_not_compacted_any_more() {
    let partition = dirty(MemDisk::new(), config());
    let mut pass = begin(&partition);
    pass.step().expect("a step");
    partition.configure(
        LogConfig {
            compact: false,
            delete: true,
            ..config()
        },
        None,
    );
    let ended = finish(pass);
    assert!(matches!(ended, Err(PassError::NotCompacted)), "{ended:?}");
}

/// The disk keeps only two files open, so the pass has to open the next segment by its name.
#[test]
fn retention_during_a_pass_is_not_a_failure() {
    let disk = BudgetDisk::over(Arc::new(MemDisk::new()), 2);
    let partition = dirty(
        disk,
        LogConfig {
            delete: true,
            retention_bytes: 600,
            ..config()
        },
    );
    let mut pass = begin(&partition);
    pass.step().expect("a step");
    let removed = partition.retire(0, i64::MAX).expect("the topic exists");
    removed.expect("the files are gone");
    let ended = finish(pass);
    assert!(matches!(ended, Err(PassError::Outdated)), "{ended:?}");
}

/// The first segment has a record that is too large to compact.
#[test]
fn a_bad_segment_stops_compaction_only_until_its_cause_is_gone() {
    let small = LogConfig {
        max_decompressed_message_bytes: 1,
        ..config()
    };
    let fails = |config: &LogConfig| {
        let partition = dirty(MemDisk::new(), config.clone());
        let ended = finish(begin(&partition));
        assert!(matches!(ended, Err(PassError::Compaction(_))), "{ended:?}");
        assert!(partition.is_uncompactable());
        assert_eq!(partition.compaction_need(0), None);
        partition
    };
    let partition = fails(&small);
    partition.configure(config(), None);
    assert!(!partition.is_uncompactable());
    finish(begin(&partition)).expect("the limit was raised");

    let expiring = LogConfig {
        delete: true,
        retention_bytes: 600,
        ..small
    };
    let partition = fails(&expiring);
    let removed = partition.retire(0, i64::MAX).expect("the topic exists");
    removed.expect("the files are gone");
    assert!(!partition.is_uncompactable());
    assert!(partition.compaction_need(0).is_some());
}

#[test]
fn a_log_that_could_not_be_compacted_goes_last() {
    let disk = MemDisk::new();
    let (failing, other) = (
        dirty(disk.clone(), config()),
        dirty(MemDisk::new(), config()),
    );
    assert_eq!(failing.compaction_need(0), other.compaction_need(0));
    disk.set_capacity(Some(disk.used()));
    let ended = finish(begin(&failing));
    assert!(matches!(ended, Err(PassError::Compaction(_))), "{ended:?}");
    assert!(failing.compaction_need(0).is_some());
    assert!(failing.compaction_need(0) < other.compaction_need(0));
    disk.set_capacity(None);
    finish(begin(&failing)).expect("there is room again");
    assert_eq!(failing.compaction_need(0), None);
}
