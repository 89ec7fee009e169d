//! Starts, kills and stops the two systems under test, as lone nodes or as clusters.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use clap::ValueEnum;

use super::deadline::Deadline;
use super::lost_markers;
use super::ports::free_port;
use super::programs::{class_path, target_dir, telling_class_path};

/// The file with a system's output, in its directory.
pub const LOG: &str = "log";
/// The properties file of Apache Kafka, in its directory.
const PROPERTIES: &str = "server.properties";
/// Time limit for a system to accept connections.
const START: Duration = Duration::from_secs(60);
/// Time limit for a system to stop.
const STOP: Duration = Duration::from_secs(120);

/// A system under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Which {
    Mainstem,
    /// Apache Kafka.
    Kafka,
}

/// A build of the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// Unoptimised.
    Debug,
    /// The build of the tests, with assertions.
    Checked,
    /// What `cargo install` gives.
    Release,
    /// What the packages have.
    Dist,
}

#[derive(Debug, Clone)]
pub struct Settings {
    /// Build profile of Mainstem.
    pub profile: Profile,
    /// A finished build of Mainstem, instead of one with `profile`.
    pub binary: Option<PathBuf>,
    /// Heap options for Java.
    pub heap: &'static [&'static str],
    /// Properties in addition to the default ones.
    pub properties: Vec<(String, String)>,
    /// Listeners besides PLAINTEXT, each with its port. A listener has the name of its protocol.
    pub listeners: Vec<(&'static str, u16)>,
    /// Both systems read the same properties file, so that one can replace the other. Apache Kafka also writes a log.
    pub exchangeable: bool,
    /// The quorum's voters are in the metadata log, not in the properties.
    pub logged_voters: bool,
    /// Feature levels that Apache Kafka doesn't use by default, as `NAME=LEVEL`.
    pub features: &'static [&'static str],
    /// More options for `mainstem server`.
    pub options: Vec<String>,
}

impl Settings {
    /// Settings for comparing the systems.
    pub fn of(profile: Profile) -> Self {
        Self {
            profile,
            binary: None,
            heap: &["-Xms256m", "-Xmx512m"],
            properties: Vec::new(),
            listeners: Vec::new(),
            exchangeable: false,
            logged_voters: false,
            // Otherwise Apache Kafka stores a value for min.insync.replicas as if a user had set it.
            features: &["eligible.leader.replicas.version=0"],
            options: Vec::new(),
        }
    }

    /// These settings for one node of a cluster.
    fn for_member(&self, which: Which, all: &[Ports], index: usize) -> Self {
        let mut settings = self.clone();
        let addresses = all.iter().map(|one| format!("127.0.0.1:{}", one.cluster));
        let addresses: Vec<String> = addresses.collect();
        let own = &addresses[index];
        if which == Which::Mainstem {
            let options = ["--cluster", &addresses.join(","), "--cluster-listen", own];
            settings.options.extend(options.map(str::to_owned));
            return settings;
        }
        let voters = (1..).zip(&addresses).map(|(id, at)| format!("{id}@{at}"));
        let voters: Vec<String> = voters.collect();
        let listeners = self.client_listeners(all[index].clients);
        let (every, most) = (all.len().to_string(), (all.len() - 1).to_string());
        // Of two lines for the same property, the last one counts.
        let properties = [
            ("node.id", (index + 1).to_string()),
            ("controller.quorum.voters", voters.join(",")),
            ("listeners", format!("{listeners},CONTROLLER://{own}")),
            ("default.replication.factor", every.clone()),
            ("min.insync.replicas", most.clone()),
            ("offsets.topic.replication.factor", every.clone()),
            ("transaction.state.log.replication.factor", every),
            ("transaction.state.log.min.isr", most),
        ];
        let properties = properties.map(|(key, value)| (key.to_owned(), value));
        settings.properties.extend(properties);
        settings
    }

    /// The value of `listeners`, without the controller's.
    fn client_listeners(&self, port: u16) -> String {
        let all = [("PLAINTEXT", port)]
            .into_iter()
            .chain(self.listeners.clone());
        let all = all.map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
        all.collect::<Vec<_>>().join(",")
    }

    pub(super) fn binary(&self) -> Result<PathBuf> {
        match &self.binary {
            Some(binary) => Ok(binary.clone()),
            None => binary(self.profile),
        }
    }
}

/// A directory that is deleted on drop.
#[derive(Debug)]
pub struct TempDir(PathBuf);

