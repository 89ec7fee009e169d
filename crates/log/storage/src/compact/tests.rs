//! Compares random histories with a naive compactor, also after crashes.
//!
//! After every pass, three things must hold:
//! - Every record that is left is as it was written.
//! - A consumer gets the last value of each key, wherever it starts, and never an aborted record.
//! - The log alone gives the same producer state as before.

mod consumer;
mod history;
mod interrupted;

use std::collections::BTreeMap;
use std::sync::Arc;

use mainstem_protocol::batch::{BatchBuilder, BatchHeader, BatchOptions};

use consumer::{Read, latest, read};
use history::{Cleaned, DELETE_RETENTION_MS, History, Outcome, Written, open};

use crate::compact::{Compaction, CompactionStep};
use crate::disk::{BudgetDisk, Disk, MemDisk};
use crate::limits::COMPACTION_WRITE_LAG_MS;
use crate::producers::Producers;
use crate::{BatchSpan, OpenMode, ReadError, validate_internal};

/// What a naive compactor keeps. It works on the whole history in memory.
#[derive(Debug, Default)]
struct Naive {
    removed: Vec<i64>,
    /// Delete horizons by base offset of the batch.
    horizons: BTreeMap<i64, i64>,
}

impl Naive {
    fn compact(&mut self, history: &History, (cleaned_to, rewritten_end): Cleaned) {
        let now_ms = history.now_ms;
        let is_aborted = |record: &Written| {
            let transaction = record.transaction.map(|at| history.transactions[at]);
            transaction == Some(Outcome::Aborted)
        };
        let counts = |record: &&Written| record.offset < cleaned_to && !is_aborted(record);
        let mapped = history.written.iter().filter(counts);
        let last: BTreeMap<u64, i64> = mapped.map(|record| (record.key, record.offset)).collect();
        let mut tombstones = Vec::new();
        for record in &history.written {
            if record.offset >= rewritten_end || self.removed.contains(&record.offset) {
                continue;
            }
            let horizon = self.horizons.get(&record.batch);
            let is_past = horizon.is_some_and(|horizon| *horizon <= now_ms);
            let is_obsolete = record.offset < cleaned_to
                && (last
                    .get(&record.key)
                    .is_some_and(|last| *last > record.offset)
                    || (record.value.is_none() && is_past));
            // The time of a tombstone begins once the records before it are gone.
            let batch_end = history
                .written
                .partition_point(|one| one.batch <= record.batch);
            let is_mapped = history.written[batch_end - 1].offset < cleaned_to;
            if is_aborted(record) || is_obsolete {
                self.removed.push(record.offset);
            } else if record.value.is_none() && is_mapped {
                tombstones.push(record.batch);
            }
        }
        for batch in tombstones {
            let horizon = now_ms + DELETE_RETENTION_MS;
            self.horizons.entry(batch).or_insert(horizon);
        }
    }
}

fn is_same(read: &Read, written: &Written) -> bool {
    (read.offset, read.timestamp) == (written.offset, written.timestamp)
        && (read.key, read.value) == (written.key, written.value)
}

/// Checks what consumers get. Returns the first problem.
fn check_consumers(history: &History) -> Result<(), String> {
    let (log, written) = (&history.log, &history.written);
    let upto = log.last_stable(log.durable_end());
    for record in read(log, log.log_start(), log.durable_end(), false) {
        let at = written.partition_point(|one| one.offset < record.offset);
        let original = written.get(at).filter(|one| is_same(&record, one));
        original.ok_or(format!("{record:?} was never written"))?;
    }
    for from in log.log_start()..upto {
        let found = latest(&read(log, from, upto, true));
        let mut expected = BTreeMap::new();
        for record in written {
            let transaction = record.transaction.map(|at| history.transactions[at]);
            let is_committed = transaction.is_none_or(|outcome| outcome == Outcome::Committed);
            if is_committed && (from..upto).contains(&record.offset) {
                expected.insert(record.key, record.value);
            }
        }
        // Tombstones may be gone.
        let is_right =
            |key| found.get(key).copied().flatten() == expected.get(key).copied().flatten();
        let keys = expected.keys().chain(found.keys());
        if let Some(key) = keys.into_iter().find(|key| !is_right(key)) {
            let (found, expected) = (found.get(key), expected.get(key));
            return Err(format!(
                "from offset {from}, key {key} is {found:?} instead of {expected:?}"
            ));
        }
    }
    Ok(())
}

