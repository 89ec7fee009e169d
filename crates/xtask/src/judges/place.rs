//! Where a suite runs: the system under test, and a folder for logs.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::interop::{
    AUTHORIZER, Deadline, Profile, Settings, System, TempDir, Which, free_port, logins,
};

/// Settings that the suites of clients expect from a test cluster.
const PROPERTIES: &[(&str, &str)] = &[
    ("node.id", "0"),
    ("num.partitions", "4"),
    ("group.min.session.timeout.ms", "1000"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// A secured node has two more listeners, because some tests use either TLS or SASL.
const MORE_LISTENERS: &[(&str, &str)] = &[
    (
        "listener.security.protocol.map",
        "PLAINTEXT:SASL_SSL,SSL:SSL,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    ),
    (
        "listener.name.sasl.plain.sasl.jaas.config",
        r#"org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";"#,
    ),
    ("listener.name.sasl.scram-sha-256.sasl.jaas.config", SCRAM),
    ("listener.name.sasl.scram-sha-512.sasl.jaas.config", SCRAM),
];
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required;";

#[derive(Debug)]
pub struct Place {
    pub which: Which,
    pub profile: Profile,
    /// Nodes demand TLS and a login.
    pub is_secured: bool,
    /// A folder for logs. It starts empty.
    pub logs: PathBuf,
}

/// A node with a new data directory.
#[derive(Debug)]
pub struct Node {
    // Dropped first, so that the node has stopped when its directory is deleted.
    system: System,
    _dir: TempDir,
    log: PathBuf,
    /// The certificate of a node with SASL_SSL. Clients log in to it as `alice`, with the password `secret`.
    pub ca: Option<PathBuf>,
}

impl Node {
    pub fn bootstrap(&self) -> String {
        self.system.bootstrap()
    }

    pub fn address_of(&self, listener: &str) -> Result<String> {
        self.system.address_of(listener)
    }

    /// Keeps the node's log and stops the node.
    pub fn stop(self) -> Result<()> {
        std::fs::write(&self.log, self.system.log()?)?;
        self.system.stop()
    }
}

impl Place {
    pub fn new(which: Which, profile: Profile, is_secured: bool, logs: PathBuf) -> Result<Self> {
        if logs.exists() {
            std::fs::remove_dir_all(&logs)?;
        }
        std::fs::create_dir_all(&logs)?;
        Ok(Self {
            which,
            profile,
            is_secured,
            logs,
        })
    }

    /// Starts a node with the settings that the suites of clients expect.
    pub fn node(&self) -> Result<Node> {
        self.node_with(&[])
    }

    pub fn node_with(&self, more: &[(&str, &str)]) -> Result<Node> {
        let dir = TempDir::new("judges")?;
        let properties = PROPERTIES.iter().chain(&AUTHORIZER).chain(more);
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let mut properties: Vec<_> = properties.map(owned).collect();
        let mut listeners = Vec::new();
        if self.is_secured {
            properties.extend(logins::secure(dir.path())?);
            properties.extend(MORE_LISTENERS.iter().map(owned));
            listeners = vec![("SSL", free_port()?), ("SASL", free_port()?)];
        }
        let settings = Settings {
            listeners,
            properties,
            exchangeable: self.is_secured,
            // The list of voters in the properties would contain another node id.
            logged_voters: true,
            ..Settings::of(self.profile)
        };
        let system = System::start(self.which, dir.path().to_owned(), settings)?;
        if self.is_secured {
            logins::create_users(&system, dir.path())?;
        }
        Ok(Node {
            system,
            ca: self.is_secured.then(|| dir.path().join("ca.pem")),
            _dir: dir,
            log: self.logs.join("node.log"),
        })
    }

    /// Runs a test program and returns its output, which also goes to a log of that name. A program that exceeds the limit is killed.
    ///
    /// The exit status doesn't matter: suites look for the cases that passed.
    pub fn output(&self, tests: &mut Command, limit: Duration, name: &str) -> Result<String> {
        let path = self.logs.join(name).with_extension("log");
        let log = std::fs::File::create(&path)?;
        let mut child = tests
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .with_context(|| format!("{tests:?} didn't start"))?;
        let deadline = Deadline::of(&child, limit);
        child.wait()?;
        if deadline.passed() {
            println!("  {name} was killed after {} s", limit.as_secs());
        }
        Ok(String::from_utf8_lossy(&std::fs::read(path)?).into_owned())
    }
}
