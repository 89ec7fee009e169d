//! Starts, kills and stops the two systems under test, as lone nodes or as clusters.

mod build;
mod commands;
mod settings;
mod temp_dir;

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use super::deadline::Deadline;
use super::lost_markers;
use super::ports::free_port;
pub use build::{Profile, binary, use_built};
pub use commands::LOG;
use commands::{PROPERTIES, cluster_id, format, spawn, write_properties};
use settings::free_ports;
pub use settings::{Settings, Which};
pub use temp_dir::TempDir;

/// Time limit for a system to accept connections.
const START: Duration = Duration::from_secs(60);
/// Time limit for a system to stop.
const STOP: Duration = Duration::from_secs(120);

/// A running system with its data in `dir/data`.
#[derive(Debug)]
pub struct System {
    which: Which,
    dir: PathBuf,
    settings: Settings,
    port: u16,
    child: Child,
}

impl System {
    /// Starts a system with a new directory and waits until it accepts connections.
    pub fn start(which: Which, dir: PathBuf, settings: Settings) -> Result<Self> {
        let port = free_port()?;
        if which == Which::Kafka || settings.exchangeable {
            write_properties(&dir, port, &settings)?;
        }
        if which == Which::Kafka {
            format(&dir, &settings, &cluster_id()?)?;
        }
        Self::launch(which, dir, settings, port)
    }

    /// Starts several nodes as one cluster, and waits until they accept connections. Node N, counted from 1, has the directory `node-N`.
    /// On Apache Kafka, each partition has a replica on all nodes and needs all but one. With three nodes, that is Mainstem's default.
    pub fn start_cluster(
        which: Which,
        dir: &Path,
        count: usize,
        settings: &Settings,
    ) -> Result<Vec<Self>> {
        let cluster = (which == Which::Kafka).then(cluster_id).transpose()?;
        let (ports, mut nodes) = (free_ports(count)?, Vec::new());
        for (index, own) in ports.iter().enumerate() {
            let dir = dir.join(format!("node-{}", index + 1));
            std::fs::create_dir_all(&dir)?;
            let settings = settings.for_member(which, &ports, index);
            if let Some(cluster) = &cluster {
                write_properties(&dir, own.clients, &settings)?;
                format(&dir, &settings, cluster)?;
            }
            nodes.push(Self {
                which,
                child: spawn(which, &dir, &settings, own.clients)?,
                dir,
                settings,
                port: own.clients,
            });
        }
        nodes.iter_mut().try_for_each(Self::wait_until_it_listens)?;
        Ok(nodes)
    }

    /// Starts nodes that were killed or stopped. All start before the first is awaited, because a member needs a majority.
    pub fn start_again(nodes: &mut [&mut Self]) -> Result<()> {
        for node in nodes.iter_mut() {
            node.child = spawn(node.which, &node.dir, &node.settings, node.port)?;
        }
        for node in nodes {
            node.wait_until_it_listens()?;
            lost_markers::look_in(&node.log()?);
        }
        Ok(())
    }

    /// Kills nodes with SIGKILL, all before the first is awaited. Fails if one has already exited by itself.
    pub fn kill_together(nodes: &mut [&mut Self]) -> Result<()> {
        nodes.iter_mut().try_for_each(|node| node.must_run())?;
        nodes.iter_mut().try_for_each(|node| node.child.kill())?;
        nodes.iter_mut().try_for_each(|node| node.kill())
    }

    /// Starts Apache Kafka on a new directory that `mainstem storage format` formatted.
    pub fn start_on_formatted(dir: PathBuf, settings: Settings) -> Result<Self> {
        let port = free_port()?;
        write_properties(&dir, port, &settings)?;
        let mut format = Command::new(settings.binary()?);
        format.args(["storage", "format", "--quiet", "--config"]);
        format.arg(dir.join(PROPERTIES)).stdout(Stdio::null());
        super::programs::must(&mut format)?;
        Self::launch(Which::Kafka, dir, settings, port)
    }

