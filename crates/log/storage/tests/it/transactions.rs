//! Compares the transactions of a log with a simple model, through random appends, crashes and restarts.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use mainstem_protocol::batch::{BatchBuilder, BatchOptions, ControlKind, transaction_marker};
use mainstem_storage::disk::{Disk, MemDisk};
use mainstem_storage::{Log, LogConfig, OpenMode, validate_internal};

use super::{NOW_MS, open, small, sync};

const PRODUCERS: u64 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Data,
    End { aborts: bool },
}

#[derive(Clone, Copy, Debug)]
struct Transaction {
    producer_id: i64,
    first: i64,
    /// Its first offset that consumers can still read. `None` if all its records were deleted.
    first_kept: Option<i64>,
    /// The offset of the marker, and whether it is an abort.
    marker: Option<(i64, bool)>,
}

impl Transaction {
    /// A log may know the real start, or only the first record that is left.
    fn may_start_at(&self, offset: i64) -> bool {
        offset >= self.first && self.first_kept.is_none_or(|kept| offset <= kept)
    }
}

/// Everything that was appended: offset, producer, and kind.
#[derive(Debug, Default)]
pub(super) struct Model {
    batches: Vec<(i64, i64, Kind)>,
}

impl Model {
    fn transactions(&self, log_start: i64) -> Vec<Transaction> {
        let mut open: BTreeMap<i64, Transaction> = BTreeMap::new();
        let mut ended = Vec::new();
        for (offset, producer_id, kind) in &self.batches {
            match kind {
                Kind::Data => {
                    let one = open.entry(*producer_id).or_insert(Transaction {
                        producer_id: *producer_id,
                        first: *offset,
                        first_kept: None,
                        marker: None,
                    });
                    // A batch has two records.
                    if *offset + 1 >= log_start {
                        one.first_kept.get_or_insert((*offset).max(log_start));
                    }
                }
                Kind::End { aborts } => {
                    let one = open.remove(producer_id);
                    ended.extend(one.map(|one| Transaction {
                        marker: Some((*offset, *aborts)),
                        ..one
                    }));
                }
            }
        }
        ended.extend(open.into_values());
        ended
    }

    /// Compares what consumers see.
    pub(super) fn check(&self, log: &Log, high_watermark: i64, what: &str) {
        let log_start = log.log_start();
        let transactions = self.transactions(log_start);
        let is_unstable = |one: &&Transaction| {
            one.marker
                .is_none_or(|(marker, _)| marker >= high_watermark)
        };
        let unstable = || transactions.iter().filter(is_unstable);
        let lowest = unstable().map(|one| one.first.max(log_start)).min();
        let highest = unstable().filter_map(|one| one.first_kept).min();
        let [lowest, highest] =
            [lowest, highest].map(|offset| offset.unwrap_or(i64::MAX).min(high_watermark));
        let last_stable = log.last_stable(high_watermark);
        assert!(
            (lowest..=highest).contains(&last_stable),
            "{what}: {last_stable} isn't in {lowest}..={highest}"
        );
        let found = log.aborted_between(log_start, i64::MAX).unwrap();
        for one in &found {
            let marker = Some((one.last_offset, true));
            let is_known = transactions.iter().any(|known| {
                known.producer_id == one.producer_id
                    && known.marker == marker
                    && known.may_start_at(one.first_offset)
            });
            assert!(is_known, "{what}: {one:?}, {transactions:?}");
        }
        for one in &transactions {
            if let (Some((marker, true)), Some(_)) = (one.marker, one.first_kept) {
                let is_found = found.iter().any(|found| found.last_offset == marker);
                assert!(is_found, "{what}: {one:?}, {found:?}");
            }
        }
    }
}

fn data(producer_id: i64) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer_id,
        producer_epoch: 0,
        transactional: true,
        ..BatchOptions::default()
    });
    builder.append(NOW_MS, None, Some(&[7; 60]), &[]);
    builder.append(NOW_MS, None, Some(b"v"), &[]);
    builder.build().unwrap()
}

fn add(log: &mut Log, model: &mut Model, producer_id: i64, kind: Kind) {
    let bytes = match kind {
        Kind::Data => data(producer_id),
        Kind::End { aborts } => {
            let kind = if aborts {
                ControlKind::Abort
            } else {
                ControlKind::Commit
            };
            transaction_marker((producer_id, 0), kind, 0, NOW_MS).unwrap()
        }
    };
    let batch = validate_internal(bytes, 1).unwrap();
    let appended = log.append_as_leader(&batch, 0, NOW_MS).unwrap();
    model.batches.push((appended.first, producer_id, kind));
}

/// Appends `count` aborted transactions.
pub(super) fn add_aborted(log: &mut Log, model: &mut Model, count: u64) {
    for _ in 0..count {
        add(log, model, 1, Kind::Data);
        add(log, model, 1, Kind::End { aborts: true });
    }
}

/// xorshift64*
fn random(state: &mut u64) -> u64 {
    *state ^= *state >> 12;
    *state ^= *state << 25;
    *state ^= *state >> 27;
    state.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33
}

fn config() -> LogConfig {
    LogConfig {
        retention_bytes: 6_000,
        ..small()
    }
}

