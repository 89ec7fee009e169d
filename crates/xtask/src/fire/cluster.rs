//! The nodes and their disks: how each fault strikes and is repaired, and whether the cluster is whole.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use super::bucket;
use super::client::{Client, tail};
use super::disk::Disk;
use super::fuse::Condition;
use super::login::Login;
use super::rng::SeededRng;
use super::sandbox::{DIR, SHARED, tool};
use super::schedule::{Action, CRAWL, FOUNDERS, Fault, Host, Moment};
use super::{Options, network};
use crate::interop::running::{Process, wait};

/// The time for anything that must happen once no fault is left. It isn't a measure of speed.
pub const MAX_WAIT: Duration = Duration::from_secs(120);
/// With these, segments roll, expire and are scrubbed during a round, and a node is cheap. None changes the reaction to a fault.
const PROPERTIES: [&str; 6] = [
    "log.cleaner.backoff.ms=1000",
    "log.retention.check.interval.ms=1000",
    "log.scrub.interval.ms=15000",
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
    /// The hosts that must have a node once all faults are repaired.
    members: BTreeSet<Host>,
    /// The hosts that still have the build of `--upgrade-from`.
    outdated: BTreeSet<Host>,
    /// `mainstem cluster remove`, while it runs.
    removal: Option<Client>,
    delay: Client,
    _store: Option<Client>,
    pub login: Login,
    pub rng: SeededRng,
}

impl<'a> Cluster<'a> {
    pub fn start(program: PathBuf, options: &'a Options) -> Result<Self> {
        let (hosts, members) = (options.hosts(), BTreeSet::from_iter(1..=options.nodes));
        let disks = hosts.iter().map(|it| Ok((*it, Disk::new(*it)?)));
        let outdated = options.upgrade_from.as_ref().map(|_| members.clone());
        let mut cluster = Self {
            program,
            options,
            disks: disks.collect::<Result<_>>()?,
            nodes: BTreeMap::new(),
            members,
            outdated: outdated.unwrap_or_default(),
            removal: None,
            delay: network::build(&hosts)?,
            _store: options
                .bucket
                .then(|| bucket::start(options.seed))
                .transpose()?,
            login: Login::default(),
            rng: SeededRng(options.seed),
        };
        if options.secure {
            let key = Command::new(&cluster.program)
                .args(["cluster", "key"])
                .output()?;
            File::options()
                .write(true)
                .create_new(true)
                .mode(0o600)
                .open(key_file())?
                .write_all(&key.stdout)?;
        }
        cluster
            .hosts()
            .into_iter()
            .try_for_each(|it| cluster.boot(it))?;
        if options.secure {
            wait("the first node is ready", MAX_WAIT, || {
                cluster.must_run()?;
                Ok(cluster.times_logged("Log in as admin") > 0)
            })?;
            cluster.login = Login::of_admin(&cluster.data_dir(FOUNDERS[0]))?;
        }
        let addresses = list(&cluster.hosts(), network::for_clients);
        let properties = format!("bootstrap.servers={addresses}\n") + &cluster.login.properties();
        std::fs::write(format!("{DIR}/client.properties"), properties)?;
        Ok(cluster)
    }

    pub fn hosts(&self) -> Vec<Host> {
        self.members.iter().copied().collect()
    }

    /// A host that a fault on this one spares.
    pub fn witness(&self, victim: Host) -> Host {
        let other = self.members.iter().find(|it| **it != victim);
        *other.expect("a cluster has three nodes")
    }

    pub fn data_dir(&self, host: Host) -> String {
        format!("{}/data", self.disks[&host].dir)
    }

    /// Starts a command of `mainstem`.
    pub fn client(&self, line: &str) -> Result<Client> {
        Client::start(self.command(line, &self.options.hosts()), line)
    }

    /// Returns the JSON of a command that begins at one host.
    pub fn ask(&self, host: Host, line: &str) -> Result<String> {
        let line = format!("{line} --json --timeout 5s");
        Client::start(self.command(&line, &[host]), "view")?.finish()
    }

    /// Runs statements, and begins at one host.
    pub fn sql(&self, host: Host, statements: &str) -> Result<String> {
        let mut command = self.command("sql", &[host]);
        command.args(["-e", statements]);
        Client::start(command, "sql")?.finish()
    }

