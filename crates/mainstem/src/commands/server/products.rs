//! What runs on the node besides the log: views, sinks, connectors, their metrics, the schema registry, alerts and the console.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, OnceLock};

use mainstem_broker::{MetricsText, MoreMetrics, NodeConfig, Pages, RunningNode};
use mainstem_client::ClusterOptions;
use mainstem_connect::{Connect, TaskMetrics};
use mainstem_console::{ConsoleOptions, Requests};
use mainstem_monitor::alerts::AlertOptions;
use mainstem_monitor::{Monitor, MonitorOptions};
use mainstem_sql::{
    Files, JobState, Owners, Report, Reports, Site, TimeReport, TopicWatch, Worker, WorkerOptions,
};
use mainstem_stdx::lock;

use super::banner::Apis;
use super::contracts::RegistryChecker;
use super::{http_lacks, shared_files};
use crate::cli::ServerOptions;
use crate::commands::monitoring::{self, Monitoring};
use crate::commands::services::{Services, Sockets, endpoint};
use crate::failure::Failure;

/// The parts of the products that exist before the node starts.
pub(super) struct Products {
    alerts: AlertOptions,
    /// `None` if the node doesn't serve the console.
    requests: Option<Requests>,
    reports: Reports,
    sockets: Sockets,
    files: Files,
    /// What else has metrics, once the node runs.
    started: Arc<OnceLock<(Option<Connect>, Monitor)>>,
}

/// The running products. They end when this is dropped.
pub(super) struct Running {
    _monitoring: Monitoring,
    _worker: Worker,
    _services: Services,
}

impl Products {
    pub(super) fn new(options: &ServerOptions, config: &NodeConfig) -> Result<Self, Failure> {
        Ok(Self {
            alerts: monitoring::read_alerts(&options.alerts)?,
            requests: None,
            reports: Reports::default(),
            sockets: Sockets::bind(&options.services, http_lacks(config).is_none())?,
            files: shared_files::choose(options, config)?,
            started: Arc::default(),
        })
    }

    /// Adds pages to the node's HTTP server. Without logins, only this machine gets more than metrics.
    pub(super) fn add_pages(&mut self, config: NodeConfig) -> NodeConfig {
        let is_local = config.http.is_some_and(|http| http.ip().is_loopback());
        let has_console = is_local || config.has_logins();
        let (router, requests) = has_console.then(mainstem_console::gateway).unzip();
        self.requests = requests;
        let (reports, started) = (self.reports.clone(), self.started.clone());
        let metrics = move |text: &mut MetricsText| {
            write_metrics(text, lock(&reports).iter());
            let Some((connect, monitor)) = started.get() else {
                return;
            };
            if let Some(connect) = connect {
                write_task_metrics(text, &connect.metrics(text.reader()));
            }
            monitoring::write_metrics(text, monitor);
        };
        let metrics = Some(MoreMetrics(Arc::new(metrics)));
        NodeConfig {
            pages: Pages { router, metrics },
            ..config
        }
    }

    fn worker(&self, node: &RunningNode, options: &ServerOptions) -> WorkerOptions {
        let cluster = match node.own_login() {
            Some(own) => ClusterOptions::own_login(own.address, &own.user, own.password),
            None => ClusterOptions {
                bootstrap: reachable(node.kafka_address).to_string(),
                ..ClusterOptions::default()
            },
        };
        let node_id = node.report.node_id;
        let name = format!("node {node_id}");
        let is_in_cluster = node.advertised_host().is_some();
        WorkerOptions {
            cluster,
            files: self.files.clone(),
            site: is_in_cluster.then(|| Site::of_node(&name, &self.files)),
            owners: Owners::OfNode(node.authority()),
            state_memory: options.state_memory,
            helps_out: false,
            // A worker that keeps its seat doesn't leave its group, so its jobs would wait after a polite stop.
            keeps_seat: !is_in_cluster,
            id: format!("node-{node_id}"),
            name,
            reports: self.reports.clone(),
            topics: TopicWatch::on_node(node.topic_check(), node.metadata_changes()),
        }
    }

    /// Starts the products. Until they are used, they cost nothing.
    pub(super) fn start(
        mut self,
        node: &RunningNode,
        options: &ServerOptions,
    ) -> std::io::Result<(Running, Apis)> {
        let worker = self.worker(node, options);
        // Only now, because the user may have given one of their ports to the node.
        let warnings = self.sockets.bind_defaults(worker.site.is_some());
        let http = node.http_address.map(|http| endpoint(Some(node), http));
        let requests = self.requests.filter(|_| http.is_some());
        self.alerts.console_url = requests
            .as_ref()
            .and(http.as_ref())
            .map(|http| http.url().to_owned());
        let console = self
            .alerts
            .console_url
            .iter()
            .map(|url| ("console", url.clone()));
        let apis = Apis {
            urls: console.chain(self.sockets.urls(Some(node))).collect(),
            warnings,
        };
        let services = self.sockets.start(&worker, Some(node))?;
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
            bootstrap: bootstrap(node),
            registry: services.registry_api.clone(),
            connect: services.connect_api.clone(),
            connect_configs: Some(services.connect_configs.clone()),
            files: worker.files.clone(),
        };
        let monitoring = Monitoring::start(watched, shown, requests)?;
        self.started
            .get_or_init(|| (services.connect.clone(), monitoring.monitor.clone()));
        Ok((
            Running {
                _monitoring: monitoring,
                _worker: Worker::start(worker)?,
                _services: services,
            },
            apis,
        ))
    }
}

