//! `mainstem demo`.

use clap::Args;
use mainstem_pipeline::Template;

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem demo
  mainstem demo --duration 10s --rate 5000 --headless
  mainstem demo --template anomaly-detection
  mainstem demo --template cdc-to-warehouse --mariadb
  mainstem demo --template fraud-features --chaos
  mainstem demo --duration 30s --chaos
  mainstem demo --nodes 3 --chaos
  mainstem demo --postgres postgres://user:password@localhost/shop
  mainstem demo --bootstrap 127.0.0.1:9092 --keep")]
pub(crate) struct DemoOptions {
    /// The pipeline to run [default: orders-payments and anomaly-detection]
    #[arg(long, value_name = "NAME", value_parser = super::pipeline::template(|template| ![Template::STARTER, Template::DATABASE_REPORT, Template::SEMANTIC_SEARCH].contains(template)))]
    pub(crate) template: Option<Template>,
    /// How long events are sent.
    #[arg(long = "duration", value_name = "TIME", default_value = "20s", value_parser = mainstem_terminal::spelling::seconds)]
    pub(crate) seconds: u64,
    /// Events per second. It doesn't apply to clicks.
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub(crate) rate: u64,
    /// Print a line every second instead of redrawing the screen.
    #[arg(long)]
    pub(crate) headless: bool,
    /// Write the live table to a PostgreSQL database instead of SQLite. For cdc-to-warehouse: the server to use.
    #[arg(long, value_name = "URL")]
    pub(crate) postgres: Option<String>,
    /// For cdc-to-warehouse: capture a temporary MariaDB server instead of PostgreSQL.
    #[arg(long, conflicts_with = "postgres")]
    pub(crate) mariadb: bool,
    /// How many nodes to start: 1, or a cluster of 3 or 5. Not with --bootstrap.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = mainstem_terminal::spelling::node_count)]
    pub(crate) nodes: usize,
    /// Run the views of orders-payments on the Flink that MAINSTEM_FLINK and MAINSTEM_FLINK_MANAGER name.
    #[arg(long = "on-flink", conflicts_with = "template")]
    pub(crate) flink: bool,
    /// Kill the nodes and the worker repeatedly with kill -9, and inject faults into the database or the service.
    #[arg(long)]
    pub(crate) chaos: bool,
    /// The console's address [default: a free port on 127.0.0.1]
    #[arg(long, value_name = "HOST:PORT", value_parser = crate::address::local_socket)]
    pub(crate) http: Option<std::net::SocketAddr>,
    /// Keep the data, and say where it is.
    #[arg(long)]
    pub(crate) keep: bool,
    /// The same seed gives the same events.
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
}
