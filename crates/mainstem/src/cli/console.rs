//! `mainstem console`, and the alerts that it shares with `server`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;

use crate::address::local_socket;

#[derive(Debug, Args)]
pub(crate) struct AlertSources {
    /// A YAML file with more alert rules.
    #[arg(long, value_name = "FILE", env = "MAINSTEM_ALERTS")]
    pub(crate) alerts: Option<PathBuf>,
    /// Send alerts to this URL, in Alertmanager's webhook format. Can be repeated.
    #[arg(
        long,
        value_name = "URL",
        env = "MAINSTEM_WEBHOOK",
        hide_env_values = true
    )]
    pub(crate) webhook: Vec<String>,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem console --bootstrap kafka-1:9092
  mainstem console --bootstrap kafka-1:9092 --registry-url http://registry:8081 --connect-url http://connect:8083")]
pub(crate) struct ConsoleOptions {
    /// The console's address, on this machine only.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8080", value_parser = local_socket)]
    pub(crate) http: SocketAddr,
    /// A schema registry: Mainstem's, or Confluent's. May contain USER:PASSWORD@
    #[arg(
        long,
        value_name = "URL",
        env = "MAINSTEM_REGISTRY_URL",
        hide_env_values = true
    )]
    pub(crate) registry_url: Option<String>,
    /// Kafka Connect's API: Mainstem's, or Apache's.
    #[arg(
        long,
        value_name = "URL",
        env = "MAINSTEM_CONNECT_URL",
        hide_env_values = true
    )]
    pub(crate) connect_url: Option<String>,
    /// The /metrics page of a Mainstem node, for request rates and latencies.
    #[arg(long, value_name = "URL")]
    pub(crate) metrics_url: Option<String>,
    /// Keep charts and alert history here. Without it, they start empty each time.
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) alerts: AlertSources,
    /// Print the description of the API, and exit.
    #[arg(long)]
    pub(crate) openapi: bool,
    /// End when the parent process ends.
    #[arg(long, hide = true)]
    pub(crate) with_parent: bool,
}
