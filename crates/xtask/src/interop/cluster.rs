//! `cargo xtask cluster`: three nodes are killed and stopped under eight families of clients.
//!
//! `interop/cluster/check.py` decides what happens and judges the result. This file owns the processes. The script prints the orders of
//! [`launcher`], and continues when it reads a line.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::deadline::Deadline;
use super::programs::{Program, class_path, go, node, python};
use super::running::Process;
use super::systems::{Profile, Settings, System, TempDir, Which};
use super::{Against, dump, launcher, lost_markers};

const NODES: usize = 3;
/// Time limit for each round of the script.
const ROUND: Duration = Duration::from_secs(1200);

/// Options of `cargo xtask cluster`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Systems to test. A failure on Apache Kafka points at the check itself.
    #[arg(long, default_value = "mainstem")]
    against: Against,
    /// Build profile of the nodes.
    #[arg(long, default_value = "dev")]
    profile: Profile,
    /// Test this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
    /// How often the kills and the rolling restart are repeated.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Cut acknowledged records from every replica of a partition while all nodes are dead. The check must then fail.
    #[arg(long)]
    cut_logs: bool,
}

pub fn run(options: &Options) -> Result<()> {
    for which in options.against.systems() {
        println!("three nodes of {which:?}");
        lost_markers::retry(|| {
            keeping_evidence(&format!("cluster-{which:?}"), |dir| {
                check(*which, dir, options)
            })
        })?;
    }
    Ok(())
}

/// Runs a check in a new directory, which stays if the check fails.
pub(super) fn keeping_evidence(name: &str, check: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
    let dir = TempDir::new(name)?;
    let result = check(dir.path());
    if result.is_err() {
        println!("  logs, histories and data: {}", dir.path().display());
        std::mem::forget(dir);
    }
    result
}

fn check(which: Which, dir: &Path, options: &Options) -> Result<()> {
    let mut script = Command::new(python()?);
    script.arg(crate::root().join("interop/cluster/check.py"));
    script.arg("--class-path").arg(class_path()?);
    script.arg("--built-loads").arg(built_loads()?);
    script.arg("--dir").arg(dir);
    script.args(["--rounds", &options.rounds.to_string()]);
    script.args(options.cut_logs.then_some("--cut-logs"));
    script.args((which != Which::Mainstem).then_some("--apache-kafka"));
    let mut settings = Settings::of(options.profile);
    settings.binary.clone_from(&options.built);
    settings.features = &[];
    let mut nodes = System::start_cluster(which, dir, NODES, &settings)?;
    script.args(nodes.iter().map(System::bootstrap));
    let result = serve(&mut script, &mut nodes, ROUND * options.rounds);
    for node in &nodes {
        lost_markers::look_in(&node.log()?);
    }
    result?;
    nodes.iter_mut().try_for_each(System::must_run)?;
    if which == Which::Mainstem {
        // The last node must stop without a majority, too. Apache Kafka would wait five minutes for one.
        nodes.iter_mut().try_for_each(System::terminate)?;
        for (id, node) in (1..).zip(&nodes) {
            let files = dump::read_everything(&node.data(), true)?;
            println!("  DumpLogSegments found no problem in the {files} files of node {id}");
        }
    }
    Ok(())
}

/// Builds the loads in Go and JavaScript. Returns their commands as JSON.
fn built_loads() -> Result<String> {
    let words = |command: Command| {
        let all = std::iter::once(command.get_program()).chain(command.get_args());
        Vec::from_iter(all.map(|word| word.display().to_string()))
    };
    let loads = serde_json::json!({
        "franz-go": words(go(Program::FranzGo, "cluster")?),
        "kafkajs": words(node(Program::Kafkajs, "cluster.mjs")?),
        "platformatic": words(node(Program::Platformatic, "cluster.mjs")?),
    });
    Ok(loads.to_string())
}

/// Runs the script, and does to the nodes what it asks for.
pub(super) fn serve(script: &mut Command, nodes: &mut [System], limit: Duration) -> Result<()> {
    let script = script.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut script = Process(script.spawn().context("the script didn't start")?);
    let deadline = Deadline::of(&script.0, limit);
    let mut input = script.0.stdin.take().context("the script has an input")?;
    let output = script.0.stdout.take().context("the script has an output")?;
    for line in BufReader::new(output).lines() {
        let line = line?;
        match launcher::obey(&line, nodes)? {
            true => input.write_all(b"\n")?,
            false => println!("  {line}"),
        }
    }
    let status = script.0.wait()?;
    let seconds = limit.as_secs();
    ensure!(!deadline.passed(), "the check took more than {seconds} s");
    ensure!(status.success(), "the check failed: {status}");
    Ok(())
}