    fn launch(which: Which, dir: PathBuf, settings: Settings, port: u16) -> Result<Self> {
        let child = spawn(which, &dir, &settings, port)?;
        let mut system = Self {
            which,
            dir,
            settings,
            port,
            child,
        };
        system.wait_until_it_listens()?;
        Ok(system)
    }

    /// The address for clients.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The address of one of [`Settings::listeners`].
    pub fn address_of(&self, listener: &str) -> Result<String> {
        let mut listeners = self.settings.listeners.iter();
        let (_, port) = listeners
            .find(|(name, _)| *name == listener)
            .context("no such listener")?;
        Ok(format!("127.0.0.1:{port}"))
    }

    /// The system's output so far.
    pub fn log(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.dir.join(LOG))?)
    }

    /// The address of Mainstem's HTTP port.
    pub fn http(&self) -> Result<String> {
        let log = self.log()?;
        let (before, _) = log
            .rsplit_once("/metrics")
            .context("the node prints where its metrics are")?;
        let (_, address) = before
            .rsplit_once("http://")
            .context("the address of the metrics is a URL")?;
        Ok(address.to_owned())
    }

    pub fn process(&self) -> u32 {
        self.child.id()
    }

    /// The directory with the system's data.
    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Fails, with the system's output, if it has exited.
    pub fn must_run(&mut self) -> Result<()> {
        if let Some(status) = self.child.try_wait()? {
            let log = self.log().unwrap_or_default();
            bail!("{:?} exited with {status}:\n{log}", self.which);
        }
        Ok(())
    }

    fn wait_until_it_listens(&mut self) -> Result<()> {
        let deadline = Instant::now() + START;
        while TcpStream::connect(("127.0.0.1", self.port)).is_err() {
            self.must_run()?;
            if Instant::now() > deadline {
                bail!(
                    "{:?} doesn't accept connections after {} s",
                    self.which,
                    START.as_secs()
                );
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        Ok(())
    }

    /// Kills the system with SIGKILL.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        Ok(())
    }

    /// Kills the system with SIGKILL and starts it again on the same directory.
    pub fn restart(&mut self) -> Result<()> {
        self.kill()?;
        Self::start_again(&mut [self])
    }

    /// Stops the system cleanly, and starts it again with other properties in addition to the default ones.
    pub fn restart_with(&mut self, properties: Vec<(String, String)>) -> Result<()> {
        self.terminate()?;
        self.settings.properties = properties;
        if self.which == Which::Kafka || self.settings.exchangeable {
            write_properties(&self.dir, self.port, &self.settings)?;
        }
        self.child = spawn(self.which, &self.dir, &self.settings, self.port)?;
        self.wait_until_it_listens()
    }

    /// Makes the next start use another build of Mainstem.
    pub fn use_binary(&mut self, binary: PathBuf) {
        self.settings.binary = Some(binary);
    }

    pub fn which(&self) -> Which {
        self.which
    }

    /// Stops the system cleanly.
    pub fn stop(mut self) -> Result<()> {
        self.terminate()
    }

    /// Starts the other system on the same directory. This one must have stopped.
    pub fn exchange(&mut self) -> Result<()> {
        self.which = match self.which {
            Which::Mainstem => Which::Kafka,
            Which::Kafka => Which::Mainstem,
        };
        self.child = spawn(self.which, &self.dir, &self.settings, self.port)?;
        self.wait_until_it_listens()
    }

    /// Stops the system cleanly.
    pub fn terminate(&mut self) -> Result<()> {
        let deadline = Deadline::of(&self.child, STOP);
        let terminated = Command::new("kill")
            .args(["-TERM", &self.child.id().to_string()])
            .status()?;
        let status = self
            .child
            .wait()
            .context("waiting for the system to stop")?;
        if deadline.passed() {
            bail!("{:?} didn't stop within {} s", self.which, STOP.as_secs());
        }
        // Java exits with status 143 after SIGTERM.
        let clean = status.success() || status.code() == Some(143);
        if !terminated.success() || !clean {
            let log = std::fs::read_to_string(self.dir.join(LOG)).unwrap_or_default();
            bail!("{:?} didn't stop cleanly: {status}\n{log}", self.which);
        }
        Ok(())
    }
}

impl Drop for System {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