/// Checks that a replay of the compacted log gives the producer state that the log has.
fn check_producers(history: &History) -> Result<(), String> {
    let replayed = Producers::rebuild(&history.log.segments).unwrap();
    let state = |(id, entry): (i64, &crate::ProducerEntry)| {
        let last = entry.batches.back().map(|batch| {
            let first = batch.last_offset - i64::from(batch.offset_delta);
            (first, batch.last_offset, batch.last_sequence)
        });
        (id, entry.epoch, last, entry.open_transaction)
    };
    let expected: Vec<_> = history.log.producers().map(state).collect();
    let found: Vec<_> = replayed.iter().map(state).collect();
    match found == expected {
        true => Ok(()),
        false => Err(format!("producers {found:?} instead of {expected:?}")),
    }
}

/// Does one random thing. Returns the result of a pass.
fn step(history: &mut History) -> Result<Option<Cleaned>, String> {
    match history.random.below(20) {
        0 => history.now_ms += DELETE_RETENTION_MS / 2,
        1 => return history.compact(),
        2..5 => history.end_transaction()?,
        5..7 => history.sync()?,
        _ => history.write()?,
    }
    Ok(None)
}

#[test]
fn compaction_keeps_what_a_naive_compactor_keeps() {
    let (mut passes, mut partial) = (0, 0);
    for seed in 0..150 {
        let log = open(Arc::new(MemDisk::new()), OpenMode::default()).unwrap();
        let mut history = History::new(log, seed);
        // Small maps need several passes.
        history.map_bytes = [96, 168, 1 << 20][usize::try_from(seed % 3).unwrap()];
        let mut naive = Naive::default();
        for _ in 0..250 {
            let end = history.log.durable_end();
            let Some(cleaned) = step(&mut history).unwrap() else {
                continue;
            };
            passes += 1;
            partial += usize::from(cleaned.0 < cleaned.1);
            naive.compact(&history, cleaned);
            let written = history.written.iter().map(|record| record.offset);
            let expected: Vec<i64> = written
                .filter(|offset| *offset < end && !naive.removed.contains(offset))
                .collect();
            let found = read(&history.log, 0, end, false);
            let found: Vec<i64> = found.iter().map(|record| record.offset).collect();
            assert_eq!(found, expected, "seed {seed}, {cleaned:?}");
            check_producers(&history).unwrap();
        }
        check_consumers(&history).unwrap_or_else(|wrong| panic!("seed {seed}: {wrong}"));
    }
    assert!(
        passes > 500 && partial > 100,
        "{passes} passes, {partial} partial"
    );
}

/// Runs a history until operation `count` of the disk fails, and starts again after a power cut. Returns false if it ended before.
fn crash_at(count: u64, seed: u64) -> bool {
    let disk = MemDisk::new();
    disk.create_dir("/data".as_ref()).unwrap();
    disk.sync_dir("/".as_ref()).unwrap();
    let mut history = History::new(
        open(Arc::new(disk.clone()), OpenMode::default()).unwrap(),
        seed,
    );
    history.map_bytes = [168, 1 << 20][usize::from(seed.is_multiple_of(2))];
    for _ in 0..60 {
        history.write().unwrap();
        if history.random.one_in(3) {
            history.end_transaction().unwrap();
        }
    }
    history.sync().unwrap();
    let (durable_end, compacted_to) = (history.log.durable_end(), history.log.compacted_to());
    disk.fail_from(disk.operations() + count);
    let mut finished = true;
    for _ in 0..4 {
        history.now_ms += DELETE_RETENTION_MS;
        // Compact everything again, so that tombstones and markers go.
        history.log.on_compacted(0);
        finished &= history.compact().is_ok();
    }
    let after = disk.crash(seed ^ count);
    let mode = OpenMode {
        recovery_point: durable_end,
        compacted_to,
        ..OpenMode::default()
    };
    let what = format!("crash at {count}, seed {seed}");
    history.log =
        open(Arc::new(after.clone()), mode).unwrap_or_else(|error| panic!("{what}: {error}"));
    assert_eq!(history.log.log_end(), durable_end, "{what}");
    history.log.on_committed(durable_end);
    let check = |history: &History| {
        let checked = check_consumers(history).and_then(|()| check_producers(history));
        checked.unwrap_or_else(|wrong| panic!("{what}: {wrong}"));
    };
    check(&history);
    let leftover = after.list("/data/table-0".as_ref()).unwrap();
    let is_left = |name: &str| name.ends_with(".swap") || name.ends_with(".cleaned");
    assert!(!leftover.iter().any(|entry| is_left(&entry.name)), "{what}");
    history.compact().unwrap();
    check(&history);
    !finished
}

