//! A node or a cluster under measurement: its topics, and the resources it uses.

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, ensure};

use super::process;
use crate::interop::{Profile, Settings, System, Which, must, target_dir};

/// Topics that a node keeps after their round. Later rounds delete the oldest, so every figure includes the cost of deletion.
const TOPICS_KEPT: usize = 2;

/// A system to start, with its settings.
#[derive(Debug, Clone, Copy)]
pub struct Contender {
    pub name: &'static str,
    pub which: Which,
    /// Another build of Mainstem. `None` for that of this source code.
    pub binary: Option<&'static Path>,
    pub properties: &'static [(&'static str, &'static str)],
    /// Topic settings that make appends durable before they are acknowledged. `None` if this contender never does that.
    pub durable: Option<&'static [&'static str]>,
}

/// A running contender.
#[derive(Debug)]
pub struct Node {
    pub contender: Contender,
    pub system: System,
    /// The other nodes, if the contender is a cluster.
    peers: Vec<System>,
    dir: PathBuf,
    topics: VecDeque<String>,
    topics_created: usize,
    counts_syncs: bool,
}

/// Resources used by a piece of work.
#[derive(Debug, Clone, Copy)]
pub struct Usage {
    pub user: f64,
    pub system: f64,
    /// CPU seconds of all kernel threads until all data is on disk.
    pub kernel_threads: f64,
    /// Number of partition syncs; `None` for Apache Kafka, which doesn't count them.
    pub syncs: Option<f64>,
}

static BUILT: OnceLock<PathBuf> = OnceLock::new();

/// Measures a finished build instead of building one.
pub fn use_binary(path: &Path) {
    BUILT.get_or_init(|| path.to_owned());
}

/// Builds Mainstem as it is shipped, but without SQL: the node doesn't need it, and it takes much longer to build than everything else.
pub fn binary() -> Result<&'static Path> {
    if let Some(built) = BUILT.get() {
        return Ok(built);
    }
    let mut build = crate::cargo();
    build
        .args(["build", "--quiet", "--profile", "dist"])
        .args(["--package", "mainstem", "--no-default-features"])
        .current_dir(crate::root());
    must(&mut build)?;
    Ok(BUILT.get_or_init(|| target_dir().join("dist/mainstem")))
}

/// Owned copies of properties.
pub fn owned(properties: &[(&str, &str)]) -> Vec<(String, String)> {
    let properties = properties.iter();
    let properties = properties.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    properties.collect()
}

fn settings_of(contender: Contender) -> Result<Settings> {
    let mut settings = Settings::of(Profile::Dist);
    settings.heap = &["-Xms1g", "-Xmx1g", "-XX:+UseG1GC"];
    settings.properties = owned(contender.properties);
    settings.binary = Some(contender.binary.map_or_else(binary, Ok)?.to_owned());
    Ok(settings)
}

impl Node {
    /// Starts the contender with a new directory.
    pub fn start(contender: Contender, dir: PathBuf) -> Result<Self> {
        Self::start_with(contender, dir, |_| {})
    }

    /// The same, with settings that the contender doesn't have.
    pub fn start_with(
        contender: Contender,
        dir: PathBuf,
        adjust: impl FnOnce(&mut Settings),
    ) -> Result<Self> {
        std::fs::create_dir_all(&dir)?;
        let mut settings = settings_of(contender)?;
        adjust(&mut settings);
        Ok(Self {
            contender,
            // With more listeners, the node has logins, and `/metrics` demands one.
            counts_syncs: contender.which == Which::Mainstem && settings.listeners.is_empty(),
            system: System::start(contender.which, dir.clone(), settings)?,
            peers: Vec::new(),
            dir,
            topics: VecDeque::new(),
            topics_created: 0,
        })
    }

    /// Starts the contender as a cluster, with its default features.
    pub fn start_cluster(contender: Contender, dir: PathBuf, count: usize) -> Result<Self> {
        let mut settings = settings_of(contender)?;
        settings.features = &[];
        let mut peers = System::start_cluster(contender.which, &dir, count, &settings)?;
        Ok(Self {
            contender,
            counts_syncs: false,
            system: peers.remove(0),
            peers,
            dir,
            topics: VecDeque::new(),
            topics_created: 0,
        })
    }

