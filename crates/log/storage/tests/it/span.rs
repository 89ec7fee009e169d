//! Tests reads that find their position under the lock and read without it. Changes in between must not affect the result.

use std::io::{Read, Seek};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use mainstem_protocol::batch::{BatchBuilder, BatchOptions};
use mainstem_protocol::compress::Codec;
use mainstem_storage::disk::{BudgetDisk, DirectoryEntry, Disk, DiskFile, MemDisk};
use mainstem_storage::{FoundBatches, Log, LogConfig, OpenMode, Scrubbed, validate_fetched};

use super::{NOW_MS, append, batch, open, small, sync};

/// A log with one batch of two records for each timestamp.
fn timed(config: LogConfig, timestamps: &[i64]) -> Log {
    let (mut log, _) = open(Arc::new(MemDisk::new()), config, OpenMode::default()).unwrap();
    for (tag, timestamp) in (0..).zip(timestamps) {
        append(&mut log, batch(tag, 2, *timestamp), NOW_MS).unwrap();
    }
    log
}

/// Compares the highest timestamp below every limit with a search through all batches.
fn check_max_timestamps(log: &Log, timestamps: &[i64]) {
    for limit in log.log_start()..=log.log_end() {
        let expected = (0i64..)
            .step_by(2)
            .zip(timestamps)
            .filter(|(first, _)| first + 1 < limit && first + 1 >= log.log_start())
            .map(|(first, timestamp)| (*timestamp, -first.max(log.log_start())))
            .max()
            .map(|(timestamp, offset)| (timestamp, -offset));
        let found = log.offset_of_max_timestamp(limit).unwrap();
        let found = found.map(|found| (found.timestamp, found.offset));
        let start = log.log_start();
        assert_eq!(found, expected, "limit {limit}, log start {start}");
    }
}

#[test]
fn the_highest_timestamp_is_found_below_each_limit() {
    let ascending: Vec<i64> = (0..60).map(|at| NOW_MS + at).collect();
    let descending: Vec<i64> = (0..60).map(|at| NOW_MS - at).collect();
    let mixed: Vec<i64> = (0..60).map(|at| NOW_MS + (at * 37) % 23).collect();
    let equal = vec![NOW_MS; 60];
    for timestamps in [ascending, descending, mixed, equal] {
        for segment_bytes in [700, 1_500, 1 << 20] {
            let config = LogConfig {
                segment_bytes,
                ..small()
            };
            let mut log = timed(config, &timestamps);
            check_max_timestamps(&log, &timestamps);
            // Records before the log start don't count, even if they have the highest timestamp.
            for log_start in [1, 6, 31, 99] {
                log.move_log_start(log_start, log.log_end()).unwrap();
                check_max_timestamps(&log, &timestamps);
            }
        }
    }
}

#[test]
fn bytes_between_offsets_are_estimated_without_reading() {
    let log = timed(small(), &[NOW_MS; 40]);
    let one = log.size_bytes() / 40;
    // The positions of the latest batches are exact. For older ones, the index gives the nearest entry.
    let slack = 100 + one;
    for from in (0..log.log_end()).step_by(2) {
        for limit in (from..=log.log_end()).step_by(2) {
            let exact = u64::try_from((limit - from) / 2).unwrap() * one;
            let counted = log.bytes_between(from, limit);
            assert!(
                counted.abs_diff(exact) <= slack,
                "{from}..{limit}: {counted}, not {exact}"
            );
        }
    }
    assert_eq!(log.bytes_between(0, log.log_end()), log.size_bytes());
    assert_eq!(log.bytes_between(7, 7), 0);
}

#[test]
fn a_span_still_reads_the_same_records_after_more_appends() {
    let (mut log, _) = open(Arc::new(MemDisk::new()), small(), OpenMode::default()).unwrap();
    for tag in 0..4 {
        append(&mut log, batch(tag, 2, NOW_MS), NOW_MS).unwrap();
    }
    let span = log.find(2, 6, 1 << 20, true).unwrap().unwrap();
    let now = log.read(2, 6, 1 << 20, true).unwrap();
    for tag in 0..60 {
        append(&mut log, batch(tag, 2, NOW_MS), NOW_MS).unwrap();
    }
    let later = span.read().unwrap().unwrap();
    assert_eq!((later.bytes, later.next_offset), (now.bytes, 6));
}

