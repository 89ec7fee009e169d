//! Tests a partition on an in-memory disk. The test does the work of the sync threads.

mod compaction;
mod replication;
mod transactions;

use std::io;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::{ErrorCode, Str, Uuid};
use mainstem_storage::disk::{Disk, MemDisk};
use mainstem_storage::{Log, LogConfig, OpenMode};

use super::{Conditions, Leadership, Offsets, Partition, ReplicaStart};
use crate::config::Durability;
use crate::limits::COMMIT_WAITS_LOOK;
use crate::replica::sync::{SyncQueue, Syncable};
use crate::runtime::wakeups::{FetchWait, Wakeups};

/// A runtime that doesn't exist, so its waits end at once.
const HERE: usize = usize::MAX;

pub(crate) fn partition(durability: Durability, config: LogConfig) -> Leadership {
    opened(MemDisk::new(), durability, config, OpenMode::default())
}

fn opened(
    disk: impl Disk + 'static,
    durability: Durability,
    config: LogConfig,
    mode: OpenMode,
) -> Leadership {
    let dir = PathBuf::from("/data/orders-0");
    let (log, _) = Log::open(Arc::new(disk), dir, config, mode, 0).expect("a log");
    let name = (Str::from_static("orders"), Uuid::default(), 0);
    let queue = Arc::new(SyncQueue::new(Arc::new(Wakeups::new(1))));
    let partition = Arc::new(Partition::new(
        name,
        ReplicaStart::Alone { leader_epoch: 0 },
        log,
        durability,
        queue,
    ));
    partition.leadership().expect("a lone replica leads")
}

fn batch_of(value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1, None, Some(value), &[]);
    builder.build().expect("a batch")
}

fn append(partition: &Leadership, value: &[u8]) {
    let appended = partition.append_internal(batch_of(value), Conditions::default());
    appended.expect("appended");
}

fn sync(partition: &Partition) {
    let ticket = partition.begin_sync().expect("something to sync");
    let result = partition.sync(&ticket);
    assert!(!partition.end_sync(&ticket, result));
}

fn offsets(partition: &Partition) -> (i64, i64) {
    let Offsets {
        high_watermark,
        log_end,
        ..
    } = partition.offsets().expect("online");
    (high_watermark, log_end)
}

