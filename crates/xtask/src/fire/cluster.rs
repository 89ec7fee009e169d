//! The nodes and their disks: how each fault strikes and is repaired, and whether the cluster is whole.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::client::{Client, tail};
use super::dice::Dice;
use super::disk::Disk;
use super::fuse::Condition;
use super::sandbox::{DIR, tool};
use super::schedule::{Action, FOUNDERS, Fault, HOSTS, Host};
use super::{Options, network};
use crate::interop::running::{Process, wait};

/// The time for anything that must happen once no fault is left. It isn't a measure of speed.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// The line before each start in a host's log.
const START: &str = "--- start";
/// With these, followers leave the ISR during a fault, segments roll during a round, and a node is cheap.
const PROPERTIES: [&str; 4] = [
    "replica.lag.time.max.ms=5000",
    "log.segment.bytes=1048576",
    "offsets.topic.num.partitions=4",
    "transaction.state.log.num.partitions=4",
];

#[derive(Debug)]
pub struct Cluster<'a> {
    program: PathBuf,
    options: &'a Options,
    disks: BTreeMap<Host, Disk>,
    nodes: BTreeMap<Host, Process>,
    /// `mainstem cluster remove`, while it runs.
    removal: Option<Client>,
    dice: Dice,
}

impl<'a> Cluster<'a> {
    pub fn start(program: PathBuf, options: &'a Options) -> Result<Self> {
        network::build()?;
        let disks = HOSTS.into_iter().map(|it| Ok((it, Disk::new(it)?)));
        let mut cluster = Self {
            program,
            options,
            disks: disks.collect::<Result<_>>()?,
            nodes: BTreeMap::new(),
            removal: None,
            dice: Dice(options.seed),
        };
        FOUNDERS.into_iter().try_for_each(|it| cluster.boot(it))?;
        Ok(cluster)
    }

    /// Starts a command of `mainstem`.
    pub fn client(&self, line: &str) -> Result<Client> {
        Client::start(self.command(line, &HOSTS), line)
    }

    fn command(&self, line: &str, hosts: &[Host]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(line.split_whitespace()).env("TMPDIR", DIR);
        command.args(["--bootstrap", &list(hosts, network::for_clients)]);
        command
    }

    pub fn strike(&mut self, fault: &Fault) -> Result<()> {
        if fault.action == Action::Power {
            // All drives stop first and at once. Otherwise they would finish the flushes that are in flight.
            for host in &fault.hosts {
                self.disks[host].set(Condition::Hanging);
            }
        }
        network::cut(fault)?;
        for &host in &fault.hosts {
            match fault.action {
                Action::Isolate | Action::Cut(_) | Action::OneWay(_) | Action::Firewall => {}
                Action::Pause => self.signal(host, "STOP")?,
                Action::Stop => self.signal(host, "TERM")?,
                Action::Kill | Action::Wipe => drop(self.take(host)?),
                Action::Power => {
                    let mut node = self.take(host)?;
                    node.0.kill()?;
                    self.disks[&host].lose_power(&mut self.dice);
                }
                Action::Slow(flush) => self.disks[&host].set(Condition::Slow(flush)),
                Action::Hang => self.disks[&host].set(Condition::Hanging),
                Action::Fill => self.disks[&host].fill()?,
                Action::Join => self.boot(host)?,
                Action::Leave => {
                    let line = format!("cluster remove {} --yes", self.id(host)?);
                    self.removal = Some(self.client(&line)?);
                }
            }
        }
        Ok(())
    }

    pub fn repair(&mut self, fault: &Fault) -> Result<()> {
        network::mend(fault)?;
        for &host in &fault.hosts {
            match fault.action {
                Action::Isolate | Action::Cut(_) | Action::OneWay(_) | Action::Firewall => {}
                Action::Kill | Action::Join => {}
                Action::Pause => self.signal(host, "CONT")?,
                Action::Stop => self.await_exit(host)?,
                Action::Power => self.disks[&host].reboot()?,
                Action::Slow(_) | Action::Hang => self.disks[&host].set(Condition::Healthy),
                Action::Fill => self.disks[&host].make_room()?,
                Action::Wipe => self.disks[&host].wipe()?,
                Action::Leave => {
                    self.removal.take().context("a removal runs")?.finish()?;
                    self.await_exit(host)?;
                    self.disks[&host].wipe()?;
                    continue;
                }
            }
            if !self.nodes.contains_key(&host) {
                self.boot(host)?;
            }
        }
        Ok(())
    }

    pub fn must_run(&mut self) -> Result<()> {
        for host in Vec::from_iter(self.nodes.keys().copied()) {
            match self.take(host) {
                Ok(node) => drop(self.nodes.insert(host, node)),
                // A node can't start on a full disk. Its supervisor would try again.
                Err(_) if found_disk_full(&std::fs::read_to_string(log_file(host))?) => {
                    self.boot(host)?;
                }
                Err(end) => return Err(end),
            }
        }
        Ok(())
    }

