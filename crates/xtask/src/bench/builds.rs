//! `cargo xtask bench builds`: the CPU time of the `release` build beside that of `dist`, for the log, commands, views and connectors.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::Result;

use super::node::{Contender, Node};
use super::process::{self, CpuTime};
use super::report::Report;
use super::sql::{queries::QUERIES, topics};
use super::{Beside, Run};
use crate::interop::running::{Process, wait};
use crate::interop::{Mainstem, Profile, TempDir, Which, binary, free_port, must};

/// Records of each load, except those of the log.
const RECORDS: i64 = 1_000_000;
const WORKER_START_MAX: Duration = Duration::from_secs(60);

/// Queries that run once.
const QUESTIONS: [(&str, &str); 2] = [
    (
        "query: group",
        "SELECT customer, sum(amount) FROM all_orders GROUP BY customer",
    ),
    (
        "query: sort",
        "SELECT * FROM all_orders ORDER BY amount, customer, order_id",
    ),
];

/// The options of sinks. `{out}` stands for a new path.
const SINKS: [(&str, &str); 3] = [
    ("connector: file", "connector.class=file-sink file={out}"),
    (
        "connector: SQLite",
        "connector.class=jdbc-sink connection.url=jdbc:sqlite:{out} auto.create=true",
    ),
    (
        "connector: Iceberg",
        "connector.class=iceberg-sink iceberg.catalog.warehouse={out} iceberg.tables=bench.orders \
         iceberg.tables.auto-create-enabled=true iceberg.control.commit.interval-ms=1000",
    ),
];

/// Options of `cargo xtask bench builds`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// Rounds that count.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Run one small round, to try things out. Its figures mean nothing.
    #[arg(long)]
    quick: bool,
    /// Measure this file instead of building `release`.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    release: Option<PathBuf>,
    /// Measure this file instead of building `dist`.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    dist: Option<PathBuf>,
}

pub(super) fn run(options: &Options) -> Result<Run> {
    let built =
        |given: &Option<PathBuf>, profile| given.clone().map_or_else(|| binary(profile), Ok);
    let (release, dist) = (
        built(&options.release, Profile::Release)?,
        built(&options.dist, Profile::Dist)?,
    );
    let beside = Beside {
        load: None,
        rounds: options.rounds,
        quick: options.quick,
        share_memory: false,
        only: Vec::new(),
        built: Some(dist.clone()),
        binaries: Vec::new(),
        lean: true,
        extra_rounds: super::EXTRA_ROUNDS,
    };
    // The last one is the reference, so the table says how many times better `dist` is.
    let mut run = Run::start(
        &beside,
        &[contender("dist", dist), contender("release", release)],
    )?;
    run.lean_loads()?;

    let records = run.bytes(RECORDS as f64) as i64;
    let input = TempDir::new("bench-input")?;
    write_input(input.path(), records)?;
    run.by_turns(0, "produce: JSON", |on| commands(on, input.path()))?;
    for node in &run.nodes {
        topics::fill(&command_line(node)?, records)?;
    }
    run.by_turns(0, QUESTIONS[0].0, sql)?;
    run.by_turns(0, SINKS[0].0, sinks)?;
    Ok(run)
}

fn contender(name: &'static str, binary: PathBuf) -> Contender {
    Contender {
        name,
        which: Which::Mainstem,
        // It is needed until the process ends.
        binary: Some(Box::leak(binary.into_boxed_path())),
        properties: &[],
        durable: None,
    }
}

fn command_line(node: &Node) -> Result<Mainstem> {
    Ok(Mainstem {
        binary: node
            .contender
            .binary
            .map_or_else(super::node::binary, Ok)?
            .to_owned(),
        bootstrap: node.system.bootstrap(),
    })
}

/// Writes the same orders into the files `json` and `csv`.
fn write_input(dir: &Path, records: i64) -> Result<()> {
    let (mut json, mut csv) = (String::new(), String::from("id,customer,amount\n"));
    for id in 0..records {
        let (customer, amount) = (id % 1000, id % 100);
        json += &format!("{{\"id\":{id},\"customer\":\"c{customer}\",\"amount\":{amount}.5}}\n");
        csv += &format!("{id},c{customer},{amount}.5\n");
    }
    std::fs::write(dir.join("json"), json)?;
    Ok(std::fs::write(dir.join("csv"), csv)?)
}

