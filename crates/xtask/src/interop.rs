//! `cargo xtask interop`: runs Kafka clients and tools against Mainstem and Apache Kafka, and compares the results.
//!
//! `interop/README.md` describes the programs. Each prints `CHECK` lines, which must be the same on both systems. When a program
//! prints `RESTART`, the node is killed with SIGKILL and restarted. At the end, DumpLogSegments reads every file that the node
//! wrote.

mod attacks;
mod brokers;
mod cli;
pub mod cluster;
mod compaction;
mod copier;
mod deadline;
mod duckdb;
mod dump;
pub mod flink;
mod groups;
mod kills;
pub mod launcher;
pub mod logins;
mod lost_markers;
mod permissions;
mod ports;
mod postgres;
mod programs;
mod quotas;
pub mod running;
mod secure;
mod sso;
mod streams;
mod swap;
mod systems;
mod telemetry;
mod tls;
mod transcript;
mod verify;
mod views;

use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

pub use cli::Mainstem;
pub use deadline::Deadline;
pub use permissions::AUTHORIZER;
pub use ports::free_port;
pub use programs::{Program, class_path, go, libfaketime, must, python, python_with, target_dir};
pub use systems::{Profile, Settings, System, TempDir, Which, binary};
use transcript::Transcript;

/// Time limit per program. The slowest takes minutes.
const PROGRAM: Duration = Duration::from_secs(600);
/// A program restarts its node, so programs that run at the same time need a node each.
const NODES_PER_SYSTEM: usize = 2;

/// Options of `cargo xtask interop`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The program to run. By default, all that compare the two systems.
    program: Option<Program>,
    /// Systems to test. With both, the results are compared.
    #[arg(long, default_value = "both")]
    against: Against,
    /// Build profile of the node.
    #[arg(long, default_value = "dev")]
    profile: Profile,
    /// Test this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH")]
    built: Option<PathBuf>,
    /// Rewrite the transcript of Apache Kafka's tools from their output.
    #[arg(long)]
    update: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Against {
    Mainstem,
    Kafka,
    Both,
}

impl Against {
    pub fn systems(self) -> &'static [Which] {
        match self {
            Self::Mainstem => &[Which::Mainstem],
            Self::Kafka => &[Which::Kafka],
            Self::Both => &[Which::Mainstem, Which::Kafka],
        }
    }
}

/// Runs a test on one system.
type Scenario = fn(Which, Profile) -> Result<()>;

/// The tests that judge each system by itself. They only run when they are named.
fn scenario(program: Program) -> Option<Scenario> {
    match program {
        Program::Attacks => Some(attacks::run),
        Program::Brokers => Some(brokers::run),
        Program::Compaction => Some(compaction::run),
        Program::Copier => Some(copier::run),
        Program::Duckdb => Some(duckdb::run),
        Program::Flink => Some(flink::run),
        Program::Groups => Some(groups::run),
        Program::Logins => Some(logins::run),
        Program::Permissions => Some(permissions::run),
        Program::Postgres => Some(postgres::run),
        Program::Quotas => Some(quotas::run),
        Program::Secure => Some(secure::run),
        Program::Sso => Some(sso::run),
        Program::Streams => Some(streams::run),
        Program::Telemetry => Some(telemetry::run),
        Program::Tls => Some(tls::run),
        Program::Verify => Some(verify::run),
        _ => None,
    }
}

type Answers = Vec<(Program, Vec<String>)>;

pub fn run(options: &Options) -> Result<()> {
    if let Some(built) = &options.built {
        systems::use_built(&std::path::absolute(built)?);
    }
    if options.program == Some(Program::Views) {
        return views::run(options.profile);
    }
    let mut programs: Vec<Program> = match options.program {
        Some(program) => vec![program],
        None => Program::value_variants().to_vec(),
    };
    if let Some((program, scenario)) = options.program.and_then(|one| Some((one, scenario(one)?))) {
        for which in options.against.systems() {
            println!("{} on {which:?}", program.name());
            lost_markers::retry(|| scenario(*which, options.profile))?;
        }
        return Ok(());
    }
    let swaps = programs.contains(&Program::Swap) && options.against == Against::Both;
    programs.retain(|program| {
        !matches!(program, Program::Swap | Program::Views) && scenario(*program).is_none()
    });
    if programs.is_empty() {
        match swaps {
            true => return swap::run(options.profile),
            false => bail!("swap needs both systems; leave out --against"),
        }
    }
    if options.update {
        return update(options);
    }
    if let [ours, theirs] = judge_all(options, &programs)?.as_slice() {
        compare(ours, theirs)?;
        println!(
            "Mainstem and Apache Kafka give the same results in {} programs",
            programs.len()
        );
    }
    if swaps {
        swap::run(options.profile)?;
    }
    Ok(())
}

