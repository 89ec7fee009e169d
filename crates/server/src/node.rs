//! What runs on the node besides the log: views, sinks, connectors, their metrics, the schema registry, alerts and the console.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use mainstem_broker::{MetricsText, MoreMetrics, NodeConfig, Pages, RunningNode};
use mainstem_child::Suspects;
use mainstem_client::ClusterOptions;
use mainstem_connect::Connect;
use mainstem_console::{ConsoleOptions, ConsoleRequests};
use mainstem_ingest::BrowserOrigin;
use mainstem_jobs::{ServicePriority, ServiceThread};
use mainstem_mirror::Mirrors;
use mainstem_monitor::alerts::AlertOptions;
use mainstem_monitor::directory::NodeUrls;
use mainstem_monitor::{Monitor, MonitorOptions};
use mainstem_sql::{Files, Owners, Reports, Site, StateDisk, TopicWatch, WorkerOptions};

use crate::catalog;
use crate::contracts::RegistryChecker;
use crate::error::PrepareError;
use crate::holds::{self, HoldRequests, HoldService};
use crate::ingest::Ingest;
use crate::metrics;
use crate::mirrors;
use crate::monitoring::Monitoring;
use crate::psql;
use crate::running::Running;
use crate::services::{Port, ServiceOptions, Socket, Sockets, endpoint};
use crate::shared_files::{self, FileOptions};
use crate::sql::{SqlOptions, SqlProcesses};
use crate::tables::Tables;

pub struct NodeOptions {
    pub alerts: AlertOptions,
    pub services: ServiceOptions,
    pub psql: Port,
    pub sql: SqlOptions,
    /// True for a node with TLS and authentication. Only then may services listen beyond loopback.
    pub is_secured: bool,
    /// True if services may listen beyond loopback without logins. The node's first listener is then for its own products only.
    pub is_test_container: bool,
    pub files: FileOptions,
    /// The folder or bucket for the tables of topics.
    pub lake: Option<String>,
    /// The web sites that may send records.
    pub origins: Vec<BrowserOrigin>,
    /// See [`WorkerOptions::state_memory`].
    pub state_memory: Option<u64>,
    /// Without a directory, it is one in the data directory.
    pub state_disk: StateDisk,
    /// See [`WorkerOptions::commit_interval`].
    pub commit_interval: Option<Duration>,
    pub flink: Option<mainstem_sql::FlinkOptions>,
}

/// The parts of the products that exist before the node starts.
pub struct NodeProducts {
    is_test_container: bool,
    alerts: AlertOptions,
    /// `None` if the node doesn't serve the console.
    requests: Option<ConsoleRequests>,
    catalog: Option<mainstem_catalog::CatalogRequests>,
    ingest: Ingest,
    holds: (Arc<HoldRequests>, HoldService),
    reports: Reports,
    sockets: Sockets,
    psql: Socket,
    sql: SqlProcesses,
    files: Files,
    lake: Option<String>,
    state_memory: Option<u64>,
    commit_interval: Option<Duration>,
    state_disk: StateDisk,
    flink: Option<mainstem_sql::FlinkOptions>,
    /// What else has metrics, once the node runs.
    started: Arc<OnceLock<(Option<Connect>, Monitor, Mirrors)>>,
}

impl NodeProducts {
    pub fn prepare(options: NodeOptions, config: &NodeConfig) -> Result<Self, PrepareError> {
        let may_be_public = options.is_secured || options.is_test_container;
        let (requests, service) = holds::channel(&options.services.topic_prefix);
        Ok(Self {
            holds: (Arc::new(requests), service),
            is_test_container: options.is_test_container,
            alerts: options.alerts,
            requests: None,
            catalog: None,
            ingest: Ingest::new(options.origins, &options.services),
            reports: Reports::default(),
            sockets: Sockets::bind(options.services, may_be_public)?,
            psql: Socket::bind(psql::NAME, options.psql, may_be_public)?,
            sql: SqlProcesses::prepare(options.sql, config).map_err(PrepareError::SqlSocket)?,
            files: shared_files::of_node(&options.files, config)?,
            lake: options.lake,
            state_memory: options.state_memory,
            commit_interval: options.commit_interval,
            state_disk: options.state_disk,
            flink: options.flink,
            started: Arc::default(),
        })
    }