    /// All nodes, in the order of their ids.
    pub fn members(&self) -> impl Iterator<Item = &System> {
        std::iter::once(&self.system).chain(&self.peers)
    }

    /// The node with this id.
    pub fn member(&mut self, id: i32) -> Result<&mut System> {
        let all = std::iter::once(&mut self.system).chain(&mut self.peers);
        let found = (1..).zip(all).find(|(other, _)| *other == id);
        Ok(found.with_context(|| format!("there is no node {id}"))?.1)
    }

    /// CPU time of all nodes so far.
    fn cpu_time(&self) -> Result<process::CpuTime> {
        let (mut user, mut system) = (0.0, 0.0);
        for member in self.members() {
            let time = process::cpu_time(member.process())?;
            user += time.user;
            system += time.system;
        }
        Ok(process::CpuTime { user, system })
    }

    fn topic_command(&self, arguments: &[&str]) -> Result<()> {
        let mut command = Command::new(binary()?);
        command
            .args(["--bootstrap", &self.system.bootstrap(), "topic"])
            .args(arguments);
        let output = command.output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{command:?} failed: {said}");
        Ok(())
    }

    /// Creates a topic and returns its name.
    pub fn create_topic(&mut self, partitions: i32, configs: &[&str]) -> Result<String> {
        self.topics_created += 1;
        let topic = format!("bench-{}", self.topics_created);
        let partitions = partitions.to_string();
        let mut arguments = vec!["create", &topic, "--partitions", &partitions];
        for config in configs {
            arguments.extend(["--set", config]);
        }
        self.topic_command(&arguments)?;
        self.topics.push_back(topic.clone());
        Ok(topic)
    }

    /// The directory with the node's data.
    pub fn data(&self) -> PathBuf {
        self.system.data()
    }

    /// No later round deletes the topics that exist now.
    pub fn keep_topics(&mut self) {
        self.topics.clear();
    }

    /// Deletes all but the `kept` newest topics.
    pub fn delete_topics(&mut self, kept: usize) -> Result<()> {
        while self.topics.len() > kept {
            if let Some(oldest) = self.topics.pop_front() {
                self.topic_command(&["delete", &oldest, "--yes"])?;
            }
        }
        Ok(())
    }

    /// The kernel writes pages back later. Wait for it, or the next contender would pay for it.
    pub fn wait_for_disk(&self) -> Result<()> {
        must(Command::new("sync").arg("--file-system").arg(&self.dir))
    }

    /// Runs `work` and returns the resources it used.
    pub fn measure<R>(&mut self, work: impl FnOnce() -> Result<R>) -> Result<(Usage, R)> {
        let syncs = self.syncs()?;
        let threads = process::kernel_threads()?;
        let cpu = self.cpu_time()?;
        self.delete_topics(TOPICS_KEPT)?;
        let result = work()?;
        let cpu_after = self.cpu_time()?;
        self.wait_for_disk()?;
        let threads_after = process::kernel_threads()?;
        let grown = threads_after.iter().map(|(thread, after)| {
            let before = threads.get(thread).copied().unwrap_or(0.0);
            (after - before).max(0.0)
        });
        let usage = Usage {
            user: cpu_after.user - cpu.user,
            system: cpu_after.system - cpu.system,
            kernel_threads: grown.sum(),
            syncs: self
                .syncs()?
                .zip(syncs)
                .map(|(after, before)| after - before),
        };
        Ok((usage, result))
    }

    /// Partition syncs since the start, from `/metrics`.
    fn syncs(&self) -> Result<Option<f64>> {
        if !self.counts_syncs {
            return Ok(None);
        }
        let mut stream = TcpStream::connect(self.system.http()?)?;
        stream.write_all(b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
        let mut page = String::new();
        stream.read_to_string(&mut page)?;
        let count = page
            .lines()
            .find_map(|line| line.strip_prefix("mainstem_sync_seconds_count "))
            .context("the metrics have a count of syncs")?;
        Ok(Some(count.trim().parse()?))
    }
}
