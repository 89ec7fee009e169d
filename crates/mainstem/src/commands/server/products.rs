//! What runs on the node besides the log: a worker for views and sinks, its metrics, and SQL over HTTP.

use std::sync::{Arc, OnceLock, PoisonError};

use mainstem_broker::{MetricsText, MoreMetrics, NodeConfig, Pages, RunningNode};
use mainstem_client::ClusterOptions;
use mainstem_sql::{DEFINITIONS, Files, JobState, Report, Reports, Worker, WorkerOptions};

use super::http_sql;
use crate::cli::ServerOptions;

/// The parts of the products that exist before the node starts.
pub(super) struct Products {
    /// How to reach the node, once it runs.
    cluster: Arc<OnceLock<ClusterOptions>>,
    reports: Reports,
}

impl Products {
    pub(super) fn new() -> Self {
        Self {
            cluster: Arc::default(),
            reports: Reports::default(),
        }
    }

    /// Adds pages to the node's HTTP server. Only this machine gets more than metrics, because there is no login yet.
    pub(super) fn with_pages(&self, config: NodeConfig) -> NodeConfig {
        let is_local = config.http.is_some_and(|http| http.ip().is_loopback());
        NodeConfig {
            pages: self.pages(is_local),
            ..config
        }
    }

    fn pages(&self, is_local: bool) -> Pages {
        let reports = self.reports.clone();
        let metrics = move |text: &mut MetricsText| {
            let reports = reports.lock().unwrap_or_else(PoisonError::into_inner);
            write_metrics(text, reports.iter());
        };
        let pages = Pages {
            metrics: Some(MoreMetrics(Arc::new(metrics))),
            ..Pages::default()
        };
        match is_local {
            true => Pages {
                router: http_sql::router(self.cluster.clone()),
                index: http_sql::INDEX,
                ..pages
            },
            false => pages,
        }
    }

    /// Starts the worker. Until there is a view or a sink, it costs nothing.
    pub(super) fn start(
        &self,
        node: &RunningNode,
        options: &ServerOptions,
    ) -> std::io::Result<Worker> {
        let mut address = node.kafka_address;
        let is_local = address.ip().is_loopback();
        if address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
        }
        let cluster = ClusterOptions {
            bootstrap: address.to_string(),
            ..ClusterOptions::default()
        };
        let cluster = self.cluster.get_or_init(|| cluster).clone();
        let directories = options.files.iter().map(std::path::absolute);
        let files = match directories.collect::<Result<Vec<_>, _>>()? {
            all if all.is_empty() && is_local => Files::Anywhere,
            directories => Files::Below(directories),
        };
        let node_id = node.report.node_id;
        Worker::start(WorkerOptions {
            cluster,
            files,
            state_memory: options.state_memory,
            helps_out: false,
            keeps_seat: true,
            id: format!("node-{node_id}"),
            name: format!("node {node_id}"),
            reports: self.reports.clone(),
            may_have_work: Box::new(node.topic_check(DEFINITIONS)),
        })
    }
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
            "1 if a view or sink works, 0 if it has failed or is paused.",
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
}
