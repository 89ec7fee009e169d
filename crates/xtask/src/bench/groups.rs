//! `cargo xtask bench groups`: rebalances of a consumer group (KIP-848), and a share group that empties a queue (KIP-932).
//!
//! The client is franz-go, in `interop/franz-go/groups`. It fails if a partition has two owners, or a record isn't acknowledged once.

use std::io::{BufRead, BufReader, Write};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::node::{Node, Usage, owned};
use super::report::Report;
use super::{Beside, CONTENDERS, Run, process};
use crate::interop::running::Process;
use crate::interop::{Program, Which, go};

const MEMBERS: f64 = 500.0;
/// One for each of the client's workers.
const QUEUE_PARTITIONS: i32 = 8;
/// Records per batch and fetch, and records per round.
const QUEUES: [(usize, f64); 2] = [(500, 1e6), (10, 3e4)];
/// How long Apache Kafka runs each load before its figures count.
const WARM_UP: Duration = Duration::from_secs(40);
/// A rebalance takes a few heartbeats. With the default of 5 s, it would show little but that interval.
const PROPERTIES: &[(&str, &str)] = &[
    ("group.consumer.min.heartbeat.interval.ms", "1000"),
    ("group.consumer.heartbeat.interval.ms", "1000"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
];

/// A running client for one topic.
struct Client(Process);

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let contenders = [CONTENDERS[0], CONTENDERS[2], CONTENDERS[3]];
    let mut run = Run::start_with(beside, &contenders, |contender, dir| {
        Node::start_with(contender, dir, |it| it.properties.extend(owned(PROPERTIES)))
    })?;
    // Timers decide how long a rebalance takes, so more rounds wouldn't agree better.
    run.extra_rounds = 0;
    for (batch, records) in QUEUES {
        let what = format!("a queue, {batch} records a fetch");
        if run.skips(&what) {
            continue;
        }
        let load = (run.bytes(records) as usize, batch);
        let topic = create_topic(&mut run, QUEUE_PARTITIONS)?;
        for node in &mut run.nodes {
            Client::start(node, &topic)?.measure(node, &[format!("fill {} {batch}", load.0)])?;
        }
        compare(&mut run, &what, |on| drain(on, &what, &topic, load))?;
    }
    let members = run.bytes(MEMBERS) as i32;
    let what = format!("{members} members connect and join");
    if !run.skips(&what) {
        let topic = create_topic(&mut run, 2 * members)?;
        compare(&mut run, &what, |on| rebalance(on, &what, &topic, members))?;
    }
    Ok(run)
}

/// Returns the topic's name, which is the same on all nodes.
fn create_topic(run: &mut Run, partitions: i32) -> Result<String> {
    let mut topic = String::new();
    for node in &mut run.nodes {
        topic = node.create_topic(partitions, &[])?;
        node.keep_topics();
    }
    Ok(topic)
}

fn compare(
    run: &mut Run,
    what: &str,
    turn: impl Fn((&mut Node, &mut Report)) -> Result<()>,
) -> Result<()> {
    for node in &mut run.nodes {
        let began = Instant::now();
        while node.contender.which == Which::Kafka && !run.quick && began.elapsed() < WARM_UP {
            turn((node, &mut Report::new(1)))?;
        }
    }
    run.by_turns(0, what, turn)
}

fn drain(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    topic: &str,
    (records, batch): (usize, usize),
) -> Result<()> {
    let (name, mut client) = (node.contender.name, Client::start(node, topic)?);
    let (usage, seconds) = client.measure(node, &[format!("drain {records} {batch}")])?;
    let (thousands, cpu) = (records as f64 / 1e3, usage.user + usage.system);
    report.note_rate(
        (what, "thousand acknowledged per CPU s"),
        name,
        thousands / cpu,
    );
    report.note_rate(
        (what, "the same with kernel threads"),
        name,
        thousands / (cpu + usage.kernel_threads),
    );
    report.note_rate(
        (what, "thousand acknowledged per s"),
        name,
        thousands / seconds,
    );
    note_memory((node, report), what)
}

fn rebalance(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    topic: &str,
    members: i32,
) -> Result<()> {
    let (name, mut client) = (node.contender.name, Client::start(node, topic)?);
    let [fewer, all, none] =
        [members - members / 10, members, 0].map(|count| format!("members {count}"));
    for (what, orders) in [
        (what, vec![all.clone()]),
        ("a tenth leave, then as many join", vec![fewer, all]),
    ] {
        let (usage, seconds) = client.measure(node, &orders)?;
        report.note_cpu((what, "CPU s"), name, (usage.user, usage.system));
        report.note((what, "s until balanced"), name, seconds);
    }
    note_memory((node, report), "with all members")?;
    client.ask(&none).map(drop)
}

fn note_memory((node, report): (&mut Node, &mut Report), what: &str) -> Result<()> {
    let memory = process::resident_mib(node.system.process())?;
    report.note((what, "MiB resident"), node.contender.name, memory);
    Ok(())
}

impl Client {
    fn start(node: &Node, topic: &str) -> Result<Self> {
        let mut command = go(Program::FranzGo, "groups")?;
        command.args([&node.system.bootstrap(), topic]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        Ok(Self(Process(command.spawn()?)))
    }

    /// Returns the seconds that an order took.
    fn ask(&mut self, order: &str) -> Result<f64> {
        let Process(child) = &mut self.0;
        writeln!(
            child.stdin.as_mut().context("the client has an input")?,
            "{order}"
        )?;
        let output = child.stdout.as_mut().context("the client has an output")?;
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line)?;
        ensure!(!line.is_empty(), "the client failed in `{order}`");
        Ok(line.trim().parse()?)
    }

    fn measure(&mut self, node: &mut Node, orders: &[String]) -> Result<(Usage, f64)> {
        let measured = node.measure(|| orders.iter().map(|order| self.ask(order)).sum());
        measured.context(node.contender.name)
    }
}
