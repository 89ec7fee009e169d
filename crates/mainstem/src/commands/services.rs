//! The schema registry and Connect, as `server` and `worker` run them. Each has a thread, so a huge schema doesn't delay a connector.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use mainstem_connect::{Connect, ConnectOptions};
use mainstem_registry::Registry;
use mainstem_sql::{Files, WorkerOptions};

use super::service_thread::{Priority, ServiceThread};
use crate::address::Listen;
use crate::cli::ServiceOptions;
use crate::failure::Failure;

/// The socket of a REST API.
struct Socket {
    /// Also the name of its option.
    name: &'static str,
    wanted: Option<Listen>,
    listener: Option<TcpListener>,
}

impl Socket {
    fn bind(name: &'static str, wanted: Option<Listen>) -> Result<Self, Failure> {
        let bind = |address| {
            let hint = format!(
                "choose another address: --{name} HOST:PORT   ·   do without: --{name} off"
            );
            TcpListener::bind(address).map_err(|error| {
                Failure::with_hint(format!("cannot listen on {address}: {error}"), hint)
            })
        };
        Ok(Self {
            name,
            wanted,
            listener: wanted.and_then(Listen::address).map(bind).transpose()?,
        })
    }

    /// Takes a port, unless the user has chosen. Returns a warning if that fails.
    fn bind_default(&mut self, port: u16) -> Option<String> {
        if self.wanted.is_some() {
            return None;
        }
        let (name, address) = (self.name, SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
        self.listener = TcpListener::bind(address).ok();
        self.listener.is_none().then(|| format!("{name} is off, because another program uses {address}; choose another address: --{name} HOST:PORT"))
    }

    fn url(&self) -> Option<String> {
        Some(format!(
            "http://{}",
            self.listener.as_ref()?.local_addr().ok()?
        ))
    }
}

/// The services before their start.
pub(super) struct Sockets {
    registry: Socket,
    connect: Socket,
    topic_prefix: String,
}

impl Sockets {
    /// Takes the ports that the user asked for.
    pub(super) fn bind(options: &ServiceOptions) -> Result<Self, Failure> {
        Ok(Self {
            registry: Socket::bind("registry", options.registry)?,
            connect: Socket::bind("connect", options.connect)?,
            topic_prefix: options.connect_topics.clone(),
        })
    }

    /// Takes the usual ports for the others. A second node on a machine must start, too, so this only returns warnings.
    pub(super) fn bind_defaults(&mut self) -> Vec<String> {
        [
            self.registry.bind_default(8081),
            self.connect.bind_default(8083),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// The name and the URL of each service that listens.
    pub(super) fn urls(&self) -> Vec<(&'static str, String)> {
        [&self.registry, &self.connect]
            .into_iter()
            .filter_map(|socket| Some((socket.name, socket.url()?)))
            .collect()
    }

    /// Starts the services, with the identity and the files of SQL's worker. See [`ConnectOptions::may_exist`].
    pub(super) fn start(
        self,
        worker: &WorkerOptions,
        may_exist: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> io::Result<Services> {
        let (registry, registry_url) = (Registry::new(worker.cluster.clone()), self.registry.url());
        let mut services = Services {
            registry: registry.clone(),
            registry_url: registry_url.clone(),
            connect: None,
            connect_url: self.connect.url(),
            connect_configs: format!("{}-configs", self.topic_prefix),
            threads: Vec::new(),
        };
        let thread = ServiceThread::spawn("registry", Priority::Normal, async move |stop| {
            let listener = self.registry.listener.map(asynchronous).transpose()?;
            tokio::select! {
                served = registry.serve(listener) => served,
                _ = stop => Ok(()),
            }
        })?;
        services.threads.push(thread);
        let Some(listener) = self.connect.listener else {
            return Ok(services);
        };
        let connect = Connect::new(ConnectOptions {
            cluster: worker.cluster.clone(),
            topic_prefix: self.topic_prefix,
            id: worker.id.clone(),
            keeps_seat: worker.keeps_seat,
            address: listener.local_addr()?.to_string(),
            connectors: mainstem_connectors::CONNECTORS,
            files: match &worker.files {
                Files::Anywhere => mainstem_plugin::Files::Anywhere,
                Files::Below(directories) => mainstem_plugin::Files::Below(directories.clone()),
            },
            registry_url,
            may_exist: Box::new(may_exist),
            set_log_filter: crate::logging::set_filter,
        });
        services.connect = Some(connect.clone());
        let thread = ServiceThread::spawn("connect", Priority::Normal, async move |stop| {
            connect
                .serve(asynchronous(listener)?, async { stop.await.unwrap_or(()) })
                .await
        })?;
        services.threads.insert(0, thread);
        Ok(services)
    }
}

fn asynchronous(listener: TcpListener) -> io::Result<tokio::net::TcpListener> {
    listener.set_nonblocking(true)?;
    tokio::net::TcpListener::from_std(listener)
}

/// The running services. They end when this is dropped.
pub(super) struct Services {
    /// Exists without a socket, too: contracts use it.
    pub(super) registry: Registry,
    pub(super) registry_url: Option<String>,
    pub(super) connect: Option<Connect>,
    pub(super) connect_url: Option<String>,
    pub(super) connect_configs: String,
    /// They stop in this order. Connect is first, because its last commits may need the registry.
    threads: Vec<ServiceThread>,
}