#[test]
fn a_deleted_segment_is_readable_only_while_its_file_is_open() {
    let dir = tempfile::tempdir().unwrap();
    // With the small budget, opening other files closes those of the first segment.
    for (budget, is_there) in [(1_000, true), (2, false)] {
        let disk: Arc<dyn Disk> = Arc::new(BudgetDisk::new(budget));
        let path = dir.path().join(format!("orders-{budget}"));
        let (mut log, _) = Log::open(disk, path, small(), OpenMode::default(), NOW_MS).unwrap();
        for tag in 0..60 {
            append(&mut log, batch(tag, 2, NOW_MS), NOW_MS).unwrap();
        }
        sync(&mut log).unwrap();
        let span = log.find(0, 6, 1 << 20, true).unwrap().unwrap();
        log.set_config(LogConfig {
            retention_bytes: 1_000,
            ..small()
        });
        let doomed = log.apply_retention(NOW_MS, log.log_end()).unwrap();
        assert!(!doomed.is_empty());
        doomed.remove().unwrap();
        assert_eq!(span.read().is_ok(), is_there, "budget {budget}");
        assert!(log.find(0, 6, 1 << 20, true).is_err());
    }
}

#[test]
fn leader_epochs_are_written_on_sync_and_recovered_from_batches() {
    let disk = MemDisk::new();
    let (mut log, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
    append(&mut log, batch(1, 2, NOW_MS), NOW_MS).unwrap();
    let file = std::path::Path::new("/data/orders-0/leader-epoch-checkpoint");
    assert!(
        disk.open(file, false).is_err(),
        "appending writes no file but the log"
    );
    assert!(log.has_unsynced_files());
    // The process is killed before the sync, so the page cache keeps the batches.
    let (log_after_kill, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
    assert_eq!(log_after_kill.epochs().epoch_of(1), Some(0));
    sync(&mut log).unwrap();
    assert!(!log.has_unsynced_files());
    let (log, _) = open(Arc::new(disk.crash(7)), small(), OpenMode::default()).unwrap();
    assert_eq!(log.epochs().epoch_of(1), Some(0));
}

#[test]
fn segments_without_timestamps_expire_by_their_last_write() {
    let config = LogConfig {
        retention_ms: 1_000,
        ..small()
    };
    let mut log = timed(config, &[-1; 30]);
    let check = |log: &mut Log, now_ms: i64| {
        let doomed = log.apply_retention(now_ms, log.log_end()).unwrap();
        doomed.remove().unwrap();
        log.log_start()
    };
    assert_eq!(check(&mut log, NOW_MS + 1_000), 0, "not old enough");
    assert_eq!(check(&mut log, NOW_MS + 1_001), 60);
}

/// A batch with one record of `bytes` bytes.
fn large(tag: u8, bytes: usize) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(NOW_MS, None, Some(&vec![tag; bytes]), &[]);
    builder.build().unwrap()
}

#[test]
fn batches_sent_from_a_file_match_those_read_from_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("orders-0");
    let disk: Arc<dyn Disk> = Arc::new(BudgetDisk::new(100));
    let config = LogConfig {
        segment_bytes: 1_000_000,
        ..LogConfig::default()
    };
    let (mut log, _) = Log::open(disk, path, config, OpenMode::default(), NOW_MS).unwrap();
    // Large batches, then small ones, then large ones again, in several segments.
    let sizes = [20_000, 100_000, 30_000].iter().cycle().take(40);
    let sizes = sizes.chain([200; 500].iter()).chain([50_000; 20].iter());
    for (tag, size) in (0..=250).cycle().zip(sizes) {
        append(&mut log, large(tag, *size), NOW_MS).unwrap();
    }
    let (mut stored, mut read) = (0, 0);
    for from in (0..log.log_end()).step_by(3) {
        for (limit, max_bytes) in [
            (log.log_end(), 1 << 20),
            (from + 5, 1 << 20),
            (from + 30, 300_000),
        ] {
            let limit = limit.min(log.log_end());
            let span = log.find(from, limit, max_bytes, true).unwrap().unwrap();
            let expected = span.read().unwrap().unwrap().bytes;
            match span.find_or_read().unwrap().unwrap() {
                FoundBatches::Read(slice) => {
                    assert_eq!(slice.bytes, expected, "{from}..{limit}");
                    read += 1;
                }
                FoundBatches::Stored(batches) => {
                    let mut socket = tempfile::tempfile().unwrap();
                    let mut sent = 0;
                    while sent < batches.len() {
                        sent += batches.send(sent, &socket).unwrap();
                    }
                    let mut bytes = Vec::new();
                    socket.rewind().unwrap();
                    socket.read_to_end(&mut bytes).unwrap();
                    assert!(bytes == expected, "{from}..{limit}");
                    stored += 1;
                }
            }
        }
    }
    assert!(
        stored > 50 && read > 50,
        "{stored} were sent, {read} were read"
    );
}