/// Polls a future once.
fn now<T>(future: impl Future<Output = T>) -> Option<T> {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

#[test]
fn a_roll_that_a_deletion_overtakes_creates_no_file() {
    let (disk, config) = (
        MemDisk::new(),
        LogConfig {
            segment_bytes: 100,
            ..LogConfig::default()
        },
    );
    let partition = opened(disk.clone(), Durability::Disk, config, OpenMode::default());
    append(&partition, b"first");
    let batch = mainstem_storage::validate_internal(batch_of(b"second"), 0).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(1)
        .build()
        .unwrap();
    let (release, wait) = std::sync::mpsc::channel::<()>();
    runtime.spawn_blocking(move || wait.recv());
    runtime.block_on(async {
        let mut rolling = pin!(partition.append_after_roll(&batch, 0));
        assert!(now(&mut rolling).is_none());
        partition.remove();
        let before = disk.operations();
        drop(release);
        rolling.await.unwrap_err();
        assert_eq!(disk.operations(), before);
    });
}

#[test]
fn a_sync_commits_only_the_records_it_covers() {
    let partition = partition(Durability::Disk, LogConfig::default());
    append(&partition, b"first");
    let first = partition.committed(1, HERE);
    let ticket = partition.begin_sync().expect("something to sync");
    append(&partition, b"second");
    let second = partition.committed(2, HERE);
    let result = ticket.sync();
    assert!(
        partition.end_sync(&ticket, result),
        "the second record isn't synced yet"
    );
    assert_eq!(offsets(&partition), (1, 2));
    assert_eq!((now(first), now(second)), (Some(Ok(())), None));
    sync(&partition);
    assert_eq!(offsets(&partition), (2, 2));
    assert_eq!(partition.queue.undurable_bytes(), 0);
}

#[test]
fn records_found_in_the_page_cache_at_startup_are_visible_after_a_sync() {
    let disk = MemDisk::new();
    let open = |durability, recovery_point| {
        let mode = OpenMode {
            recovery_point,
            ..OpenMode::default()
        };
        opened(disk.clone(), durability, LogConfig::default(), mode)
    };
    let partition = open(Durability::Disk, 0);
    for value in [b"1", b"2"] {
        append(&partition, value);
        sync(&partition);
    }
    append(&partition, b"3");
    // The process is killed and starts again. The page cache survives, and the checkpoint is slightly old.
    let partition = open(Durability::Disk, 1);
    assert_eq!(offsets(&partition), (1, 3));
    partition.sync_soon();
    sync(&partition);
    assert_eq!(offsets(&partition), (3, 3));
    let partition = open(Durability::PageCache, 1);
    assert_eq!(offsets(&partition), (3, 3));
}

#[test]
fn a_failed_sync_fails_all_waits_and_is_never_retried() {
    let partition = partition(Durability::Disk, LogConfig::default());
    append(&partition, b"first");
    let ticket = partition.begin_sync().expect("something to sync");
    // The page cache may have lost the first write. A later sync would succeed without reporting that.
    append(&partition, b"second");
    let waiting = partition.committed(2, HERE);
    assert!(!partition.end_sync(&ticket, Err(io::Error::other("the disk is gone"))));
    assert_eq!(now(waiting), Some(Err(ErrorCode::KafkaStorageError)));
    assert!(partition.begin_sync().is_none());
    assert_eq!(offsets(&partition), (0, 2));
    assert_eq!(partition.queue.undurable_bytes(), 0);
    let late = partition.committed(2, HERE);
    assert_eq!(now(late), Some(Err(ErrorCode::KafkaStorageError)));
}

#[test]
fn a_panic_under_the_lock_fails_all_waits_and_releases_undurable_bytes() {
    let partition = partition(Durability::Disk, LogConfig::default());
    append(&partition, b"first");
    let waiting = partition.committed(1, HERE);
    let panicking = partition.clone();
    let panicked = std::thread::spawn(move || {
        let _ = panicking.with::<()>(|_| panic!("a defect"));
    });
    assert!(panicked.join().is_err());
    assert!(partition.begin_sync().is_none());
    assert_eq!(now(waiting), Some(Err(ErrorCode::KafkaStorageError)));
    assert_eq!(partition.queue.undurable_bytes(), 0);
    let refusal = partition.offsets().expect_err("offline");
    assert_eq!(refusal.code(), ErrorCode::KafkaStorageError);
}

#[test]
fn flush_messages_limits_how_many_unsynced_records_are_visible() {
    let config = LogConfig {
        flush_messages: 3,
        ..LogConfig::default()
    };
    let partition = partition(Durability::PageCache, config);
    append(&partition, b"1");
    // The file names of a new log are synced soon, although nothing waits for that.
    sync(&partition);
    for (value, expected) in [(b"2", (2, 2)), (b"3", (3, 3)), (b"4", (3, 4))] {
        append(&partition, value);
        assert_eq!(offsets(&partition), expected);
    }
    let waiting = partition.committed(4, HERE);
    append(&partition, b"5");
    assert_eq!(offsets(&partition), (3, 5), "two wait");
    sync(&partition);
    assert_eq!(offsets(&partition), (5, 5));
    assert_eq!(now(waiting), Some(Ok(())));
    assert_eq!(partition.queue.undurable_bytes(), 0);
}

#[test]
fn closed_segments_are_synced_even_if_the_page_cache_is_enough() {
    let config = LogConfig {
        segment_bytes: 200,
        ..LogConfig::default()
    };
    let partition = partition(Durability::PageCache, config);
    append(&partition, b"a record of some length");
    sync(&partition);
    let recovery_point = || partition.checkpoint().expect("online").recovery_point;
    assert_eq!(recovery_point(), 1);
    append(&partition, b"a record of some length");
    assert!(partition.begin_sync().is_none(), "the page cache is enough");
    append(&partition, b"a record of some length");
    sync(&partition);
    assert_eq!(recovery_point(), 3, "the next start scans the rest");
    // `flush.ms` also triggers a sync.
    let partition = self::partition(
        Durability::PageCache,
        LogConfig {
            flush_ms: 0,
            ..LogConfig::default()
        },
    );
    append(&partition, b"1");
    sync(&partition);
    append(&partition, b"2");
    partition.sync_when_due(i64::MAX);
    sync(&partition);
    partition.sync_when_due(i64::MAX);
    assert!(
        partition.begin_sync().is_none(),
        "nothing was appended since"
    );
}

#[test]
fn a_cancelled_search_by_time_is_not_out_of_range() {
    let partition = partition(Durability::PageCache, LogConfig::default());
    append(&partition, b"1");
    let found = partition.offset_by_time(0, &|| true).expect("readable");
    assert_eq!(found.map(|found| found.offset), Some(0));
    let error = partition.offset_by_time(0, &|| false);
    let error = error.expect_err("cancelled");
    assert_eq!(error.code(), ErrorCode::RequestTimedOut);
}

#[test]
fn a_fetch_is_woken_by_each_high_watermark_change_until_it_leaves() {
    let partition = partition(Durability::Disk, LogConfig::default());
    let fetch = Arc::new(FetchWait::new(HERE));
    partition.join(&fetch);
    for value in [b"1", b"2"] {
        append(&partition, value);
        assert_eq!(now(fetch.moved()), None);
        sync(&partition);
        assert_eq!(now(fetch.moved()), Some(()));
    }
    partition.leave(&fetch);
    append(&partition, b"3");
    sync(&partition);
    assert_eq!(now(fetch.moved()), None);
    assert_eq!(Arc::strong_count(&fetch), 1, "the partition has dropped it");
}

#[test]
fn deleting_a_topic_waits_for_file_access_and_prevents_later_access() {
    let disk = MemDisk::new();
    let config = LogConfig {
        segment_bytes: 200,
        retention_bytes: 200,
        ..LogConfig::default()
    };
    let old = opened(
        disk.clone(),
        Durability::PageCache,
        config,
        OpenMode::default(),
    );
    for _ in 0..10 {
        append(&old, b"a record of some length");
    }
    let asked = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let file_access = old.files.read().expect("not poisoned");
        scope.spawn(|| {
            asked.store(true, Ordering::Release);
            old.remove();
        });
        while !asked.load(Ordering::Acquire) {
            std::thread::yield_now();
        }
        for _ in 0..1_000 {
            assert!(
                old.offsets().is_ok(),
                "the topic was deleted while its files were in use"
            );
            std::thread::yield_now();
        }
        drop(file_access);
    });
    let before = disk.operations();
    let refusal = old.retire(0, i64::MAX).expect_err("the topic is gone");
    assert_eq!(refusal.code(), ErrorCode::UnknownTopicOrPartition);
    assert_eq!(
        disk.operations(),
        before,
        "its file names may belong to a new topic"
    );
}