    /// Waits until every node reports that all nodes run, the quorum is complete, and all replicas are in sync.
    pub fn await_health(&mut self) -> Result<()> {
        for host in Vec::from_iter(self.nodes.keys().copied()) {
            let mut last = String::new();
            wait("the cluster is whole", PATIENCE, || {
                self.must_run()?;
                let view = self.view(host);
                last = view
                    .as_ref()
                    .map_or_else(ToString::to_string, Value::to_string);
                Ok(view.is_ok_and(|it| is_whole(&it, self.nodes.len())))
            })
            .with_context(|| format!("host {host} reports {last}"))?;
        }
        Ok(())
    }

    /// Kills the nodes, and returns the first panic in each log.
    pub fn finish(self) -> Vec<String> {
        // A node can't die while it waits for its drive.
        for disk in self.disks.values() {
            disk.set(Condition::Healthy);
        }
        let panics = HOSTS.into_iter().filter_map(|host| {
            let log = std::fs::read_to_string(log_file(host)).ok()?;
            let lines: Vec<_> = log[log.find("panicked")?..].lines().take(2).collect();
            Some(format!("host {host} {}", lines.join(" ")))
        });
        panics.collect()
    }

    fn boot(&mut self, host: Host) -> Result<()> {
        let mut server = network::on(host, &self.program);
        server.args(["server", "--insecure", "--http", "off"]);
        server.args(["--data-dir", &format!("{}/data", self.disks[&host].dir)]);
        server.args(["--cluster", &list(&FOUNDERS, network::for_nodes)]);
        server.args(["--cluster-listen", &network::for_nodes(host).to_string()]);
        server.args(["--listen", &network::for_clients(host).to_string()]);
        // A build with only the log has no options for these.
        server.envs([("MAINSTEM_REGISTRY", "off"), ("MAINSTEM_CONNECT", "off")]);
        if self.options.demo_rate > 0 {
            server.args(["--files", DIR]);
        }
        server.args(PROPERTIES.iter().flat_map(|it| ["-o", it]));
        for (key, value) in &self.options.properties {
            server.args(["-o", &format!("{key}={value}")]);
        }
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(log_file(host))?;
        writeln!(log, "{START}")?;
        server
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        self.nodes.insert(host, Process(server.spawn()?));
        Ok(())
    }

    /// Fails if the node has ended, so that no kill hides a crash.
    fn take(&mut self, host: Host) -> Result<Process> {
        let mut node = self.nodes.remove(&host).context("the host has a node")?;
        if let Some(status) = node.0.try_wait()? {
            let log = tail(&std::fs::read_to_string(log_file(host))?);
            bail!("the node on host {host} ended by itself, with {status}\n{log}");
        }
        Ok(node)
    }

    fn signal(&self, host: Host, name: &str) -> Result<()> {
        tool(&format!("kill -{name} {}", self.nodes[&host].0.id()))
    }

    fn await_exit(&mut self, host: Host) -> Result<()> {
        let mut node = self.nodes.remove(&host).context("the host has a node")?;
        let what = format!("host {host} has stopped");
        wait(&what, PATIENCE, || Ok(node.0.try_wait()?.is_some()))?;
        let status = node.0.wait()?;
        ensure!(status.success(), "{what} with {status}");
        Ok(())
    }

    fn view(&self, host: Host) -> Result<Value> {
        let line = "cluster --json --timeout 5s";
        let mut client = Client::start(self.command(line, &[host]), "view")?;
        Ok(serde_json::from_str(&client.finish()?)?)
    }

    fn id(&self, host: Host) -> Result<i64> {
        let (view, address) = (self.view(host)?, network::for_clients(host).to_string());
        let node = items(&view["nodes"])
            .iter()
            .find(|it| it["address"] == address);
        let id = node.and_then(|it| it["id"].as_i64());
        id.with_context(|| format!("host {host} isn't in {view}"))
    }
}

/// True if the last start in a log ended for lack of space, before the node was ready.
fn found_disk_full(log: &str) -> bool {
    let last = log.rsplit(START).next().unwrap_or_default();
    let error = last.lines().rfind(|it| it.starts_with("error: "));
    !last.contains("\nready in ") && error.is_some_and(|it| it.contains("No space left"))
}

fn is_whole(view: &Value, members: usize) -> bool {
    let nodes = items(&view["nodes"]);
    nodes.len() == members
        && nodes.iter().all(|it| it["state"] == "running")
        && view["quorum"]["leader"].is_number()
        && items(&view["quorum"]["voters"]).len() == FOUNDERS.len()
        && view["partitions"]["under_replicated"] == 0
        && view["partitions"]["offline"] == 0
}

fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn list(hosts: &[Host], address: fn(Host) -> SocketAddr) -> String {
    let addresses = hosts.iter().map(|it| address(*it).to_string());
    addresses.collect::<Vec<_>>().join(",")
}

fn log_file(host: Host) -> String {
    format!("{DIR}/host-{host}.log")
}
