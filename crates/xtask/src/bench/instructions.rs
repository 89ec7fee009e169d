//! `cargo xtask bench instructions`: counts what a node executes on its hot paths, and compares that with `instructions.toml`.
//!
//! Callgrind does the counting, but timers add to a slow run, so it needs a quiet machine. It sees neither the kernel nor cache misses.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::lean::{self, Connection, Shape, Target};
use super::loads::{LARGE, SINGLE};
use super::node::{self, Node};
use super::sql::{queries::QUERIES, topics};
use super::{CONTENDERS, builds, security, wire};
use crate::interop::running::{Process, wait};
use crate::interop::{Mainstem, Profile, TempDir, binary, free_port, libfaketime, must};

const EXPECTED: &str = "crates/xtask/src/bench/instructions.toml";
/// Timing decides how many batches share a sync, and how many records a step. A count that is this much lower fails too, so the file stays true.
const TOLERANCE: f64 = 1.2;
const START_MAX: Duration = Duration::from_secs(300);
const WORKER: &str = "counted";
/// A view limits the time of a step, and small steps cost more. A clock at a tenth of the speed keeps Callgrind's slowness from reaching that
/// limit. The clock also paces the heartbeats, which must stay within the session of the worker.
const WORKER_CLOCK: &str = "+0 x0.1";
const ORDERS: i64 = 100_000;
const HANDSHAKES: u64 = 200;
/// From 8 KiB on, timing decides whether the journal pauses, and so what a batch costs. A batch of over 64 KiB always bypasses it.
const SMALL: Shape = Shape {
    records: 6,
    ..LARGE
};
const LOADS: [(&str, Shape, f64); 3] = [
    ("a batch of 128 KiB", LARGE, 1e8),
    ("a batch of 6 KiB", SMALL, 4e7),
    ("a batch of one record", SINGLE, 2e7),
];

/// Options of `cargo xtask bench instructions`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Measure this file instead of building `release`.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
    /// Store the counts as the expected ones.
    #[arg(long)]
    update: bool,
}

type Counts = BTreeMap<String, u64>;

pub(super) fn run(options: &Options) -> Result<()> {
    ensure!(
        cfg!(target_arch = "x86_64"),
        "the expected counts are those of x86-64"
    );
    let built = options
        .built
        .clone()
        .map_or_else(|| binary(Profile::Release), Ok)?;
    let (counts, path) = (count_all(built)?, crate::root().join(EXPECTED));
    if options.update {
        let lines = counts
            .iter()
            .map(|(what, count)| format!("\"{what}\" = {count}\n"));
        let head = "# Instructions of the release build. Written by `cargo xtask bench instructions --update`.\n";
        std::fs::write(&path, head.to_owned() + &String::from_iter(lines))?;
    }
    let expected: Counts = toml::from_str(&std::fs::read_to_string(path)?)?;
    let mut changed = Vec::new();
    println!("| what | instructions | times the expected |\n|---|--:|--:|");
    for (what, count) in &counts {
        let ratio = *count as f64 / expected.get(what).copied().unwrap_or(0) as f64;
        println!("| {what} | {count} | {ratio:.2} |");
        changed.extend((!(1.0 / TOLERANCE..=TOLERANCE).contains(&ratio)).then_some(what));
    }
    ensure!(
        changed.is_empty(),
        "these counts have changed: {changed:?}; if that is intended, add --update"
    );
    Ok(())
}

