//! Corrupt bytes: a scrub finds and repairs them, and a recovery keeps what it cuts.

use std::os::unix::fs::FileExt;
use std::path::Path;

use mainstem_storage::disk::{BudgetDisk, MemDisk, read_small};
use mainstem_storage::limits::{CUT_FILES_MAX, CUT_RETENTION_MS};
use mainstem_storage::{FoundBatches, ReadError, Scrubbed, expire_cuts};

use super::*;

const DIR: &str = "/data/orders-0";
const MEMBER: OpenMode = OpenMode {
    clean: false,
    is_synced: false,
    recovery_point: 0,
    log_start: 0,
    compacted_to: 0,
    compacted_by_kafka: false,
    refuse_damage: false,
    keeps_cuts: true,
};

/// A log of batches with so many records each.
fn filled(disk: &MemDisk, config: LogConfig, counts: &[u64]) -> Log {
    let (mut log, _) = open(Arc::new(disk.clone()), config, MEMBER).unwrap();
    for (tag, count) in (0..).zip(counts) {
        append(&mut log, batch(tag, *count, NOW_MS), NOW_MS).unwrap();
    }
    sync(&mut log).unwrap();
    log
}

fn bytes_of(log: &Log, from: i64) -> Bytes {
    let later = contents(log).into_iter().filter(|(base, _)| *base >= from);
    Vec::from_iter(later.flat_map(|(_, bytes)| bytes)).into()
}

fn first_file(disk: &MemDisk) -> (PathBuf, Vec<u8>) {
    let path = Path::new(DIR).join("00000000000000000000.log");
    let bytes = read_small(disk, &path).unwrap().unwrap();
    (path, bytes)
}

fn overwrite(disk: &MemDisk, path: &Path, at: usize, bytes: &[u8]) {
    let file = disk.open(path, false).unwrap();
    file.write_at(at as u64, bytes, &[]).unwrap();
}

/// Scrubs the first segment. Returns how many patches it took, or `None` if one didn't fit.
fn repair(log: &Log, other: &Log) -> Option<usize> {
    let (mut scrub, mut patches) = (log.scrub(0).unwrap(), 0);
    loop {
        match scrub.step().unwrap() {
            Scrubbed::Sound => {}
            Scrubbed::Done => return Some(patches),
            Scrubbed::Damaged(damage) => {
                let patch = scrub.fit(&bytes_of(other, damage.wanted))?;
                scrub.repair(&patch).unwrap();
                patches += 1;
            }
        }
    }
}

fn cuts(disk: &MemDisk) -> Vec<Vec<u8>> {
    let entries = disk.list(Path::new(DIR)).unwrap().into_iter();
    let paths = entries.map(|it| Path::new(DIR).join(it.name));
    let paths = paths.filter(|it| it.extension().is_some_and(|it| it == "cut"));
    Vec::from_iter(paths.map(|it| read_small(disk, &it).unwrap().unwrap()))
}

#[test]
fn any_damage_is_mended_from_a_replica_with_other_segments() {
    let (disk, counts) = (MemDisk::new(), [1, 2, 1, 3, 1, 2, 2, 1, 1]);
    let log = filled(&disk, small(), &counts);
    let other = filled(&MemDisk::new(), LogConfig::default(), &counts);
    let (path, sound) = first_file(&disk);
    assert_eq!((log.segment_count(), repair(&log, &other)), (2, Some(0)));
    for at in 0..sound.len() {
        let zeros = vec![0; 300.min(sound.len() - at)];
        for damage in [vec![sound[at] ^ 1], vec![sound[at] ^ 0x80], zeros] {
            overwrite(&disk, &path, at, &damage);
            let patches = usize::from(first_file(&disk).1 != sound);
            assert_eq!(repair(&log, &other), Some(patches), "byte {at}");
            assert!(first_file(&disk).1 == sound, "byte {at}");
        }
    }
}

/// Reads batch by batch, or all at once. Returns the bytes before the first error, and whether there was one.
fn read_until_error(log: &Log, max_bytes: usize) -> (Vec<u8>, bool) {
    let (mut next, mut bytes) = (0, Vec::new());
    while next < log.log_end() {
        match log.read(next, log.log_end(), max_bytes, true) {
            Ok(slice) => {
                assert!(slice.next_offset > next, "the reader hangs at {next}");
                bytes.extend(slice.bytes);
                next = slice.next_offset;
            }
            Err(error) => return (bytes, matches!(error, ReadError::Corrupt { .. })),
        }
    }
    (bytes, false)
}

#[test]
fn a_reader_gets_only_sound_batches_and_then_an_error() {
    let disk = MemDisk::new();
    let log = filled(&disk, small(), &[2; 9]);
    let (whole, size) = (bytes_of(&log, 0), contents(&log)[0].1.len());
    let (path, sound) = first_file(&disk);
    // Only the scrub checks the leader epoch.
    for at in (0..sound.len()).filter(|at| !(12..16).contains(&(at % size))) {
        for (bit, max_bytes) in [1, 2, 4, 0x80]
            .into_iter()
            .flat_map(|it| [(it, 1), (it, 1 << 20)])
        {
            overwrite(&disk, &path, at, &[sound[at] ^ bit]);
            let (read, has_failed) = read_until_error(&log, max_bytes);
            assert!(
                has_failed && whole.starts_with(&read),
                "byte {at}, bit {bit}"
            );
            // A wrong base offset may also hold back the batch before it.
            let least = (at / size).saturating_sub(usize::from(at % size < 8));
            assert!(
                (least..=at / size).contains(&(read.len() / size)),
                "byte {at}"
            );
        }
        overwrite(&disk, &path, at, &sound[at..=at]);
    }
}

