//! Runs one round of each load on one node.

use anyhow::{Context, Result};

use super::lean::{self, Outcome, Shape};
use super::node::{Node, Usage};
use super::report::Report;
use super::{apache, process, wire};

const GIGA: f64 = 1e9;

/// Large batches, as busy producers send them: 126 records of 1 KB make 128 KiB.
pub const LARGE: Shape = Shape {
    partitions: 12,
    connections: 1,
    in_flight: 5,
    batches: 8,
    records: 126,
    value_bytes: 1000,
    codec: None,
};
/// Batches of JSON that have 128 KiB before they are compressed.
pub const fn compressed(codec: wire::Codec) -> Shape {
    Shape {
        records: 1150,
        value_bytes: 105,
        codec: Some(codec),
        ..LARGE
    }
}
/// Batches of 16 KiB, the default of the Java producer.
pub const MEDIUM: Shape = Shape {
    batches: 12,
    records: 16,
    ..LARGE
};
/// Batches of one record, from many clients.
pub const SINGLE: Shape = Shape {
    connections: 16,
    batches: 1,
    records: 1,
    ..LARGE
};
/// Requests per round of durable appends.
const APPENDS: f64 = 16_000.0;

fn note_cpu(report: &mut Report, node: &Node, what: &str, usage: Usage, gigabytes: f64) {
    let parts = (usage.user / gigabytes, usage.system / gigabytes);
    report.note_cpu((what, "CPU-s/GB"), node.contender.name, parts);
}

/// Runs our own generator: produces `bytes`, and reads them back if `out` is set.
pub fn lean(
    (node, report): (&mut Node, &mut Report),
    (into, out): (&str, Option<&str>),
    shape: Shape,
    bytes: f64,
) -> Result<()> {
    let (topic, bootstrap) = (
        node.create_topic(shape.partitions, &[])?,
        node.system.bootstrap(),
    );
    let load = lean::Load {
        target: (&bootstrap).into(),
        topic: &topic,
        shape,
        requests: shape.requests(bytes),
    };
    lean::wait_until_led(&bootstrap, &topic, shape.partitions)?;
    let (usage, outcome) = node.measure(|| lean::produce(load))?;
    let gigabytes = outcome.bytes as f64 / GIGA;
    note_cpu(report, node, into, usage, gigabytes);
    let (name, threads) = (node.contender.name, usage.kernel_threads / gigabytes);
    report.note((into, "kernel threads, CPU-s/GB"), name, threads);
    if let Some(syncs) = usage.syncs {
        report.note((into, "syncs per GB"), name, syncs / gigabytes);
    }
    report.note_rate(
        (into, "MB/s on the clock"),
        name,
        outcome.megabytes_per_second(),
    );
    if let Some(out) = out {
        let (usage, outcome) = node.measure(|| lean::fetch(load, outcome.bytes))?;
        note_cpu(report, node, out, usage, outcome.bytes as f64 / GIGA);
    }
    Ok(())
}

/// Produces `bytes` twice, and counts the second time. The first fills the page cache, which would hide the disk. `limit` is the disk's MB/s.
pub fn sustained(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    shape: Shape,
    (bytes, limit): (f64, f64),
) -> Result<()> {
    node.delete_topics(0)?;
    let (topic, bootstrap) = (
        node.create_topic(shape.partitions, &[])?,
        node.system.bootstrap(),
    );
    let load = lean::Load {
        target: (&bootstrap).into(),
        topic: &topic,
        shape,
        requests: shape.requests(bytes),
    };
    lean::wait_until_led(&bootstrap, &topic, shape.partitions)?;
    node.wait_for_disk()?;
    lean::produce(load)?;
    let (name, rate) = (
        node.contender.name,
        lean::produce(load)?.megabytes_per_second(),
    );
    report.note_rate((what, "MB/s on the clock"), name, rate);
    report.note_rate((what, "share of the disk's limit"), name, rate / limit);
    node.delete_topics(0)?;
    node.wait_for_disk()
}

/// Produces `bytes` while a consumer reads them.
pub fn followed((node, report): (&mut Node, &mut Report), what: &str, bytes: f64) -> Result<()> {
    let (topic, bootstrap) = (
        node.create_topic(LARGE.partitions, &[])?,
        node.system.bootstrap(),
    );
    let load = lean::Load {
        target: (&bootstrap).into(),
        topic: &topic,
        shape: LARGE,
        requests: LARGE.requests(bytes),
    };
    lean::wait_until_led(&bootstrap, &topic, LARGE.partitions)?;
    let shape = Shape {
        connections: LARGE.partitions,
        ..LARGE
    };
    let (usage, outcome) = node.measure(|| {
        lean::on_each(2, |at| match at {
            0 => lean::produce(load),
            _ => {
                lean::fetch(lean::Load { shape, ..load }, bytes as u64).map(|_| Outcome::default())
            }
        })
    })?;
    let gigabytes = outcome.bytes as f64 / GIGA;
    note_cpu(report, node, what, usage, gigabytes);
    let rate = outcome.megabytes_per_second();
    report.note_rate((what, "MB/s on the clock"), node.contender.name, rate);
    Ok(())
}

