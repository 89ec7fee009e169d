//! `cargo xtask interop swap`: Mainstem and Apache Kafka take over each other's data directory.
//!
//! - `interop/README.md` describes the test.
//! - When `interop/swap/Swap.java` prints `SWAP`, the running system stops and the other one starts on the same directory.
//! - After a clean stop, neither system may recover logs or log an error.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use super::PROGRAM;
use super::deadline::Deadline;
use super::dump;
use super::programs::{Program, class_path, must, short_lived_jvm};
use super::systems::{LOG, Profile, Settings, System, TempDir, Which};

/// Minimum number of `CHECK` lines: the initial data, two swaps, and the work after each.
const CHECKS_MIN: usize = 5;

/// Errors of Apache Kafka that say nothing about its data.
const EXPECTED: [&str; 2] = [
    // For each partition that a topic gains.
    "to exist, but it was missing. Creating...",
    // It resolves a group's pattern in the background, and has given up the group's partition meanwhile.
    "-regex failed due to For requests intended only for the leader",
];

/// The test rejects records of a queue, and the machine's disk may be nearly full.
const EXPECTED_ALERTS: [&str; 3] = ["queue-failures", "disk-filling", "disk-full"];

/// The first snapshot of a new cluster.
const FORMATTED: &str = "00000000000000000000-0000000000.checkpoint";

/// Small internal topics, quick heartbeats, metadata snapshots after a moment instead of an hour, and a log cleaner that starts at once.
const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "5"),
    ("transaction.state.log.num.partitions", "3"),
    ("share.coordinator.state.topic.num.partitions", "3"),
    ("group.consumer.min.heartbeat.interval.ms", "200"),
    ("group.consumer.heartbeat.interval.ms", "200"),
    ("group.share.min.heartbeat.interval.ms", "200"),
    ("group.share.heartbeat.interval.ms", "200"),
    ("group.streams.min.heartbeat.interval.ms", "200"),
    ("group.streams.heartbeat.interval.ms", "200"),
    ("group.streams.initial.rebalance.delay.ms", "0"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.cleaner.backoff.ms", "300"),
    ("metadata.log.max.snapshot.interval.ms", "300"),
    ("metadata.log.segment.ms", "1000"),
];

/// Runs the test in both directions.
pub fn run(profile: Profile) -> Result<()> {
    println!("swap: a directory formatted by Mainstem");
    formatted(profile).context("swap: a directory formatted by Mainstem")?;
    println!("  both systems can use it");
    println!("swap: Apache Kafka takes over after a kill");
    after_kill(profile).context("swap: Apache Kafka takes over after a kill")?;
    after_kill_under_load(profile).context("swap: a kill under load")?;
    println!("  it finds every record, and its changes outlast the stale journal");
    for first in [Which::Mainstem, Which::Kafka] {
        println!("swap: {first:?} starts");
        let checks = swap(first, profile).with_context(|| format!("swap: {first:?} starts"))?;
        println!("  {checks} checks passed");
    }
    Ok(())
}

fn settings(first: Which, profile: Profile) -> Settings {
    let properties = PROPERTIES.iter();
    let properties = properties.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    Settings {
        properties: properties.collect(),
        exchangeable: true,
        // The system that formats the directory decides. This tests both variants.
        logged_voters: first == Which::Kafka,
        // All features that Apache Kafka enables by default.
        features: &[],
        ..Settings::of(profile)
    }
}

/// Formats a directory with `mainstem storage format` instead of Apache Kafka's StorageTool. Both systems must be able to use it.
fn formatted(profile: Profile) -> Result<()> {
    let dir = TempDir::new("formatted")?;
    let settings = settings(Which::Mainstem, profile);
    let mut system = System::start_on_formatted(dir.path().to_owned(), settings)?;
    let bootstrap = system.bootstrap();
    let make = ["--create", "--topic", "orders", "--bootstrap-server"];
    let mut topics = short_lived_jvm();
    topics.args(["-cp", &class_path()?, "org.apache.kafka.tools.TopicCommand"]);
    must(topics.args(make).arg(&bootstrap))?;
    system.terminate()?;
    listen(system.which(), dir.path(), true)?;
    dump::read_everything(&dir.path().join("data"), false)?;
    system.exchange()?;
    system.terminate()?;
    listen(system.which(), dir.path(), false)?;
    let topic = dir.path().join("data/orders-0");
    if !topic.exists() {
        bail!("{} doesn't exist", topic.display());
    }
    Ok(())
}

fn kcat(bootstrap: &str) -> Command {
    let mut kcat = Command::new("kcat");
    kcat.args(["-q", "-b", bootstrap, "-t", "orders", "-p", "0"]);
    kcat
}

/// The kill takes a busy log's tail. After `mainstem storage flush`, Apache Kafka must find every record.
///
/// The flush prints how many batches it has restored. That is 0 on a file system without tails, or if the kill follows a flush.
fn after_kill_under_load(profile: Profile) -> Result<()> {
    let (dir, settings) = (
        TempDir::new("killed-busy")?,
        settings(Which::Mainstem, profile),
    );
    let mut flush = Command::new(settings.binary()?);
    let mut system = System::start(Which::Mainstem, dir.path().to_owned(), settings)?;
    let (bootstrap, input) = (system.bootstrap(), dir.path().join("records"));
    let records = String::from_iter((0..20_000).map(|number| format!("{number:0999}\n")));
    std::fs::write(&input, &records)?;
    // Larger batches would pause the journal, and each response would then wait for a flush.
    let options = ["-X", "batch.num.messages=1", "-X", "max.in.flight=5"];
    must(
        kcat(&bootstrap)
            .args(options)
            .args(["-P", "-l"])
            .arg(&input),
    )?;
    system.kill()?;
    must(
        flush
            .args(["storage", "flush", "--data-dir"])
            .arg(system.data()),
    )?;
    system.exchange()?;
    let found = kcat(&bootstrap).args(["-C", "-e"]).output()?.stdout;
    ensure!(
        found == records.as_bytes(),
        "Apache Kafka has {} of {} bytes",
        found.len(),
        records.len()
    );
    system.kill()
}

