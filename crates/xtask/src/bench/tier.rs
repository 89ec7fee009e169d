//! `cargo xtask bench tier`: tiered topics in a folder, beside Apache Kafka with its `LocalTieredStorage`.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::lean::{self, Load, Shape};
use super::load::log_bytes;
use super::loads::{note_latencies, with_singles};
use super::node::{Contender, Node, binary, owned};
use super::report::Report;
use super::{Beside, Run, process, wire};
use crate::interop::running::{Process, wait};
use crate::interop::{TempDir, Which, must, target_dir};

const BYTES: f64 = 5e8;
const SHAPE: Shape = Shape {
    partitions: 10,
    connections: 10,
    batches: 1,
    records: 128,
    value_bytes: 1_000,
    codec: None,
    in_flight: 5,
};
const PER_SECOND: f64 = 2_000.0;
const PACED_BYTES: f64 = 8e6;
const COLD_READERS: usize = 200;
const CROWD_MAX: Duration = Duration::from_secs(300);
const WRITE: &str = "write, upload and delete";
const PLAIN: &str = "no-bucket";
const PLUGIN: &str = "org.apache.kafka:kafka-storage:4.4.0:jar:test-fixtures";
const PROPERTIES: &[(&str, &str)] = &[
    ("log.initial.task.delay.ms", "100"),
    ("log.retention.check.interval.ms", "500"),
    ("log.segment.delete.delay.ms", "0"),
    ("remote.log.manager.task.interval.ms", "1000"),
];

const fn contender(name: &'static str, which: Which) -> Contender {
    Contender {
        name,
        which,
        binary: None,
        properties: PROPERTIES,
        durable: None,
    }
}

const CONTENDERS: [Contender; 3] = [
    contender("mainstem", Which::Mainstem),
    contender("kafka", Which::Kafka),
    contender(PLAIN, Which::Mainstem),
];

pub(super) fn run(beside: &Beside) -> Result<Run> {
    let mut run = Run::start_with(beside, &CONTENDERS, start)?;
    let bytes = run.bytes(BYTES);
    if !run.quick {
        run.warm_up(3, WRITE, &|both| turn(both, bytes))?;
    }
    for _ in 0..run.rounds {
        run.nodes
            .iter_mut()
            .try_for_each(|node| turn((node, &mut run.report), bytes))?;
    }
    let dir = TempDir::new("bench-restore")?;
    let mut node = start(CONTENDERS[0], dir.path().join("old"))?;
    let topic = create(&mut node)?;
    let signal =
        |name: &str| must(Command::new("kill").args([name, &node.system.process().to_string()]));
    for (what, more) in [
        ("restore, with little history", bytes / 25.0),
        ("restore, with 100 times more", bytes * 99.0 / 25.0),
    ] {
        offload(&node.system.bootstrap(), &node.data(), &topic, more)?;
        node.wait_for_disk()?;
        signal("-STOP")?;
        for _ in 0..run.rounds {
            run.report.note(
                (what, "ms until it serves"),
                node.contender.name,
                restore(dir.path())?.as_secs_f64() * 1e3,
            );
        }
        signal("-CONT")?;
    }
    crowd((&node, &mut run.report), &topic, bytes * 4.0)?;
    node.system.stop()?;
    Ok(run)
}

fn start(contender: Contender, dir: PathBuf) -> Result<Node> {
    let (folder, plugin) = (
        dir.join("bucket").display().to_string(),
        target_dir().join("tier-plugin"),
    );
    let more = match contender.which {
        Which::Mainstem if contender.name == PLAIN => Vec::new(),
        Which::Mainstem => owned(&[
            ("backup.bucket", &format!("file://{folder}")),
            ("backup.retention.ms", "10000"),
        ]),
        Which::Kafka => {
            must(Command::new("mvn").args([
                "-q",
                "-B",
                "dependency:copy",
                &format!("-Dartifact={PLUGIN}"),
                &format!("-DoutputDirectory={}", plugin.display()),
            ]))?;
            owned(&[
                ("remote.log.storage.system.enable", "true"),
                (
                    "remote.log.storage.manager.class.name",
                    "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
                ),
                (
                    "remote.log.storage.manager.class.path",
                    &format!("{}/*", plugin.display()),
                ),
                ("remote.log.metadata.manager.listener.name", "PLAINTEXT"),
                (
                    "rlmm.config.remote.log.metadata.topic.replication.factor",
                    "1",
                ),
                ("rlmm.config.remote.log.metadata.topic.min.isr", "1"),
                ("rlmm.config.remote.log.metadata.topic.num.partitions", "1"),
                ("rsm.config.dir", &folder),
            ])
        }
    };
    Node::start_with(contender, dir, |settings| settings.properties.extend(more))
}

fn create(node: &mut Node) -> Result<String> {
    let configs: &[&str] = match node.contender.name {
        PLAIN => &["retention.ms=3000"],
        _ => &["remote.storage.enable=true", "local.retention.ms=3000"],
    };
    let topic = node.create_topic(SHAPE.partitions, configs)?;
    lean::wait_until_led(&node.system.bootstrap(), &topic, SHAPE.partitions)?;
    Ok(topic)
}

fn load<'a>(bootstrap: &'a str, topic: &'a str, bytes: f64) -> Load<'a> {
    Load {
        target: bootstrap.into(),
        topic,
        shape: SHAPE,
        requests: SHAPE.requests(bytes),
    }
}