#[test]
fn large_reads_check_what_this_process_has_neither_written_nor_checked() {
    let dir = tempfile::tempdir().unwrap();
    let open = |clean| {
        let (disk, mode) = (
            Arc::new(BudgetDisk::new(100)),
            OpenMode {
                clean,
                ..OpenMode::default()
            },
        );
        Log::open(disk, dir.path().into(), LogConfig::default(), mode, NOW_MS)
            .unwrap()
            .0
    };
    let mut log = open(false);
    for _ in 0..30 {
        append(&mut log, batch(0, 2_000, NOW_MS), NOW_MS).unwrap();
    }
    let size = log.size_bytes() / 30;
    let path = dir.path().join("00000000000000000000.log");
    let flip = || {
        let file = std::fs::File::options()
            .read(true)
            .write(true)
            .open(&path)
            .unwrap();
        let mut byte = [0];
        file.read_exact_at(&mut byte, 20 * size + 500).unwrap();
        file.write_all_at(&[byte[0] ^ 1], 20 * size + 500).unwrap();
    };
    // The number of batches that a fetch from this one on sends from the file.
    let sent = |log: &Log, nth: i64| {
        let span = log
            .find(nth * 2_000, log.log_end(), 1 << 30, true)
            .unwrap()
            .unwrap();
        match span.find_or_read() {
            Ok(Some(FoundBatches::Stored(batches))) => Some(batches.len() as u64 / size),
            Err(ReadError::Corrupt { .. }) => None,
            other => panic!("{other:?}"),
        }
    };
    // The flipped bit shows whether a fetch has read the bytes.
    flip();
    assert_eq!(sent(&log, 0), Some(30));
    log.distrust();
    assert_eq!(
        [0, 20, 21].map(|nth| sent(&log, nth)),
        [Some(20), None, Some(9)]
    );
    log.close().unwrap();
    let log = open(true);
    assert_eq!(
        [0, 20, 21].map(|nth| sent(&log, nth)),
        [Some(20), None, Some(9)]
    );
    flip();
    assert_eq!(sent(&log, 0), Some(30));
    flip();
    assert_eq!(sent(&log, 5), Some(25));
    let mut scrub = log.scrub(0).unwrap();
    while scrub.step().unwrap() == Scrubbed::Sound {}
    assert_eq!(sent(&log, 5), Some(15));
}

#[test]
fn batches_of_other_sizes_are_never_written() {
    let disk = MemDisk::new();
    let log = filled(&disk, small(), &[2, 2, 2, 2, 2, 2]);
    let other = filled(&MemDisk::new(), small(), &[2, 1, 1, 2, 2, 2, 2]);
    let (path, sound) = first_file(&disk);
    overwrite(&disk, &path, 250, &[sound[250] ^ 1]);
    let damaged = first_file(&disk).1;
    assert_eq!(repair(&log, &other), None);
    assert!(first_file(&disk).1 == damaged);
}

#[test]
fn a_recovery_keeps_what_it_cuts_and_no_batch_that_is_out_of_place() {
    let sound = MemDisk::new();
    let whole = contents(&filled(&sound, small(), &[2; 12]));
    let (path, bytes) = first_file(&sound);
    let size = whole[0].1.len();
    for (at, bit) in (size..2 * size).flat_map(|at| [(at, 1), (at, 0x40)]) {
        let disk = MemDisk::new();
        filled(&disk, small(), &[2; 12]);
        overwrite(&disk, &path, at, &[bytes[at] ^ bit]);
        let (log, repair) = open(Arc::new(disk.clone()), small(), MEMBER).unwrap();
        let (left, kept) = (contents(&log), cuts(&disk).concat());
        assert!(repair.is_some() && whole.starts_with(&left), "byte {at}");
        let total: usize = whole.iter().map(|it| it.1.len()).sum();
        assert_eq!(bytes_of(&log, 0).len() + kept.len(), total, "byte {at}");
        let (again, _) = open(Arc::new(disk), small(), MEMBER).unwrap();
        assert!(log.ends_at_cut() && again.ends_at_cut());
    }
}

#[test]
fn a_member_never_cuts_a_log_that_ends_in_a_later_format() {
    let disk = MemDisk::new();
    let size = contents(&filled(&disk, small(), &[2; 2]))[0].1.len();
    let (path, _) = first_file(&disk);
    overwrite(&disk, &path, size + 16, &[3]);
    let error = open(Arc::new(disk), small(), MEMBER).map(drop).unwrap_err();
    assert!(
        error.to_string().contains("use the release that wrote it"),
        "{error}"
    );
}

#[test]
fn an_ending_has_whole_batches_and_is_kept_for_a_time() {
    let disk = MemDisk::new();
    let log = filled(&disk, small(), &[2; 12]);
    log.ending(5).unwrap().keep(NOW_MS).unwrap();
    assert_eq!(cuts(&disk), [bytes_of(&log, 4)]);
    for later_ms in 1..40 {
        log.ending(23).unwrap().keep(NOW_MS + later_ms).unwrap();
    }
    for (retention_ms, age_ms, left) in [
        (-1, 40, CUT_FILES_MAX),
        (5, 40, 5),
        (-1, CUT_RETENTION_MS + 39, 1),
    ] {
        expire_cuts(&disk, Path::new(DIR), retention_ms, NOW_MS + age_ms).unwrap();
        assert_eq!(cuts(&disk).len(), left);
    }
}