#[test]
fn a_small_batch_before_large_ones_is_sent_with_them() {
    let dir = tempfile::tempdir().unwrap();
    let disk: Arc<dyn Disk> = Arc::new(BudgetDisk::new(100));
    let path = dir.path().join("orders-0");
    let (config, mode) = (LogConfig::default(), OpenMode::default());
    let (mut log, _) = Log::open(disk, path, config, mode, NOW_MS).unwrap();
    for bytes in [10, 100_000, 100_000] {
        append(&mut log, large(7, bytes), NOW_MS).unwrap();
    }
    let span = log.find(0, 3, 1 << 20, true).unwrap().unwrap();
    let Some(FoundBatches::Stored(batches)) = span.find_or_read().unwrap() else {
        panic!("large batches are sent from their file");
    };
    assert_eq!(batches.next_offset(), 3);
}

#[test]
fn a_truncated_file_ends_the_response() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("orders-0");
    let disk: Arc<dyn Disk> = Arc::new(BudgetDisk::new(100));
    let (mut log, _) = Log::open(
        disk,
        path.clone(),
        LogConfig::default(),
        OpenMode::default(),
        NOW_MS,
    )
    .unwrap();
    append(&mut log, large(7, 100_000), NOW_MS).unwrap();
    let span = log.find(0, 1, 1 << 20, true).unwrap().unwrap();
    let Some(FoundBatches::Stored(batches)) = span.find_or_read().unwrap() else {
        panic!("a large batch is sent from its file");
    };
    let file = std::fs::File::options()
        .write(true)
        .open(path.join("00000000000000000000.log"))
        .unwrap();
    file.set_len(10).unwrap();
    let socket = tempfile::tempfile().unwrap();
    assert_eq!(batches.send(0, &socket).unwrap(), 10);
    let error = batches.send(10, &socket).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::UnexpectedEof);
}

/// A file that counts the bytes read from it.
#[derive(Debug)]
struct CountedFile(Arc<dyn DiskFile>, Arc<AtomicUsize>);

impl DiskFile for CountedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.1.fetch_add(buffer.len(), Ordering::Relaxed);
        self.0.read_at(offset, buffer)
    }

    fn write_at(&self, offset: u64, head: &[u8], tail: &[u8]) -> std::io::Result<()> {
        self.0.write_at(offset, head, tail)
    }

    fn length(&self) -> std::io::Result<u64> {
        self.0.length()
    }

    fn modified_ms(&self) -> std::io::Result<i64> {
        self.0.modified_ms()
    }

    fn set_length(&self, length: u64) -> std::io::Result<()> {
        self.0.set_length(length)
    }

    fn sync(&self) -> std::io::Result<()> {
        self.0.sync()
    }
}

/// A disk in memory that counts the bytes read from its files.
#[derive(Debug, Default)]
pub(super) struct CountedDisk(MemDisk, pub(super) Arc<AtomicUsize>);

impl Disk for CountedDisk {
    fn open(&self, path: &Path, create: bool) -> std::io::Result<Arc<dyn DiskFile>> {
        let file = self.0.open(path, create)?;
        Ok(Arc::new(CountedFile(file, self.1.clone())))
    }

