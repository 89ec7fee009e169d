//! `cargo xtask bench partitions`: how long a node with 20,000 partitions needs to start and to stop. Each partition has records.

use std::time::Instant;

use anyhow::Result;

use super::node::Node;
use super::report::Report;
use super::{Beside, CONTENDERS, Run, lean, process};
use crate::interop::System;

const TOPICS: f64 = 20.0;
const PARTITIONS_EACH: i32 = 1_000;

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let mut run = Run::start(beside, &CONTENDERS[..1])?;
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
    Ok(run)
}

fn round((node, report): (&mut Node, &mut Report), topics: &[String]) -> Result<()> {
    for topic in topics {
        lean::wait_until_led(&node.system.bootstrap(), topic, PARTITIONS_EACH)?;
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