#[test]
fn a_sync_after_the_topic_is_deleted_touches_no_file() {
    let disk = MemDisk::new();
    let old = opened(
        disk.clone(),
        Durability::Disk,
        LogConfig::default(),
        OpenMode::default(),
    );
    append(&old, b"1");
    let ticket = old.begin_sync().expect("something to sync");
    old.remove();
    let before = disk.operations();
    let result = old.sync(&ticket);
    assert!(result.is_err());
    assert_eq!(
        disk.operations(),
        before,
        "its file names may belong to a new topic"
    );
    assert!(!old.end_sync(&ticket, result));
    assert_eq!(old.queue.undurable_bytes(), 0);
}

#[test]
fn waits_of_disconnected_clients_are_dropped_while_the_disk_hangs() {
    let partition = partition(Durability::Disk, LogConfig::default());
    append(&partition, b"1");
    let stays = partition.committed(1, HERE);
    for _ in 0..10 * COMMIT_WAITS_LOOK {
        drop(partition.committed(1, HERE));
    }
    let waiting = partition.with(|state| Ok(state.committed.len()));
    assert!(waiting.is_ok_and(|waiting| waiting <= COMMIT_WAITS_LOOK));
    sync(&partition);
    assert_eq!(now(stays), Some(Ok(())));
}