#[test]
fn a_power_cut_during_compaction_loses_nothing() {
    for seed in 0..3 {
        let mut count = 1;
        while crash_at(count, seed) {
            count += 1;
        }
        assert!(count > 50, "only {count} operations");
    }
}

/// The map has room for one key: the first pass meets the tombstone, and the third one removes the value.
#[test]
fn a_tombstone_stays_after_the_value_is_gone() {
    let log = open(Arc::new(MemDisk::new()), OpenMode::default()).unwrap();
    let mut history = History::new(log, 0);
    history.map_bytes = 48;
    for (key, value) in [(0, Some(1)), (1, Some(1)), (1, None)] {
        history.put(key, value).unwrap();
    }
    while history.log.segment_count() == 1 {
        history.put(2, Some(1)).unwrap();
    }
    history.sync().unwrap();
    for cleaned_to in 1..=3 {
        history.now_ms += DELETE_RETENTION_MS;
        assert_eq!(history.compact().unwrap().unwrap().0, cleaned_to);
    }
    let left = read(&history.log, 0, 3, false);
    let left: Vec<i64> = left.iter().map(|record| record.offset).collect();
    assert_eq!(left, [0, 2]);
}

#[test]
fn a_failed_pass_leaves_no_copy_for_the_next_one() {
    let dir = "/data/table-0";
    let next_swap = |compaction: &mut Compaction| loop {
        match compaction.step() {
            Ok(CompactionStep::Worked(_)) => {}
            ended => return ended,
        }
    };
    let mut count = 1;
    loop {
        let disk = MemDisk::new();
        let copies = || {
            let entries = disk.list(dir.as_ref()).unwrap().into_iter();
            let names = entries.map(|entry| entry.name);
            names.filter(|name| name.ends_with(".cleaned")).count()
        };
        let log = open(Arc::new(disk.clone()), OpenMode::default()).unwrap();
        let mut history = History::new(log, 1);
        for number in 0..60 {
            history.put(number % 10, Some(number)).unwrap();
        }
        history.sync().unwrap();
        let mut compaction = history.begin().unwrap();
        disk.fail_from(disk.operations() + count);
        let ended = next_swap(&mut compaction);
        disk.fail_from(u64::MAX);
        if ended.is_ok() {
            break;
        }
        compaction.discard().unwrap();
        assert_eq!(copies(), 0, "after operation {count} failed");
        // Discarding may fail, too.
        let leftover = format!("{dir}/{:020}.log.cleaned", 777);
        disk.open(leftover.as_ref(), true).unwrap();
        next_swap(&mut history.begin().unwrap()).unwrap();
        assert_eq!(copies(), 3, "the files of the copy");
        count += 1;
    }
    assert!(count > 10, "only {count} operations");
}