    fn create_dir(&self, path: &Path) -> std::io::Result<()> {
        self.0.create_dir(path)
    }

    fn list(&self, path: &Path) -> std::io::Result<Vec<DirectoryEntry>> {
        self.0.list(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> std::io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> std::io::Result<()> {
        self.0.remove_file(path)
    }

    fn remove_dir(&self, path: &Path) -> std::io::Result<()> {
        self.0.remove_dir(path)
    }

    fn sync_dir(&self, path: &Path) -> std::io::Result<()> {
        self.0.sync_dir(path)
    }
}

#[test]
fn a_batch_header_is_read_without_its_records() {
    for index_interval_bytes in [64, 4_096, 1 << 30] {
        let disk = CountedDisk::default();
        let read = disk.1.clone();
        let config = LogConfig {
            segment_bytes: 3 << 20,
            index_interval_bytes,
            ..LogConfig::default()
        };
        let (mut log, _) = open(Arc::new(disk), config, OpenMode::default()).unwrap();
        for at in 0..6 {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            for record in 0..2 {
                builder.append(NOW_MS + 2 * at + record, None, Some(&[7; 400_000]), &[]);
            }
            append(&mut log, builder.build().unwrap(), NOW_MS).unwrap();
        }
        read.store(0, Ordering::Relaxed);
        for offset in 0..12 {
            let span = log.find(offset, 12, 0, true).unwrap().unwrap();
            let header = span.headers().unwrap().unwrap()[0];
            let first = offset - offset % 2;
            assert_eq!(
                (header.base_offset, header.last_offset()),
                (first, first + 1)
            );
            assert_eq!(header.base_timestamp, NOW_MS + first);
        }
        let read = read.load(Ordering::Relaxed);
        assert!(read <= 12 * 200_000, "{read} bytes for 12 headers");
    }
}

/// The read calls of this thread so far.
#[cfg(target_os = "linux")]
fn read_calls() -> u64 {
    let counts = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    let calls = counts.lines().find_map(|it| it.strip_prefix("syscr: "));
    calls.unwrap().parse().unwrap()
}

#[test]
#[cfg(target_os = "linux")]
fn the_end_of_many_batches_is_found_in_a_few_reads() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, mode) = (Arc::new(BudgetDisk::new(100)), OpenMode::default());
    let (mut log, _) = Log::open(disk, dir.path().into(), LogConfig::default(), mode, 0).unwrap();
    for _ in 0..3_000 {
        append(&mut log, large(1, 2_000), NOW_MS).unwrap();
    }
    let size = usize::try_from(log.size_bytes() / 3_000).unwrap();
    // Only the entries of the later batches are in memory.
    for (from, limit, count) in [
        (7, 3_000, 400),
        (7, 307, 300),
        (2_500, 3_000, 400),
        (2_500, 2_801, 301),
    ] {
        let span = log
            .find(from, limit, 400 * size + 9, true)
            .unwrap()
            .unwrap();
        let before = read_calls();
        let Some(FoundBatches::Stored(batches)) = span.find_or_read().unwrap() else {
            panic!("so many bytes are sent from their file");
        };
        assert!(read_calls() - before < 20, "{from}..{limit}");
        assert_eq!(batches.len(), count * size);
        assert_eq!(batches.next_offset(), from + i64::try_from(count).unwrap());
    }
}

#[test]
fn a_compressed_batch_without_a_highest_timestamp_is_found_by_time() {
    let mut builder = BatchBuilder::new(BatchOptions {
        codec: Codec::Lz4,
        ..BatchOptions::default()
    });
    builder.append(NOW_MS, None, Some(b"value"), &[]);
    let mut bytes = builder.build().unwrap().to_vec();
    bytes[35..43].copy_from_slice(&(-1_i64).to_be_bytes());
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    let mut log = timed(LogConfig::default(), &[]);
    append(&mut log, bytes.into(), NOW_MS).unwrap();
    let found = log.offset_by_time(NOW_MS, log.log_end()).unwrap();
    assert_eq!(found.map(|it| it.offset), Some(0));
}