/// Notes how far a clock advances during some work.
fn measure(
    (node, report): (&Node, &mut Report),
    what: &str,
    clock: impl Fn() -> Result<CpuTime>,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let before = clock()?;
    work()?;
    let after = clock()?;
    let used = (after.user - before.user, after.system - before.system);
    report.note_cpu((what, "CPU-s"), node.contender.name, used);
    Ok(())
}

/// Measures the commands themselves, without the node.
fn commands((node, report): (&mut Node, &mut Report), input: &Path) -> Result<()> {
    let mainstem = command_line(node)?;
    let (json, csv) = (node.create_topic(4, &[])?, node.create_topic(4, &[])?);
    let produce = |topic, format| ["produce", topic, "--format", format, "--key", "id"];
    let consume = [
        "consume",
        &json,
        "--from-beginning",
        "--until-end",
        "--json",
    ];
    for (what, arguments, file) in [
        ("produce: JSON", &produce(&json, "json")[..], "json"),
        ("produce: CSV", &produce(&csv, "csv"), "csv"),
        ("consume", &consume[..4], "json"),
        ("consume --json", &consume, "json"),
    ] {
        let mut command = mainstem.command(arguments);
        command
            .stdin(File::open(input.join(file))?)
            .stdout(Stdio::null());
        measure((node, report), what, process::commands_cpu_time, || {
            must(&mut command)
        })?;
    }
    Ok(())
}

/// Queries run in the command, and views in the node.
fn sql((node, report): (&mut Node, &mut Report)) -> Result<()> {
    let mainstem = command_line(node)?;
    let run = |statement: &str| mainstem.run(&["sql", "--wait", "-e", statement]).map(drop);
    for (what, query) in QUESTIONS {
        measure((node, report), what, process::commands_cpu_time, || {
            run(query)
        })?;
    }
    for query in &QUERIES {
        let (what, create) = (
            format!("view: {}", query.name),
            format!("CREATE MATERIALIZED VIEW result AS {}", query.sql),
        );
        let clock = || process::cpu_time(node.system.process());
        measure((node, report), &what, clock, || run(&create))?;
        run("DROP MATERIALIZED VIEW result")?;
        mainstem.run(&["topic", "delete", "result", "--yes"])?;
    }
    Ok(())
}

/// Measures a worker that copies the orders into each sink.
fn sinks((node, report): (&mut Node, &mut Report)) -> Result<()> {
    let (mainstem, dir, port) = (
        command_line(node)?,
        TempDir::new("bench-sinks")?,
        free_port()?,
    );
    let address = format!("127.0.0.1:{port}");
    let mut worker = mainstem.command(&["worker", "--name", "bench", "--connect", &address]);
    worker.arg("--files").arg(dir.path());
    let worker = Process(worker.stderr(Stdio::null()).spawn()?);
    let api = (mainstem.binary.as_path(), address.as_str());
    wait("the worker responds", WORKER_START_MAX, || {
        Ok(connector(api, &["list"]).output()?.status.success())
    })?;
    for (at, (what, options)) in SINKS.into_iter().enumerate() {
        // A name of its own has no stored offsets.
        let name = format!("sink-{port}-{at}");
        let options = options.replace("{out}", &dir.path().join(&name).to_string_lossy());
        measure(
            (node, report),
            what,
            || process::cpu_time(worker.0.id()),
            || copy_orders(api, &name, &options),
        )?;
        must(&mut connector(api, &["delete", &name, "--yes"]))?;
    }
    Ok(())
}

/// The binary, and the address of Connect's API.
type Api<'a> = (&'a Path, &'a str);

fn connector((binary, address): Api<'_>, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary);
    command.args([
        "connector",
        "--connect-url",
        &format!("http://{address}"),
        "--quiet",
    ]);
    command.args(arguments).stdout(Stdio::null());
    command
}

/// Creates a sink, and waits until it has all orders.
pub(super) fn copy_orders(api: Api<'_>, name: &str, options: &str) -> Result<()> {
    let mut create = connector(api, &["create", name, "topics=orders"]);
    create.args([
        "value.converter.schemas.enable=false",
        "key.converter.schemas.enable=false",
    ]);
    must(create.args(options.split_whitespace()))?;
    // Under Callgrind, the copy outlasts the default timeout.
    must(connector(api, &["status", name, "--wait"]).args(["--timeout", "5m"]))
}