fn count_all(binary: PathBuf) -> Result<Counts> {
    node::use_binary(&binary);
    let (dir, connect) = (
        TempDir::new("bench-instructions")?,
        format!("127.0.0.1:{}", free_port()?),
    );
    let wrapper = write_wrapper(dir.path(), &binary)?;
    let mut node = Node::start_with(CONTENDERS[0], dir.path().join("node"), |settings| {
        settings.binary = Some(wrapper);
        let files = dir.path().join("files").display().to_string();
        settings.options.extend([
            "--no-sql-jobs".to_owned(),
            "--connect".to_owned(),
            connect.clone(),
            "--files".to_owned(),
            files,
        ]);
    })?;
    wait_until_ready(&node)?;
    let mut counter = Counter {
        process: node.system.process(),
        dir: dir.path(),
        counts: Counts::new(),
    };
    count_log(&mut node, &mut counter)?;
    let mainstem = Mainstem {
        binary,
        bootstrap: node.system.bootstrap(),
    };
    topics::fill(&mainstem, ORDERS)?;
    let views = count_views(&mainstem)?;
    counter.count("file sink: an order".to_owned(), || {
        let options = format!(
            "connector.class=file-sink file={}/files/out",
            dir.path().display()
        );
        builds::copy_orders((&mainstem.binary, &connect), "sink", &options)?;
        Ok(ORDERS.unsigned_abs())
    })?;
    node.system.stop()?;
    let tls = count_handshakes(&mainstem.binary)?;
    Ok(counter.counts.into_iter().chain(views).chain(tls).collect())
}

/// The port opens before the node is ready.
fn wait_until_ready(node: &Node) -> Result<()> {
    wait("the node is ready", START_MAX, || {
        Ok(node.system.log()?.contains("\nready in "))
    })
}

/// The cost of a handshake shows which implementation of the elliptic curves the build of aws-lc has selected.
fn count_handshakes(binary: &Path) -> Result<Counts> {
    let dir = TempDir::new("bench-instructions-tls")?;
    let keystore = dir.path().join("node.pem");
    let tls = security::certificate(&keystore)?;
    let (wrapper, port) = (write_wrapper(dir.path(), binary)?, free_port()?);
    let node = Node::start_with(CONTENDERS[0], dir.path().join("node"), |settings| {
        settings.binary = Some(wrapper);
        settings.options.push("--no-sql-jobs".to_owned());
        settings.listeners = vec![("SSL", port)];
        settings.properties.extend(node::owned(&[
            ("ssl.keystore.type", "PEM"),
            ("ssl.keystore.location", &keystore.to_string_lossy()),
        ]));
    })?;
    wait_until_ready(&node)?;
    let target = Target {
        address: &node.system.address_of("SSL")?,
        tls: Some(&tls),
        login: None,
    };
    let connect = || {
        for _ in 0..HANDSHAKES {
            Connection::open(target)?.ask(&wire::api_versions())?;
        }
        Ok(HANDSHAKES)
    };
    // The first run seeds the random number generators.
    connect()?;
    let mut counter = Counter {
        process: node.system.process(),
        dir: dir.path(),
        counts: Counts::new(),
    };
    counter.count("TLS: a handshake".to_owned(), connect)?;
    node.system.stop()?;
    Ok(counter.counts)
}

/// Views run in a worker, because Callgrind doesn't follow a node into its child processes.
fn count_views(mainstem: &Mainstem) -> Result<Counts> {
    let dir = TempDir::new("bench-instructions-worker")?;
    let mut worker = Command::new(write_wrapper(dir.path(), &mainstem.binary)?);
    worker.args(["worker", "--bootstrap", &mainstem.bootstrap]);
    worker.args(["--name", WORKER]);
    worker.env("LD_PRELOAD", libfaketime()?);
    worker.env("FAKETIME", WORKER_CLOCK);
    let worker = Process(worker.current_dir(dir.path()).spawn()?);
    // The worker's start and its first view must not count.
    let first = "CREATE MATERIALIZED VIEW started AS SELECT count(*) AS n FROM orders";
    wait("the counted worker runs a view", START_MAX, || {
        mainstem.run(&["sql", "--wait", "--timeout", "2m", "-e", first])?;
        drop_view(mainstem, "started")
    })?;
    let mut counter = Counter {
        process: worker.0.id(),
        dir: dir.path(),
        counts: Counts::new(),
    };
    for (at, query) in QUERIES.iter().enumerate() {
        let create = format!("CREATE MATERIALIZED VIEW result{at} AS {}", query.sql);
        counter.count(format!("{}: an order", query.name), || {
            mainstem.run(&["sql", "--wait", "-e", &create])?;
            Ok(ORDERS.unsigned_abs())
        })?;
        ensure!(
            drop_view(mainstem, &format!("result{at}"))?,
            "the counted worker didn't run the view; count on a quiet machine"
        );
    }
    Ok(counter.counts)
}

