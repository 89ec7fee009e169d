//! `cargo xtask interop compaction`: Apache Kafka's LogCompactionTester writes a compacted topic, waits, and reads it again.
//!
//! The tester removes duplicates itself before it compares, so it would pass without any compaction. Therefore the topic must also have
//! shrunk.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::deadline::Deadline;
use super::programs::Program;
use super::systems::{Profile, Settings, System, TempDir, Which};

/// Time limit for the tester.
const TESTER: Duration = Duration::from_secs(300);

/// The records in percent that compaction must remove. Three of four are duplicates.
const REDUCTION_MIN: f64 = 30.0;

/// Small segments and an eager compactor.
const PROPERTIES: &[(&str, &str)] = &[
    ("log.segment.bytes", "1048576"),
    ("log.cleaner.backoff.ms", "100"),
    ("log.cleaner.min.cleanable.ratio", "0.01"),
    // A small key map, so that a log needs several passes. Apache Kafka accepts no less.
    ("log.cleaner.dedupe.buffer.size", "1048577"),
];

/// The options of the tester. It sleeps seconds, although its help says milliseconds.
const OPTIONS: &[&str] = &[
    "--messages",
    "200000",
    "--duplicates",
    "4",
    "--percent-deletes",
    "20",
    "--sleep",
    "5",
];

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let dir = TempDir::new("compaction")?;
    let properties = PROPERTIES.iter();
    let properties = properties.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let settings = Settings {
        properties: properties.collect(),
        ..Settings::of(profile)
    };
    let system = System::start(which, dir.path().to_owned(), settings)?;
    let tester = Program::Compaction
        .command(&system.bootstrap())?
        .args(OPTIONS)
        .stdout(Stdio::piped())
        .spawn()
        .context("the tester didn't start")?;
    let deadline = Deadline::of(&tester, TESTER);
    let output = tester.wait_with_output()?;
    let said = String::from_utf8_lossy(&output.stdout);
    if deadline.passed() || !output.status.success() {
        bail!("the tester failed: {}\n{said}", output.status);
    }
    let reduction = reduction(&said).context("the tester printed no reduction")?;
    if reduction < REDUCTION_MIN {
        bail!("compaction removed only {reduction} % of the records");
    }
    println!("  the tester found no error; compaction removed {reduction} % of the records");
    system.stop()
}

/// The number in a line like `100000 rows of data produced, 14567 rows of data consumed (85.4% reduction).`
fn reduction(said: &str) -> Option<f64> {
    let (before, _) = said.split_once("% reduction")?;
    let number = before.rsplit(['(', ' ']).next()?;
    number.replace(',', ".").parse().ok()
}
