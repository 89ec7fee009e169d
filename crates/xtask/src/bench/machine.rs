//! Measures what the machine itself can do: durable writes to the nodes' disk, and a bare copy over loopback.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::lean::{Outcome, on_each};
use super::process;
use super::report::Report;
use crate::interop::TempDir;

const NAME: &str = "the machine";
const PAGE_BYTES: usize = 4096;
/// The writes that are tried: KiB in each, and how many are in flight.
const TRIALS: [(usize, i32); 6] = [
    (256, 12),
    (1024, 1),
    (1024, 4),
    (1024, 12),
    (4096, 1),
    (4096, 4),
];
const TRIAL: Duration = Duration::from_millis(700);
#[cfg(target_os = "linux")]
const RESERVED_BYTES: u64 = 32 << 20;
const COPIED_MIB: usize = 2048;

pub(super) struct Machine {
    report: Report,
}

impl Machine {
    pub(super) fn new() -> Self {
        Self {
            report: Report::new(usize::MAX),
        }
    }

    /// Measures both limits once more, because a virtual disk changes its speed. Returns the disk's MB/s.
    pub(super) fn sample(&mut self) -> Result<f64> {
        let (dir, mut disk) = (TempDir::new("bench-machine")?, 0.0);
        // A disk may be slow for seconds after a deletion. So each trial runs twice, and all files stay until the end.
        for (number, trial) in TRIALS.iter().chain(&TRIALS).enumerate() {
            disk = write(&dir.path().join(number.to_string()), *trial, true)?.max(disk);
        }
        // Apache Kafka writes so. A disk with a cache takes more than it can make durable.
        let unsynced = write(&dir.path().join("unsynced"), (1024, 4), false)?;
        self.report
            .note_rate(("direct writes without syncs", "MB/s"), NAME, unsynced);
        let what = "durable writes at the best size and depth";
        self.report.note_rate((what, "MB/s"), NAME, disk);
        let before = process::cpu_time(std::process::id())?;
        let copied = copy()?;
        let after = process::cpu_time(std::process::id())?;
        let (what, gigabytes) = ("a copy over loopback", copied.bytes as f64 / 1e9);
        self.report
            .note_rate((what, "MB/s"), NAME, copied.megabytes_per_second());
        let cpu = (
            (after.user - before.user) / gigabytes,
            (after.system - before.system) / gigabytes,
        );
        self.report
            .note_cpu((what, "CPU-s/GB at both ends"), NAME, cpu);
        Ok(disk)
    }

    pub(super) fn table(&self) -> String {
        self.report.table(&[NAME])
    }
}

/// The MB/s of threads that each append to a new file. If it `is_durable`, they sync every write.
fn write(dir: &Path, (kib, depth): (usize, i32), is_durable: bool) -> Result<f64> {
    // A host may skip zeros, or compress a pattern.
    let mut memory = vec![0; kib * 1024 + PAGE_BYTES];
    File::open("/dev/urandom")?.read_exact(&mut memory)?;
    let block = &memory[memory.as_ptr().addr().wrapping_neg() % PAGE_BYTES..][..kib * 1024];
    std::fs::create_dir(dir)?;
    let end = Instant::now() + TRIAL;
    let written = on_each(depth, |at| {
        let (file, mut outcome) = (File::create(dir.join(at.to_string()))?, Outcome::default());
        while Instant::now() < end {
            #[cfg(target_os = "linux")]
            if outcome.bytes.is_multiple_of(RESERVED_BYTES) {
                use rustix::fs::{FallocateFlags, OFlags, fallocate, fcntl_setfl};
                // A node asks for the same, and also goes on without.
                let _ = fcntl_setfl(&file, OFlags::DIRECT);
                let _ = fallocate(
                    &file,
                    FallocateFlags::KEEP_SIZE,
                    outcome.bytes,
                    RESERVED_BYTES,
                );
            }
            file.write_all_at(block, outcome.bytes)?;
            if is_durable {
                file.sync_data()?;
            }
            outcome.bytes += block.len() as u64;
        }
        Ok(outcome)
    })?;
    Ok(written.megabytes_per_second())
}

fn copy() -> Result<Outcome> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let ends = [
        TcpStream::connect(listener.local_addr()?)?,
        listener.accept()?.0,
    ];
    on_each(2, |at| {
        let (mut end, mut block) = (&ends[usize::from(at > 0)], vec![1; 1 << 20]);
        let mut outcome = Outcome::default();
        for _ in 0..COPIED_MIB {
            if at == 0 {
                end.write_all(&block)?;
            } else {
                end.read_exact(&mut block)?;
                outcome.bytes += block.len() as u64;
            }
        }
        Ok(outcome)
    })
}

/// The most bytes that may wait in the page cache. Beyond them, Linux slows a writer down to the speed of its disk.
pub(super) fn dirty_bytes_max() -> Result<f64> {
    let counters = std::fs::read_to_string("/proc/vmstat")?;
    let pages = counters
        .lines()
        .find_map(|it| it.strip_prefix("nr_dirty_threshold "));
    let pages: f64 = pages
        .context("/proc/vmstat has no nr_dirty_threshold")?
        .parse()?;
    Ok(pages * rustix::param::page_size() as f64)
}
