//! `cargo xtask bench partitions`: a node with 20,000 partitions, and three nodes with 51,000 replicas. Each partition has records.

use std::time::Instant;

use anyhow::Result;

use super::cluster::{self, NODES, Outage, Topic};
use super::node::Node;
use super::report::Report;
use super::{Beside, CONTENDERS, Run, lean, process, wire};
use crate::interop::{System, TempDir};

const TOPICS: f64 = 20.0;
const CLUSTER_TOPICS: f64 = 17.0;
/// Requests of the latency load.
const APPENDS: usize = 2_400;
const PARTITIONS_EACH: i32 = 1_000;

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let mut run = Run::start(beside, &CONTENDERS[..1])?;
    if !run.skips("one node") {
        alone(&mut run)?;
    }
    if !run.skips("three nodes") {
        let (dir, count) = (
            TempDir::new("bench-replicas")?,
            run.bytes(CLUSTER_TOPICS).ceil() as usize,
        );
        let mut nodes = Node::start_cluster(CONTENDERS[0], dir.path().to_owned(), NODES)?;
        replicated((&mut nodes, &mut run.report), count)?;
    }
    Ok(run)
}

fn replicated((nodes, report): (&mut Node, &mut Report), count: usize) -> Result<()> {
    let settle = |topics: &[Topic]| topics.iter().try_for_each(|it| it.settle().map(drop));
    let topics = timed((nodes, report), "three nodes: create and write", |nodes| {
        let topics = (0..count).map(|_| Topic::create(nodes, PARTITIONS_EACH));
        let topics = topics.collect::<Result<Vec<_>>>()?;
        settle(&topics).map(|()| topics)
    })?;
    nodes.keep_topics();
    let (name, each) = (nodes.contender.name, nodes.members().map(System::process));
    let memory = each.map(process::resident_mib).sum::<Result<f64>>()?;
    report.note(("three nodes", "MiB resident"), name, memory);
    cluster::latency((nodes, report), "three nodes: one record", APPENDS)?;
    let gap = timed(
        (nodes, report),
        "three nodes: from kill -9 until all are in sync and written",
        |nodes| {
            let gap = cluster::longest_gap(nodes, Outage::KillFollower)?;
            settle(&topics).map(|()| gap)
        },
    )?;
    report.note(
        ("three nodes: kill -9", "longest gap in s"),
        name,
        gap.as_secs_f64(),
    );
    Ok(())
}

fn alone(run: &mut Run) -> Result<()> {
    let count = run.bytes(TOPICS) as usize;
    for node in &mut run.nodes {
        let topics: Vec<_> = timed((node, &mut run.report), "create the topics", |node| {
            (0..count)
                .map(|_| node.create_topic(PARTITIONS_EACH, &[]))
                .collect()
        })?;
        for _ in 0..run.rounds {
            round((node, &mut run.report), &topics)?;
        }
    }
    run.print_table();
    Ok(())
}

fn round((node, report): (&mut Node, &mut Report), topics: &[String]) -> Result<()> {
    for topic in topics {
        let frame = wire::produce(
            topic,
            &Vec::from_iter(0..PARTITIONS_EACH),
            &wire::batch(1, 1, -1),
        );
        wire::check_produced(&lean::Connection::open(&node.system.bootstrap())?.ask(&frame)?)?;
    }
    let memory = process::resident_mib(node.system.process())?;
    report.note(
        ("after a record to each", "MiB resident"),
        node.contender.name,
        memory,
    );
    // A node listens before its logs are open.
    let accepts = |node: &Node| lean::wait_until_led(&node.system.bootstrap(), &topics[0], 1);
    timed((node, report), "ready after kill -9", |it| {
        it.system.restart().and_then(|()| accepts(it))
    })?;
    timed((node, report), "clean stop", |it| it.system.terminate())?;
    timed((node, report), "ready after a clean stop", |it| {
        System::start_again(&mut [&mut it.system]).and_then(|()| accepts(it))
    })
}

fn timed<R>(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    work: impl FnOnce(&mut Node) -> Result<R>,
) -> Result<R> {
    let (began, result) = (Instant::now(), work(node)?);
    report.note(
        (what, "s"),
        node.contender.name,
        began.elapsed().as_secs_f64(),
    );
    Ok(result)
}