    /// Adds pages to the node's HTTP server. Without logins, only this machine and the clients of a test container get more than metrics.
    pub fn add_pages(&mut self, config: NodeConfig) -> NodeConfig {
        let is_local = config.http.is_some_and(|http| http.ip().is_loopback());
        let has_console = is_local || config.has_logins() || self.is_test_container;
        let (router, requests) = has_console.then(mainstem_console::gateway).unzip();
        self.requests = requests;
        let router = router.map(|console| self.ingest.in_front_of(console));
        let (router, catalog) = router.map(mainstem_catalog::gateway).unzip();
        self.catalog = catalog;
        let (reports, started) = (self.reports.clone(), self.started.clone());
        let children = [self.sql.queries.clone(), self.sql.jobs.clone()];
        let metrics = move |text: &mut MetricsText| {
            metrics::write_jobs(text, reports.borrow().iter());
            metrics::write_crashes(text, &children);
            let Some((connect, monitor, mirrors)) = started.get() else {
                return;
            };
            if let Some(connect) = connect {
                metrics::write_tasks(text, &connect.metrics(text.reader()));
            }
            metrics::write_monitor(text, monitor);
            mirrors::write_metrics(text, &mirrors.report());
        };
        let metrics = Some(MoreMetrics(Arc::new(metrics)));
        NodeConfig {
            pages: Pages { router, metrics },
            holds: Some(self.holds.0.clone()),
            ..config
        }
    }

    fn worker(&self, node: &RunningNode) -> WorkerOptions {
        let cluster = match node.own_login() {
            Some(own) => ClusterOptions::own_login(own.address, &own.user, own.password, own.tls),
            None => ClusterOptions {
                bootstrap: reachable(node.kafka_address).to_string(),
                ..ClusterOptions::default()
            },
        };
        let node_id = node.report.node_id;
        let name = format!("node {node_id}");
        let origin = node.grown_from().map(|id| format!("node {id}"));
        let is_in_cluster = node.advertised_host().is_some();
        let mut state_disk = self.state_disk.clone();
        state_disk
            .directory
            .get_or_insert(node.report.data_dir.join("sql-state"));
        WorkerOptions {
            cluster,
            files: self.files.clone(),
            site: is_in_cluster.then(|| Site::of_node(&name, &self.files).grown_from(origin)),
            owners: Owners::OfNode(node.authority()),
            suspects: Suspects::default(),
            state_memory: self.state_memory,
            commit_interval: self.commit_interval,
            state_disk,
            flink: self.flink.clone(),
            helps_out: false,
            // A worker that keeps its membership doesn't leave its group, so its jobs would wait after a polite stop.
            keeps_membership: !is_in_cluster,
            id: format!("node-{node_id}"),
            name,
            reports: self.reports.clone(),
            topics: TopicWatch::on_node(node.topic_check(), node.metadata_changes()),
        }
    }