impl TempDir {
    pub fn new(what: &str) -> Result<Self> {
        let name = format!("mainstem-{what}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = std::fs::remove_dir_all(&path);
        std::fs::create_dir_all(&path)?;
        Ok(Self(path))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// A running system with its data in `dir/data`.
#[derive(Debug)]
pub struct System {
    which: Which,
    dir: PathBuf,
    settings: Settings,
    port: u16,
    child: Child,
}

/// The ports of one node of a cluster. They stay the same over restarts.
#[derive(Debug, Clone, Copy)]
struct Ports {
    clients: u16,
    cluster: u16,
}

fn free_ports(nodes: usize) -> Result<Vec<Ports>> {
    let ports = (0..nodes).map(|_| {
        let (clients, cluster) = (free_port()?, free_port()?);
        Ok(Ports { clients, cluster })
    });
    ports.collect()
}

/// The Mainstem binary. Builds it only once, so that restarts don't wait for a build.
pub fn binary(profile: Profile) -> Result<PathBuf> {
    static BUILT: [OnceLock<PathBuf>; 4] = [const { OnceLock::new() }; 4];
    let built = &BUILT[profile as usize];
    if let Some(binary) = built.get() {
        return Ok(binary.clone());
    }
    let binary = build(profile)?;
    Ok(built.get_or_init(|| binary).clone())
}

fn build(profile: Profile) -> Result<PathBuf> {
    let (options, folder): (&[&str], _) = match profile {
        Profile::Debug => (&[], target_dir().join("debug")),
        Profile::Checked => (&crate::CHECKED, crate::checked_dir()),
        Profile::Release => (&["--release"], target_dir().join("release")),
        Profile::Dist => (&["--profile", "dist"], target_dir().join("dist")),
    };
    let mut build = crate::cargo();
    build
        .args(["build", "--quiet", "--bin", "mainstem"])
        .args(options)
        .current_dir(crate::root());
    super::programs::must(&mut build)?;
    Ok(folder.join("mainstem"))
}

fn spawn(which: Which, dir: &Path, settings: &Settings, port: u16) -> Result<Child> {
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(dir.join(LOG))?;
    let mut command = match which {
        Which::Mainstem if settings.exchangeable => {
            let mut command = Command::new(settings.binary()?);
            command.arg("server").arg("--config");
            command.arg(dir.join(PROPERTIES));
            command
        }
        Which::Mainstem => {
            let mut command = Command::new(settings.binary()?);
            command
                .arg("server")
                .arg("--data-dir")
                .arg(dir.join("data"));
            command.args(["--listen", &format!("127.0.0.1:{port}")]);
            if !settings.listeners.is_empty() {
                command.args([
                    "-o",
                    &format!("listeners={}", settings.client_listeners(port)),
                ]);
            }
            for (key, value) in &settings.properties {
                command.arg("-o").arg(format!("{key}={value}"));
            }
            command.args(&settings.options);
            command
        }
        Which::Kafka => {
            let mut command = Command::new("java");
            command.args(settings.heap);
            if !settings.exchangeable {
                command.args(lost_markers::LOGGING);
            }
            command.args(["-cp", &telling_class_path()?, "kafka.Kafka"]);
            command.arg(dir.join(PROPERTIES));
            command
        }
    };
    // These are variables, so that `Settings::options` can override them.
    let child = command
        .env("MAINSTEM_HTTP", "127.0.0.1:0")
        .envs([("MAINSTEM_REGISTRY", "off"), ("MAINSTEM_CONNECT", "off")])
        .env("MAINSTEM_PSQL", "off")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()?;
    Ok(child)
}

/// Writes the properties file of Apache Kafka.
fn write_properties(dir: &Path, port: u16, settings: &Settings) -> Result<()> {
    let controller = free_port()?;
    let voters = match settings.logged_voters {
        true => format!("controller.quorum.bootstrap.servers=127.0.0.1:{controller}"),
        false => format!("controller.quorum.voters=1@127.0.0.1:{controller}"),
    };
    let listeners = settings.client_listeners(port);
    let mut properties = format!(
        "process.roles=broker,controller\nnode.id=1\n{voters}\n\
         listeners={listeners},CONTROLLER://127.0.0.1:{controller}\n\
         advertised.listeners={listeners}\ncontroller.listener.names=CONTROLLER\n\
         log.dirs={}\noffsets.topic.replication.factor=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n",
        dir.join("data").display()
    );
    for (key, value) in &settings.properties {
        properties.push_str(&format!("{key}={value}\n"));
    }
    Ok(std::fs::write(dir.join(PROPERTIES), properties)?)
}

/// Apache Kafka's tool for directories.
fn storage_tool() -> Result<Command> {
    let mut tool = Command::new("java");
    tool.args(["-cp", &class_path()?, "kafka.tools.StorageTool"]);
    Ok(tool)
}

/// An id for a new cluster.
fn cluster_id() -> Result<String> {
    let id = storage_tool()?.arg("random-uuid").output()?;
    Ok(String::from_utf8(id.stdout)?.trim().to_owned())
}

/// Formats the directory, which Apache Kafka requires.
fn format(dir: &Path, settings: &Settings, cluster: &str) -> Result<()> {
    let mut format = storage_tool()?;
    format
        .args(["format", "-t", cluster, "-c"])
        .arg(dir.join(PROPERTIES))
        .stdout(Stdio::null());
    if settings.logged_voters {
        format.arg("--standalone");
    }
    for feature in settings.features {
        format.args(["--feature", feature]);
    }
    super::programs::must(&mut format)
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
