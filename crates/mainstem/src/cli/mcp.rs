//! `mainstem mcp`.

use clap::Args;

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem mcp
  mainstem mcp --command-config analyst.properties --console-url https://mainstem.example.com:8080
  mainstem mcp --allow-changes")]
pub(crate) struct McpOptions {
    /// Add the tools that run any SQL and apply pipelines.
    #[arg(long)]
    pub(crate) allow_changes: bool,
    /// The address of the console. Can be several, separated by commas [default: the cluster's, or http://127.0.0.1:8080]
    #[arg(long, value_name = "URL", env = "MAINSTEM_CONSOLE_URL", hide_env_values = true, help_heading = super::CONNECTION)]
    pub(crate) console_url: Option<String>,
}
