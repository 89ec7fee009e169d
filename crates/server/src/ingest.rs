//! Records over HTTP: their paths on the node's HTTP server, and their thread.

use axum::Router;
use mainstem_broker::RunningNode;
use mainstem_client::ClusterOptions;
use mainstem_ingest::{BrowserOrigin, IngestOptions, IngestRequests};
use mainstem_jobs::{ServicePriority, ServiceThread};

use crate::services::{ServiceOptions, Services};

pub(crate) struct Ingest {
    origins: Vec<BrowserOrigin>,
    connect_prefix: String,
    /// `None` if the node serves only metrics and health checks.
    requests: Option<IngestRequests>,
}

impl Ingest {
    pub(crate) fn new(origins: Vec<BrowserOrigin>, services: &ServiceOptions) -> Self {
        Self {
            origins,
            connect_prefix: services.topic_prefix.clone(),
            requests: None,
        }
    }

    pub(crate) fn in_front_of(&mut self, console: Router) -> Router {
        let (router, requests) = mainstem_ingest::gateway(console, self.origins.clone());
        self.requests = Some(requests);
        router
    }

    pub(crate) fn start(
        self,
        node: &RunningNode,
        cluster: &ClusterOptions,
        services: &Services,
    ) -> std::io::Result<Option<ServiceThread>> {
        let Some(requests) = self.requests.filter(|_| node.http_address.is_some()) else {
            return Ok(None);
        };
        let options = IngestOptions {
            cluster: cluster.clone(),
            node_id: node.report.node_id,
            registry: services.registry_api.clone(),
            connect_prefix: self.connect_prefix,
            metadata_changes: node.metadata_changes(),
        };
        // Its callers are producers, so it has their priority.
        let thread = ServiceThread::spawn("ingest", ServicePriority::Normal, async |stop| {
            tokio::select! {
                () = requests.serve(options) => Ok(()),
                _ = stop => Ok(()),
            }
        });
        thread.map(Some)
    }
}
