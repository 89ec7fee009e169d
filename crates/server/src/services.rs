//! The schema registry and Connect of a node or a worker. Each has a thread, so a huge schema doesn't delay a connector.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use mainstem_broker::RunningNode;
use mainstem_connect::{Connect, ConnectOptions, Variables};
use mainstem_jobs::{LocalMap, ServicePriority, ServiceThread};
use mainstem_registry::Registry;
use mainstem_sql::WorkerOptions;
use mainstem_web::{ApiEndpoint, HttpAuthenticator};

use crate::databases::Databases;
use crate::error::PrepareError;
use crate::tables::{self, Tables};

/// Where a service listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// On a node, the service's usual port if it is free. On a worker, off.
    Default,
    At(SocketAddr),
    Off,
}

pub struct ServiceOptions {
    pub registry: Port,
    /// If it is off, no connectors run in this process.
    pub connect: Port,
    /// See [`ConnectOptions::topic_prefix`].
    pub topic_prefix: String,
    /// The environment variables that connectors may read: names, or prefixes such as `DB_*`.
    pub variables: Vec<String>,
    /// True if no other machine can reach a listener of this process.
    pub is_private: bool,
    /// See [`ConnectOptions::set_log_filter`].
    pub set_log_filter: fn(&str),
}

/// The socket of a service.
pub(crate) struct Socket {
    /// Also the name of its option.
    name: &'static str,
    wanted: Port,
    pub(crate) listener: Option<TcpListener>,
}

impl Socket {
    pub(crate) fn bind(
        service: &'static str,
        wanted: Port,
        may_be_public: bool,
    ) -> Result<Self, PrepareError> {
        let listener = match wanted {
            // Not even with --insecure: a connector reads and writes this machine's files.
            Port::At(address) if !may_be_public && !address.ip().is_loopback() => {
                let port = address.port();
                return Err(PrepareError::Exposed { service, port });
            }
            Port::At(address) => {
                let refused = |cause| PrepareError::Listen {
                    service,
                    address,
                    cause,
                };
                Some(TcpListener::bind(address).map_err(refused)?)
            }
            Port::Default | Port::Off => None,
        };
        Ok(Self {
            name: service,
            wanted,
            listener,
        })
    }

    /// Takes a port, unless the user has chosen. Returns a warning if that fails. A service that `is_needed` takes any port instead.
    pub(crate) fn bind_default(&mut self, port: u16, is_needed: bool) -> Option<String> {
        if self.wanted != Port::Default {
            return None;
        }
        let (name, address) = (self.name, SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        self.listener = TcpListener::bind(address).ok();
        if self.listener.is_none() && is_needed {
            self.listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).ok();
        }
        self.listener.is_none().then(|| format!("{name} is off, because another program uses {address}; choose another address: --{name} HOST:PORT"))
    }

    pub(crate) fn endpoint(&self, node: Option<&RunningNode>) -> Option<ApiEndpoint> {
        Some(endpoint(node, self.listener.as_ref()?.local_addr().ok()?))
    }
}

/// The API on one of this process's sockets. On all addresses, it has the name that the node advertises.
pub(crate) fn endpoint(node: Option<&RunningNode>, socket: SocketAddr) -> ApiEndpoint {
    let endpoint = ApiEndpoint::own(&gate(node), socket);
    let first = node.and_then(|node| node.listeners().next());
    match first.and_then(|(listener, _)| listener.advertised.as_ref()) {
        Some((host, _)) if socket.ip().is_unspecified() && !host.is_empty() => {
            endpoint.shown_at(host)
        }
        _ => endpoint,
    }
}

/// A worker beside a cluster has no logins of its own.
fn gate(node: Option<&RunningNode>) -> HttpAuthenticator {
    node.map(|node| node.gate.clone()).unwrap_or_default()
}

/// The services before their start.
pub(crate) struct Sockets {
    registry: Socket,
    connect: Socket,
    options: ServiceOptions,
}

impl Sockets {
    /// Takes the ports that the user asked for. `may_be_public` is true for a node with TLS and authentication, and in a test container.
    pub(crate) fn bind(options: ServiceOptions, may_be_public: bool) -> Result<Self, PrepareError> {
        Ok(Self {
            registry: Socket::bind("registry", options.registry, may_be_public)?,
            connect: Socket::bind("connect", options.connect, may_be_public)?,
            options,
        })
    }

