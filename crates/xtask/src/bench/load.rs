//! `cargo xtask bench load`: measures how long a node needs to load the committed offsets of its groups, and how much memory they take.
//!
//! The offsets are written as records of `__consumer_offsets`, which is much faster than real commits. Only the admin client may do that.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::lean::{self, Connection};
use super::node::{Contender, Node, owned};
use super::report::Report;
use super::{process, wire};
use crate::interop::Which;

const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The client id that may write to internal topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// How often each offset is committed, to get ten million records.
const COMMITS: usize = 100;
const GROUPS: i32 = 100;
/// Topics that each group reads.
const TOPICS: usize = 10;
/// Partitions of each topic. A batch has the offsets of all of them.
const PARTITIONS: i32 = 100;
/// Requests in flight while the records are written.
const IN_FLIGHT: usize = 32;

/// All groups share one partition. Nothing is old enough to be compacted.
const UNTOUCHED: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "1"),
    // Small segments leave little that can't be compacted.
    ("offsets.topic.segment.bytes", "16777216"),
    ("log.cleaner.min.compaction.lag.ms", "86400000"),
    // Writes the records faster. Apache Kafka doesn't know this property, and never waits for the disk.
    ("durability", "page-cache"),
];
/// Everything is compacted at once.
const COMPACTED: &[(&str, &str)] = &[
    ("log.cleaner.min.cleanable.ratio", "0.001"),
    ("log.cleaner.backoff.ms", "100"),
];

/// Time limit for compaction.
const COMPACTION: Duration = Duration::from_secs(180);
/// Compaction has ended if the log keeps its size for this long.
const QUIET: Duration = Duration::from_secs(3);
/// How often the log's size and the state of the groups are checked.
const LOOK: Duration = Duration::from_millis(2);

pub const CONTENDERS: &[Contender] = &[
    Contender {
        name: "mainstem",
        which: Which::Mainstem,
        binary: None,
        properties: UNTOUCHED,
        durable: None,
    },
    Contender {
        name: "kafka",
        which: Which::Kafka,
        binary: None,
        properties: UNTOUCHED,
        durable: None,
    },
];

/// Measures a node: `rounds` times before compaction, and `rounds` times after it.
pub fn run((node, report): (&mut Node, &mut Report), rounds: usize, quick: bool) -> Result<()> {
    let commits = if quick { COMMITS / 20 } else { COMMITS };
    let topic = write(node, commits)?;
    for _ in 0..rounds {
        node.system.restart_with(owned(UNTOUCHED))?;
        note_load((node, report), &topic, "offsets, not compacted")?;
    }
    node.system.restart_with(owned(COMPACTED))?;
    wait_for_compaction(&node.data().join(format!("{OFFSETS_TOPIC}-0")))?;
    for _ in 0..rounds {
        node.system.restart_with(owned(UNTOUCHED))?;
        note_load((node, report), &topic, "offsets, compacted")?;
    }
    Ok(())
}

/// Commits all offsets `commits` times. Returns one of the topics.
fn write(node: &mut Node, commits: usize) -> Result<String> {
    let topics = (0..TOPICS).map(|_| node.create_topic(1, &[]));
    let topics = topics.collect::<Result<Vec<_>>>()?;
    let bootstrap = node.system.bootstrap();
    let now_ms = std::time::SystemTime::UNIX_EPOCH.elapsed()?.as_millis();
    let now_ms = i64::try_from(now_ms)?;
    let first = commit(&name_of(0), topics.first().context("topics")?, now_ms);
    create_offsets_topic(
        &bootstrap,
        &wire::produce_as(ADMIN_CLIENT, OFFSETS_TOPIC, &[0], &first),
    )?;
    let mut frames = Vec::new();
    for group in 0..GROUPS {
        for topic in &topics {
            let batch = commit(&name_of(group), topic, now_ms);
            let frame = wire::produce_as(ADMIN_CLIENT, OFFSETS_TOPIC, &[0], &batch);
            frames.push(frame);
        }
    }
    let count = frames.len() * commits;
    lean::send(&bootstrap, frames.iter().cycle().take(count), IN_FLIGHT)?;
    topics.into_iter().next().context("there are topics")
}

