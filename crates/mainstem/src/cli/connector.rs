//! `mainstem connector`, and where `server` and `worker` serve their REST APIs.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::address::{Listen, listen};

#[derive(Debug, Args)]
pub(crate) struct ServiceOptions {
    /// The address of the schema registry. Other machines need a node with TLS and authentication [default: 127.0.0.1:8081 for a node, off for a worker]
    #[arg(long, value_name = "HOST:PORT|off", env = "MAINSTEM_REGISTRY", value_parser = listen)]
    pub(crate) registry: Option<Listen>,
    /// The address of Kafka Connect's API. Other machines need a node with TLS and authentication. With off, no connectors run here [default: 127.0.0.1:8083 for a node, off for a worker]
    #[arg(long, value_name = "HOST:PORT|off", env = "MAINSTEM_CONNECT", value_parser = listen)]
    pub(crate) connect: Option<Listen>,
    /// Connectors are stored in the topics PREFIX-configs, PREFIX-offsets and PREFIX-status.
    #[arg(long, value_name = "PREFIX", default_value = "connect", value_parser = super::sql::name)]
    pub(crate) connect_topics: String,
    /// An environment variable that connectors may read with ${env:NAME}, or a prefix such as DB_*. A node with authentication shares no others.
    #[arg(long, value_name = "NAME")]
    pub(crate) connect_env: Vec<String>,
}

#[derive(Debug, Args)]
#[command(before_help = "Examples:
  mainstem connector create orders connector.class=datagen kafka.topic=orders quickstart=orders
  mainstem connector create --file shop.json
  mainstem connector list
  mainstem connector status orders")]
pub(crate) struct ConnectorOptions {
    /// The address of Kafka Connect's API: Mainstem's, or Apache's. Can be several, separated by commas [default: the cluster's, or http://127.0.0.1:8083]
    #[arg(long, global = true, value_name = "URL", env = "MAINSTEM_CONNECT_URL", hide_env_values = true, help_heading = super::CONNECTION)]
    pub(crate) connect_url: Option<String>,
    #[command(subcommand)]
    pub(crate) command: ConnectorCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConnectorCommand {
    /// List the connectors.
    List,
    /// Create a connector, and wait until its tasks have started.
    Create {
        #[command(flatten)]
        config: ConnectorConfig,
        /// If the connector exists, replace its configuration.
        #[arg(long)]
        replace: bool,
    },
    /// Store all passwords as text again, before Apache's workers take the connectors over.
    Decrypt {
        /// The prefix of Connect's topics.
        #[arg(long, value_name = "PREFIX", default_value = "connect")]
        connect_topics: String,
    },
    /// Check a configuration without running it.
    Check(ConnectorConfig),
    /// Show the tasks of a connector, and their problems. Fails if a task has failed.
    Status {
        #[command(flatten)]
        connector: Named,
        /// Wait until a sink has no lag.
        #[arg(long)]
        wait: bool,
    },
    /// Pause the tasks.
    Pause(Named),
    /// Remove the tasks and keep the configuration, so that offsets can be changed.
    Stop(Named),
    /// Continue after a pause or a stop.
    Resume(Named),
    /// Restart the tasks.
    Restart {
        #[command(flatten)]
        connector: Named,
        /// Restart only the tasks that have failed.
        #[arg(long)]
        failed: bool,
    },
    /// Show the offsets, or change those of a stopped connector.
    Offsets {
        #[command(flatten)]
        connector: Named,
        /// Remove all offsets, so that the connector starts from the beginning.
        #[arg(long, conflicts_with = "set")]
        reset: bool,
        /// Set an offset, in the form that --json prints. Can be repeated.
        #[arg(long, value_name = "JSON", value_parser = |text: &str| text.parse::<serde_json::Value>())]
        set: Vec<serde_json::Value>,
    },
    /// Retry a sink's DLQ records: append them to their original topics.
    Redrive(Named),
    /// Delete a connector. Its offsets and its data stay, but an MQTT source ends its session.
    Delete(Named),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The connector.
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct ConnectorConfig {
    /// The name of the connector, and its options. They override the file.
    #[arg(value_name = "NAME|KEY=VALUE", required_unless_present = "file")]
    pub(crate) words: Vec<String>,
    /// A configuration: JSON as for Kafka Connect's API, or KEY=VALUE lines. With -, standard input.
    #[arg(long, short_alias = 'f', value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
}
