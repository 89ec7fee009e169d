//! `mainstem verify`.

use clap::Args;

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem verify
  mainstem verify --duration 1m --chaos
  mainstem verify --bootstrap 127.0.0.1:9092 --json")]
pub(crate) struct VerifyOptions {
    /// How long records are sent.
    #[arg(long = "duration", alias = "seconds", value_name = "TIME", default_value = "20s", value_parser = crate::spelling::seconds)]
    pub(crate) seconds: u64,
    /// Kill the node every three seconds, and start it again. Not with --bootstrap.
    #[arg(long)]
    pub(crate) chaos: bool,
}