/// Runs `work` with a load of single records for a new topic.
pub fn with_singles<R>(
    node: &mut Node,
    configs: &[&str],
    bytes: f64,
    work: impl FnOnce(lean::Load<'_>) -> Result<R>,
) -> Result<R> {
    let topic = node.create_topic(SINGLE.partitions, configs)?;
    let bootstrap = node.system.bootstrap();
    lean::wait_until_led(&bootstrap, &topic, SINGLE.partitions)?;
    node.wait_for_disk()?;
    work(lean::Load {
        target: (&bootstrap).into(),
        topic: &topic,
        shape: SINGLE,
        requests: SINGLE.requests(bytes),
    })
}

/// The most single records that a node takes per second.
pub fn peak(node: &mut Node, bytes: f64) -> Result<f64> {
    let outcome = with_singles(node, &[], bytes, lean::produce)?;
    Ok(outcome.latencies.len() as f64 / outcome.seconds)
}

/// Measures the latency of single records that arrive at a fixed rate.
pub fn paced(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    per_second: f64,
    bytes: f64,
) -> Result<()> {
    let outcome = with_singles(node, &[], bytes, |load| {
        lean::produce_paced(load, per_second)
    })?;
    note_latencies((node, report), what, outcome)
}

pub fn note_latencies(
    (node, report): (&Node, &mut Report),
    what: &str,
    outcome: Outcome,
) -> Result<()> {
    let mut latencies = outcome.latencies;
    latencies.sort();
    for (unit, percent) in [("p50 in ms", 50), ("p99 in ms", 99)] {
        let latency = latencies.get(latencies.len() * percent / 100);
        let latency = latency.context("no request was sent")?.as_secs_f64() * 1000.0;
        report.note((what, unit), node.contender.name, latency);
    }
    Ok(())
}

#[derive(Debug, Clone, Copy)]
pub struct Records {
    pub bytes: usize,
    pub producer: &'static [&'static str],
}

/// Runs Apache Kafka's tools: produces `bytes` and consumes them.
pub fn apache(
    (node, report): (&mut Node, &mut Report),
    (into, out): (&str, &str),
    records: Records,
    bytes: f64,
) -> Result<()> {
    let (topic, bootstrap) = (node.create_topic(12, &[])?, node.system.bootstrap());
    let load = apache::Load {
        bootstrap: &bootstrap,
        topic: &topic,
        records: (bytes / records.bytes as f64) as usize,
        record_bytes: records.bytes,
        producer: records.producer,
    };
    let (usage, ()) = node.measure(|| apache::produce(load))?;
    note_cpu(report, node, into, usage, bytes / GIGA);
    let (usage, ()) = node.measure(|| apache::consume(load))?;
    note_cpu(report, node, out, usage, bytes / GIGA);
    Ok(())
}

/// Measures appends of one record that are acknowledged only when they are on disk.
pub fn durable(
    (node, report): (&mut Node, &mut Report),
    what: &str,
    partitions: i32,
    share: f64,
) -> Result<()> {
    let Some(configs) = node.contender.durable else {
        return Ok(());
    };
    let shape = Shape {
        partitions,
        in_flight: 1,
        ..SINGLE
    };
    let (topic, bootstrap) = (
        node.create_topic(partitions, configs)?,
        node.system.bootstrap(),
    );
    let load = lean::Load {
        target: (&bootstrap).into(),
        topic: &topic,
        shape,
        requests: shape.requests(APPENDS * share * shape.value_bytes as f64),
    };
    lean::wait_until_led(&bootstrap, &topic, shape.partitions)?;
    // Deleting 1,000 partitions costs more than the appends. An uncounted run pays for that.
    node.measure(|| lean::produce(load))?;
    let (usage, outcome) = node.measure(|| lean::produce(load))?;
    let (name, appends) = (node.contender.name, outcome.latencies.len() as f64);
    let cpu = (usage.user + usage.system) * 1e6 / appends;
    report.note((what, "CPU-µs each"), name, cpu);
    let rate = appends / outcome.seconds;
    report.note_rate((what, "per second"), name, rate);
    note_latencies((node, report), what, outcome)
}

/// Measures CPU and memory of idle nodes, all at the same time.
pub fn rest(nodes: &[Node], report: &mut Report, when: &str) -> Result<()> {
    let cpu = |node: &Node| process::cpu_time(node.system.process());
    let before = nodes.iter().map(cpu).collect::<Result<Vec<_>>>()?;
    std::thread::sleep(super::IDLE);
    for (node, before) in nodes.iter().zip(before) {
        let (after, name) = (cpu(node)?, node.contender.name);
        let used = (after.user - before.user) + (after.system - before.system);
        let percent = used / super::IDLE.as_secs_f64() * 100.0;
        report.note((when, "% of a core"), name, percent);
        let memory = process::resident_mib(node.system.process())?;
        report.note((when, "MiB resident"), name, memory);
    }
    Ok(())
}
