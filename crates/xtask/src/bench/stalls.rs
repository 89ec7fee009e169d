//! `cargo xtask bench stalls`: whether the slowest requests wait for the node or for the disk.
//!
//! A probe syncs a file of its own during each turn. No node that waits for the disk can be faster than that.
//! Then a bare loop takes the same load without a node.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::loads::{SINGLE, note_latencies, with_singles};
use super::node::Node;
use super::report::Report;
use super::{Beside, CONTENDERS, Run, lean};

const PER_SECOND: f64 = 5_000.0;
const BYTES: f64 = 3e7;
/// Consecutive syncs that take longer than this are one stall.
const PROBE_PAUSE: Duration = Duration::from_millis(10);

/// The name, the topic's settings, and the MiB that another program writes.
type Case = (&'static str, &'static [&'static str], usize);

const CASES: [Case; 3] = [
    ("nothing else", &[], 0),
    ("a roll after each MiB", &["segment.bytes=1048576"], 0),
    ("another program writes 2 GiB", &[], 2048),
];

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let mut run = Run::start(beside, &CONTENDERS[..1])?;
    let bytes = run.bytes(BYTES);
    for case in std::iter::repeat_n(CASES, run.rounds).flatten() {
        for node in &mut run.nodes {
            turn((node, &mut run.report), case, bytes)?;
            if case.1.is_empty() {
                bare_turn((node, &mut run.report), case, bytes)?;
            }
        }
    }
    Ok(run)
}

fn turn(
    (node, report): (&mut Node, &mut Report),
    (what, configs, mib): Case,
    bytes: f64,
) -> Result<()> {
    let data = node.data();
    let (probe, other) = (
        File::create(data.with_file_name("probe"))?,
        data.with_file_name("other"),
    );
    let (mut stall, mut longest_stall) = (Duration::ZERO, Duration::ZERO);
    let outcome = with_singles(node, configs, bytes, |load| {
        std::thread::scope(|scope| {
            let producers = scope.spawn(|| lean::produce_paced(load, PER_SECOND));
            let writer = scope.spawn(|| write(&other, mib));
            while !producers.is_finished() {
                let began = Instant::now();
                probe.write_all_at(&[1; 4096], 0)?;
                probe.sync_data()?;
                let took = began.elapsed();
                stall = if took > PROBE_PAUSE {
                    stall + took
                } else {
                    took
                };
                longest_stall = longest_stall.max(stall);
                std::thread::sleep(PROBE_PAUSE);
            }
            writer.join().ok().context("the writer panicked")??;
            producers.join().ok().context("a generator panicked")?
        })
    })?;
    std::fs::remove_file(other)?;
    let slowest = outcome.latencies.iter().max().copied().unwrap_or_default();
    note_latencies((node, report), what, outcome)?;
    for (unit, time) in [
        ("slowest request in ms", slowest),
        ("longest stall of bare syncs in ms", longest_stall),
    ] {
        report.note(
            (what, unit),
            node.contender.name,
            time.as_secs_f64() * 1000.0,
        );
    }
    Ok(())
}

/// A stall is one slow sync, but it delays hundreds of records. So only the percentiles of the records compare with those of a node.
fn bare_turn((node, report): (&Node, &mut Report), (what, _, mib): Case, bytes: f64) -> Result<()> {
    let [own, other] = ["bare", "other"].map(|name| node.data().with_file_name(name));
    // Like the journal, the file has its blocks already.
    write(&own, (bytes as usize).div_ceil(1 << 20))?;
    let file = File::options().write(true).open(own)?;
    let latencies = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write(&other, mib));
        let latencies = sync_paced(&file, SINGLE.requests(bytes));
        writer
            .join()
            .ok()
            .context("the writer panicked")?
            .and(latencies)
    })?;
    std::fs::remove_file(other)?;
    for (each, latencies) in ["record", "sync"].into_iter().zip(latencies) {
        let outcome = lean::Outcome {
            latencies,
            ..lean::Outcome::default()
        };
        note_latencies(
            (node, report),
            &format!("{what}: a bare loop, each {each}"),
            outcome,
        )?;
    }
    Ok(())
}

/// Writes and syncs all records that are due, again and again. Returns the wait of each record, and the time of each sync.
fn sync_paced(mut file: &File, count: usize) -> Result<[Vec<Duration>; 2]> {
    let (start, mut records, mut syncs) = (Instant::now(), Vec::new(), Vec::new());
    let due = |at: usize| start + Duration::from_secs_f64(at as f64 / PER_SECOND);
    while records.len() < count {
        std::thread::sleep(due(records.len()).saturating_duration_since(Instant::now()));
        let began = Instant::now();
        let waiting = Vec::from_iter(
            (records.len()..count)
                .map(due)
                .take_while(|it| *it <= began),
        );
        file.write_all(&vec![2; waiting.len() * SINGLE.value_bytes])?;
        file.sync_data()?;
        syncs.push(began.elapsed());
        records.extend(waiting.iter().map(Instant::elapsed));
    }
    Ok([records, syncs])
}

/// Fills the page cache first, as a build or Apache Kafka does.
fn write(path: &Path, mib: usize) -> Result<()> {
    let (mut file, piece) = (File::create(path)?, vec![1; 1 << 20]);
    (0..mib).try_for_each(|_| file.write_all(&piece))?;
    Ok(file.sync_data()?)
}
