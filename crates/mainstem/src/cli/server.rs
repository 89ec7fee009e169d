//! The options of `mainstem server`.

use std::path::PathBuf;

use clap::{Args, ValueEnum};

#[cfg(feature = "products")]
use super::{connector::ServiceOptions, console::AlertSources, sql};
use crate::address::Listen;

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem server
  mainstem server --data-dir /var/lib/mainstem --secure
  mainstem server --temporary
  mainstem server --config server.properties -o num.partitions=6")]
pub(crate) struct ServerOptions {
    /// Where the node stores its data [default: ./mainstem-data]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Back everything up to s3://, gs://, az:// or file://, every five minutes. Tiered topics keep their history there. Give every node the same URL.
    #[arg(long, value_name = "URL", env = "MAINSTEM_BUCKET")]
    pub(crate) bucket: Option<String>,
    /// The address for Kafka clients [default: 127.0.0.1:9092]
    #[arg(long, value_name = "HOST:PORT", env = "MAINSTEM_LISTEN")]
    pub(crate) listen: Option<String>,
    /// The address for /healthz, /readyz and /metrics. On loopback or with authentication, it also serves the console, /sql, /iceberg and POST /topics/NAME [default: 127.0.0.1:8080]
    #[arg(long, value_name = "HOST:PORT|off", env = "MAINSTEM_HTTP", value_parser = crate::address::listen)]
    pub(crate) http: Option<Listen>,
    /// Let the pages of this web site send records, such as https://shop.example, or * for all. Can be repeated.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "URL")]
    #[allow(rustdoc::bare_urls, reason = "this is the help text")]
    pub(crate) allow_origin: Vec<mainstem_server::BrowserOrigin>,
    /// Be a node of a cluster. Give every node the same list of the first three or five. The default port is 9093.
    #[arg(long, value_name = "HOST[:PORT],…", env = "MAINSTEM_CLUSTER")]
    pub(crate) cluster: Option<String>,
    /// The file from `mainstem cluster key`, the same on every node. Nodes then use mutual TLS. They follow changes of the file.
    #[arg(
        long,
        value_name = "FILE",
        env = "MAINSTEM_CLUSTER_KEY",
        requires = "cluster"
    )]
    pub(crate) cluster_key: Option<PathBuf>,
    /// The address for the other nodes [default: port 9093, on all addresses unless the list has only loopback]
    #[arg(
        long,
        value_name = "HOST:PORT",
        env = "MAINSTEM_CLUSTER_LISTEN",
        requires = "cluster"
    )]
    pub(crate) cluster_listen: Option<String>,
    /// The host that other nodes and clients are told [default: the listed one at which the node finds itself]
    #[arg(
        long,
        value_name = "HOST",
        env = "MAINSTEM_ADVERTISE",
        requires = "cluster"
    )]
    pub(crate) advertise: Option<String>,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) services: ServiceOptions,
    /// The address for psql and PostgreSQL's drivers. Other machines need a node with TLS and authentication [default: 127.0.0.1:9432]
    #[cfg(feature = "products")]
    #[arg(long, value_name = "HOST:PORT|off", env = "MAINSTEM_PSQL", value_parser = crate::address::listen)]
    pub(crate) psql: Option<Listen>,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) alerts: AlertSources,
    /// Where sinks and connectors may use files. Can be repeated. By default anywhere, but nowhere if the node serves other machines.
    #[cfg(feature = "products")]
    #[arg(long, value_name = "DIR")]
    pub(crate) files: Vec<PathBuf>,
    /// Where topics with mainstem.table get their Iceberg tables [default: lake, in the first shared directory or in the working directory]
    #[cfg(feature = "products")]
    #[arg(long, value_name = "DIR|URL", env = "MAINSTEM_LAKE")]
    pub(crate) lake: Option<String>,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) state: sql::StateOptions,
    /// Leave views, sinks and other SQL jobs to other nodes and to workers. Queries still run here.
    #[cfg(feature = "products")]
    #[arg(long)]
    pub(crate) no_sql_jobs: bool,
    /// With low, queries never preempt the log, and get a tenth of a busy core. With idle, they get only the time that nothing else needs.
    #[cfg(feature = "products")]
    #[arg(
        long,
        value_name = "PRIORITY",
        env = "MAINSTEM_QUERY_PRIORITY",
        default_value = "low"
    )]
    pub(crate) query_priority: QueryPriority,
    #[cfg(feature = "products")]
    #[command(flatten)]
    pub(crate) flink: super::flink::FlinkFlags,
    /// Serve all addresses with TLS, authentication and ACLs. The first start creates the certificates and the user admin.
    #[arg(long, conflicts_with = "insecure")]
    pub(crate) secure: bool,
    /// Give the user admin a new password.
    #[arg(long, requires = "secure")]
    pub(crate) reset_admin: bool,
    /// Serve other machines without authentication or encryption.
    #[arg(long)]
    pub(crate) insecure: bool,
    /// Run a node for tests, with free ports, no rebalance delay, and data that is removed at the end. It prints its addresses as one line of JSON, and stops when its parent process ends.
    #[arg(long, conflicts_with_all = ["secure", "cluster", "with_parent"])]
    pub(crate) temporary: bool,
    /// Run a temporary node in a container: serve all services on their usual ports and all interfaces, without authentication. Advertise this address for Kafka, or wait for a file with it.
    #[arg(long, value_name = "HOST:PORT|/FILE", conflicts_with_all = ["secure", "cluster", "with_parent"])]
    pub(crate) test_container: Option<String>,
    /// A properties file, as for Apache Kafka.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Set a property. Overrides the file.
    #[arg(short = 'o', long = "set", value_name = "KEY=VALUE")]
    pub(crate) options: Vec<String>,
    /// The format of the log. With json, the node prints nothing but JSON.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(crate) log_format: LogFormat,
    /// Stop when the process that started the node ends.
    #[arg(long, hide = true)]
    pub(crate) with_parent: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    Text,
    Json,
}

#[cfg(feature = "products")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum QueryPriority {
    Idle,
    Low,
    Normal,
}