#[test]
fn readers_never_take_the_new_segment_for_the_old_one() {
    let (mut read, mut gone, mut lists_gone) = (0, 0, 0);
    for seed in 0..30 {
        // Most files are closed, so that readers have to open them again.
        let disk = BudgetDisk::over(Arc::new(MemDisk::new()), 2);
        let mut history = History::new(open(Arc::new(disk), OpenMode::default()).unwrap(), seed);
        for _ in 0..100 {
            step(&mut history).unwrap();
        }
        history.sync().unwrap();
        let end = history.log.log_end();
        let spans = (0..end).filter_map(|from| history.log.find(from, end, 500, true).unwrap());
        let spans: Vec<BatchSpan> = spans.collect();
        let aborted = (0..end).map(|from| history.log.find_aborted(from, end));
        let aborted: Vec<_> = aborted.map(|span| (span.read().unwrap(), span)).collect();
        history.log.on_compacted(0);
        history.compact().unwrap();
        for span in spans {
            match span.read() {
                Ok(Some(slice)) => {
                    let first = BatchHeader::parse(&slice.bytes).unwrap();
                    first
                        .check_crc(&slice.bytes.slice(..first.size_in_bytes()))
                        .unwrap();
                    assert!(first.last_offset() >= span.from && slice.next_offset > span.from);
                    read += 1;
                }
                Ok(None) => {}
                Err(ReadError::Gone { .. }) => gone += 1,
                Err(error) => panic!("seed {seed}: {error}"),
            }
        }
        for (before, span) in aborted {
            match span.read() {
                Ok(after) => assert_eq!(after, before, "seed {seed}"),
                Err(ReadError::Gone { .. }) => lists_gone += 1,
                Err(error) => panic!("seed {seed}: {error}"),
            }
        }
        check_consumers(&history).unwrap();
    }
    assert!(read > 100 && gone > 100, "{read} read, {gone} gone");
    assert!(lists_gone > 100, "{lists_gone}");
}

#[test]
fn a_hash_of_16_bits_would_lose_records() {
    let check = |hash_bits: [u64; 2]| {
        let log = open(Arc::new(MemDisk::new()), OpenMode::default()).unwrap();
        let mut history = History::new(log, 1);
        (history.keys, history.hash_bits) = (100_000, hash_bits);
        for _ in 0..600 {
            history.write().unwrap();
        }
        for _ in 0..2 {
            history.end_transaction().unwrap();
        }
        history.sync().unwrap();
        history.compact().unwrap();
        check_consumers(&history)
    };
    check([u64::MAX; 2]).unwrap();
    // The hash has a random secret, so about one attempt in fifty finds no collision.
    assert!((0..6).any(|_| check([0xffff << 48, 0]).is_err()));
}

/// The lag of a record with an old timestamp has passed when it is written.
#[test]
fn the_start_of_the_compaction_lag_counts_from_the_write() {
    for (lag_ms, waits_ms) in [(0, 0), (100, 100), (600_000, COMPACTION_WRITE_LAG_MS)] {
        let mut log = open(Arc::new(MemDisk::new()), OpenMode::default()).unwrap();
        log.config.min_compaction_lag_ms = lag_ms;
        let now_ms = 1_000_000;
        for _ in 0..100 {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            builder.append(1, Some(b"key"), Some(b"value"), &[]);
            let batch = validate_internal(builder.build().unwrap(), 0).unwrap();
            log.append_as_leader(&batch, 0, now_ms).unwrap();
        }
        let mut history = History::new(log, 1);
        history.sync().unwrap();
        let is_due = |after_ms| history.log.dirt(100, now_ms + after_ms).dirty_bytes > 0;
        assert_eq!(
            (is_due(waits_ms - 1), is_due(waits_ms)),
            (lag_ms == 0, true)
        );
    }
}

#[test]
fn a_tombstone_stays_once_partitions_were_added() {
    let mut log = open(Arc::new(MemDisk::new()), OpenMode::default()).unwrap();
    let grown = mainstem_protocol::batch::first_epoch_after(1);
    let filler = std::iter::repeat_n((grown, 3_u64, Some(&[0; 8][..])), 100);
    for (epoch, key, value) in [(0, 1, None), (grown, 2, None)].into_iter().chain(filler) {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1, Some(&key.to_be_bytes()), value, &[]);
        let batch = validate_internal(builder.build().unwrap(), 0).unwrap();
        log.append_as_leader(&batch, epoch, 1).unwrap();
    }
    let mut history = History::new(log, 1);
    history.sync().unwrap();
    for _ in 0..3 {
        history.now_ms += 2 * DELETE_RETENTION_MS;
        history.log.on_compacted(0);
        history.compact().unwrap();
    }
    assert_eq!(read(&history.log, 0, 102, false)[0].offset, 1);
}