    /// Starts the products. Until they are used, they cost nothing.
    pub fn start(mut self, node: &RunningNode) -> std::io::Result<Running> {
        let worker = self.worker(node);
        if self.is_test_container {
            node.gate.serve_other_machines(advertised_hosts(node));
        }
        if node.is_drill() {
            self.alerts.drop_webhooks();
        }
        // Only now, because the user may have given one of their ports to the node.
        let is_in_cluster = worker.site.is_some();
        let mut warnings = self.sockets.bind_defaults(is_in_cluster);
        warnings.extend(self.psql.bind_default(psql::USUAL_PORT, is_in_cluster));
        let http = node.http_address.map(|http| endpoint(Some(node), http));
        let requests = self.requests.filter(|_| http.is_some());
        self.alerts.console_url = requests
            .as_ref()
            .and(http.as_ref())
            .map(|http| http.url().to_owned());
        let console = self.alerts.console_url.iter();
        let console = console.map(|url| ("console", url.clone()));
        let urls = console.chain(self.sockets.urls(Some(node)));
        let urls: Vec<_> = urls.chain(psql::url(&self.psql, node)).collect();
        let tables = Tables::new(node, self.lake, &worker.files);
        let services = self.sockets.start(&worker, Some((node, tables)))?;
        node.check_contracts_with(Arc::new(RegistryChecker(services.registry.clone())));
        self.alerts.owners = worker.owners.clone();
        let watched = MonitorOptions {
            cluster: worker.cluster.clone(),
            directory: Some(node.report.data_dir.clone()),
            connect_url: services
                .connect_api
                .as_ref()
                .map(|api| api.url_for_node().reveal().to_owned()),
            connect_configs: Some(services.connect_configs.clone()),
            metrics_url: http.map(|api| format!("{}/metrics", api.url_for_node().reveal())),
            alerts: self.alerts,
            ..MonitorOptions::default()
        };
        let shown = ConsoleOptions {
            cluster: worker.cluster.clone(),
            bootstrap: bootstrap(node, self.is_test_container),
            other_nodes: Arc::new(node.follow_other_nodes()),
            registry: services.registry_api.clone(),
            connect: services.connect_api.clone(),
            connect_configs: Some(services.connect_configs.clone()),
            files: worker.files.clone(),
            queries: Some(self.sql.queries.clone()),
        };
        let monitoring = Monitoring::start(watched, shown, requests)?;
        let (mirrors, mirroring) = mirrors::start(node, &worker, &services)?;
        let parts = (
            services.connect.clone(),
            monitoring.monitor.clone(),
            mirrors,
        );
        self.started.get_or_init(|| parts);
        Ok(Running {
            _holds: Some(self.holds.1.start(worker.cluster.clone())?),
            _loads: Some(crate::loads::start(node, &worker)?),
            _mirrors: Some(mirroring),
            _directory: publish(node, &worker, &urls)?,
            urls,
            warnings,
            _ingest: self.ingest.start(node, &worker.cluster, &services)?,
            _catalog: catalog::start(self.catalog, &worker, &services)?,
            _psql: psql::start(self.psql, &self.sql.queries, node)?,
            _monitoring: Some(monitoring),
            _sql_processes: Some(self.sql.supervise(node, worker)?),
            _worker: None,
            _services: services,
        })
    }
}

/// Tells commands where the services of a member are. A standalone node creates no topic unasked.
fn publish(
    node: &RunningNode,
    worker: &WorkerOptions,
    urls: &[(&str, String)],
) -> std::io::Result<Option<ServiceThread>> {
    if worker.site.is_none() {
        return Ok(None);
    }
    let find = |name| urls.iter().find(|it| it.0 == name).map(|it| it.1.clone());
    let urls = NodeUrls {
        console: find("console"),
        registry: find("registry"),
        connect: find("connect"),
    };
    let (cluster, id) = (worker.cluster.clone(), node.report.node_id);
    let thread = ServiceThread::spawn("directory", ServicePriority::Normal, async move |stop| {
        tokio::select! {
            () = urls.publish(&cluster, id) => Ok(()),
            _ = stop => Ok(()),
        }
    });
    thread.map(Some)
}

fn advertised_hosts(node: &RunningNode) -> Vec<String> {
    let advertised = node
        .listeners()
        .filter_map(|(listener, _)| listener.advertised.as_ref());
    advertised
        .map(|(host, _)| host.to_ascii_lowercase())
        .collect()
}

/// The address that people give their clients.
fn bootstrap(node: &RunningNode, is_test_container: bool) -> String {
    let first = node.listeners().nth(usize::from(is_test_container));
    match first.and_then(|(listener, _)| listener.advertised.as_ref()) {
        Some((host, port)) if host.contains(':') => format!("[{host}]:{port}"),
        Some((host, port)) if !host.is_empty() => format!("{host}:{port}"),
        _ => reachable(node.kafka_address).to_string(),
    }
}

/// How this process reaches one of its own sockets.
fn reachable(mut address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    address
}
