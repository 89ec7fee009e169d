//! `cargo xtask demo`: runs the demo, kills its node in between, and checks with `sqlite3` and PyIceberg what it leaves.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::interop::{Profile, Settings, System, TempDir, Which, binary, must, python};

/// Options of `cargo xtask demo`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Build profile of the binary.
    #[arg(long, default_value = "release")]
    profile: Profile,
    /// How long events are sent.
    #[arg(long, default_value_t = 6)]
    seconds: u64,
    /// Events a second.
    #[arg(long, default_value_t = 3000)]
    rate: u64,
}

/// Runs the demo on its own node, then on Apache Kafka.
pub fn run(options: &Options) -> Result<()> {
    demo(options, None)?;
    let dir = TempDir::new("demo")?;
    let settings = Settings::of(options.profile);
    let kafka = System::start(Which::Kafka, dir.path().to_owned(), settings)?;
    demo(options, Some(&kafka.bootstrap()))?;
    kafka.stop()
}

fn demo(options: &Options, bootstrap: Option<&str>) -> Result<()> {
    let mut command = Command::new(binary(options.profile)?);
    command.args(["demo", "--headless", "--keep"]);
    command.args(["--duration", &options.seconds.to_string()]);
    command.args(["--rate", &options.rate.to_string()]);
    if let Some(bootstrap) = bootstrap {
        command.args(["--bootstrap", bootstrap]);
    }
    let mut child = command.stdout(Stdio::piped()).spawn()?;
    let output = child.stdout.take().context("the demo prints")?;
    let (mut node, mut kept, mut restarts) = (None, None, 0);
    for line in BufReader::new(output).lines() {
        let line = line?;
        println!("  {line}");
        if let Some((_, rest)) = line.split_once(", process ") {
            node = rest.split(':').next().map(str::to_owned);
        } else if line.starts_with("orders ")
            && let Some(process) = node.take()
        {
            // The first second has passed, so everything is under way.
            must(Command::new("kill").args(["-9", &process]))?;
        } else if let Some(dir) = line.strip_prefix("kept in ") {
            kept = Some(PathBuf::from(dir));
        } else if let Some((_, count)) = line.split_once("started again: ") {
            restarts = count.parse()?;
        }
    }
    if !child.wait()?.success() {
        bail!("the demo doesn't reconcile");
    }
    if bootstrap.is_none() && restarts != 1 {
        bail!("the node was killed once, but the demo counts {restarts} restarts");
    }
    let kept = kept.context("the demo says where it keeps its data")?;
    let mut check = Command::new(python()?);
    must(
        check
            .arg(crate::root().join("interop/demo/check.py"))
            .arg(&kept),
    )?;
    Ok(std::fs::remove_dir_all(kept)?)
}
