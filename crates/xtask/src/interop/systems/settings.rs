//! Which system a check starts, and with what properties and ports.

use std::path::PathBuf;

use anyhow::Result;
use clap::ValueEnum;

use super::build::{Profile, binary};
use crate::interop::ports::free_port;

/// A system under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Which {
    Mainstem,
    /// Apache Kafka.
    Kafka,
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
    pub(super) fn for_member(&self, which: Which, all: &[Ports], index: usize) -> Self {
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
            (
                "share.coordinator.state.topic.replication.factor",
                every.clone(),
            ),
            ("share.coordinator.state.topic.min.isr", most.clone()),
            ("transaction.state.log.replication.factor", every),
            ("transaction.state.log.min.isr", most),
        ];
        let properties = properties.map(|(key, value)| (key.to_owned(), value));
        settings.properties.extend(properties);
        settings
    }

    /// The value of `listeners`, without the controller's.
    pub(super) fn client_listeners(&self, port: u16) -> String {
        let all = [("PLAINTEXT", port)]
            .into_iter()
            .chain(self.listeners.clone());
        let all = all.map(|(name, port)| format!("{name}://127.0.0.1:{port}"));
        all.collect::<Vec<_>>().join(",")
    }

    pub fn binary(&self) -> Result<PathBuf> {
        match &self.binary {
            Some(binary) => Ok(binary.clone()),
            None => binary(self.profile),
        }
    }
}

/// The ports of one node of a cluster. They stay the same over restarts.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) clients: u16,
    cluster: u16,
}

pub(super) fn free_ports(nodes: usize) -> Result<Vec<Ports>> {
    let ports = (0..nodes).map(|_| {
        let (clients, cluster) = (free_port()?, free_port()?);
        Ok(Ports { clients, cluster })
    });
    ports.collect()
}
