//! Translates between the command line and the `server` crate: options one way, errors the other.

use mainstem_broker::NodeConfig;
use mainstem_monitor::alerts::AlertOptions;
use mainstem_server::{
    FileOptions, NodeOptions, NodeProducts, Port, PrepareError, ServiceOptions, SqlOptions,
};

use super::sql_process::SqlProcess;
use crate::address::{Listen, is_local};
use crate::cli::{self, AlertSources, ServerOptions};
use crate::failure::Failure;

/// `is_secured` is true for a node with TLS and authentication.
pub(super) fn of_node(
    options: &ServerOptions,
    config: &NodeConfig,
    is_secured: bool,
) -> Result<NodeProducts, Failure> {
    let listeners = config.listeners().unwrap_or_default();
    let is_private = listeners.iter().all(|it| is_local(&it.host, it.port));
    let settings = [&options.config, &options.flink.flink_client];
    let options = NodeOptions {
        alerts: read_alerts(&options.alerts)?,
        services: services(&options.services, is_private),
        psql: port(options.psql),
        sql: SqlOptions {
            arguments: SqlProcess::arguments(options),
            runs_jobs: !options.no_sql_jobs,
        },
        is_secured,
        is_test_container: options.test_container.is_some(),
        files: FileOptions {
            directories: options.files.clone(),
            settings: settings.into_iter().flatten().cloned().collect(),
            states: options.state.disk().directory,
            is_private,
        },
        lake: options.lake.clone(),
        origins: options.allow_origin.clone(),
        state_memory: options.state.state_memory,
        state_disk: options.state.disk(),
        commit_interval: options.state.commit_interval,
        flink: options.flink.read()?,
    };
    Ok(NodeProducts::prepare(options, config)?)
}

fn port(chosen: Option<Listen>) -> Port {
    match chosen {
        None => Port::Default,
        Some(Listen::At(address)) => Port::At(address),
        Some(Listen::Off) => Port::Off,
    }
}

pub(super) fn services(options: &cli::ServiceOptions, is_private: bool) -> ServiceOptions {
    ServiceOptions {
        registry: port(options.registry),
        connect: port(options.connect),
        topic_prefix: options.connect_topics.clone(),
        variables: options.connect_env.clone(),
        is_private,
        set_log_filter: crate::logging::set_filter,
    }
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

impl From<PrepareError> for Failure {
    fn from(error: PrepareError) -> Self {
        let message = error.to_string();
        match error {
            PrepareError::Exposed { service, port } => Self::usage(
                message,
                format!(
                    "serve this machine only: --{service} 127.0.0.1:{port}   ·   serve others: mainstem server --secure"
                ),
            ),
            PrepareError::Listen { service, .. } => Self::with_hint(
                message,
                format!(
                    "choose another address: --{service} HOST:PORT   ·   do without: --{service} off"
                ),
            ),
            PrepareError::PrivateFile { .. } => Self::usage(
                message,
                "share a directory apart from the node's data, keys and properties",
            ),
            PrepareError::SqlSocket(_) => {
                Self::with_hint(message, "allow the node to use Unix sockets")
            }
            PrepareError::Directory(error) => error.into(),
        }
    }
}