/// Rewrites the transcript of the tools.
fn update(options: &Options) -> Result<()> {
    if options.program != Some(Program::Tools) || options.against != Against::Both {
        bail!(
            "--update works with `tools` and both systems only: cargo xtask interop tools --update"
        );
    }
    let mut printed = Vec::new();
    for which in [Which::Mainstem, Which::Kafka] {
        let dir = TempDir::new("interop")?;
        let settings = Settings::of(options.profile);
        let mut system = System::start(which, dir.path().to_owned(), settings)?;
        let mut command = Program::Tools.command(&system.bootstrap())?;
        printed.push(converse(Program::Tools, &mut command, &mut system)?);
        system.stop()?;
    }
    Transcript::read()?.update(&printed[0], &printed[1])
}

fn compare(ours: &Answers, theirs: &Answers) -> Result<()> {
    for ((program, ours), (_, theirs)) in ours.iter().zip(theirs) {
        if *program == Program::Tools {
            // Already compared with the transcript, which lists the known differences.
            continue;
        }
        for (our, their) in ours.iter().zip(theirs) {
            if our != their {
                bail!("{program:?}: the results differ\n  mainstem: {our}\n  kafka:    {their}");
            }
        }
        if ours.len() != theirs.len() {
            bail!(
                "{program:?} printed {} lines on Mainstem, {} on Apache Kafka",
                ours.len(),
                theirs.len()
            );
        }
    }
    Ok(())
}

/// Runs the programs on all systems at the same time, because they mostly wait. Returns the answers of each system.
fn judge_all(options: &Options, programs: &[Program]) -> Result<Vec<Answers>> {
    let nodes = NODES_PER_SYSTEM.min(programs.len());
    // Everything is built first, so that no build replaces a program that runs.
    let mut prepared = Vec::new();
    for which in options.against.systems() {
        for node in 0..nodes {
            let dir = TempDir::new(&format!("interop-{which:?}-{node}"))?;
            let settings = Settings::of(options.profile);
            let system = System::start(*which, dir.path().to_owned(), settings)?;
            let share = programs.iter().skip(node).step_by(nodes);
            let commands =
                share.map(|program| Ok((*program, program.command(&system.bootstrap())?)));
            prepared.push((commands.collect::<Result<Vec<_>>>()?, system, dir));
        }
    }
    let per_node: Vec<Answers> = std::thread::scope(|scope| {
        let threads = prepared
            .into_iter()
            .map(|(commands, system, dir)| scope.spawn(move || judge(commands, system, &dir)));
        let threads: Vec<_> = threads.collect();
        threads
            .into_iter()
            .map(|thread| thread.join().ok().context("a test panicked")?)
            .collect::<Result<_>>()
    })?;
    Ok(per_node.chunks(nodes).map(<[_]>::concat).collect())
}

fn judge(commands: Vec<(Program, Command)>, mut system: System, dir: &TempDir) -> Result<Answers> {
    let (which, mut answers) = (system.which(), Vec::new());
    for (program, mut command) in commands {
        let (title, began) = (format!("{} on {which:?}", program.name()), Instant::now());
        let lines = attempts(program, &mut command, &mut system).context(title.clone())?;
        if program == Program::Tools {
            Transcript::read()?.check(which, &lines)?;
        }
        println!("{title}: {} s", began.elapsed().as_secs());
        answers.push((program, lines));
    }
    system.stop()?;
    let files = dump::read_everything(&dir.path().join("data"), which == Which::Mainstem)?;
    println!("DumpLogSegments found no problem in the {files} files of {which:?}");
    Ok(answers)
}

/// Runs a program. A flaky client (see `interop/README.md`) gets a second attempt on Apache Kafka, but not on Mainstem.
fn attempts(program: Program, command: &mut Command, system: &mut System) -> Result<Vec<String>> {
    match converse(program, command, system) {
        Err(error) if program == Program::Platformatic && system.which() == Which::Kafka => {
            println!("  FAILED, trying once more: {error:#}");
            converse(program, command.arg("-again"), system)
        }
        done => done,
    }
}

/// Runs a program, and restarts the node when the program asks for it. Returns its `CHECK` lines.
fn converse(program: Program, command: &mut Command, system: &mut System) -> Result<Vec<String>> {
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| format!("{} didn't start", program.name()))?;
    let deadline = Deadline::of(&child, PROGRAM);
    let mut input = child
        .stdin
        .take()
        .context("the program has a standard input")?;
    let output = child
        .stdout
        .take()
        .context("the program has a standard output")?;
    let mut lines = Vec::new();
    let mut restarted = false;
    for line in BufReader::new(output).lines() {
        let line = line?;
        if line == "RESTART" {
            system.restart()?;
            restarted = true;
            input.write_all(b"\n")?;
        } else if line.starts_with("CHECK ") {
            println!("  {:?}: {line}", system.which());
            lines.push(line);
        }
    }
    let status = child.wait()?;
    if deadline.passed() {
        bail!(
            "{} was killed after {} s",
            program.name(),
            PROGRAM.as_secs()
        );
    }
    if !status.success() {
        bail!("the program failed: {status}");
    }
    if !restarted || lines.len() < 8 {
        bail!(
            "the program skipped steps: it printed {} lines, restarted: {restarted}",
            lines.len()
        );
    }
    Ok(lines)
}