/// The address that people give their clients.
fn bootstrap(node: &RunningNode) -> String {
    let first = node.listeners().next();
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

fn write_metrics<'a>(
    text: &mut MetricsText,
    reports: impl ExactSizeIterator<Item = (&'a String, &'a Report)> + Clone,
) {
    type Value = fn(&Report) -> f64;
    #[allow(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
    let families: [(&str, &str, &str, Value); 7] = [
        (
            "mainstem_job_up",
            "gauge",
            "1 if a view or sink works, 0 if it is starting, retrying, paused or failed.",
            |report| f64::from(u8::from(report.state == JobState::Running)),
        ),
        (
            "mainstem_job_read_records_total",
            "counter",
            "Records read since the job started.",
            |report| report.read as f64,
        ),
        (
            "mainstem_job_written_records_total",
            "counter",
            "Records or rows written since the job started.",
            |report| report.written as f64,
        ),
        (
            "mainstem_job_lag_records",
            "gauge",
            "Records that the job hasn't processed yet.",
            // A job that doesn't read doesn't know what it has missed.
            |report| match report.state {
                JobState::Running => report.lag as f64,
                _ => f64::NAN,
            },
        ),
        (
            "mainstem_job_delay_seconds",
            "gauge",
            "How old a record was when its result was committed.",
            |report| report.delay_ms as f64 / 1000.0,
        ),
        (
            "mainstem_job_state_bytes",
            "gauge",
            "Memory that the job's state uses.",
            |report| report.state_bytes as f64,
        ),
        (
            "mainstem_job_dead_letters_total",
            "counter",
            "Records that couldn't be processed, since the job was created.",
            |report| report.dead_letters.values().sum::<u64>() as f64,
        ),
    ];
    if reports.len() == 0 {
        return;
    }
    for (name, kind, help, value) in families {
        text.family(name, kind, help);
        for (job, report) in reports.clone() {
            text.sample(name, &[("job", job)], value(report));
        }
    }
    let times = reports.filter_map(|(job, report)| Some((job, report.event_time.as_ref()?)));
    write_time_metrics(text, &times.collect::<Vec<_>>());
}

#[allow(clippy::cast_precision_loss, reason = "Prometheus has only floats")]
fn write_time_metrics(text: &mut MetricsText, times: &[(&String, &TimeReport)]) {
    let name = "mainstem_job_late_records_total";
    text.family(name, "counter", "Late records since the job was created.");
    for (job, time) in times {
        text.sample(name, &[("job", job)], time.late as f64);
    }
    let name = "mainstem_job_watermark_timestamp_seconds";
    text.family(name, "gauge", "The job's watermark, since 1970.");
    for (job, time) in times {
        if let Some(ms) = time.watermark_ms {
            text.sample(name, &[("job", job)], ms as f64 / 1000.0);
        }
    }
    let name = "mainstem_job_waits_for";
    text.family(
        name,
        "gauge",
        "1 for the partition that holds the watermark back.",
    );
    for (job, time) in times {
        if let Some((topic, index)) = &time.waits_for {
            let index = index.to_string();
            text.sample(
                name,
                &[("job", job), ("topic", topic), ("partition", &index)],
                1.0,
            );
        }
    }
}

fn write_task_metrics(text: &mut MetricsText, tasks: &[TaskMetrics]) {
    type Value = fn(&TaskMetrics) -> u64;
    let families: [(&str, &str, &str, Value); 6] = [
        (
            "mainstem_connector_up",
            "gauge",
            "1 if a task works, 0 if it has failed, retries or is paused.",
            |task| task.is_up.into(),
        ),
        (
            "mainstem_connector_read_records_total",
            "counter",
            "Records read since the task started.",
            |task| task.read,
        ),
        (
            "mainstem_connector_written_records_total",
            "counter",
            "Records written since the task started.",
            |task| task.written,
        ),
        (
            "mainstem_connector_bad_records_total",
            "counter",
            "Records that couldn't be processed, since the task started.",
            |task| task.bad_records,
        ),
        (
            "mainstem_connector_dropped_records_total",
            "counter",
            "Records that a sink left out without a dead letter, since the task started.",
            |task| task.dropped,
        ),
        (
            "mainstem_connector_lag_records",
            "gauge",
            "Records that a sink hasn't stored yet.",
            |task| task.lag,
        ),
    ];
    if tasks.is_empty() {
        return;
    }
    for (name, kind, help, value) in families {
        text.family(name, kind, help);
        for task in tasks {
            text.sample(
                name,
                &[
                    ("connector", &task.connector),
                    ("task", &task.task.to_string()),
                ],
                value(task),
            );
        }
    }
}