/// Apache Kafka ignores the journal. Once it has run, Mainstem must not replay it.
fn after_kill(profile: Profile) -> Result<()> {
    let dir = TempDir::new("killed")?;
    let mut settings = settings(Which::Mainstem, profile);
    // A small journal starts at once.
    let small = ("journal.bytes".to_owned(), "1048576".to_owned());
    settings.properties.push(small);
    let mut system = System::start(Which::Mainstem, dir.path().to_owned(), settings)?;
    let bootstrap = system.bootstrap();
    let kcat = || kcat(&bootstrap);
    let (mut expected, input) = (String::new(), dir.path().join("record"));
    for run in 0..3 {
        for number in 0..4 {
            let record = format!("{run}-{number}\n");
            std::fs::write(&input, &record)?;
            must(kcat().args(["-P", "-l"]).arg(&input))?;
            expected += &record;
        }
        let found = String::from_utf8(kcat().args(["-C", "-e"]).output()?.stdout)?;
        ensure!(found == expected, "{:?} has {found:?}", system.which());
        system.kill()?;
        if run < 2 {
            system.exchange()?;
        }
    }
    let stale = system.data().join("mainstem-journal.stale");
    ensure!(stale.exists(), "the stale journal wasn't set aside");
    Ok(())
}

fn swap(first: Which, profile: Profile) -> Result<usize> {
    let dir = TempDir::new("swap")?;
    let mut system = System::start(first, dir.path().to_owned(), settings(first, profile))?;
    let checks = converse(first, &mut system, dir.path())?;
    system.terminate()?;
    listen(system.which(), dir.path(), false)?;
    let data = dir.path().join("data");
    let files = dump::read_everything(&data, system.which() == Which::Mainstem)?;
    println!("  DumpLogSegments found no problem in {files} files of both systems");
    Ok(checks)
}

/// Runs the program and swaps the systems when it asks for that. Returns the number of checks.
fn converse(first: Which, system: &mut System, dir: &Path) -> Result<usize> {
    let name = match first {
        Which::Mainstem => "mainstem",
        Which::Kafka => "kafka",
    };
    let mut child = Program::Swap
        .command(&system.bootstrap())?
        .arg(name)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .context("the program didn't start")?;
    let deadline = Deadline::of(&child, PROGRAM);
    let mut input = child.stdin.take().context("it has a standard input")?;
    let output = child.stdout.take().context("it has a standard output")?;
    let (mut checks, mut swaps) = (0, 0);
    let mut snapshot = FORMATTED.to_owned();
    for line in BufReader::new(output).lines() {
        let line = line?;
        if line == "SWAP" {
            system.terminate()?;
            listen(system.which(), dir, swaps == 0)?;
            let found = latest_snapshot(dir)?;
            if found <= snapshot {
                bail!("{:?} wrote no metadata snapshot", system.which());
            }
            snapshot = found;
            system.exchange()?;
            swaps += 1;
            input.write_all(b"\n")?;
        } else {
            println!("  {line}");
            checks += usize::from(line.starts_with("CHECK "));
        }
    }
    let status = child.wait()?;
    if deadline.passed() {
        bail!("the program was killed after {} s", PROGRAM.as_secs());
    }
    if !status.success() {
        bail!("the program failed: {status}");
    }
    if swaps != 2 || checks < CHECKS_MIN {
        bail!("the program skipped steps: it printed {checks} lines and asked for {swaps} swaps");
    }
    Ok(checks)
}

/// The name of the latest metadata snapshot. Later ones sort after earlier ones.
fn latest_snapshot(dir: &Path) -> Result<String> {
    let mut latest = String::new();
    for entry in std::fs::read_dir(dir.join("data/__cluster_metadata-0"))? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".checkpoint") && name > latest {
            latest = name;
        }
    }
    Ok(latest)
}

/// Checks the log output of a system's last run, and deletes it.
fn listen(which: Which, dir: &Path, directory_was_new: bool) -> Result<()> {
    let path = dir.join(LOG);
    let said = std::fs::read_to_string(&path)?;
    let mut lines = said.lines();
    if let Some(line) = lines.find(|line| is_complaint(which, line)) {
        // Apache Kafka names the exception in the next line.
        let next = lines.next().unwrap_or_default();
        bail!("unexpected line in the log of {which:?}: {line}\n{next}");
    }
    let trusted = said.contains("since clean shutdown file was found");
    if which == Which::Kafka && !directory_was_new && !trusted {
        bail!("Apache Kafka didn't recognise the clean shutdown");
    }
    Ok(std::fs::remove_file(path)?)
}

fn is_complaint(which: Which, line: &str) -> bool {
    if EXPECTED_ALERTS.iter().any(|rule| line.contains(rule)) {
        return false;
    }
    let wrong = line.contains(" ERROR ") && !EXPECTED.iter().any(|it| line.contains(it));
    let words: &[&str] = match which {
        Which::Mainstem => &[" WARN ", "repaired", "moved it aside"],
        Which::Kafka => &["orrupt", "tray"],
    };
    // Apache Kafka recovers the metadata log at every start.
    let recovers = which == Which::Kafka
        && line.contains("Recovering")
        && !line.contains("__cluster_metadata");
    wrong || recovers || words.iter().any(|word| line.contains(word))
}
