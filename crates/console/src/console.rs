//! The state that all handlers share.

use std::sync::{Arc, OnceLock};

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_monitor::connect::ConnectClient;
use mainstem_monitor::{Monitor, Snapshot};
use mainstem_schema::client::Client as Registry;
use tokio::sync::OnceCell;

use crate::http::ApiError;
use crate::limits::CLUSTER_TIMEOUT;
use crate::tokens::Tokens;

/// What a console shows.
#[derive(Clone, Debug)]
pub struct ConsoleOptions {
    pub cluster: ClusterOptions,
    pub registry_url: Option<String>,
    pub connect_url: Option<String>,
    /// The topic with the configurations of connectors, if it is known.
    pub connect_configs: Option<String>,
}

struct Shared {
    options: ConsoleOptions,
    monitor: Monitor,
    cluster: OnceCell<Cluster>,
    registry: OnceLock<Result<Registry, ApiError>>,
    connect: OnceLock<Result<ConnectClient, ApiError>>,
    tokens: Tokens,
}

/// A console. Clones share it.
#[derive(Clone)]
pub struct Console(Arc<Shared>);

impl Console {
    /// Connects only when a request needs the cluster. The caller runs the monitor.
    pub fn new(mut options: ConsoleOptions, monitor: Monitor) -> Self {
        "mainstem-console".clone_into(&mut options.cluster.client_id);
        options.cluster.timeout = options.cluster.timeout.min(CLUSTER_TIMEOUT);
        Self(Arc::new(Shared {
            options,
            monitor,
            cluster: OnceCell::new(),
            registry: OnceLock::new(),
            connect: OnceLock::new(),
            tokens: Tokens::default(),
        }))
    }

    pub(crate) fn options(&self) -> &ConsoleOptions {
        &self.0.options
    }

    pub(crate) fn monitor(&self) -> &Monitor {
        &self.0.monitor
    }

    pub(crate) fn tokens(&self) -> &Tokens {
        &self.0.tokens
    }

    pub(crate) async fn snapshot(&self) -> Result<Arc<Snapshot>, ApiError> {
        self.monitor()
            .snapshot()
            .await
            .map_err(ApiError::unreachable)
    }

    pub(crate) fn registry(&self) -> Result<Registry, ApiError> {
        let client = || match &self.options().registry_url {
            Some(url) => Registry::secured(url, self.monitor().http_security())
                .map_err(ApiError::unavailable),
            None => Err(off("The schema registry", "registry")),
        };
        self.0.registry.get_or_init(client).clone()
    }

    pub(crate) fn connect(&self) -> Result<ConnectClient, ApiError> {
        let client = || match &self.options().connect_url {
            Some(url) => {
                ConnectClient::secured(url, CLUSTER_TIMEOUT, self.monitor().http_security())
                    .map_err(ApiError::unavailable)
            }
            None => Err(off("Connect", "connect")),
        };
        self.0.connect.get_or_init(client).clone()
    }

    pub(crate) async fn cluster(&self) -> Result<Cluster, ApiError> {
        let connect = || Cluster::connect(self.options().cluster.clone());
        Ok(self.0.cluster.get_or_try_init(connect).await?.clone())
    }
}

fn off(service: &str, option: &str) -> ApiError {
    ApiError::not_found(format!("{service} is off.")).remedy(format!(
        "Start the node with --{option} HOST:PORT, or the console with --{option}-url URL."
    ))
}