    /// Takes the usual ports for the others. A second node on a machine must start, too, so this only returns warnings.
    ///
    /// Every node of a cluster needs both, because connectors move to it.
    pub(crate) fn bind_defaults(&mut self, is_in_cluster: bool) -> Vec<String> {
        [
            self.registry.bind_default(8081, is_in_cluster),
            self.connect.bind_default(8083, is_in_cluster),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// The name and the URL of each service that listens.
    pub(crate) fn urls(&self, node: Option<&RunningNode>) -> Vec<(&'static str, String)> {
        [&self.registry, &self.connect]
            .into_iter()
            .filter_map(|socket| Some((socket.name, socket.endpoint(node)?.url().to_owned())))
            .collect()
    }

    /// Starts the services, with the identity and the files of SQL's worker.
    pub(crate) fn start(
        self,
        worker: &WorkerOptions,
        node: Option<(&RunningNode, Tables)>,
    ) -> io::Result<Services> {
        let (node, mut tables) = node.unzip();
        let unserved = tables.take_if(|_| self.connect.listener.is_none());
        let (registry, gate) = (Registry::new(worker.cluster.clone()), gate(node));
        let registry_gate = gate.clone();
        let mut services = Services {
            registry: registry.clone(),
            registry_api: self.registry.endpoint(node),
            connect: None,
            connect_api: self.connect.endpoint(node),
            connect_configs: format!("{}-configs", self.options.topic_prefix),
            threads: Vec::new(),
            variables: variables(self.options.variables, &gate, self.options.is_private),
        };
        let thread =
            ServiceThread::spawn("registry", ServicePriority::Normal, async move |stop| {
                let listener = self.registry.listener.map(asynchronous).transpose()?;
                tokio::select! {
                    served = registry.serve(listener, registry_gate) => served,
                    never = tables::keep(unserved, None) => match never {},
                    _ = stop => Ok(()),
                }
            })?;
        services.threads.push(thread);
        let Some(listener) = self.connect.listener else {
            return Ok(services);
        };
        let options = ConnectOptions {
            cluster: worker.cluster.clone(),
            topic_prefix: self.options.topic_prefix,
            id: worker.id.clone(),
            keeps_membership: worker.keeps_membership,
            address: worker_address(node, listener.local_addr()?),
            connectors: mainstem_connectors::CONNECTORS,
            extras: mainstem_connectors::extras,
            files: worker.files.clone(),
            states: (worker.state_disk.directory.as_ref())
                .filter(|_| worker.state_disk.bytes != Some(0))
                .map(|it| LocalMap::space(it.join("sources"), worker.state_disk.bytes)),
            variables: services.variables.clone(),
            gate,
            is_on_node: node.is_some(),
            is_drill: node.is_some_and(RunningNode::is_drill),
            registry: services.registry_api.clone(),
            topics: worker.topics.clone(),
            set_log_filter: self.options.set_log_filter,
        };
        let connect = match worker.site.clone() {
            Some(site) => Connect::at(site, options),
            None => Connect::new(options),
        };
        services.connect = Some(connect.clone());
        let databases = Databases::new(worker);
        let thread = ServiceThread::spawn("connect", ServicePriority::Normal, async move |stop| {
            let stop = async {
                tokio::select! {
                    never = tables::keep(tables, Some(&connect)) => match never {},
                    never = Box::pin(databases.keep(&connect)) => match never {},
                    _ = stop => {}
                }
            };
            connect.serve(asynchronous(listener)?, Box::pin(stop)).await
        })?;
        services.threads.insert(0, thread);
        Ok(services)
    }
}

/// Without authentication, anybody who reaches a node can write a connector's configuration to its topic, and so read the shared variables.
fn variables(names: Vec<String>, gate: &HttpAuthenticator, is_private: bool) -> Variables {
    match names.is_empty() && is_private && !gate.has_logins() {
        true => Variables::All,
        false => Variables::Only(names),
    }
}

/// What Connect's statuses call this worker. The nodes of a cluster all listen on the same address, but advertise different hosts.
fn worker_address(node: Option<&RunningNode>, socket: SocketAddr) -> String {
    match node.and_then(RunningNode::advertised_host) {
        Some(host) if host.contains(':') => format!("[{host}]:{}", socket.port()),
        Some(host) => format!("{host}:{}", socket.port()),
        None => socket.to_string(),
    }
}

pub(crate) fn asynchronous(listener: TcpListener) -> io::Result<tokio::net::TcpListener> {
    listener.set_nonblocking(true)?;
    tokio::net::TcpListener::from_std(listener)
}

/// The running services. They end when this is dropped.
pub(crate) struct Services {
    /// Exists without a socket, too: contracts use it.
    pub(crate) registry: Registry,
    pub(crate) registry_api: Option<ApiEndpoint>,
    pub(crate) connect: Option<Connect>,
    pub(crate) connect_api: Option<ApiEndpoint>,
    pub(crate) connect_configs: String,
    /// Those that connectors and mirrors may read.
    pub(crate) variables: Variables,
    /// They stop in this order. Connect is first, because its last commits may need the registry.
    threads: Vec<ServiceThread>,
}