    fn command(&self, line: &str, hosts: &[Host]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(line.split_whitespace()).env("TMPDIR", SHARED);
        command.args(["--bootstrap", &list(hosts, network::for_clients)]);
        self.login.apply(&mut command);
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
                // `trial::drill` does these, or the rest of them.
                Action::Delay
                | Action::Flap
                | Action::FlipAll(_)
                | Action::Flip(Moment::Running) => {}
                Action::Flip(Moment::Stopped) => self.stop(host)?,
                Action::Flip(Moment::Killed) | Action::Narrow | Action::Absence => {
                    self.kill(host)?;
                }
                Action::Reset => network::reset(host)?,
                Action::Pause | Action::PauseController => self.signal(host, "STOP")?,
                Action::Stop | Action::Upgrade => self.signal(host, "TERM")?,
                Action::Kill | Action::Wipe => self.kill(host)?,
                Action::Power => {
                    let mut node = self.take(host)?;
                    node.0.kill()?;
                    self.disks[&host].lose_power(&mut self.rng);
                }
                Action::Slow(flush) => self.disks[&host].set(Condition::Slow(flush)),
                Action::Hang => self.disks[&host].set(Condition::Hanging),
                Action::Fill => self.disks[&host].fill()?,
                Action::Reserve => self.disks[&host].fill_to_reserve()?,
                Action::FullStart => {
                    self.kill(host)?;
                    self.disks[&host].fill()?;
                    self.boot(host)?;
                }
                Action::Replace => {
                    self.stop(host)?;
                    self.disks[&host].wipe()?;
                    self.boot(host)?;
                }
                Action::Unclean(peer) => {
                    self.stop(peer)?;
                    self.kill(host)?;
                    self.disks[&host].wipe()?;
                    self.boot(peer)?;
                    self.boot(host)?;
                }
                Action::CrawlController(peer) => {
                    self.stop(peer)?;
                    // A write of the quorum then takes longer than a session, but the disk doesn't count as hanging.
                    self.disks[&host].set(Condition::Slow(CRAWL / 2));
                    self.boot(peer)?;
                }
                Action::Clock(hours) => set_clock(host, hours)?,
                Action::Join => {
                    self.members.insert(host);
                    self.boot(host)?;
                }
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
                Action::Kill | Action::Join | Action::Delay | Action::Reset | Action::Narrow => {}
                Action::Flap
                | Action::Replace
                | Action::Unclean(_)
                | Action::Absence
                | Action::Flip(_) => {}
                Action::FlipAll(late) => self.boot(late)?,
                Action::Pause | Action::PauseController => self.signal(host, "CONT")?,
                Action::Stop => self.await_exit(host)?,
                Action::Upgrade => {
                    self.await_exit(host)?;
                    self.outdated.remove(&host);
                }
                Action::Power => self.disks[&host].reboot()?,
                Action::Slow(_) | Action::Hang | Action::CrawlController(_) => {
                    self.disks[&host].set(Condition::Healthy);
                }
                Action::Fill | Action::Reserve | Action::FullStart => {
                    self.disks[&host].make_room()?;
                }
                Action::Clock(_) => set_clock(host, 0)?,
                Action::Wipe => self.disks[&host].wipe()?,
                Action::Leave => {
                    self.removal.take().context("a removal runs")?.finish()?;
                    self.await_exit(host)?;
                    self.disks[&host].wipe()?;
                    self.members.remove(&host);
                    continue;
                }
            }
            if !self.nodes.contains_key(&host) {
                self.boot(host)?;
            }
        }
        Ok(())
    }

    /// Takes the room that a node has freed since a fault has filled its disk.
    pub fn keep_full(&self, fault: &Fault) -> Result<()> {
        match fault.action {
            Action::Fill | Action::FullStart => self.disks[&fault.hosts[0]].fill(),
            _ => Ok(()),
        }
    }

    pub fn must_run(&mut self) -> Result<()> {
        ensure!(
            !self.delay.has_ended()?,
            "the delay has ended: {:?}",
            self.delay.finish()
        );
        for host in Vec::from_iter(self.nodes.keys().copied()) {
            let node = self.take(host)?;
            self.nodes.insert(host, node);
        }
        Ok(())
    }

    /// Waits until every node reports that all nodes run, the quorum is complete, and all replicas are in sync.
    pub fn await_health(&mut self) -> Result<()> {
        for host in Vec::from_iter(self.nodes.keys().copied()) {
            let mut last = String::new();
            wait("the cluster is whole", MAX_WAIT, || {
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
        let panics = self.options.hosts().into_iter().filter_map(|host| {
            let log = std::fs::read_to_string(log_file(host)).ok()?;
            let lines: Vec<_> = log[log.find("panicked")?..].lines().take(2).collect();
            Some(format!("host {host} {}", lines.join(" ")))
        });
        panics.collect()
    }

    /// Counts a text in the logs of all hosts, since the start of the run.
    pub fn times_logged(&self, text: &str) -> usize {
        let hosts = self.disks.keys();
        let logs = hosts.filter_map(|it| std::fs::read_to_string(log_file(*it)).ok());
        logs.map(|log| log.matches(text).count()).sum()
    }

    pub fn boot(&mut self, host: Host) -> Result<()> {
        self.launch(host, &[])
    }

    /// Lets a fault move the node's wall clock. Other nodes don't get libfaketime, because it slows every look at a clock.
    pub fn restart_with_own_clock(&mut self, host: Host, hours: i8) -> Result<()> {
        let library = crate::interop::libfaketime()?;
        self.stop(host)?;
        set_clock(host, hours)?;
        let variables = [
            &format!("LD_PRELOAD={library}"),
            &format!("FAKETIME_TIMESTAMP_FILE={}", clock_file(host)),
            "FAKETIME_CACHE_DURATION=1",
            "FAKETIME_DONT_FAKE_MONOTONIC=1",
            "NO_FAKE_STAT=1",
        ];
        self.launch(host, &variables)
    }

    fn launch(&mut self, host: Host, variables: &[&str]) -> Result<()> {
        let old = self
            .options
            .upgrade_from
            .as_ref()
            .filter(|_| self.outdated.contains(&host));
        let mut server = network::on(host, Path::new("env"));
        server.args(variables).arg(old.unwrap_or(&self.program));
        server.args(["server", "--data-dir", &self.data_dir(host)]);
        if self.options.secure {
            server.args(["--secure", "--cluster-key", &key_file()]);
            // The probe logs in with PLAIN.
            server.args(["-o", "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512"]);
        } else {
            server.arg("--insecure");
        }
        // With this, a consumer can choose the replica that it reads.
        server.args(["-o", &format!("broker.rack=host{host}")]);
        server.args(["--http", &network::for_http(host).to_string()]);
        server.args(["--cluster", &list(&FOUNDERS, network::for_nodes)]);
        server.args(["--cluster-listen", &network::for_nodes(host).to_string()]);
        server.args(["--listen", &network::for_clients(host).to_string()]);
        // A build with only the log has no options for these.
        server.envs([("MAINSTEM_REGISTRY", "off"), ("MAINSTEM_CONNECT", "off")]);
        if self.options.secure {
            server.env("MAINSTEM_REGISTRY", network::for_registry(host).to_string());
        }
        if self.options.demo_rate > 0 {
            server.args(["--files", SHARED]);
        }
        if self.options.bucket {
            server.args(bucket::options().split(' '));
        }
        server.args(PROPERTIES.iter().flat_map(|it| ["-o", it]));
        for (key, value) in &self.options.properties {
            server.args(["-o", &format!("{key}={value}")]);
        }
        let mut log = File::options()
            .create(true)
            .append(true)
            .open(log_file(host))?;
        writeln!(log, "--- start")?;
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

    pub fn kill(&mut self, host: Host) -> Result<()> {
        self.take(host).map(drop)
    }

    fn stop(&mut self, host: Host) -> Result<()> {
        self.signal(host, "TERM")?;
        self.await_exit(host)
    }

    pub fn signal(&self, host: Host, name: &str) -> Result<()> {
        tool(&format!("kill -{name} {}", self.nodes[&host].0.id()))
    }

    fn await_exit(&mut self, host: Host) -> Result<()> {
        let mut node = self.nodes.remove(&host).context("the host has a node")?;
        let what = format!("host {host} has stopped");
        wait(&what, MAX_WAIT, || Ok(node.0.try_wait()?.is_some()))?;
        let status = node.0.wait()?;
        ensure!(status.success(), "{what} with {status}");
        Ok(())
    }

    fn view(&self, host: Host) -> Result<Value> {
        Ok(serde_json::from_str(&self.ask(host, "cluster")?)?)
    }

    pub fn controller(&self) -> Result<Host> {
        let view = self.view(self.hosts()[0])?;
        let mut nodes = items(&view["nodes"]).iter();
        let node = nodes.find(|it| it["id"] == view["quorum"]["leader"]);
        let is_there = |host: &Host| {
            node.is_some_and(|it| it["address"] == network::for_clients(*host).to_string())
        };
        let host = self.hosts().into_iter().find(is_there);
        host.with_context(|| format!("no controller is in {view}"))
    }

    /// Asks another node, because this one may be sick.
    pub fn id(&self, host: Host) -> Result<i64> {
        let view = self.view(self.witness(host))?;
        let address = network::for_clients(host).to_string();
        let node = items(&view["nodes"])
            .iter()
            .find(|it| it["address"] == address);
        let id = node.and_then(|it| it["id"].as_i64());
        id.with_context(|| format!("host {host} isn't in {view}"))
    }
}

/// Renames the file, so that libfaketime never reads half of it.
fn set_clock(host: Host, hours: i8) -> Result<()> {
    let new = format!("{DIR}/clock");
    std::fs::write(&new, format!("{hours:+}h\n"))?;
    Ok(std::fs::rename(new, clock_file(host))?)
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

pub fn items(array: &Value) -> &[Value] {
    array.as_array().map_or(&[], Vec::as_slice)
}

fn list(hosts: &[Host], address: fn(Host) -> SocketAddr) -> String {
    let addresses = hosts.iter().map(|it| address(*it).to_string());
    addresses.collect::<Vec<_>>().join(",")
}

fn key_file() -> String {
    format!("{DIR}/cluster.key")
}

fn clock_file(host: Host) -> String {
    format!("{DIR}/clock-{host}")
}

fn log_file(host: Host) -> String {
    format!("{DIR}/host-{host}.log")
}