/// Returns true if the view was running on the counted worker. While that is slow to join, `mainstem sql` runs views itself.
fn drop_view(mainstem: &Mainstem, name: &str) -> Result<bool> {
    let jobs = mainstem.run(&["sql", "-e", "SHOW JOBS"])?;
    mainstem.run(&["sql", "-e", &format!("DROP MATERIALIZED VIEW {name}")])?;
    let has = |field| jobs.split_whitespace().any(|it| it == field);
    Ok(has(WORKER) && has("running"))
}

fn count_log(node: &mut Node, counter: &mut Counter<'_>) -> Result<()> {
    for (what, shape, bytes) in LOADS {
        let (topic, bootstrap) = (node.create_topic(1, &[])?, node.system.bootstrap());
        // With one batch in flight, the syncs don't depend on timing.
        let shape = Shape {
            partitions: 1,
            connections: 1,
            in_flight: 1,
            batches: 1,
            ..shape
        };
        let load = lean::Load {
            target: (&bootstrap).into(),
            topic: &topic,
            shape,
            requests: shape.requests(bytes),
        };
        lean::wait_until_led(&bootstrap, &topic, 1)?;
        // The first run starts the journal.
        let bytes = lean::produce(load)?.bytes;
        counter.count(format!("produce: {what}"), || {
            Ok(lean::produce(load)?.latencies.len() as u64)
        })?;
        if shape.records == SMALL.records {
            // The first run fills the page cache.
            lean::fetch(load, bytes)?;
            counter.count("fetch: 1 MiB".to_owned(), || {
                (0..10)
                    .map(|_| Ok(lean::fetch(load, bytes)?.latencies.len() as u64))
                    .sum()
            })?;
        }
    }
    Ok(())
}

fn write_wrapper(dir: &Path, binary: &Path) -> Result<PathBuf> {
    std::fs::create_dir(dir.join("files"))?;
    std::os::unix::fs::symlink(std::path::absolute(binary)?, dir.join("mainstem"))?;
    let script = r#"#!/bin/sh
here=$(dirname "$0")
exec valgrind --quiet --tool=callgrind --fair-sched=yes --callgrind-out-file="$here/counts" "$here/mainstem" "$@"
"#;
    let path = dir.join("counted");
    std::fs::write(&path, script)?;
    std::fs::set_permissions(&path, Permissions::from_mode(0o755))?;
    Ok(path)
}

struct Counter<'a> {
    process: u32,
    dir: &'a Path,
    counts: Counts,
}

impl Counter<'_> {
    /// `work` returns how often it has done `what`.
    fn count(&mut self, what: String, work: impl FnOnce() -> Result<u64>) -> Result<()> {
        eprintln!("{what}");
        self.tell("zero")?;
        let times = work()?;
        self.tell("dump")?;
        let dump =
            std::fs::read_to_string(self.dir.join(format!("counts.{}", self.counts.len() + 1)))?;
        let total = dump.lines().find_map(|line| line.strip_prefix("totals: "));
        let total: u64 = total.context("Callgrind wrote no total")?.trim().parse()?;
        self.counts.insert(what, total / times);
        Ok(())
    }

    fn tell(&self, order: &str) -> Result<()> {
        must(
            Command::new("vgdb")
                .args([&format!("--pid={}", self.process), order])
                .stderr(Stdio::null()),
        )
    }
}
