//! The monitor and the console, as `server` and `console` run them. Each has a thread, so a busy console doesn't delay alerts.

use std::path::Path;

use mainstem_broker::MetricsText;
use mainstem_console::{Console, ConsoleOptions, Requests};
use mainstem_jobs::{Priority, ServiceThread};
use mainstem_monitor::alerts::AlertOptions;
use mainstem_monitor::{Metric, Monitor, MonitorOptions};

use crate::cli::AlertSources;
use crate::failure::Failure;
use crate::limits::MONITOR_SERIES_MAX;

/// The figures that only the monitor knows, with their names in `/metrics`.
const FAMILIES: [(&str, Metric); 4] = [
    ("mainstem_group_lost_in_seconds", Metric::LostInSeconds),
    ("mainstem_group_catch_up_seconds", Metric::CatchUpSeconds),
    ("mainstem_topic_idle_seconds", Metric::IdleSeconds),
    (
        "mainstem_topic_under_replicated_partitions",
        Metric::UnderReplicated,
    ),
];

/// The threads end when this is dropped.
pub(super) struct Monitoring {
    pub(super) monitor: Monitor,
    _console: Option<ServiceThread>,
    _watcher: ServiceThread,
}

impl Monitoring {
    /// Without requests, there is no console.
    pub(super) fn start(
        options: MonitorOptions,
        shown: ConsoleOptions,
        requests: Option<Requests>,
    ) -> std::io::Result<Self> {
        let node = options.directory.as_deref().and_then(node_id);
        let monitor = Monitor::on_node(options, node);
        let console = Console::new(shown, monitor.clone());
        let serve = |requests: Requests| {
            ServiceThread::spawn("console", Priority::Low, async |stop| {
                tokio::select! {
                    () = requests.serve(console) => Ok(()),
                    _ = stop => Ok(()),
                }
            })
        };
        Ok(Self {
            monitor: monitor.clone(),
            _console: requests.map(serve).transpose()?,
            // Alerts matter most when the node is overloaded.
            _watcher: ServiceThread::spawn("monitor", Priority::Normal, async move |stop| {
                monitor.run(stop).await;
                Ok(())
            })?,
        })
    }
}

/// The id of the node that owns a directory. The directory of a console that runs by itself has none.
fn node_id(directory: &Path) -> Option<i32> {
    let text = std::fs::read_to_string(directory.join("meta.properties")).ok()?;
    let id = text.lines().find_map(|it| it.strip_prefix("node.id="))?;
    id.trim().parse().ok()
}

pub(super) fn read_alerts(sources: &AlertSources) -> Result<AlertOptions, Failure> {
    let options = AlertOptions::new(sources.alerts.as_deref(), &sources.webhook, None);
    options.map_err(|error| {
        Failure::usage(
            error.to_string(),
            "docs/monitoring.md describes rules and webhooks",
        )
    })
}

pub(super) fn write_metrics(text: &mut MetricsText, monitor: &Monitor) {
    let snapshot = monitor.latest().unwrap_or_default();
    for (name, metric) in FAMILIES {
        text.family(name, "gauge", metric.description());
        for (_, subject, value) in snapshot
            .samples()
            .filter(|sample| sample.0 == metric)
            .take(MONITOR_SERIES_MAX)
        {
            text.sample(name, &[(metric.kind().name(), subject)], value);
        }
    }
}
