//! `cargo xtask interop streams`: a program of Kafka Streams joins two topics exactly once, while it and the node are killed.
//!
//! `interop/streams/Orders.java` writes the topics, joins them and checks the results.

use std::process::Command;

use anyhow::{Context, Result};

use super::dump;
use super::kills::survive;
use super::programs::{Program, must};
use super::running::Run;
use super::systems::{Profile, Settings, System, TempDir, Which};

const PROPERTIES: &[(&str, &str)] = &[
    ("offsets.topic.num.partitions", "5"),
    ("transaction.state.log.num.partitions", "5"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("group.streams.min.heartbeat.interval.ms", "500"),
    ("group.streams.heartbeat.interval.ms", "500"),
    ("group.streams.min.session.timeout.ms", "6000"),
    ("group.streams.session.timeout.ms", "6000"),
];

pub fn run(which: Which, profile: Profile) -> Result<()> {
    let properties = PROPERTIES.iter();
    let properties = properties.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    let settings = Settings {
        properties: properties.collect(),
        ..Settings::of(profile)
    };
    on_one_node(which, &settings, "classic")?;
    on_one_node(which, &settings, "streams")?;
    without_coordinator(which, &settings)
}

fn on_one_node(which: Which, settings: &Settings, protocol: &str) -> Result<()> {
    let dir = TempDir::new("streams")?;
    let mut system = System::start(which, dir.path().to_owned(), settings.clone())?;
    let mut join = prepare(&system.bootstrap(), &dir, protocol)?;
    report(protocol, &survive(&mut system, &mut join, "JOINED")?)?;
    system.stop()?;
    dump::read_everything(&dir.path().join("data"), which == Which::Mainstem)?;
    Ok(())
}

/// Kills the group's coordinator for good. It is one of three nodes, so it also leads a partition of each topic.
fn without_coordinator(which: Which, settings: &Settings) -> Result<()> {
    let dir = TempDir::new("streams")?;
    let mut nodes = System::start_cluster(which, dir.path(), 3, settings)?;
    let addresses: Vec<_> = nodes.iter().map(System::bootstrap).collect();
    let mut run = Run::start(&mut prepare(&addresses.join(","), &dir, "streams")?)?;
    let port = run
        .wait_for(1, "COORDINATOR ")?
        .replace("COORDINATOR ", ":");
    let coordinator = nodes.iter_mut().find(|it| it.bootstrap().ends_with(&port));
    run.wait_for(50, "JOINED")?;
    coordinator.context("no node is the coordinator")?.kill()?;
    report("streams, three nodes", &run.finish()?)
}

/// Writes the topics, and returns the command that joins them.
fn prepare(bootstrap: &str, dir: &TempDir, protocol: &str) -> Result<Command> {
    must(Program::Streams.command(bootstrap)?.arg("fill"))?;
    let mut join = Program::Streams.command(bootstrap)?;
    join.arg("join").arg(dir.path().join("state")).arg(protocol);
    Ok(join)
}

fn report(round: &str, printed: &[String]) -> Result<()> {
    let result = printed.iter().find(|line| line.starts_with("CHECK "));
    let result = result.context("the program printed no result")?;
    println!("  {round}: {result}");
    Ok(())
}
