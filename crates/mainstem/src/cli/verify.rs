//! `mainstem verify`.

use clap::Args;

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem verify
  mainstem verify --duration 1m --chaos
  mainstem verify --nodes 3 --chaos
  mainstem verify --bootstrap 127.0.0.1:9092 --json")]
pub(crate) struct VerifyOptions {
    /// How long records are sent.
    #[arg(long = "duration", value_name = "TIME", default_value = "20s", value_parser = mainstem_terminal::spelling::seconds)]
    pub(crate) seconds: u64,
    /// Records per second, without the copies that read-process-write loops make.
    #[arg(long, value_name = "N", default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(8..=20_000))]
    pub(crate) rate: u32,
    /// How many nodes to start: 1, or a cluster of 3 or 5. Not with --bootstrap.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = mainstem_terminal::spelling::node_count)]
    pub(crate) nodes: usize,
    /// Kill the node every three seconds, and start it again. In a cluster, kill one node after the other. Not with --bootstrap.
    #[arg(long)]
    pub(crate) chaos: bool,
}