fn run(seed: u64) {
    let mut state = seed.wrapping_mul(7_919) + 1;
    let mut disk = MemDisk::new();
    disk.create_dir("/data".as_ref()).unwrap();
    disk.sync_dir("/".as_ref()).unwrap();
    let (mut log, _) = open(Arc::new(disk.clone()), config(), OpenMode::default()).unwrap();
    // Otherwise a power cut may take the first segment and leave the second.
    sync(&mut log).unwrap();
    let mut model = Model::default();
    let mut checkpoint = OpenMode::default();
    for step in 0..300 {
        let choice = random(&mut state) % 100;
        let producer_id = i64::try_from(random(&mut state) % PRODUCERS).unwrap();
        let what = format!("seed {seed}, step {step}, choice {choice}");
        match choice {
            0..60 => add(&mut log, &mut model, producer_id, Kind::Data),
            60..80 => {
                let aborts = choice.is_multiple_of(2);
                add(&mut log, &mut model, producer_id, Kind::End { aborts });
            }
            80..88 => _ = sync(&mut log).unwrap(),
            88..91 => {
                checkpoint = OpenMode {
                    recovery_point: log.durable_end(),
                    log_start: log.log_start(),
                    ..OpenMode::default()
                };
            }
            91..93 => {
                let retired = log.apply_retention(NOW_MS, log.durable_end()).unwrap();
                retired.remove().unwrap();
            }
            93..94 => {
                let upto = log.durable_end();
                let start = log.log_start() + (upto - log.log_start()) / 3;
                log.move_log_start(start, upto).unwrap();
            }
            94..96 => {
                log.close().unwrap();
                checkpoint = OpenMode {
                    clean: true,
                    recovery_point: log.log_end(),
                    log_start: log.log_start(),
                    ..OpenMode::default()
                };
                (log, _) = open(Arc::new(disk.clone()), config(), checkpoint).unwrap();
                checkpoint.clean = false;
            }
            _ => {
                // The process is killed, or the power fails.
                if choice > 97 {
                    disk = disk.crash(random(&mut state));
                }
                (log, _) = open(Arc::new(disk.clone()), config(), checkpoint).unwrap();
                model.batches.retain(|(offset, ..)| *offset < log.log_end());
            }
        }
        let high_watermark = log.durable_end();
        log.on_committed(high_watermark);
        model.check(&log, high_watermark, &what);
    }
}

#[test]
fn transactions_match_the_model_through_crashes() {
    for seed in 0..400 {
        run(seed);
    }
}

#[test]
fn aborted_records_stay_hidden_when_the_index_is_lost() {
    // The abort is in a closed segment. Everything is in the page cache when the power fails, and each write survives or not.
    let mut survived = 0;
    for seed in 0..200 {
        let disk = MemDisk::new();
        disk.create_dir("/data".as_ref()).unwrap();
        disk.sync_dir("/".as_ref()).unwrap();
        let (mut log, _) = open(Arc::new(disk.clone()), small(), OpenMode::default()).unwrap();
        let mut model = Model::default();
        add(&mut log, &mut model, 1, Kind::Data);
        sync(&mut log).unwrap();
        add(&mut log, &mut model, 1, Kind::End { aborts: true });
        while log.segment_count() < 3 {
            add(&mut log, &mut model, 2, Kind::Data);
        }
        let (log, _) = open(Arc::new(disk.crash(seed)), small(), OpenMode::default()).unwrap();
        model.batches.retain(|(offset, ..)| *offset < log.log_end());
        model.check(&log, log.durable_end(), &format!("seed {seed}"));
        survived += usize::from(log.segment_count() > 1);
    }
    assert!(survived > 0, "the abort is in a closed segment sometimes");
}

#[test]
fn a_partly_written_index_survives_power_cuts() {
    // A segment holds about 700 transactions. Its index gets a file after 512.
    let start = |disk: &MemDisk, mode| {
        let config = LogConfig {
            segment_bytes: 150_000,
            ..LogConfig::default()
        };
        open(Arc::new(disk.clone()), config, mode).map(|(log, _)| log)
    };
    for seed in 0..24 {
        let mut state = seed + 1;
        let mut disk = MemDisk::new();
        disk.create_dir("/data".as_ref()).unwrap();
        disk.sync_dir("/".as_ref()).unwrap();
        let (mut model, mut mode) = (Model::default(), OpenMode::default());
        let mut log = start(&disk, mode).unwrap();
        // Synced and unsynced transactions. The power fails around the first write of the index, after it, and around and after a roll.
        for (synced, unsynced) in [(505, 20), (20, 5), (100, 100), (600, 5)] {
            add_aborted(&mut log, &mut model, synced);
            mode.recovery_point = sync(&mut log).unwrap();
            add_aborted(&mut log, &mut model, unsynced);
            let files = disk.list("/data/orders-0".as_ref()).unwrap();
            assert!(files.iter().any(|file| file.name.ends_with(".txnindex")));
            disk = disk.crash(random(&mut state));
            // The power fails again during recovery, or right after it.
            disk.fail_from(1 + random(&mut state) % 16);
            drop(start(&disk, mode));
            disk = disk.crash(random(&mut state));
            log = start(&disk, mode).unwrap();
            assert!(log.log_end() >= mode.recovery_point);
            model.batches.retain(|(offset, ..)| *offset < log.log_end());
            model.check(&log, log.durable_end(), &format!("seed {seed}, {synced}"));
            // A commit takes the offsets of a lost abort.
            add(&mut log, &mut model, 1, Kind::Data);
            add(&mut log, &mut model, 1, Kind::End { aborts: false });
        }
        assert!(log.segment_count() > 1);
        log.close().unwrap();
        mode.clean = true;
        let log = start(&disk.crash(seed), mode).unwrap();
        model.check(&log, log.log_end(), &format!("seed {seed}, clean stop"));
    }
}
