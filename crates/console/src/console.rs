//! The state that all handlers share.

use std::sync::Arc;

use mainstem_client::{Cluster, ClusterOptions};
use mainstem_monitor::{Monitor, Snapshot};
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
}

struct Shared {
    options: ConsoleOptions,
    monitor: Monitor,
    cluster: OnceCell<Cluster>,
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

    pub(crate) async fn cluster(&self) -> Result<Cluster, ApiError> {
        let connect = || Cluster::connect(self.options().cluster.clone());
        Ok(self.0.cluster.get_or_try_init(connect).await?.clone())
    }
}
