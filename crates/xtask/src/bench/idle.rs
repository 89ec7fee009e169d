//! `cargo xtask bench idle`: what a node costs that nobody uses, with all products and with those switched off that have a switch.
//!
//! The nodes rest at the same time. Counts repeat on a busy machine; the time to ready and the CPU time don't.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::process::{self, Activity};
use super::report::Report;
use crate::interop::{Profile, TempDir, binary};

/// Starts of each node that count.
const STARTS: usize = 9;
/// A new monitor takes more snapshots. After this time, it is close to its usual pace.
const SETTLE: Duration = Duration::from_secs(45);
const REST: Duration = Duration::from_secs(30);
/// Each way to run a build, with the address of its HTTP servers.
const WAYS: [(&str, &str); 2] = [("all products", "127.0.0.1:0"), ("switched off", "off")];

/// Options of `cargo xtask bench idle`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Rest for a few seconds only, to try things out. Its figures mean nothing.
    #[arg(long)]
    quick: bool,
    /// Measure this build of Mainstem instead of building one.
    #[arg(long, value_name = "PATH", value_parser = super::optimised::binary)]
    built: Option<PathBuf>,
    /// Compare with another build of Mainstem, too; may be repeated.
    #[arg(long = "binary", value_name = "NAME=PATH", value_parser = super::other_build)]
    binaries: Vec<(String, PathBuf)>,
}

pub fn run(options: &Options) -> Result<()> {
    let built = options.built.clone();
    let ours = (
        "mainstem".to_owned(),
        built.map_or_else(|| binary(Profile::Dist), Ok)?,
    );
    let builds = std::iter::once(&ours).chain(&options.binaries);
    let setups: Vec<Setup> = builds.flat_map(Setup::all).collect();
    let (starts, settle, rest) = match options.quick {
        true => (1, SETTLE / 15, REST / 15),
        false => (STARTS, SETTLE, REST),
    };
    let (dir, mut report) = (TempDir::new("bench-idle")?, Report::new(starts));
    // The first start formats the directory and reads the binary from disk. The report drops it.
    for _ in 0..=starts {
        for setup in &setups {
            let ms = setup.start(dir.path(), &[])?.took.as_secs_f64() * 1000.0;
            report.note(("time to ready", "ms"), setup.name, ms);
        }
    }
    let start_all = |dir: &Path, variables| -> Result<Vec<Node>> {
        setups
            .iter()
            .map(|setup| setup.start(dir, variables))
            .collect()
    };
    let nodes = start_all(dir.path(), &[])?;
    // The allocator takes memory in pages of 2 MiB, which hides how much of it is in use.
    let twins = start_all(&dir.path().join("twins"), &[("MIMALLOC_ALLOW_THP", "0")])?;
    eprintln!("resting for {} s", (settle + rest).as_secs());
    std::thread::sleep(settle);
    note_work(&nodes, rest, &mut report)?;
    for (node, twin) in nodes.iter().zip(&twins) {
        node.note_holdings(twin, &mut report)?;
    }
    let names: Vec<_> = setups.iter().map(|setup| setup.name).collect();
    println!("{}", report.medians(&names));
    Ok(())
}

/// Notes what the nodes do by themselves during `rest`.
fn note_work(nodes: &[Node], rest: Duration, report: &mut Report) -> Result<()> {
    // Reading the metrics wakes a node, so it happens outside of the time that counts.
    let requests = || {
        nodes
            .iter()
            .map(Node::own_requests)
            .collect::<Result<Vec<_>>>()
    };
    let activities = || {
        nodes
            .iter()
            .map(|node| Activity::of(node.child.id()))
            .collect::<Result<Vec<_>>>()
    };
    let (requests_before, before) = (requests()?, activities()?);
    std::thread::sleep(rest);
    let (after, requests_after) = (activities()?, requests()?);
    for (at, node) in nodes.iter().enumerate() {
        let mut note = |what, count: f64| {
            report.note((what, "per second"), node.name, count / rest.as_secs_f64());
        };
        let work = after[at].since(&before[at]);
        note("CPU-µs", work.cpu_ns as f64 / 1000.0);
        note("wake-ups", work.wake_ups as f64);
        if let Some((before, after)) = requests_before[at].zip(requests_after[at]) {
            note("Kafka requests to itself", after - before);
        }
    }
    Ok(())
}

/// A build, and one of the [`WAYS`] to run it.
struct Setup<'a> {
    name: &'static str,
    binary: &'a Path,
    http: &'static str,
}

impl<'a> Setup<'a> {
    fn all((build, binary): &'a (String, PathBuf)) -> [Self; 2] {
        WAYS.map(|(way, http)| Self {
            name: format!("{build}, {way}").leak(),
            binary,
            http,
        })
    }

    /// Returns once the node has said that it is ready. Its port opens earlier, before the products start.
    fn start(&self, dir: &Path, variables: &[(&str, &str)]) -> Result<Node> {
        let mut command = Command::new(self.binary);
        command
            .args(["server", "--listen", "127.0.0.1:0", "--http", self.http])
            .arg("--data-dir")
            .arg(dir.join(self.name))
            // A build without products doesn't have their options.
            .envs([
                ("MAINSTEM_REGISTRY", self.http),
                ("MAINSTEM_CONNECT", self.http),
                ("MAINSTEM_PSQL", self.http),
            ])
            .envs(variables.iter().copied())
            .stdin(Stdio::null())
            .stderr(Stdio::piped());
        let began = Instant::now();
        let mut child = command
            .spawn()
            .with_context(|| format!("starting {}", self.binary.display()))?;
        let mut node = Node {
            name: self.name,
            log: BufReader::new(child.stderr.take().context("stderr is a pipe")?),
            child,
            banner: String::new(),
            took: Duration::ZERO,
        };
        while !node.banner.contains("\nready in ") {
            let read = node.log.read_line(&mut node.banner)?;
            ensure!(read > 0, "{} didn't start:\n{}", self.name, node.banner);
        }
        node.took = began.elapsed();
        Ok(node)
    }
}

/// A running node. It is killed on drop.
struct Node {
    name: &'static str,
    child: Child,
    log: BufReader<ChildStderr>,
    banner: String,
    took: Duration,
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Node {
    /// Requests of the monitor so far. `None` without `/metrics`.
    fn own_requests(&self) -> Result<Option<f64>> {
        let mut words = self.banner.split_whitespace();
        let Some(address) =
            words.find_map(|word| word.strip_prefix("http://")?.strip_suffix("/metrics"))
        else {
            return Ok(None);
        };
        let (mut stream, mut page) = (TcpStream::connect(address)?, String::new());
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        stream.read_to_string(&mut page)?;
        let count = page
            .lines()
            .find_map(|line| line.strip_prefix("mainstem_observer_requests_total "));
        Ok(Some(
            count
                .context("the metrics count the monitor's requests")?
                .parse()?,
        ))
    }

    /// Notes memory, threads and sockets. `twin` is the same node without huge pages.
    fn note_holdings(&self, twin: &Self, report: &mut Report) -> Result<()> {
        let (id, twin) = (self.child.id(), twin.child.id());
        let rows = [
            (("mapped from files", "MiB"), process::mapped_mib(id)?),
            (("anonymous", "MiB"), process::anonymous_mib(id)?),
            (
                ("anonymous without huge pages", "MiB"),
                process::anonymous_mib(twin)?,
            ),
            (("threads", "count"), Activity::of(id)?.threads() as f64),
            (("sockets", "count"), process::sockets(id)? as f64),
        ];
        for (row, value) in rows {
            report.note(row, self.name, value);
        }
        Ok(())
    }
}