/// Stores batches of two records as release 0.4 did. The headers of those that `lacks` names have -1, and the time index has only the others.
fn stored_by_old_release(disk: &MemDisk, timestamps: &[i64], lacks: fn(usize) -> bool) -> Log {
    let with = |bytes: &mut [u8], base_timestamp: i64, max_timestamp: i64| {
        bytes[27..35].copy_from_slice(&base_timestamp.to_be_bytes());
        bytes[35..43].copy_from_slice(&max_timestamp.to_be_bytes());
        let crc = crc32c::crc32c(&bytes[21..]);
        bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    };
    let (mut log, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
    let mut patches = Vec::new();
    for (nth, timestamp) in timestamps.iter().enumerate() {
        let bytes = batch(0, 2, if lacks(nth) { -1 } else { *timestamp });
        let offset = append(&mut log, bytes, NOW_MS).unwrap();
        let mut stored = log
            .read(offset, offset + 2, 1, true)
            .unwrap()
            .bytes
            .to_vec();
        if lacks(nth) {
            with(&mut stored, *timestamp, -1);
            patches.push((offset, stored));
        }
    }
    log.close().unwrap();
    for (offset, stored) in patches {
        let base = log.scrub(offset).unwrap().base_offset();
        let path = format!("/data/orders-0/{base:020}.log");
        let position = u64::try_from(offset - base).unwrap() / 2 * stored.len() as u64;
        let file = disk.open(Path::new(&path), false).unwrap();
        file.write_at(position, &stored, &[]).unwrap();
    }
    reopened(disk, true)
}

fn reopened(disk: &MemDisk, clean: bool) -> Log {
    let mode = OpenMode {
        clean,
        ..OpenMode::default()
    };
    open(Arc::new(disk.clone()), small(), mode).unwrap().0
}

/// Returns the number of time indexes that were repaired.
fn scrub_all(log: &mut Log) -> usize {
    let (mut offset, mut repaired) = (0, 0);
    while let Some(mut scrub) = log.scrub(offset) {
        assert_eq!(scrub.step().unwrap(), Scrubbed::Done);
        repaired += usize::from(log.repair_time_index(&scrub).unwrap());
        offset = scrub.end();
    }
    repaired
}

fn finds_every_time(log: &Log, timestamps: &[i64]) -> bool {
    timestamps.iter().all(|wanted| {
        let first = (0..)
            .step_by(2)
            .zip(timestamps)
            .find(|(_, it)| *it >= wanted);
        let found = log.offset_by_time(*wanted, log.log_end()).unwrap();
        found.map(|it| it.offset) == first.map(|(offset, _)| offset)
    })
}

#[test]
fn a_scrub_repairs_the_time_index_of_batches_without_a_highest_timestamp() {
    let ascending = Vec::from_iter((0..42).map(|at| 1_000 + at));
    let mixed = Vec::from_iter((0..42).map(|at| 1_000 + (at * 37) % 23 + at));
    let choices: [fn(usize) -> bool; 3] = [|_| true, |nth| nth % 3 > 0, |nth| nth > 20];
    for (timestamps, lacks) in choices
        .into_iter()
        .flat_map(|it| [(&ascending, it), (&mixed, it)])
    {
        let check = |log: &Log| {
            assert!(finds_every_time(log, timestamps));
            check_max_timestamps(log, timestamps);
        };
        let disk = MemDisk::new();
        let mut log = stored_by_old_release(&disk, timestamps, lacks);
        assert!(!finds_every_time(&log, timestamps));
        assert!(scrub_all(&mut log) > 0);
        check(&log);
        assert_eq!(scrub_all(&mut log), 0);
        log.close().unwrap();
        check(&reopened(&disk, true));
        // Recovery and a new replica build their indexes from the same headers.
        check(&reopened(&disk, false));
        let mut follower = timed(small(), &[]);
        for (_, bytes) in super::contents(&log) {
            let fetched = validate_fetched(&bytes, 0).unwrap();
            follower.append_as_follower(&fetched[0], NOW_MS).unwrap();
        }
        check(&follower);
        // The timestamps are ancient, but these records were kept by the time of their write.
        assert_eq!(follower.has_removable_segments(NOW_MS, 84), !lacks(0));
    }
}