/// Produces, and waits until no record is on the node's disk.
fn offload(bootstrap: &str, data: &Path, topic: &str, bytes: f64) -> Result<()> {
    lean::produce(load(bootstrap, topic, bytes))?;
    let local = |index| log_bytes(&data.join(format!("{topic}-{index}")));
    wait(
        "the records leave the disk",
        Duration::from_secs(300),
        || Ok((0..SHAPE.partitions).map(local).sum::<Result<u64>>()? == 0),
    )
}

fn turn((node, report): (&mut Node, &mut Report), bytes: f64) -> Result<()> {
    let (topic, bootstrap, data, name) = (
        create(node)?,
        node.system.bootstrap(),
        node.data(),
        node.contender.name,
    );
    let (usage, ()) = node.measure(|| offload(&bootstrap, &data, &topic, bytes))?;
    report.note_cpu(
        (WRITE, "CPU-s per GB"),
        name,
        (usage.user * 1e9 / bytes, usage.system * 1e9 / bytes),
    );
    if name == PLAIN {
        return Ok(());
    }
    let replay = || lean::fetch(load(&bootstrap, &topic, bytes), bytes as u64);
    let (usage, outcome) = node.measure(replay)?;
    report.note_rate(
        ("replay by ten consumers", "MB/s"),
        name,
        outcome.megabytes_per_second(),
    );
    report.note_cpu(
        ("replay by ten consumers", "CPU-s per GB"),
        name,
        (usage.user * 1e9 / bytes, usage.system * 1e9 / bytes),
    );
    for (what, replays) in [
        ("produce, calm", false),
        ("produce beside that replay", true),
    ] {
        let outcome = with_singles(node, &[], PACED_BYTES, |load| {
            std::thread::scope(|scope| {
                let producers = scope.spawn(|| lean::produce_paced(load, PER_SECOND));
                while replays && !producers.is_finished() {
                    replay()?;
                }
                producers.join().ok().context("a generator panicked")?
            })
        })?;
        note_latencies((node, report), what, outcome)?;
    }
    node.delete_topics(0)
}

/// The time from the start of a restore until its node is ready.
fn restore(dir: &Path) -> Result<Duration> {
    let (url, new) = (
        format!("file://{}/new/bucket", dir.display()),
        dir.join("new/data"),
    );
    // A restored node takes its bucket over, so it gets a copy.
    std::fs::create_dir(dir.join("new"))?;
    must(
        Command::new("cp")
            .args(["-al", "old/bucket", "new"])
            .current_dir(dir),
    )?;
    let began = Instant::now();
    must(
        Command::new(binary()?)
            .args(["storage", "restore", "--quiet", &url, "--data-dir"])
            .arg(&new)
            .stdout(Stdio::null()),
    )?;
    let mut server = Command::new(binary()?);
    server
        .args([
            "server",
            "--listen=127.0.0.1:0",
            "--http=off",
            "--bucket",
            &url,
            "--data-dir",
        ])
        .arg(&new);
    server.envs(["REGISTRY", "CONNECT", "PSQL"].map(|it| (format!("MAINSTEM_{it}"), "off")));
    let mut node = Process(server.stderr(Stdio::piped()).spawn()?);
    let mut lines = BufReader::new(node.0.stderr.take().context("it is piped")?)
        .lines()
        .map_while(Result::ok);
    lines
        .find(|it| it.starts_with("ready in"))
        .context("the restored node didn't start")?;
    let took = began.elapsed();
    drop(node);
    std::fs::remove_dir_all(dir.join("new"))?;
    Ok(took)
}

/// Each reader replays a part of its own, so that no two share a download.
fn crowd((node, report): (&Node, &mut Report), topic: &str, bytes: f64) -> Result<()> {
    let (bootstrap, process, partitions) = (
        node.system.bootstrap(),
        node.system.process(),
        SHAPE.partitions as usize,
    );
    let share = (bytes as usize / SHAPE.value_bytes / COLD_READERS) as i64;
    // The scope waits for its threads, so each reader must give up by itself.
    let deadline = Instant::now() + CROWD_MAX;
    let read = &|reader: usize| {
        let (mut connection, mut offset) = (
            lean::Connection::open(&bootstrap)?,
            (reader / partitions) as i64 * share,
        );
        let end = offset + share;
        while offset < end {
            ensure!(
                Instant::now() < deadline,
                "reader {reader} has reached only offset {offset} of {end}"
            );
            let response = connection.ask(&wire::fetch(
                topic,
                (reader % partitions) as i32,
                offset,
                1 << 20,
            ))?;
            offset = wire::fetched(&response)?.next_offset.unwrap_or(offset);
        }
        anyhow::Ok(())
    };
    let (began, before) = (Instant::now(), process::anonymous_mib(process)?);
    let mut peak = before;
    std::thread::scope(|scope| {
        let readers = Vec::from_iter((0..COLD_READERS).map(|it| scope.spawn(move || read(it))));
        wait("the readers", CROWD_MAX, || {
            peak = peak.max(process::anonymous_mib(process)?);
            Ok(readers.iter().all(|it| it.is_finished()))
        })?;
        readers
            .into_iter()
            .try_for_each(|it| it.join().ok().context("a reader panicked")?)
    })?;
    for (unit, value) in [
        ("MB/s", bytes / 1e6 / began.elapsed().as_secs_f64()),
        ("MiB of heap before", before),
        ("MiB of heap at most", peak),
    ] {
        report.note(("200 cold readers", unit), node.contender.name, value);
    }
    Ok(())
}