fn name_of(group: i32) -> String {
    format!("bench-group-{group}")
}

/// Asks for a coordinator, which creates the topic, and writes until the topic accepts records.
fn create_offsets_topic(bootstrap: &str, produce: &[u8]) -> Result<()> {
    let deadline = Instant::now() + COMPACTION;
    let mut connection = Connection::open(bootstrap)?;
    let mut response = Vec::new();
    connection.send(&wire::find_coordinator(
        &name_of(0),
        wire::Coordinator::Group,
    ))?;
    connection.receive(&mut response)?;
    loop {
        connection.send(produce)?;
        connection.receive(&mut response)?;
        match wire::check_produced(&response) {
            Ok(()) => return Ok(()),
            Err(error) if Instant::now() > deadline => return Err(error),
            Err(_) => std::thread::sleep(LOOK),
        }
    }
}

/// The batch of a group that commits an offset for each partition of a topic.
fn commit(group: &str, topic: &str, now_ms: i64) -> Vec<u8> {
    let records = (0..PARTITIONS).map(|partition| {
        let mut key = 1i16.to_be_bytes().to_vec();
        wire::string(&mut key, group);
        wire::string(&mut key, topic);
        key.extend(partition.to_be_bytes());
        let mut value = 3i16.to_be_bytes().to_vec();
        value.extend(i64::from(partition + 1).to_be_bytes());
        value.extend((-1i32).to_be_bytes());
        wire::string(&mut value, "");
        value.extend(now_ms.to_be_bytes());
        (Some(key), value)
    });
    wire::batch_of(records, now_ms)
}

/// Waits until a node that has just started returns committed offsets.
fn note_load((node, report): (&mut Node, &mut Report), topic: &str, what: &str) -> Result<()> {
    let began = Instant::now();
    let (partition, group) = (PARTITIONS - 1, name_of(GROUPS - 1));
    let request = wire::fetch_offset(&group, topic, partition);
    let mut connection = Connection::open(&node.system.bootstrap())?;
    let mut response = Vec::new();
    loop {
        connection.send(&request)?;
        connection.receive(&mut response)?;
        match wire::fetched_offset(&response)? {
            Some(offset) if offset == i64::from(partition + 1) => break,
            Some(offset) => bail!("{group} has offset {offset}"),
            None => std::thread::sleep(LOOK),
        }
    }
    let (name, process) = (node.contender.name, node.system.process());
    report.note((what, "s to load"), name, began.elapsed().as_secs_f64());
    let cpu = process::cpu_time(process)?;
    report.note_cpu(
        (what, "CPU-s since the start"),
        name,
        (cpu.user, cpu.system),
    );
    let resident = process::resident_mib(process)?;
    report.note((what, "MiB resident"), name, resident);
    let peak = process::peak_mib(process)?;
    report.note((what, "MiB at most"), name, peak);
    Ok(())
}

/// Size of the log files in a directory.
pub fn log_bytes(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            // Compaction may remove the file meanwhile.
            bytes += std::fs::metadata(path).map_or(0, |file| file.len());
        }
    }
    Ok(bytes)
}

fn wait_for_compaction(dir: &Path) -> Result<()> {
    let before = log_bytes(dir)?;
    let began = Instant::now();
    let mut last = (before, Instant::now());
    loop {
        let bytes = log_bytes(dir)?;
        if bytes != last.0 {
            last = (bytes, Instant::now());
        }
        if bytes < before && last.1.elapsed() > QUIET {
            eprintln!("compacted {} MiB to {} MiB", before >> 20, bytes >> 20);
            return Ok(());
        }
        if began.elapsed() > COMPACTION {
            bail!("{} of {before} bytes are left in {}", bytes, dir.display());
        }
        std::thread::sleep(LOOK);
    }
}
